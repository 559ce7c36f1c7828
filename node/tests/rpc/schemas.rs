//! Tests of result schemas and of amounts as text.

use crate::support::schema::{DOCUMENT, assert_result, check, described, methods};
use crate::support::{COIN_UNITS, COINS, FEE_UNITS, Node, address, call, genesis, key};
use jsonrpsee::core::client::{ClientT, SubscriptionClientT};
use jsonrpsee::rpc_params;
use jsonrpsee::ws_client::WsClientBuilder;
use serde_json::{Value, json};
use timecoin_core::config::RpcConfig;
use timecoin_core::rpc::RpcServer;
use timecoin_core::view::Call;
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_harness::http::{Response, request, send};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Status};
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{coin, spend};

/// The smallest integer that a double cannot hold.
const LARGE: u64 = (1 << 53) + 1;

/// Returns a node that accepts all transactions, and a payment of [`LARGE`] units to key 3.
fn rich_node() -> (Node, Transaction) {
    let mut genesis = genesis();
    genesis.outputs.push(coin(&key(2).public(), LARGE + FEE_UNITS));
    let mut node = Node::of(genesis);
    let mut calls = std::mem::replace(&mut node.calls, tokio::sync::mpsc::channel(1).1);
    tokio::spawn(async move {
        while let Some(call) = calls.recv().await {
            if let Call::Submit(sent, reply) | Call::Test(sent, reply) = call {
                let fee = sent.body.fee().unwrap();
                reply.send(Ok(Admitted { txid: sent.txid(), fee, bytes: 300, conflict: None })).unwrap();
            }
        }
    });
    let (inputs, outputs) = ([(node.coin(COINS), LARGE + FEE_UNITS)], vec![coin(&key(3).public(), LARGE)]);
    let paid = spend(inputs, outputs, "", &[&key(2)], &node.view.genesis_hash);
    (node, paid)
}

async fn post_to(server: &RpcServer, path: &str, method: &str, params: Value) -> Response {
    let body = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string();
    send(server.address, &request("POST", path, "localhost", &[], &body)).await
}

/// Asserts that each large number has its text beside it, and returns how many there are.
fn large_amounts(value: &Value) -> usize {
    let mut count = value.as_array().into_iter().flatten().map(large_amounts).sum();
    for (name, field) in value.as_object().into_iter().flatten() {
        if field.as_i64().is_some_and(|number| number.unsigned_abs() >= LARGE) {
            assert_eq!(value[format!("{name}_text")], json!(field.to_string()), "{name} in {value}");
            count += 1;
        }
        count += large_amounts(field);
    }
    count
}

fn assert_well_formed(schema: &Value) {
    if let Some(path) = schema["$ref"].as_str() {
        assert_well_formed(DOCUMENT.pointer(path.trim_start_matches('#')).expect(path));
    } else if let Some(alternatives) = schema["anyOf"].as_array() {
        alternatives.iter().for_each(assert_well_formed);
    } else {
        let kind = schema["type"].as_str();
        assert!(matches!(kind, Some("null" | "boolean" | "integer" | "string" | "array" | "object")), "{schema}");
        let fields = schema["properties"].as_object().into_iter().flat_map(serde_json::Map::values);
        fields.chain(schema.get("items")).chain(schema.get("additionalProperties")).for_each(assert_well_formed);
    }
}

#[test]
fn every_result_and_notification_has_a_schema() {
    for method in methods() {
        assert_well_formed(&method["result"]["schema"]);
        if method["x-notification"].is_string() {
            assert_well_formed(&method["x-notification-schema"]);
        }
    }
}

#[test]
fn every_parameter_describes_its_contents_and_accepts_its_example() {
    for method in methods() {
        for (at, param) in method["params"].as_array().unwrap().iter().enumerate() {
            let schema = &param["schema"];
            let kinds = schema["type"].to_string();
            assert_eq!(kinds.contains("array"), schema["items"].is_object(), "{param}");
            let fields = schema.get("properties").or(schema.get("additionalProperties"));
            assert_eq!(kinds.contains("object"), fields.is_some(), "{param}");
            if let Some(example) = method["x-example-params"].get(at).filter(|example| !example.is_null()) {
                assert_eq!(check(schema, example), Ok(()), "{param}");
            }
        }
        if let Some(end) = method["x-unsubscribe"].as_str() {
            assert_eq!(described(end)["result"]["schema"]["type"], "boolean");
        }
    }
}

#[test]
fn undeclared_missing_and_mistyped_fields_are_noticed() {
    let schema = &described("subscribeaddress")["x-notification-schema"];
    assert_eq!(check(schema, &json!({"next": 1})), Ok(()));
    for wrong in [json!({"next": 1, "more": 1}), json!({}), json!({"next": "1"})] {
        assert!(check(schema, &wrong).is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn every_method_is_routed_and_conforms_with_large_amounts_as_text() {
    let (mut node, paid) = rich_node();
    let server = node.serve_with(RpcConfig { unsafe_methods: true, ..node.options() }).await;
    node.commit(std::slice::from_ref(&paid));
    let pooled = node.admit(&node.payment(2, &[node.coin(0)], &[(3, COIN_UNITS - FEE_UNITS)]), Status::Pending);
    let (bytes, mut large) = (hex::encode(encode(&paid)), 0);
    for method in methods().filter(|method| method["tags"][0]["name"] != "Subscriptions") {
        let name = method["name"].as_str().unwrap();
        let params = match (name, method["params"][0]["name"].as_str()) {
            ("addpeer", _) => method["x-example-params"].clone(),
            ("getmempoolentry", _) => json!([pooled]),
            ("gettxout", _) => json!([paid.txid(), 0]),
            ("getrawtransaction", _) => json!([paid.txid(), true]),
            ("getaddresshistory", _) => json!({"address": address(2), "total": true}),
            ("selectcoins", _) => json!([[address(3)], LARGE.to_string()]),
            (_, Some("addresses")) => json!([[address(3)]]),
            (_, Some("txid")) => json!([paid.txid()]),
            (_, Some("block")) => json!([1, 2]),
            (_, Some("address")) => json!([address(3)]),
            (_, Some("hex")) => json!([bytes]),
            (_, Some("rawtxs")) => json!([[bytes]]),
            _ => method["x-example-params"].clone(),
        };
        let answer = post_to(&server, "/?amounts=text", name, params).await.json();
        if method["tags"][0]["name"] == "Operator" {
            // This node has neither a swarm nor a logger. The tests `node` and `cli` call real ones.
            let reason = if name == "setloglevel" { "log-not-owned" } else { "no-network" };
            assert_eq!(answer["error"]["data"]["reason"], reason, "{name}");
            continue;
        }
        assert_eq!(answer.get("error"), None, "{name}");
        assert_result(name, &answer["result"]);
        large += large_amounts(&answer["result"]);
        if name == "sumbalances" {
            assert_eq!(answer["result"]["spendable_text"], json!([LARGE.to_string()]));
        }
        if name == "getrawmempool" {
            assert_eq!(answer["result"][pooled.to_string()]["fee_text"], "11000");
        }
    }
    assert!(large >= 17, "only {large} large amounts were seen");
}

#[tokio::test]
async fn every_subscription_is_routed_and_conforms_with_large_amounts_as_text() {
    let (mut node, paid) = rich_node();
    let server = node.serve().await;
    node.commit(&[paid]);
    let client = WsClientBuilder::default().build(format!("ws://{}/?amounts=text", server.address)).await.unwrap();
    for method in methods().filter(|method| method["x-notification"].is_string()) {
        let (name, end) = (method["name"].as_str().unwrap(), method["x-unsubscribe"].as_str().unwrap());
        let (params, field, expected) = match name {
            "subscribeblocks" => (rpc_params![1], "fees_text", "11000"),
            "subscribeaddress" => (rpc_params![address(3), 1], "received_text", "9007199254740993"),
            _ => (rpc_params![Value::Null, true, 1], "status", "committed"),
        };
        let mut subscription = client.subscribe::<Value, _>(name, params.clone(), end).await.unwrap();
        let first = tokio::time::timeout(WAIT_TIMEOUT, subscription.next()).await.unwrap().unwrap().unwrap();
        assert_eq!(check(&method["x-notification-schema"], &first), Ok(()), "{name}");
        assert_eq!(first[field], expected);
        let id: Value = client.request(name, params).await.unwrap();
        assert_result(name, &id);
        assert!(client.request::<bool, _>(end, rpc_params![id]).await.unwrap(), "{end}");
    }
}

#[tokio::test]
async fn texts_are_added_only_on_request() {
    let node = Node::new();
    let server = node.serve().await;
    assert_eq!(call(&server, "estimatefee", json!([])).await.unwrap().get("fee_text"), None);
    let refused = post_to(&server, "/?amounts=string", "estimatefee", json!([])).await;
    assert!(refused.status == 400 && refused.body.contains("amounts=text"), "{refused:?}");
}

#[tokio::test]
async fn parameters_take_amounts_as_decimal_digits() {
    let (node, paid) = rich_node();
    let server = node.serve().await;
    let (spent, units) = (node.coin(COINS), LARGE + FEE_UNITS);
    let as_text = json!({"txid": spent.txid, "vout": spent.index, "amount": units.to_string()});
    let rounded =
        json!({"txid": spent.txid, "vout": spent.index, "amount": units + 1, "amount_text": units.to_string()});
    for input in [as_text, rounded] {
        let params = json!([[input], {address(3): LARGE.to_string()}, [key(2).public()]]);
        let made = call(&server, "createrawtransaction", params).await.unwrap();
        assert_eq!(call(&server, "decoderawtransaction", json!([made])).await.unwrap()["txid"], json!(paid.txid()));
        let rest = call(&server, "listunspent", json!([address(2), {"after": input}])).await.unwrap();
        assert_eq!(rest.as_array().unwrap().len(), COINS as usize);
    }
    let bytes = hex::encode(encode(&paid));
    let submit = |max_fee: &str| call(&server, "sendrawtransaction", json!([bytes, max_fee]));
    assert_eq!(submit("11000").await, Ok(json!(paid.txid())));
    assert_eq!(submit("10999").await.unwrap_err()["data"]["reason"], "fee-too-high");
    for wrong in ["", "1.5", "+1", "-1", "1e3", "1,000", "18446744073709551616"] {
        assert_eq!(submit(wrong).await.unwrap_err()["code"], -32602, "{wrong}");
    }
}
