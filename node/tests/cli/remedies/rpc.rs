//! Hints of RPC errors that name a setting or a command. `tests/node/hints.rs` has those about payments.

use super::site::{Site, command_in, word_after};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

const CLI: &str = "time-cli --cookie my-node/data/rpc.cookie";
const LOCAL: &str = "Host: localhost";
const PAGE: &str = "Host: localhost\r\nOrigin: https://wallet.example";

/// Posts a request with the node's password and these header lines, and returns the answer.
fn post(site: &mut Site, headers: &str, body: &str) -> Value {
    let url = site.output("echo $TIME_CLI_RPC # my-node/config.toml");
    let password = BASE64_STANDARD.encode(site.output("cat my-node/data/rpc.cookie"));
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(120))).unwrap();
    let rest = format!("Authorization: Basic {password}\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("POST / HTTP/1.1\r\n{headers}\r\n{rest}\r\n\r\n{body}").as_bytes()).unwrap();
    serde_json::from_str(std::io::read_to_string(stream).unwrap().split_once("\r\n\r\n").unwrap().1).unwrap()
}

fn request(method: &str, params: Value) -> String {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string()
}

fn hint(answer: &Value) -> &str {
    answer["error"]["data"]["hint"].as_str().unwrap_or_else(|| panic!("no hint in {answer}"))
}

/// Regression test: two hints named no setting, and two advised what the node refuses too.
#[test]
fn a_refused_call_is_served_after_the_setting_in_its_hint() {
    let mut site = Site::solo();
    site.set("my-node", "rpc.allowed_origins", vec!["https://wallet.example"]);
    site.start("my-node");
    let (count, send) = (request("getblockcount", json!([])), request("sendrawtransaction", json!(["00"])));
    let refused = post(&mut site, "Host: node.example", &count);
    let setting = word_after(refused["error"]["message"].as_str().unwrap(), "add it to ");
    site.set("my-node", setting, vec!["node.example"]);
    let refused = post(&mut site, PAGE, &send);
    site.set("my-node", word_after(hint(&refused), "allow it with "), true);
    let unsafe_call = format!("{CLI} setnetworkactive true");
    let said = site.refused(&unsafe_call, 1, &["unsafe method"]);
    site.set("my-node", word_after(&said, "allow it with "), true);
    site.stop("my-node");

    site.start("my-node");
    assert!(post(&mut site, "Host: node.example", &count)["result"].is_u64());
    assert_eq!(post(&mut site, PAGE, &send)["error"]["data"]["reason"], "malformed", "it got as far as the decoder");
    let refused = post(&mut site, PAGE, &request("setnetworkactive", json!([true])));
    assert!(hint(&refused).contains("from a program that has the node's cookie file"), "{refused}");
    assert_eq!(site.output(&unsafe_call), "true");
}

#[test]
fn a_wrong_call_is_put_right_by_its_hint() {
    let mut site = Site::solo();
    site.start("my-node");
    site.run("export TIME_CLI_COOKIE=my-node/data/rpc.cookie");
    let refused = post(&mut site, LOCAL, &request("getblokcount", json!([])));
    let meant = word_after(hint(&refused), "did you mean ").trim_end_matches('?');
    assert!(site.ask("my-node", meant).is_u64());
    assert!(site.output(&command_in(hint(&refused), "time-cli")).contains(meant));

    for wrong in [json!([]), json!(["one"]), json!([u64::MAX >> 1])] {
        let refused = post(&mut site, LOCAL, &request("getblockhash", wrong));
        let help = site.output(&command_in(hint(&refused), "time-cli").replace("METHOD", "getblockhash"));
        assert!(help.contains(refused["error"]["data"]["parameter"].as_str().unwrap()), "{refused} {help}");
    }

    let refused = post(&mut site, LOCAL, "hello");
    assert!(post(&mut site, LOCAL, hint(&refused).strip_prefix("send ").unwrap()).get("result").is_some());

    let batch = |calls| format!("[{}]", vec![request("getblockcount", json!([])); calls].join(","));
    let refused = post(&mut site, LOCAL, &batch(1_001));
    assert_eq!(hint(&refused), "ask for less at once");
    let limit = word_after(refused["error"]["message"].as_str().unwrap(), "the limit is ").parse().unwrap();
    assert!(post(&mut site, LOCAL, &batch(limit))[limit - 1]["result"].is_u64());
}
