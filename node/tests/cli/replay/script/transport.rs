//! Envelopes, access control and subscriptions.

use super::{ORIGIN, PAID, PAYER, SHOP, Script, UNKNOWN, call, variations};
use crate::replay::player::{PASSWORD, SUBSCRIPTION, Step};
use serde_json::json;

/// Bodies that differ in their version, id, shape or syntax.
const BODIES: &[&str] = &[
    r#"{"jsonrpc":"1.0","id":"curl","method":"getblockcount","params":[]}"#,
    r#"{"version":"1.1","id":7,"method":"getblockhash","params":{"height":1}}"#,
    r#"{"method":"getblockcount"}"#,
    r#"{"id":1,"method":"getblockhash","params":[44]}"#,
    r#"{"id":1,"method":"getblockhash","params":["x"]}"#,
    r#"{"id":1,"method":"getblockcounts"}"#,
    r#"{"id":1}"#,
    r#"{"jsonrpc":"3.0","id":1,"method":"getblockcount"}"#,
    r#"{"jsonrpc":"2.0","id":null,"method":"getblockcount","params":null}"#,
    r#"{"jsonrpc":"2.0","id":{"a":[1.5]},"method":"getblockcount","extra":1}"#,
    r#"{"jsonrpc":"2.0","id":18446744073709551615,"method":"getblockcount"}"#,
    r#"{"jsonrpc":"2.0","id":1,"method":"getblockcounts"}"#,
    r#"{"jsonrpc":"2.0","id":1,"method":"GETBLOCKCOUNT"}"#,
    r#"{"jsonrpc":"2.0","id":1,"method":7}"#,
    r#"{"jsonrpc":"2.0","id":1,"method":"getblockhash","params":1}"#,
    r#"{"jsonrpc":"2.0","id":1,"method":"getblockhash","params":{"height":1,"height":2}}"#,
    r#"{"jsonrpc":"2.0","id":1,"id":2,"method":"getblockcount"}"#,
    "\u{feff} {\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"getblockcount\"}\n",
    r#"[{"jsonrpc":"2.0","id":1,"method":"getblockcount"},{"id":2,"method":"getblockhash","params":[44]},
        {"jsonrpc":"2.0","method":"getblockcount"},7,[],{"jsonrpc":"2.0","id":3,"method":"nothing"}]"#,
    "[]",
    "7",
    r#"{"jsonrpc":"2.0","id":1,"#,
    // Notifications, which have no answer.
    r#"{"jsonrpc":"2.0","method":"getblockcount"}"#,
    r#"[{"jsonrpc":"2.0","method":"getblockcount"},{"jsonrpc":"2.0","method":"nothing"}]"#,
];

pub fn envelopes(script: &mut Script) {
    script.0.extend(BODIES.iter().map(|body| Step::Post((*body).to_owned())));
    script.0.push(Step::Post(String::new()));
    for count in [1_000, 1_001] {
        script.0.push(Step::Post(format!("[{}]", vec![r#"{"method":"getblockcount"}"#; count].join(","))));
    }
    script.0.push(Step::Connect("/".to_owned()));
    script.0.extend(BODIES.iter().map(|body| Step::Send((*body).to_owned())));
    script.0.push(Step::Send(call("getblockcount", &json!([]))));
}

pub fn access(script: &mut Script) {
    const HOST: &str = "Host: localhost";
    let count = call("getblockcount", &json!([]));
    let page = format!("Origin: {ORIGIN}");
    let headers: [&[&str]; 9] = [
        &[HOST],
        &[HOST, "Authorization: Basic X19jb29raWVfXzp3cm9uZw=="],
        &[HOST, "Authorization: Bearer token"],
        &["Host: rebound.example", PASSWORD],
        &["Host: 127.0.0.1:1", PASSWORD],
        &[HOST, PASSWORD, "Origin: https://other.example"],
        &[HOST, PASSWORD, "Content-Type: text/plain"],
        &[HOST, PASSWORD, "Content-Type: application/x-www-form-urlencoded"],
        &[HOST, &page],
    ];
    for headers in headers {
        script.request("POST /", headers, &count);
    }
    for start in ["POST /wallet/shop", "POST /?amounts=other", "GET /", "PUT /"] {
        script.request(start, &[HOST, PASSWORD], &count);
    }
    script.request("OPTIONS /", &[HOST, &page, "Access-Control-Request-Method: POST"], "");
    for (method, params) in [("getbalance", json!([SHOP])), ("sendrawtransaction", json!(["00"])), ("stop", json!([]))]
    {
        script.request("POST /", &[HOST, &page], &call(method, &params));
    }
}

pub fn subscriptions(script: &mut Script) {
    let topics = [
        ("blocks", vec![("from", json!(40))]),
        ("finality", vec![("txids", json!([PAID, UNKNOWN])), ("receipts", json!(true)), ("from", json!(20))]),
        ("address", vec![("address", json!(SHOP)), ("from", json!(25))]),
    ];
    for (topic, valid) in topics {
        let (subscribe, unsubscribe) = (format!("subscribe{topic}"), format!("unsubscribe{topic}"));
        let all = variations(&valid);
        script.each(&subscribe, [all[0].clone()]);
        script.each(&unsubscribe, [json!([1])]);
        for params in &all {
            script.subscribe(&subscribe, params);
        }
        script.0.extend([Step::Connect("/?amounts=text".to_owned()), Step::Send(call(&subscribe, &all[0]))]);
        for params in [json!([]), json!(["x"]), json!([SUBSCRIPTION]), json!([SUBSCRIPTION])] {
            script.0.push(Step::Send(call(&unsubscribe, &params)));
        }
    }
    for from in [0, 44, 45] {
        script.subscribe("subscribeblocks", &json!([from]));
        script.subscribe("subscribefinality", &json!({"from": from}));
        script.subscribe("subscribeaddress", &json!([PAYER, from]));
    }
}
