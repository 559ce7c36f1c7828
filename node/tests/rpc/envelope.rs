//! Tests of the JSON-RPC envelope, which is the same over HTTP and WebSocket.

use crate::support::{Node, address};
use jsonrpsee::client_transport::ws::WsTransportClientBuilder;
use jsonrpsee::core::client::{ReceivedMessage, TransportReceiverT, TransportSenderT};
use serde_json::{Value, json};
use std::net::SocketAddr;
use timecoin_core::rpc::bounds::{BATCH_REQUESTS_MAX, REQUEST_BYTES_MAX, SUBSCRIPTIONS_PER_CONNECTION_MAX};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_harness::http::{post, request, send};
use timecoin_harness::socket::UPGRADE;

const COUNT: &str = r#"{"jsonrpc":"2.0","id":7,"method":"getblockcount"}"#;

/// Opens a WebSocket, and returns a function that sends a text and returns the next message.
async fn socket(server: SocketAddr) -> impl AsyncFnMut(&str) -> String {
    let url = format!("ws://{server}").parse().unwrap();
    let (mut sender, mut receiver) = WsTransportClientBuilder::default().build(url).await.unwrap();
    async move |body| {
        sender.send(body.to_owned()).await.unwrap();
        let received = tokio::time::timeout(WAIT_TIMEOUT, receiver.receive()).await.unwrap().unwrap();
        let ReceivedMessage::Text(text) = received else { panic!("not a text") };
        text
    }
}

/// Returns the response to `body`, which must be the same over both transports.
async fn response(body: &str) -> String {
    let node = Node::new();
    let server = node.serve().await;
    let text = socket(server.address).await(body).await;
    assert_eq!(post(server.address, body).await.body, text);
    text
}

fn parse(text: &str) -> Value {
    serde_json::from_str(text).unwrap()
}

#[tokio::test]
async fn any_id_is_echoed_verbatim() {
    for id in ["-1", "1.50", r#"{"a":[1]}"#, "123456789012345678901234567890", "null", r#""x""#] {
        let text = response(&COUNT.replace('7', id)).await;
        assert_eq!(text, format!(r#"{{"jsonrpc":"2.0","id":{id},"result":0}}"#));
    }
}

#[tokio::test]
async fn all_older_versions_get_the_old_shape() {
    for version in [r#""jsonrpc":"1.0","#, r#""version":"1.1","#, "", r#""jsonrpc":1.0,"#] {
        let text = response(&format!(r#"{{{version}"method":"getblockcount"}}"#)).await;
        assert_eq!(parse(&text), json!({"result": 0, "error": null, "id": null}));
    }
}

#[tokio::test]
async fn a_byte_order_mark_and_blanks_are_ignored() {
    assert_eq!(parse(&response(&format!("\u{feff}\r\n [{COUNT}]\r\n")).await)[0]["result"], 0);
}

#[tokio::test]
async fn notifications_get_no_body() {
    let node = Node::new();
    let server = node.serve().await;
    let notification = r#"{"jsonrpc":"2.0","method":"nosuch"}"#;
    for body in [notification.to_owned(), format!("[{notification},{notification}]")] {
        let response = post(server.address, &body).await;
        assert_eq!((response.status, response.body.as_str()), (204, ""));
    }
    assert_eq!(parse(&response(&format!("[{notification},{COUNT}]")).await).as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn a_bad_member_does_not_affect_the_rest_of_its_batch() {
    let body = format!(r#"[5,{{"id":-1,"method":"getblockcount"}},["2.0",1,"uptime",[]],{COUNT}]"#);
    let answers = parse(&response(&body).await);
    assert_eq!([&answers[0]["error"]["code"], &answers[2]["error"]["code"]], [-32600, -32600]);
    assert_eq!(answers[1], json!({"result": 0, "error": null, "id": -1}));
    assert_eq!(answers[3]["result"], 0);
}

#[tokio::test]
async fn an_error_of_version_2_has_no_result() {
    let long = format!("[{}]", vec![COUNT; BATCH_REQUESTS_MAX as usize + 1].join(","));
    let twice = r#"{"jsonrpc":"2.0","id":1,"method":"uptime","method":"stop"}"#;
    let nameless = r#"{"jsonrpc":"2.0"}"#;
    for (body, code) in
        [("not json", -32700), ("5", -32600), ("[]", -32600), (twice, -32600), (nameless, -32600), (&long, -32010)]
    {
        let answer = parse(&response(body).await);
        assert_eq!((&answer["error"]["code"], answer.get("result")), (&json!(code), None), "{body}");
    }
}

#[tokio::test]
async fn a_name_that_appears_twice_in_any_object_is_refused() {
    let payee = address(3);
    for (params, name) in [
        (format!(r#"[[], {{"{payee}": 1000, "{payee}": 2000}}, []]"#), payee.as_str()),
        (format!(r#"[[], [{{"address": "{payee}", "amount": 9000, "\u0061mount": 900}}], []]"#), "amount"),
        (r#"{"inputs": [], "outputs": [], "signers": [], "outputs": []}"#.to_owned(), "outputs"),
    ] {
        let body = format!(r#"{{"jsonrpc":"2.0","id":1,"method":"createrawtransaction","params":{params}}}"#);
        let text = response(&body).await;
        assert!(text.contains("-32602") && text.contains(&format!("`{name}` appears twice")), "{text}");
    }
}

#[tokio::test]
async fn the_subprotocol_of_a_browser_is_echoed() {
    let node = Node::new();
    let server = node.serve().await;
    for (offered, chosen) in [("jsonrpc", Some("jsonrpc")), ("chat, JSON-RPC", Some("JSON-RPC")), ("chat", None)] {
        let protocol = format!("Sec-WebSocket-Protocol: {offered}");
        let headers = [&UPGRADE[..], &[&protocol]].concat();
        let response = send(server.address, &request("GET", "/", "localhost", &headers, "")).await;
        assert_eq!((response.status, response.header("sec-websocket-protocol")), (101, chosen));
    }
}

#[tokio::test]
async fn a_websocket_survives_an_oversized_request() {
    let node = Node::new();
    let server = node.serve().await;
    let mut ask = socket(server.address).await;
    assert_eq!(parse(&ask(&" ".repeat(REQUEST_BYTES_MAX as usize + 1)).await)["error"]["code"], -32007);
    assert_eq!(parse(&ask(COUNT).await)["result"], 0);
}

#[tokio::test]
async fn unsubscribing_frees_one_of_the_limited_places() {
    let node = Node::new();
    let server = node.serve().await;
    let mut ask = socket(server.address).await;
    let mut call = async |method: &str, params: Value| {
        parse(&ask(&json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string()).await)
    };
    // A refused subscription takes no place.
    assert_eq!(call("subscribeaddress", json!(["x"])).await["error"]["code"], -5);
    let mut id = 0;
    for _ in 0..SUBSCRIPTIONS_PER_CONNECTION_MAX {
        id = call("subscribeblocks", json!([])).await["result"].as_u64().unwrap();
    }
    assert_eq!(call("subscribeblocks", json!([])).await["error"]["code"], -32006);
    for (method, was_open) in
        [("unsubscribefinality", false), ("unsubscribeblocks", true), ("unsubscribeblocks", false)]
    {
        assert_eq!(call(method, json!([id])).await["result"], was_open);
    }
    assert!(call("subscribeblocks", json!([])).await["result"].is_u64());
}
