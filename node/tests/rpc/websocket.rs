//! WebSocket framing, closing and back pressure.

use crate::support::Node;
use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use serde_json::json;
use std::sync::Arc;
use timecoin_core::rpc::bounds::REQUEST_BYTES_MAX;
use timecoin_core::rpc::{Calls, serve};
use timecoin_harness::http::get;
use timecoin_harness::socket::{CLOSE, CONTINUATION, FIN, PING, PONG, Socket, TEXT, body};

async fn open(node: &Node) -> Socket {
    Socket::open(node.serve().await.address, &[]).await.unwrap()
}

/// Regression test: a pong between fragments dropped the connection (RFC 6455, 5.4).
#[tokio::test]
async fn control_frames_may_come_between_fragments() {
    let node = Node::new();
    let mut socket = open(&node).await;
    let text = body("getblockcount", json!([]));
    socket.send(TEXT, &text.as_bytes()[..10]).await;
    socket.send(FIN | PONG, b"").await;
    socket.send(FIN | PING, b"here?").await;
    assert_eq!(socket.frame().await, (PONG, b"here?".to_vec()));
    socket.send(FIN | CONTINUATION, &text.as_bytes()[10..]).await;
    assert_eq!(socket.json().await["result"], 0);
}

/// Regression test: it got no error, and later calls were swallowed.
#[tokio::test]
async fn an_oversized_fragmented_message_gets_an_error_and_later_calls_an_answer() {
    let node = Node::new();
    let mut socket = open(&node).await;
    let fragment = vec![b' '; REQUEST_BYTES_MAX as usize / 2];
    for first_byte in [TEXT, CONTINUATION, CONTINUATION, FIN | CONTINUATION] {
        socket.send(first_byte, &fragment).await;
    }
    assert_eq!(socket.json().await["error"]["code"], -32007);
    assert_eq!(socket.call("getblockcount", json!([])).await["result"], 0);
}

/// Regression test: the node closed the TCP connection without one.
#[tokio::test]
async fn every_close_has_a_close_frame() {
    let node = Node::new();
    for (first_byte, payload, code) in
        [(FIN | CLOSE, &1000_u16.to_be_bytes()[..], 1000), (FIN | 3, b"", 1002), (FIN | TEXT, b"\xff", 1007)]
    {
        let mut socket = open(&node).await;
        socket.send(first_byte, payload).await;
        assert_eq!(socket.close_code().await, code);
    }
    let mut socket = open(&node).await;
    socket.call("uptime", json!([])).await;
    node.stop.cancel();
    assert_eq!(socket.close_code().await, 1001);
}

/// Regression test: 3,000 unread calls grew the node by 143 MB.
#[tokio::test]
async fn calls_run_only_as_fast_as_their_responses_are_read() {
    const CALLS: usize = 300;
    let node = Node::new();
    let mut registry = Registry::default();
    let calls = Calls::registered(&mut registry);
    let server = serve(node.options(), None, Arc::clone(&node.view), calls, node.stop.clone()).await.unwrap();
    let mut socket = Socket::open(server.address, &[]).await.unwrap();
    for _ in 0..CALLS {
        socket.send(FIN | TEXT, body("rpc.discover", json!([])).as_bytes()).await;
    }
    // The server shares this thread, so each request gives it a turn.
    for _ in 0..CALLS {
        get(server.address, "/").await;
    }
    let mut shown = String::new();
    encode(&mut shown, &registry).unwrap();
    let line = shown.lines().find(|line| line.starts_with("timecoin_rpc_calls_total{")).unwrap();
    let answered: usize = line.rsplit(' ').next().unwrap().parse().unwrap();
    assert!(answered < CALLS / 3, "{answered} responses of 100 kB are buffered");
    for _ in 0..CALLS {
        assert_eq!(socket.frame().await.0, TEXT);
    }
}

#[tokio::test]
async fn waiting_calls_do_not_hold_up_later_ones() {
    let node = Node::new();
    let mut socket = open(&node).await;
    for _ in 0..500 {
        socket.send(FIN | TEXT, body("waittransactionfinality", json!(["ab".repeat(32), 600_000])).as_bytes()).await;
    }
    assert_eq!(socket.call("getblockcount", json!([])).await["result"], 0);
}

/// Regression test: named parameters returned false, and the subscription went on.
#[tokio::test]
async fn a_subscription_ends_by_position_or_by_name() {
    let node = Node::new();
    let mut socket = open(&node).await;
    for form in ["[ID]", r#"["ID"]"#, r#"{"subscription": ID}"#, r#"{"id": ID}"#] {
        let id = socket.call("subscribeblocks", json!([])).await["result"].to_string();
        for was_open in [true, false] {
            let params = serde_json::from_str(&form.replace("ID", &id)).unwrap();
            assert_eq!(socket.call("unsubscribeblocks", params).await["result"], was_open, "{form}");
        }
    }
}
