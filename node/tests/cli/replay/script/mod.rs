//! The calls to record. A replay takes them from the recording instead.

mod chain;
mod pool;
mod transport;

use super::player::{PASSWORD, Step};
use serde_json::{Map, Value, json};
use timecoin_client::wallet::Phrase;

/// The first funded account, and a shop that has a bond.
const PAYER: &str = "dtime1qz7ccjcwg5ydvswkyagez5t9ugezcx8d3gtrkv2x";
const SHOP: &str = "dtime1qqjh4ytcvy05ztmhvlrf3555drpsay5ntqfe7c5k";
/// A payment from the payer to the shop in block 25, with a long memo. Its change is unspent.
const PAID: &str = "a0cb710f0e5602f0d033fa44291d9eee3eeaacaddfd24ef4139971916b987391";
const GENESIS: &str = "7bc17e907cc4301bd1344e9199cdf7e716d60f38409b4dc1c4893b2377a1a913";
/// A hash of nothing on the chain.
const UNKNOWN: &str = "0707070707070707070707070707070707070707070707070707070707070707";
/// The origin of a web page that the operator allows.
const ORIGIN: &str = "https://shop.example";

/// Returns all steps: first against a node alone with default settings, then against one that is in
/// sync and allows unsafe methods.
pub fn steps(phrase: &Phrase) -> Vec<Step> {
    let mut script = Script(vec![Step::Start(Vec::new())]);
    script.settle("masternodelist", json!([]));
    script.settle("masternodestatus", json!([]));
    script.settle("getblockchaininfo", json!([]));
    script.each("setnetworkactive", [json!([false])]);
    script.each("stop", [json!([])]);

    let settings = vec!["rpc.unsafe_methods=true".to_owned(), format!("rpc.allowed_origins=[\"{ORIGIN}\"]")];
    script.0.extend([Step::Start(settings), Step::StartPeer]);
    for method in ["getpeerinfo", "getnetworkinfo", "masternodelist", "masternodestatus", "getblockchaininfo"] {
        script.settle(method, json!([]));
    }
    script.settle("getvalidatortable", json!([]));
    chain::blocks(&mut script);
    chain::transactions(&mut script);
    chain::addresses(&mut script);
    chain::node(&mut script);
    chain::wallets(&mut script);
    transport::envelopes(&mut script);
    transport::access(&mut script);
    transport::subscriptions(&mut script);
    let payments = pool::Payments::new(phrase);
    pool::building(&mut script, &payments);
    pool::refusals(&mut script, &payments);
    pool::paying(&mut script, &payments);
    script.vary("setnetworkactive", &[("state", json!(true))]);
    script.each("setnetworkactive", [json!([false])]);
    operate(&mut script);
    script.each("stop", [json!([])]);
    script.0
}

/// Calls the operator's methods, for a peer that does not exist. The network is off, so nothing is dialled.
fn operate(script: &mut Script) {
    const PEER: &str = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";
    script.each("addpeer", [json!([format!("/ip4/127.0.0.1/tcp/26510/p2p/{PEER}")]), json!(["x"])]);
    for method in ["droppeer", "banpeer", "unbanpeer"] {
        script.each(method, [json!([PEER]), json!(["x"])]);
    }
    script.each("listbanned", [json!([])]);
    script.each("setloglevel", [json!(["warn"]), json!(["info"]), json!([])]);
}

fn call(method: &str, params: &Value) -> String {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string()
}

/// Returns valid parameters by position and by name, and then every simple way to get them wrong.
fn variations(valid: &[(&str, Value)]) -> Vec<Value> {
    let values: Vec<Value> = valid.iter().map(|(_, value)| value.clone()).collect();
    let named: Map<_, _> = valid.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect();
    let mut all: Vec<Value> = (0..=values.len()).rev().map(|count| json!(values[..count])).collect();
    all.push(json!(named));
    for (position, (name, _)) in valid.iter().enumerate() {
        for wrong in
            [json!(null), json!(true), json!(-1), json!(1.5), json!(u64::MAX), json!("x"), json!([]), json!({})]
        {
            let mut values = values.clone();
            values[position] = wrong;
            all.push(json!(values));
        }
        let mut named = named.clone();
        named.remove(*name);
        all.push(json!(named));
    }
    let mut misspelled = named;
    misspelled.insert("misspelled".to_owned(), json!(1));
    // Later versions may add optional parameters, but not so many.
    all.extend([json!(misspelled), json!([values, vec![json!(1); 10]].concat())]);
    all
}

struct Script(Vec<Step>);

impl Script {
    /// Calls a method with each of these parameters.
    fn each(&mut self, method: &str, params: impl IntoIterator<Item = Value>) {
        self.0.extend(params.into_iter().map(|params| Step::Post(call(method, &params))));
    }

    /// Calls a method with all [`variations`], and once with amounts as text.
    fn vary(&mut self, method: &str, valid: &[(&str, Value)]) {
        let all = variations(valid);
        self.request("POST /?amounts=text", &["Host: localhost", PASSWORD], &call(method, &all[0]));
        self.each(method, all);
    }

    /// Calls a method once its answer has settled.
    fn settle(&mut self, method: &str, params: Value) {
        self.0.push(Step::Await(call(method, &params)));
    }

    fn request(&mut self, start: &str, headers: &[&str], body: &str) {
        let headers = headers.iter().map(|line| (*line).to_owned()).collect();
        self.0.push(Step::Request { start: start.to_owned(), headers, body: body.to_owned() });
    }

    /// Calls a method on a new WebSocket.
    fn subscribe(&mut self, method: &str, params: &Value) {
        self.0.extend([Step::Connect("/".to_owned()), Step::Send(call(method, params))]);
    }
}
