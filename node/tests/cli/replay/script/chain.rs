//! Calls that read the stored chain and the node's state.

use super::{GENESIS, PAID, PAYER, SHOP, Script, UNKNOWN};
use serde_json::json;

/// The last block of the first epoch, and its coinbase, which pays the rewards.
const BLOCK_20: &str = "d3dfa042216aca960a26f9b86ac49f6f0719086b291cdc9cde9fd854ce4a12cc";
const REWARDS: &str = "4809f828408277fe96fda30001fcfdb8406f0ba119e6a668eb6ec2dc823f4151";
/// The shop's bond.
const BONDED: &str = "3d122c724cb38b56a10a6985d0cdead4b0a940417e2441e812eb1c3902ff6e93";
/// A payment of the first epoch, whose outputs are spent.
const SPENT: &str = "dd805b3918ec72ac4562bfa135e67feae35f5e028fe03e2dfbe54facf2ae2222";
/// The bytes of that payment.
const SPENT_HEX: &str = "\
    017bc17e907cc4301bd1344e9199cdf7e716d60f38409b4dc1c4893b2377a1a91304fd00407a10f35a000002fd00d0ed902e0000000025\
    7a9178611f412f7767c698d29468c30e929358fd08458c7fc45a000000bd8c4b0e4508d641d62751915165e2322c18ed8a056669727374\
    01ae54f628829e5199a58b13a19fbb7044e384484a0198b70a49b5010dfbd414950148c21b96c8ec2f60fdd230560f13a3e48a24f43031\
    7715bc5fb6ea938edd6ef67bbb4e1162b611ebc6f794b9ffba66f7d25c040e8f11c3e9498ab46a737a5e0b";
/// The payout address of the first validator.
const PAYOUT: &str = "dtime1qql33hlek2t5hk0ne0veun37xdkufcuetge3tarw";
/// An address without payments.
const UNUSED: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";

pub fn blocks(script: &mut Script) {
    for method in ["getblockchaininfo", "getblockcount", "getbestblockhash", "gettxoutsetinfo", "exportsnapshot"] {
        script.vary(method, &[]);
    }
    script.vary("getblockhash", &[("height", json!(20))]);
    script.each("getblockhash", [json!([0]), json!([43]), json!([44]), json!(["20"])]);
    script.vary("getblock", &[("block", json!(27)), ("verbosity", json!(2))]);
    script.vary("getblockheader", &[("block", json!(BLOCK_20)), ("verbose", json!(true))]);
    let heights = [json!(0), json!(1), json!(21), json!(40), json!(43), json!(44), json!("25")];
    let hashes = [json!(BLOCK_20), json!(BLOCK_20.to_uppercase()), json!(GENESIS), json!(UNKNOWN)];
    for block in heights.iter().chain(&hashes) {
        script.each("getblock", [0, 1, 2, 3].map(|verbosity| json!([block, verbosity])));
        script.each("getblockheader", [json!([block]), json!([block, false]), json!([block, 0])]);
    }
    script.vary("getvalidators", &[("height", json!(25))]);
    script.each("getvalidators", [0, 1, 20, 21, 44, 45].map(|height| json!([height])));
    script.vary("getheaders", &[("from", json!(39)), ("count", json!(3))]);
    script.each(
        "getheaders",
        [[0, 1], [1, 0], [20, 2], [43, 1_000], [43, 1_001], [44, 1], [45, 1]].map(|range| json!(range)),
    );
}

pub fn transactions(script: &mut Script) {
    let txid = ("txid", json!(PAID));
    script.vary("getrawtransaction", &[txid.clone(), ("verbose", json!(true))]);
    script.vary("gettransaction", std::slice::from_ref(&txid));
    script.vary("explaintransaction", std::slice::from_ref(&txid));
    script.vary("gettransactionfinality", &[txid.clone(), ("receipt", json!(true))]);
    script.vary("waittransactionfinality", &[txid.clone(), ("timeout_ms", json!(5_000)), ("receipt", json!(false))]);
    script.each("waittransactionfinality", [json!([UNKNOWN, 1]), json!([UNKNOWN, 0]), json!([PAID, 600_001])]);
    script.vary("getreceipt", &[txid.clone(), ("genesis", json!(false)), ("checkpoint", json!(21))]);
    script.each("getreceipt", [0, 20, 25, 26, 44].map(|checkpoint| json!([PAID, true, checkpoint])));
    script.vary("gettxout", &[txid, ("n", json!(1)), ("include_mempool", json!(false))]);
    script.each("gettxout", [json!([PAID, 99]), json!([GENESIS, 5])]);
    for txid in [REWARDS, BONDED, SPENT, GENESIS, UNKNOWN, &PAID.to_uppercase(), &PAID[2..]] {
        for method in ["gettransaction", "explaintransaction", "getreceipt", "getmempoolentry", "getrawtransaction"] {
            script.each(method, [json!([txid])]);
        }
        script.each("getrawtransaction", [json!([txid, 1])]);
        script.each("gettransactionfinality", [json!([txid]), json!([txid, true])]);
        script.each("gettxout", [json!([txid, 0])]);
    }
}

pub fn addresses(script: &mut Script) {
    let shop = ("address", json!(SHOP));
    script.vary("validateaddress", std::slice::from_ref(&shop));
    script.vary("getbalance", std::slice::from_ref(&shop));
    script.vary("listunspent", &[shop.clone(), ("options", json!({"limit": 2}))]);
    let options = [
        json!({"after": {"txid": BONDED, "vout": 0, "amount": 150_000_000_000_u64}}),
        json!({"after": {"txid": BONDED, "vout": 0, "amount": "150000000000"}, "limit": 1}),
        json!({"after": {"txid": BONDED, "vout": 0, "amount": 1, "amount_text": "150000000000"}}),
        json!({"after": {"txid": BONDED}}),
        json!({"limit": 0}),
        json!({"limit": 10_001}),
        json!({"misspelled": 1}),
    ];
    script.each("listunspent", options.map(|options| json!([SHOP, options])));
    script.vary("getaddresshistory", &[shop, ("limit", json!(2)), ("before", json!({"height": 32, "position": 1}))]);
    script.each("getaddresshistory", [json!([SHOP, 0]), json!([SHOP, 1_001]), json!([SHOP, 5, {"height": 29}])]);
    let wrong = [
        SHOP.replace("5k", "5l"),
        SHOP.replace("dtime", "time"),
        "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4".to_owned(),
    ];
    for address in
        [PAYER, PAYOUT, UNUSED, &SHOP.to_uppercase(), &wrong[0], &wrong[1], &wrong[2], &super::pool::on_testnet(), ""]
    {
        for method in ["validateaddress", "getbalance", "listunspent", "getaddresshistory"] {
            script.each(method, [json!([address])]);
        }
    }
}

pub fn node(script: &mut Script) {
    for method in ["getnetworkinfo", "getpeerinfo", "masternodelist", "masternodestatus", "getconsensusinfo"] {
        script.vary(method, &[]);
    }
    script.vary("uptime", &[]);
    script.vary("help", &[("method", json!("getblock"))]);
    script.each("rpc.discover", [json!([]), json!([1])]);
    script.vary("estimatefee", &[("bytes", json!(5_000))]);
    script.each("estimatefee", [0, 1, 16_384, 16_385].map(|bytes| json!([bytes])));
}

/// Calls the methods that spare a wallet requests and bytes.
pub fn wallets(script: &mut Script) {
    let both = [PAYER, SHOP];
    script.each("sendandwait", [json!([SPENT_HEX])]);
    script.each("sendallandwait", [json!([[SPENT_HEX]]), json!([[SPENT_HEX, "x"], 1]), json!([[]]), json!([])]);
    script.each("getids", [json!([[UNKNOWN]]), json!([[PAID, UNKNOWN]]), json!([[]]), json!(["x"]), json!([])]);
    script.each("getheaderpath", [json!([0, 43]), json!([20, 40]), json!([0, 44]), json!([])]);
    for method in ["getbalances", "sumbalances"] {
        script.each(method, [json!([both]), json!([SHOP]), json!([[]]), json!(["x"])]);
    }
    script.each("selectcoins", [json!([both, 1]), json!([PAYER, "100000000"]), json!([SHOP, u64::MAX]), json!([SHOP])]);
    script.each("getactivity", [json!([1]), json!([25, 1]), json!([44]), json!([])]);
    script.each("getslashedstake", [json!([])]);
    script.each("getwalletpage", [json!([])]);
    script.each("getaddresshistory", [json!([SHOP, 10, null, null, true, true, 5])]);
    script.each("getreceipt", [json!([PAID, null, null, true])]);
}
