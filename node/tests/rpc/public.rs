//! The public endpoint: its methods, and its limits per client.

use crate::support::schema::methods;
use crate::support::{Node, address, call, key};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use timecoin_api::BootstrapPeer;
use timecoin_core::config::PublicRpcConfig;
use timecoin_core::rpc::{Calls, serve_public};
use timecoin_core::view::MasternodeEntry;
use timecoin_harness::http::{Response, post_with, request, send};
use timecoin_harness::socket::{CONTINUATION, FIN, Socket, TEXT, body};
use tokio::io::AsyncReadExt;

/// Starts the endpoint behind a proxy on this machine, so that tests can name their clients.
async fn serve(node: &Node, points_per_second: u32) -> SocketAddr {
    let proxies = vec!["127.0.0.1/32".parse().unwrap()];
    let options = PublicRpcConfig { listen: "127.0.0.1:0".parse().unwrap(), proxies, points_per_second };
    serve_public(options, Arc::clone(&node.view), Calls::default(), node.stop.clone()).await.unwrap().address
}

fn client(number: u8) -> String {
    format!("X-Forwarded-For: 192.0.2.{number}")
}

async fn ask(server: SocketAddr, number: u8, body: &str) -> Response {
    post_with(server, &[&client(number)], body).await
}

#[tokio::test]
async fn any_page_may_call_under_any_name_without_a_password() {
    let node = Node::new();
    let server = serve(&node, 500).await;
    let headers = ["Origin: https://wallet.example", "Authorization: Basic eDp5"];
    for (verb, status) in [("OPTIONS", 204), ("POST", 200)] {
        let response = send(server, &request(verb, "/rpc", "node.example", &headers, &body("uptime", json!([])))).await;
        assert_eq!((response.status, response.header("access-control-allow-origin")), (status, Some("*")));
    }
}

#[tokio::test]
async fn only_the_methods_of_wallets_are_offered_and_listed() {
    let mut node = Node::new();
    node.commit(&[]);
    let server = serve(&node, 1_000_000).await;
    let mut socket = Socket::open(server, &[]).await.unwrap();
    let listed = call(&server, "rpc.discover", json!([])).await.unwrap();
    let help = call(&server, "help", json!([])).await.unwrap();
    let mut closed = Vec::new();
    for name in methods().map(|method| method["name"].as_str().unwrap()) {
        let is_open = socket.call(name, json!({"x": 0})).await["error"]["data"]["reason"] != "not-public";
        assert_eq!(
            listed["methods"].as_array().unwrap().iter().any(|method| method["name"] == name),
            is_open,
            "{name}"
        );
        assert_eq!(help.as_str().unwrap().contains(&format!("\n{name}(")), is_open, "{name}");
        closed.extend((!is_open).then_some(name));
    }
    for name in ["exportsnapshot", "getrawmempool", "getpeerinfo", "setnetworkactive", "masternodestatus", "stop"] {
        assert!(closed.contains(&name), "{name}");
    }
    for (name, params) in [("getblock", json!([1, 0])), ("getblock", json!([1, 2])), ("subscribefinality", json!([]))] {
        assert_eq!(socket.call(name, params).await["error"]["data"]["reason"], "not-public", "{name}");
    }
}

#[tokio::test]
async fn no_answer_has_the_address_of_a_peer() {
    const IP: &str = "198.51.100.7";
    let node = Node::new();
    let address: libp2p::Multiaddr = format!("/ip4/{IP}/tcp/1").parse().unwrap();
    let error = Some(format!("{IP} refuses"));
    node.view.bootstrap.store(Arc::new(vec![BootstrapPeer { address: address.to_string(), connected: false, error }]));
    node.view.listening.store(Arc::new(vec![address.clone()]));
    let entry = MasternodeEntry { peer: libp2p::PeerId::random(), addresses: vec![address], announced_ms: 1 };
    node.view.masternodes.insert(key(1).public(), entry);
    let (operator, public) = (node.serve().await, serve(&node, 1_000_000).await);
    let mut shown_to_the_operator = Vec::new();
    for name in methods().map(|method| method["name"].as_str().unwrap()) {
        let shows = |answer: Result<Value, Value>| answer.is_ok_and(|result| result.to_string().contains(IP));
        assert!(!shows(call(&public, name, json!([])).await), "{name}");
        shown_to_the_operator.extend(shows(call(&operator, name, json!([])).await).then_some(name));
    }
    assert!(shown_to_the_operator.contains(&"getnetworkinfo") && shown_to_the_operator.contains(&"masternodelist"));
}

#[tokio::test]
async fn a_client_over_its_rate_is_told_when_to_return_and_others_are_served() {
    let node = Node::new();
    let server = serve(&node, 10).await;
    // The parameters cost about 1,000 points, which take 100 s to earn.
    assert_eq!(ask(server, 1, &body("validateaddress", json!(["x".repeat(32_000)]))).await.status, 200);
    let uptime = body("uptime", json!([]));
    for text in [uptime.clone(), format!("[{uptime},{uptime}]"), r#"{"method":"nosuch"}"#.to_owned()] {
        let refused = ask(server, 1, &text).await;
        let seconds: u64 = refused.header("retry-after").unwrap().parse().unwrap();
        assert!(refused.status == 429 && (2..=91).contains(&seconds) && refused.body.contains("-32005"), "{refused:?}");
        assert_eq!(refused.header("access-control-expose-headers"), Some("retry-after"));
    }
    let error = Socket::open(server, &[&client(1)]).await.unwrap().call("uptime", json!([])).await["error"].take();
    assert!(error["data"]["reason"] == "rate-limited" && error["data"]["retry_after"].is_u64(), "{error}");
    let forged = post_with(server, &["X-Forwarded-For: 192.0.2.3, 192.0.2.1"], &uptime).await;
    assert_eq!((forged.status, ask(server, 2, &uptime).await.status), (429, 200));
}

#[tokio::test]
async fn a_sum_of_800_addresses_fits_a_request_and_is_paid_by_its_size() {
    let node = Node::new();
    let server = serve(&node, 10).await;
    let sum = |count| body("sumbalances", json!([vec![address(2); count]]));
    for (count, status) in [(1, 200), (800, 200), (1, 429)] {
        assert_eq!(ask(server, 1, &sum(count)).await.status, status);
    }
}

#[tokio::test]
async fn a_client_that_calls_in_sequence_is_slowed_and_never_refused() {
    let node = Node::new();
    let server = serve(&node, 100).await;
    let started = std::time::Instant::now();
    // Each costs 51 points, and 1,000 are saved up.
    for _ in 0..24 {
        assert_eq!(ask(server, 1, &body("validateaddress", json!(["x".repeat(1_600)]))).await.status, 200);
    }
    assert!(started.elapsed().as_millis() >= 1_500);
}

#[tokio::test]
async fn the_client_library_waits_as_long_as_it_is_told() {
    let node = Node::new();
    let client = timecoin_client::Client::new(&format!("http://{}", serve(&node, 100).await), None).unwrap();
    client.call("validateaddress", json!(["x".repeat(39_000)])).await.unwrap();
    assert_eq!(client.call("getblockcount", json!([])).await.unwrap(), 0);
}

#[tokio::test]
async fn a_full_endpoint_evicts_its_largest_client_for_a_newcomer() {
    rlimit::increase_nofile_limit(u64::MAX).unwrap();
    let node = Node::new();
    let server = serve(&node, 500).await;
    let mut sockets = Vec::new();
    for number in 1..=16 {
        for _ in 0..64 {
            sockets.push(Socket::open(server, &[&client(number)]).await.unwrap());
        }
    }
    let uptime = body("uptime", json!([]));
    let refused = ask(server, 16, &uptime).await;
    assert_eq!((refused.status, refused.header("retry-after")), (429, Some("1")));
    assert_eq!(ask(server, 17, &uptime).await.status, 200);
    assert_eq!(sockets[0].close_code().await, 1013);
}

#[tokio::test]
async fn a_client_that_hoards_memory_is_evicted_and_a_modest_one_stays() {
    let node = Node::new();
    let server = serve(&node, 1_000_000).await;
    let mut modest = Socket::open(server, &[&client(1)]).await.unwrap();
    modest.call("subscribeblocks", json!([])).await;
    let mut greedy = Socket::open(server, &[&client(2)]).await.unwrap();
    let wait = body("waittransactionfinality", json!(["ab".repeat(32), 600_000])) + &" ".repeat(32_640);
    // Each counts as 132 KiB, so the last one exceeds 32 MiB.
    for _ in 0..249 {
        greedy.send(FIN | TEXT, wait.as_bytes()).await;
    }
    assert_eq!(greedy.close_code().await, 1013);
    assert!(modest.call("uptime", json!([])).await["result"].is_u64());
}

#[tokio::test]
async fn oversized_requests_are_refused() {
    let node = Node::new();
    let server = serve(&node, 500).await;
    assert_eq!(ask(server, 1, &" ".repeat(41_000)).await.status, 413);
    let batch = format!("[{}]", vec![body("uptime", json!([])); 101].join(","));
    assert_eq!(ask(server, 1, &batch).await.json()["error"]["code"], -32010);
    let mut socket = Socket::open(server, &[]).await.unwrap();
    for first_byte in [TEXT, CONTINUATION, CONTINUATION] {
        socket.send(first_byte, &[b' '; 30_000]).await;
    }
    assert_eq!(socket.close_code().await, 1009);
    assert_eq!(socket.0.read(&mut [0]).await.unwrap(), 0);
    let mut socket = Socket::open(server, &[]).await.unwrap();
    socket.send(FIN | TEXT, &vec![b' '; 1_000_000]).await;
    assert_eq!(socket.close_code().await, 1009);
}
