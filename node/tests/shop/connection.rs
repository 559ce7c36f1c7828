//! Several nodes, TLS, and refusals.

use crate::net::{ANN, Net, RUNTIME, SHOP, by};
use crate::proxy::{liar, refusal, respond, serve};
use crate::support::{Port, Process, run};
use serde_json::json;
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{ServerConfig, crypto};

#[test]
fn a_payment_passes_over_nodes_that_are_down_or_refuse_it() {
    let (net, down) = (Net::new(), Port::reserve());
    let refusing =
        liar(&net, |request, honest| if request["method"] == "sendrawtransaction" { refusal("no") } else { honest() });
    let cookies = format!("--cookie {} ", net.cookie().display()).repeat(3);
    net.send(ANN, &net.address(SHOP), &format!("1 {cookies} --rpc http://{},{refusing},{}", down.address(), net.url()));
}

#[test]
fn the_reason_of_a_403_is_shown_as_text() {
    let url = serve(|stream, _, _| respond(stream, 403, &json!({"error": {"message": "unknown\u{7}Host header"}})));
    let home = tempfile::tempdir().unwrap();
    let ran = run(&mut crate::net::time_cli(home.path(), &format!("--rpc {url} getblockcount")));
    assert!(ran.code == 2 && !ran.err.contains("cookie"), "{}", ran.err);
    ran.fails_with("unknown Host header");
}

#[test]
fn https_and_wss_work_with_a_trusted_certificate_only() {
    let net = Net::new();
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    std::fs::write(net.path("root.pem"), made.cert.pem()).unwrap();
    let config = ServerConfig::builder_with_provider(crypto::ring::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config =
        config.with_single_cert(vec![made.cert.der().clone()], made.key_pair.serialize_der().try_into().unwrap());
    let (acceptor, node) = (TlsAcceptor::from(Arc::new(config.unwrap())), net.port.address());
    let listener = RUNTIME.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
    let rpc = format!("--rpc https://{}", listener.local_addr().unwrap());
    RUNTIME.spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let accepted = acceptor.accept(stream);
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(node).await?).await
            });
        }
    });
    let shop = net.address(SHOP);
    let mut send = net.command(&format!("{rpc} {} send {shop} 1", by(ANN)));
    run(&mut send).fails_with("certificate");
    let txid = run(send.env("SSL_CERT_FILE", "root.pem")).first_line();
    let mut watch = net.command(&format!("{rpc} watch {shop} --progress p --from 1 --exec true"));
    assert_eq!(Process::start(watch.env("SSL_CERT_FILE", "root.pem")).line(), Some(format!("{txid} reported")));
}
