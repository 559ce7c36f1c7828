//! The operator's port: passwords, refusals, and callers without the password.

use crate::support::{Node, call};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::json;
use timecoin_core::config::RpcConfig;
use timecoin_core::rpc::RpcServer;
use timecoin_harness::http::{exchange, post, post_with, request};
use timecoin_harness::socket::{Socket, body};
use tokio::net::TcpStream;

const ORIGIN: &str = "Origin: https://wallet.example";

/// Starts a server with a cookie file and an allowed origin. Returns it with the file's content in base64.
async fn serve(node: &Node) -> (RpcServer, String) {
    let path = node.dir.path().join("cookie");
    let allowed_origins = vec!["https://wallet.example".to_owned()];
    let server = node.serve_with(RpcConfig { cookie: Some(path.clone()), allowed_origins, ..node.options() }).await;
    (server, BASE64_STANDARD.encode(std::fs::read_to_string(path).unwrap().trim()))
}

/// Regression test: lower-case `basic` got 401.
#[tokio::test]
async fn the_scheme_of_the_password_has_any_case() {
    let node = Node::new();
    let (server, token) = serve(&node).await;
    let response =
        post_with(server.address, &[&format!("authorization: basic {token}")], &body("uptime", json!([]))).await;
    assert_eq!(response.status, 200);
}

/// Regression test: the file was overwritten at the start, and deleted at the stop.
#[tokio::test]
async fn a_supplied_cookie_file_is_used_and_left_alone() {
    let node = Node::new();
    let path = node.dir.path().join("cookie");
    std::fs::write(&path, "shop:secret\r\n").unwrap();
    let (server, token) = serve(&node).await;
    let uptime = body("uptime", json!([]));
    assert_eq!(post_with(server.address, &[&format!("Authorization: Basic {token}")], &uptime).await.status, 200);
    assert_eq!(post(server.address, &uptime).await.status, 401);
    node.stop.cancel();
    server.ended().await;
    assert_eq!(std::fs::read_to_string(path).unwrap(), "shop:secret\r\n");
}

/// Regression test: the client got a broken pipe.
#[tokio::test]
async fn a_client_that_sends_30_mb_gets_its_refusal() {
    let node = Node::new();
    let (server, token) = serve(&node).await;
    let long = " ".repeat(30_000_000);
    assert_eq!(post_with(server.address, &[&format!("Authorization: Basic {token}")], &long).await.status, 413);
    assert_eq!(post(server.address, &long).await.status, 401);
}

/// Regression test: one program with an allowed origin, or with idle connections, locked the operator out.
#[tokio::test]
async fn callers_without_the_password_do_not_crowd_out_the_operator() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let node = Node::new();
    let (server, token) = serve(&node).await;
    let password = format!("Authorization: Basic {token}");
    let uptime = request("POST", "/", "localhost", &[&password], &body("uptime", json!([])));
    let mut operator = Socket::open(server.address, &[&password]).await.unwrap();
    let mut pages = Vec::new();
    let refusal = loop {
        match Socket::open(server.address, &[ORIGIN]).await {
            Ok(socket) => pages.push(socket),
            Err(head) => break head,
        }
    };
    assert!(refusal.starts_with("HTTP/1.1 429") && refusal.contains("retry-after: 1"), "{refusal}");
    let mut idle = Vec::new();
    for _ in 0..2_200 {
        idle.push(TcpStream::connect(server.address).await.unwrap());
    }
    assert_eq!(exchange(&mut TcpStream::connect(server.address).await.unwrap(), &uptime).await.status, 200);
    assert!(operator.call("uptime", json!([])).await["result"].is_u64());
    idle[0].readable().await.unwrap();
    assert_eq!(idle[0].try_read(&mut [0]).unwrap(), 0, "the oldest idle connection is closed");
}

/// Regression test: a caller could fill the disk.
#[tokio::test]
async fn exports_stop_before_the_disk_is_full_and_go_on_once_they_are_deleted() {
    let mut node = Node::new();
    node.commit(&[]);
    let server = node.serve().await;
    let earlier = node.view.chain.dir().unwrap().join("chain-0.snapshot");
    let free = timecoin_core::platform::free_bytes(node.dir.path()).unwrap();
    std::fs::File::create(&earlier).unwrap().set_len(2 * free).unwrap(); // a sparse file
    let error = call(&server, "exportsnapshot", json!([])).await.unwrap_err();
    assert!(error["data"]["hint"].as_str().unwrap().contains("delete the files chain-*.snapshot"), "{error}");
    std::fs::remove_file(earlier).unwrap();
    assert_eq!(call(&server, "exportsnapshot", json!([])).await.unwrap()["height"], 1);
}
