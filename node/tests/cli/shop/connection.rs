//! Several nodes, TLS, and refusals.

use crate::shop::net::{ANN, Net, SHOP, by};
use crate::shop::proxy::{forward, is_sending, liar, refusal, respond, serve};
use serde_json::json;
use std::io::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use timecoin_harness::{Port, Process, listen, run};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::{ServerConfig, crypto};

#[test]
fn a_payment_passes_over_nodes_that_are_down_or_refuse_it() {
    let (net, down) = (Net::new(), Port::reserve());
    let refusing = liar(&net, |request, honest| if is_sending(request) { refusal("no") } else { honest() });
    let cookies = format!("--cookie {} ", net.cookie().display()).repeat(3);
    net.send(ANN, &net.address(SHOP), &format!("1 {cookies} --rpc http://{},{refusing},{}", down.address(), net.url()));
}

#[test]
fn the_reason_of_a_403_is_shown_as_text() {
    let url = serve(|stream, _, _| respond(stream, 403, &json!({"error": {"message": "unknown\u{7}Host header"}})));
    let home = tempfile::tempdir().unwrap();
    let ran = run(&mut crate::shop::net::time_cli(home.path(), &format!("--rpc {url} getblockcount")));
    assert!(ran.code == 2 && !ran.err.contains("cookie"), "{}", ran.err);
    ran.fails_with("unknown Host header");
}

/// Serves `server` with TLS under `name`, and adds the certificate to `root.pem`.
pub fn tls_before(net: &Net, server: SocketAddr, name: &str) -> SocketAddr {
    let made = rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    let earlier = std::fs::read_to_string(net.path("root.pem")).unwrap_or_default();
    std::fs::write(net.path("root.pem"), earlier + &made.cert.pem()).unwrap();
    let config = ServerConfig::builder_with_provider(crypto::aws_lc_rs::default_provider().into());
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let config =
        config.with_single_cert(vec![made.cert.der().clone()], made.key_pair.serialize_der().try_into().unwrap());
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    listen(move |stream| {
        let accepted = acceptor.accept(stream);
        async move { tokio::io::copy_bidirectional(&mut accepted.await?, &mut TcpStream::connect(server).await?).await }
    })
}

#[test]
fn https_and_wss_work_with_a_trusted_certificate_only() {
    let net = Net::new();
    let rpc = format!("--rpc https://{}", tls_before(&net, net.port.address(), "127.0.0.1"));
    let shop = net.address(SHOP);
    let mut send = net.command(&format!("{rpc} {} send {shop} 1", by(ANN)));
    run(&mut send).fails_with("SSL_CERT_FILE");
    let txid = run(send.env("SSL_CERT_FILE", "root.pem")).first_line();
    let mut watch = net.command(&format!("{rpc} watch {shop} --progress p --from 1 --exec true"));
    assert_eq!(Process::start(watch.env("SSL_CERT_FILE", "root.pem")).line(), Some(format!("{txid} reported")));
}

#[test]
fn a_node_that_throttles_is_asked_again_and_one_that_hangs_is_left() {
    let (net, requests) = (Net::new(), AtomicUsize::new(0));
    let node = net.port.address();
    let throttling = serve(move |mut stream, head, request| match requests.fetch_add(1, SeqCst) % 3 {
        0 => stream.write_all(b"HTTP/1.1 429 X\r\nretry-after: 1\r\nconnection: close\r\ncontent-length: 0\r\n\r\n"),
        1 => respond(stream, 429, &json!({})),
        _ => respond(stream, 200, &forward(node, head, &request)?),
    });
    let ran = net.cli(&format!("{} --rpc {throttling} send {} 1", by(ANN), net.address(SHOP))).ok();
    assert!(ran.err.contains("limits its clients; waiting 1.0 s"), "{}", ran.err);

    // It accepts connections, and never reads them. `rpc` would wait for it for ten minutes.
    let hanging = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let cookies = format!("--cookie {} ", net.cookie().display()).repeat(2);
    net.cli(&format!("{cookies} --rpc http://{},{} getblockcount", hanging.local_addr().unwrap(), net.url())).ok();
    let ran = net
        .cli(&format!("{} {cookies} --rpc http://{},{} balance", by(ANN), hanging.local_addr().unwrap(), net.url()))
        .ok();
    assert!(ran.err.contains("timeout after 3.0 s; asking the next node"), "{}", ran.err);
}

#[test]
fn a_gateway_without_batches_serves_a_wallet() {
    let net = Net::new();
    let node = net.port.address();
    let url = serve(move |stream, head, request| {
        respond(stream, 200, &if request.is_array() { refusal("no batches") } else { forward(node, head, &request)? })
    });
    net.send(ANN, &net.address(SHOP), &format!("1 --rpc {url}"));
}

#[test]
fn paying_a_link_takes_four_round_trips_and_a_balance_two() {
    let (net, requests) = (Net::new(), Arc::new(AtomicUsize::new(0)));
    let (node, counter) = (net.port.address(), Arc::clone(&requests));
    let url = serve(move |stream, head, request| {
        counter.fetch_add(1, SeqCst);
        respond(stream, 200, &forward(node, head, &request)?)
    });
    net.send(ANN, &net.create_wallet(), "5");
    let link = net.cli(&format!("request {} --amount 2 --reference a --expires 1h", net.address(SHOP))).first_line();
    let count = |line: &str| net.cli(&format!("--rpc {url} {line}")).ok().code as usize + requests.swap(0, SeqCst);
    let lines = [
        "balance",
        &format!("pay {link}"),
        "balance",
        &format!("status {link}"),
        &format!("send {} 1", net.address(SHOP)),
    ];
    assert_eq!(lines.map(count), [2, 4, 2, 3, 3]);
}

/// Regression test: each payment cost a round trip.
#[test]
fn a_watcher_fetches_the_receipts_of_a_backlog_together() {
    let net = Net::new();
    let shop = net.address(SHOP);
    let txids = ["1", "2", "3"].map(|amount| net.send(ANN, &shop, amount));
    let node = net.port.address();
    let largest_batch = Arc::new(AtomicUsize::new(0));
    let noted = Arc::clone(&largest_batch);
    let url = serve(move |stream, head, request| {
        if head.starts_with("GET") {
            return respond(stream, 404, &json!({}));
        }
        noted.fetch_max(request.to_string().matches("getreceipt").count(), SeqCst);
        respond(stream, 200, &forward(node, head, &request)?)
    });
    let mut watch = net.command(&format!("--rpc {url} watch {shop} --progress p --from 1 --exec true"));
    let line = Process::start(&mut watch).line().unwrap();
    assert!(txids.iter().any(|txid| line == format!("{txid} reported")), "{line}");
    assert_eq!(largest_batch.load(SeqCst), txids.len());
}

#[test]
fn a_password_in_the_url_is_never_shown() {
    let (home, down) = (tempfile::tempdir().unwrap(), Port::reserve());
    for (line, host) in
        [("--help", "host"), ("getblockcount", "host:port"), ("getblockcount", &down.address().to_string())]
    {
        let ran = run(
            crate::shop::net::time_cli(home.path(), line).env("TIME_CLI_RPC", format!("http://ann:hunter2@{host}"))
        );
        assert!(!ran.out.contains("hunter2") && !ran.err.contains("hunter2"), "{}{}", ran.out, ran.err);
    }
}

#[test]
fn a_busy_node_gets_the_same_payment_again_after_the_time_that_it_names_p_8() {
    let net = Net::new();
    for flags in ["", "--wait 0"] {
        let tries = Arc::new(std::sync::Mutex::new(Vec::new()));
        let noted = Arc::clone(&tries);
        let busy = liar(&net, move |request, honest| {
            let mut noted = noted.lock().unwrap();
            noted.extend(is_sending(request).then(|| (std::time::Instant::now(), request["params"][0].clone())));
            if !is_sending(request) || noted.len() > 1 {
                return honest();
            }
            json!({"error": {"code": -1, "message": "busy", "data": {"reason": "busy", "retry_after": 1}}})
        });
        let ran = net.cli(&format!("{} --rpc {busy} send {} 1 {flags}", by(ANN), net.address(SHOP))).ok();
        assert!(ran.err.contains("the node is busy"), "{}", ran.err);
        let tries = tries.lock().unwrap();
        assert!(tries[0].1 == tries[1].1 && (tries[1].0 - tries[0].0).as_secs() >= 1, "{tries:?}");
    }
}
