//! A wallet loses no money if its node lies about amounts (`SPEC.md` L-10).

use crate::node::{options, start};
use crate::support::{COIN_UNITS, COINS, address, call};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::path::Path;
use std::process::Output;
use timecoin_harness::{WAIT_TIMEOUT, command, http, output};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Starts a proxy for `node` whose `listunspent` claims that each output holds `units`.
fn liar(node: SocketAddr, units: u64) -> SocketAddr {
    timecoin_harness::listen(move |stream| lie(stream, node, units))
}

/// Answers one request.
async fn lie(mut stream: TcpStream, node: SocketAddr, units: u64) {
    let mut bytes = Vec::new();
    let request: Value = loop {
        if stream.read_buf(&mut bytes).await.unwrap() == 0 {
            return;
        }
        let text = String::from_utf8_lossy(&bytes);
        let body = text.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        if let Ok(request) = serde_json::from_str(body) {
            break request;
        }
    };
    let mut answer = http::post(node, &request.to_string()).await.json();
    let answers = match &mut answer {
        Value::Array(batch) => batch.as_mut_slice(),
        single => std::slice::from_mut(single),
    };
    let calls = request.as_array().map_or(std::slice::from_ref(&request), Vec::as_slice);
    for call in calls.iter().filter(|call| call["method"] == "listunspent") {
        let answer = answers.iter_mut().find(|answer| answer["id"] == call["id"]).unwrap();
        for output in answer["result"].as_array_mut().unwrap() {
            output["amount"] = json!(units);
        }
    }
    let (body, kind) = (answer.to_string(), "Content-Type: application/json\r\nConnection: close");
    let response = format!("HTTP/1.1 200 OK\r\n{kind}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await.unwrap();
}

/// `time-cli send` of 0.001 TIME from key 2 to key 3.
async fn send(rpc: SocketAddr, state: &Path) -> Output {
    let (url, key, state) = (format!("http://{rpc}"), "02".repeat(32), state.to_owned());
    let run = move || {
        let mut command = command(env!("CARGO_BIN_EXE_time-cli"));
        command.args(["--rpc", &url, "--from-key", &key, "send", &address(3), "0.001"]);
        command.env("TIME_CLI_STATE_DIR", state);
        output(&mut command)
    };
    tokio::task::spawn_blocking(run).await.unwrap()
}

/// Regression test: signatures did not cover amounts. A node that reported 0.01 TIME coins as
/// 0.0015 TIME made the wallet pay the other 0.0085 TIME as a fee.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lies_about_amounts_cannot_make_a_wallet_burn_its_money_l_10() {
    let dir = tempfile::tempdir().unwrap();
    let node = Box::pin(start(options(dir.path(), false))).await;
    let (rpc, state) = (node.rpc.unwrap(), tempfile::tempdir().unwrap());
    let whole = u64::from(COINS) * COIN_UNITS;
    for units in [150_000, 2 * COIN_UNITS] {
        let sent = send(liar(rpc, units), state.path()).await;
        let said = String::from_utf8(sent.stderr).unwrap();
        assert!(!sent.status.success() && said.contains("is said to hold"), "{said}");
        let balance = call(&rpc, "getbalance", json!([address(2)])).await.unwrap();
        assert_eq!((&balance["spendable"], &balance["pending"]), (&json!(whole), &json!(0)), "{balance}");
    }
    let sent = send(rpc, state.path()).await;
    assert!(
        sent.status.success(),
        "the same payment through an honest node: {}",
        String::from_utf8_lossy(&sent.stderr)
    );
    assert!(node.stop(WAIT_TIMEOUT).await);
}
