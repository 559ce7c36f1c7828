//! The explorer as part of a whole node.

use crate::support::genesis;
use crate::web::site::check;
use std::sync::Arc;
use timecoin_core::config::WebConfig;
use timecoin_core::node::NodeBuilder;
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_harness::http::{exchange, request};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test(flavor = "multi_thread")]
async fn a_node_serves_pages_without_rpc_and_stops_cleanly_while_somebody_watches() {
    let dir = tempfile::tempdir().unwrap();
    let key = libp2p::identity::Keypair::generate_ed25519();
    let mut builder = NodeBuilder::local(Arc::new(genesis()), dir.path().join("data"), key);
    builder.config.web = Some(WebConfig { listen: "127.0.0.1:0".parse().unwrap(), allowed_hosts: Vec::new() });
    let node = builder.start().await.unwrap();
    let address = node.web.unwrap();
    let mut browser = TcpStream::connect(address).await.unwrap();
    let ask = |headers: &[&str]| request("GET", "/", &address.to_string(), headers, "");
    let overview = exchange(&mut browser, &ask(&[])).await;
    assert_eq!(overview.status, 200);
    check("/", &overview);

    let version = overview.body.split("data-version=\"").nth(1).unwrap().split('"').next().unwrap();
    browser.write_all(ask(&[&format!("Newer-Than: {version}")]).as_bytes()).await.unwrap();
    builder.listen_as(&node);
    assert!(node.stop(WAIT_TIMEOUT).await, "nothing holds the files any more");
    // An unread request may cause a reset, which also counts as closed.
    let closed = tokio::time::timeout(WAIT_TIMEOUT, browser.read_to_end(&mut Vec::new())).await;
    assert!(closed.is_ok(), "the connection is still open");

    let again = builder.start().await.unwrap();
    assert_eq!(again.web, Some(address), "a node that starts again is where it was");
    assert!(again.stop(WAIT_TIMEOUT).await);
}
