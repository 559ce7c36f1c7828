//! A node that keeps all blocks, and was off for longer than its peers keep theirs (D-28).

use super::{Chain, Layout};
use serde_json::{Value, json};
use timecoin_harness::http::fetch;
use timecoin_harness::{EPOCH_BLOCKS, Node, Process, until};

const NAME: &str = "shop";

/// Regression test: a snapshot silently replaced all its blocks, and its payments were unknown.
#[test]
fn the_own_blocks_stay_readable_after_a_snapshot_and_answers_name_the_gap_d_28() {
    let mut chain = Chain::new(Layout::Segments);
    let validator = Node::start(&mut chain.validator());
    let shop = validator.join(chain.archive(NAME));
    chain.pay("node-1", &validator, 2);
    shop.await_height(validator.height().max(8 * EPOCH_BLOCKS));
    shop.stop("-TERM");
    validator.stop("-TERM");
    let validator = Node::start(chain.validator().arg("--set=node.keep_epochs=12"));
    validator.await_blocks(EPOCH_BLOCKS);
    chain.pay("node-1", &validator, 1);
    let missed = chain.height_of("node-1", &validator, 2);
    let info = |name, node: &Node| {
        chain.ask_all(name, node, &[("getblockchaininfo", json!([]))]).map(|all| all[0]["result"].clone())
    };
    until("pruning", || info("node-1", &validator).unwrap()["first_block"].as_u64() > Some(missed));
    validator.stop("-TERM");
    let validator = Node::start(&mut chain.validator());
    chain.network.await_new_snapshot("node-1", &validator);

    // A follower with a copy of its data holds the chain, so that no pruning overtakes the download.
    validator.stop("-TERM");
    chain.script("", "mkdir held; cp -r node-1/data held/", 0);
    let held = Node::start(&mut chain.archive("held"));
    let shop = held.join(chain.network.timed(NAME));
    // The node does not answer while it restarts within its process.
    until("a gap", || info(NAME, &shop).is_some_and(|info| info["gaps"][0].is_object()));
    held.stop("-TERM");
    let validator = shop.join(chain.validator());
    chain.pay("node-1", &validator, 1);
    shop.await_height(validator.height());
    let ask = |method, params| chain.ask(NAME, &shop, method, params);
    let info = ask("getblockchaininfo", json!([]))["result"].clone();
    let gaps = &info["gaps"];
    let [first, last] = ["first", "last"].map(|end| gaps[0][end].as_u64().unwrap());
    assert!((first..=last).contains(&missed) && info["first_block"] == last + 1, "{info}");

    let txid = |payment: usize| chain.paid[payment].txid();
    for payment in [0, 1, 3] {
        assert!(ask("getrawtransaction", json!([txid(payment)]))["result"].is_string());
        assert!(ask("getreceipt", json!([txid(payment)]))["result"]["receipt"].is_string());
    }
    assert!([1, first - 1, last + 1].iter().all(|height| ask("getblock", json!([height]))["result"].is_object()));
    for answer in [
        ask("getblock", json!([missed])),
        ask("getrawtransaction", json!([txid(2)])),
        ask("getreceipt", json!([txid(2)])),
    ] {
        assert_eq!(&answer["error"]["data"]["gaps"], gaps, "{answer}");
        assert_eq!(answer["error"]["data"]["known_from"], last + 2, "the snapshot's block is not indexed");
        assert!(answer["error"]["message"].as_str().unwrap().ends_with(&format!("lacks blocks {first} to {last}")));
    }
    let is_indexed = |height: u64| {
        let coinbase = ask("getblock", json!([height]))["result"]["tx"][0].clone();
        ask("getrawtransaction", json!([coinbase]))["result"].is_string()
    };
    assert_eq!([last + 1, last + 2].map(is_indexed), [false, true]);
    let balances = ask("getbalances", json!(["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]))["result"].clone();
    assert_eq!((&balances["known_from"], &balances["addresses"][0]["used"]), (&json!(last + 2), &Value::Null));
    let txids = |page: &Value| {
        Value::from_iter(page["transactions"].as_array().unwrap().iter().map(|entry| entry["txid"].clone()))
    };
    let newer = ask("getaddresshistory", json!([chain.address()]))["result"].clone();
    assert_eq!((txids(&newer), &newer["next"], &newer["gaps"]), (json!([txid(3)]), &Value::Null, gaps));
    let older = ask("getaddresshistory", json!([chain.address(), 50, newer["earlier"]]))["result"].clone();
    assert_eq!((txids(&older), &older["earlier"]), (json!([txid(1), txid(0)]), &Value::Null));
    let time_ms = |height: u64| ask("getblock", json!([height]))["result"]["time_ms"].as_u64().unwrap();
    assert_eq!(newer["known_from_ms"], time_ms(last + 1));
    let pruned = chain.ask("node-1", &validator, "getaddresshistory", json!([chain.address()]))["result"].clone();
    assert!(pruned["known_from_ms"].as_u64() > Some(time_ms(first - 1)), "{pruned}");
    let search = |payment: usize, before: &Value| {
        let memo = hex::encode(&chain.paid[payment].body.memo);
        ask("getaddresshistory", json!([chain.address(), 1, before, memo]))["result"].clone()
    };
    // Without the index, this page would end at the newer payment (D-29).
    until("the index of memos", || txids(&search(0, &newer["earlier"])) == json!([txid(0)]));
    assert_eq!(txids(&search(3, &Value::Null)), json!([txid(3)]));
    let above = search(0, &Value::Null);
    assert_eq!((txids(&above), &above["next"], &above["earlier"]), (json!([]), &Value::Null, &newer["earlier"]));
    for page in [format!("/block/{missed}"), format!("/payment/{}", txid(2)), format!("/address/{}", chain.address())] {
        let page = fetch(&shop.ready["web"], &format!("GET {page} HTTP/1.0"));
        assert!(page.contains(&format!("lacks blocks {first} to {last}")), "{page}");
    }

    // The wallet shows both sides, but exports nothing.
    let wallet = format!("env HOME=$PWD time-cli --rpc {} --cookie data/rpc.cookie", shop.rpc());
    let listed = chain.script(NAME, &format!("{wallet} history {}", chain.address()), 1);
    assert!([0, 1, 3].iter().all(|payment| listed.contains(&txid(*payment).to_string())), "{listed}");
    let export = chain.script(NAME, &format!("{wallet} --json history {}", chain.address()), 1);
    assert!(export.contains("lacks the blocks below") && !export.contains(&txid(3).to_string()), "{export}");
    // Regression test: a watcher reconnected for ever at the gap, and blamed the connection.
    let watch = format!("exec {wallet} watch {} --exec true --progress watched --from 1 2> watch.log", chain.address());
    let watcher = Process::start(&mut chain.shell(NAME, &watch));
    let log = || std::fs::read_to_string(chain.network.path("shop/watch.log")).unwrap_or_default();
    until("the watcher's message", || log().contains(&format!("lacks blocks {first} to {last}")));
    drop(watcher);
    shop.stop("-TERM");
    assert!(chain.script(NAME, "timed db stats", 0).contains(&format!("blocks 1 to {}, and after a gap", first - 1)));
    let verified = chain.script(NAME, "timed db verify --signatures", 0);
    assert!(verified.contains(&format!("blocks 1 to {}, {} to ", first - 1, last + 1)), "{verified}");

    // Pruning removes the blocks before the gap, too.
    let shop = validator.join({
        let mut timed = chain.network.timed(NAME);
        timed.arg("--set=node.keep_epochs=12");
        timed
    });
    until("no gap", || chain.ask(NAME, &shop, "getblockchaininfo", json!([]))["result"]["gaps"] == json!([]));
    assert!(chain.ask(NAME, &shop, "getrawtransaction", json!([txid(0)]))["error"].is_object());
    shop.stop("-TERM");
    chain.script(NAME, "timed db verify", 0);
}
