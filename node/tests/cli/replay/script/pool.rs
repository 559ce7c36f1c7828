//! Calls that build and send payments, and that read a pool with payments in it.

use super::{GENESIS, PAID, PAYER, SHOP, Script, UNKNOWN, call};
use crate::replay::player::Step;
use serde_json::{Value, json};
use timecoin_client::wallet::Phrase;
use timecoin_protocol::address::{NetworkKind, address_text, parse_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};

/// The payer's change from [`PAID`], in units.
const COIN: u64 = 99_799_699_978_000;
/// The amount that each payment sends to the shop, and its fee, in units.
const PRICE: u64 = 150_000_000;
const FEE: u64 = 11_000;

/// A signed transaction.
struct Signed {
    hex: String,
    txid: Txid,
}

pub struct Payments {
    key: SecretKey,
    first: Signed,
}

impl Payments {
    pub fn new(phrase: &Phrase) -> Self {
        let key = phrase.keys(NetworkKind::Devnet, 0, 0..1).remove(0);
        Self { first: sign(&key, (PAID, COIN), [PRICE, COIN - PRICE - FEE], "first", GENESIS), key }
    }

    /// Returns a payment to the shop from output 1 of a transaction, which holds `units`.
    fn pay(&self, (txid, units): (&str, u64), fee: u64, memo: &str) -> Signed {
        sign(&self.key, (txid, units), [PRICE, units - PRICE - fee], memo, GENESIS)
    }
}

/// Spends output 1 of a transaction. `amounts` are those for the shop and for the payer.
fn sign(key: &SecretKey, (txid, units): (&str, u64), amounts: [u64; 2], memo: &str, genesis: &str) -> Signed {
    let output = |address, units| {
        let owner = parse_address(address, NetworkKind::Devnet).unwrap();
        Output { amount: Amount(units), lock: Lock::Address(owner) }
    };
    let input = (OutPoint { txid: txid.parse().unwrap(), index: 1 }, units);
    let outputs = [output(SHOP, amounts[0]), output(PAYER, amounts[1])];
    let payment = timecoin_testkit::spend([input], outputs, memo, &[key], &genesis.parse().unwrap());
    Signed { hex: hex::encode(encode(&payment)), txid: payment.txid() }
}

/// Returns the shop's address on another kind of network.
pub fn on_testnet() -> String {
    address_text(&parse_address(SHOP, NetworkKind::Devnet).unwrap(), NetworkKind::Testnet)
}

pub fn building(script: &mut Script, payments: &Payments) {
    let key = payments.key.public().to_string();
    let inputs = json!([{"txid": PAID, "vout": 1}]);
    let outputs = json!({SHOP: PRICE});
    let valid =
        [("inputs", inputs.clone()), ("outputs", outputs.clone()), ("signers", json!([key])), ("memo", json!("rent"))];
    script.vary("createrawtransaction", &valid);
    let other_inputs = [
        json!([{"txid": UNKNOWN, "vout": 0, "amount": 2 * PRICE}]),
        json!([{"txid": UNKNOWN, "vout": 0, "amount": 1, "amount_text": "9007199254740993"}]),
        json!([{"txid": UNKNOWN, "vout": 0}]),
        json!([{"txid": PAID}]),
    ];
    script.each("createrawtransaction", other_inputs.map(|inputs| json!([inputs, outputs, [key]])));
    let bond = json!({"validator": key, "owner": PAYER});
    let other_outputs = [
        json!([{SHOP: PRICE}, {SHOP: "2000"}, {"address": PAYER, "amount": 3_000}]),
        json!([{"amount": 100_000_000_000_u64, "bond": bond}, {"amount": PRICE, "unbonding": bond}]),
        json!({SHOP: 1.5}),
        json!({SHOP: -1}),
        json!({SHOP: u64::MAX}),
        json!({on_testnet(): PRICE}),
        json!([{"amount": PRICE}]),
    ];
    script.each("createrawtransaction", other_outputs.map(|outputs| json!([inputs, outputs, [key]])));
    let memos = [json!({"hex": "00ff"}), json!({"hex": "0"}), json!("m".repeat(256)), json!("m".repeat(257))];
    script.each("createrawtransaction", memos.map(|memo| json!([inputs, outputs, [key], memo])));
    let twice = call("createrawtransaction", &json!([inputs, {SHOP: 1_000, PAYER: 2_000}, [key]])).replace(PAYER, SHOP);
    script.0.push(Step::Post(twice));
    script.vary("decoderawtransaction", &[("hex", json!(payments.first.hex))]);
}

pub fn refusals(script: &mut Script, payments: &Payments) {
    let (coin, key) = ((PAID, COIN), &payments.key);
    let good = &payments.first.hex;
    let refused = [
        payments.pay(coin, 1, "fee too low").hex,
        payments.pay(coin, PRICE, "fee too high").hex,
        payments.pay(coin, FEE, &"m".repeat(257)).hex,
        payments.pay((PAID, COIN + 1), FEE, "wrong amount").hex,
        payments.pay((UNKNOWN, COIN), FEE, "missing input").hex,
        sign(key, coin, [1, COIN - FEE - 1], "dust", GENESIS).hex,
        sign(key, coin, [COIN, COIN], "outputs above inputs", GENESIS).hex,
        sign(key, coin, [PRICE, COIN - PRICE - FEE], "another network", UNKNOWN).hex,
        sign(&SecretKey::from_seed(&[7; 32]), coin, [PRICE, COIN - PRICE - FEE], "another key", GENESIS).hex,
        format!("{good}00"),
        good[..100].to_owned(),
        good[1..].to_owned(),
        String::new(),
    ];
    for hex in &refused {
        script.each("decoderawtransaction", [json!([hex])]);
        script.each("testmempoolaccept", [json!([[hex, good]])]);
        script.each("sendrawtransaction", [json!([hex])]);
        script.each("sendrawtransactions", [json!([[hex]])]);
    }
    script.each("sendrawtransaction", [json!([good, FEE - 1]), json!([good, "1"])]);
    script.vary("testmempoolaccept", &[("rawtxs", json!([good])), ("maxfee", json!(FEE))]);
    script.each("testmempoolaccept", [json!([vec![good; 26]])]);
}

pub fn paying(script: &mut Script, payments: &Payments) {
    let first = &payments.first;
    let child = payments.pay((&first.txid.to_string(), COIN - PRICE - FEE), FEE, "child");
    let conflict = payments.pay((PAID, COIN), FEE, "conflict");

    script.subscribe("subscribeaddress", &json!([SHOP]));
    script.each("sendrawtransaction", [json!([first.hex])]);
    script.0.push(Step::Listen);
    script.each("sendrawtransactions", [json!([[first.hex, child.hex]])]);
    read_pool(script, &[first, &child]);

    let (maxfee, nowait) = (("maxfee", json!(FEE)), ("nowait", json!(true)));
    script.vary("sendrawtransaction", &[("hex", json!(first.hex)), maxfee.clone(), nowait.clone()]);
    script.vary("sendrawtransactions", &[("rawtxs", json!([first.hex])), maxfee, nowait]);
    script.vary("getmempoolinfo", &[]);
    script.vary("getrawmempool", &[("verbose", json!(true))]);
    script.vary("getmempoolentry", &[("txid", json!(child.txid))]);

    script.each("testmempoolaccept", [json!([[conflict.hex, first.hex]])]);
    script.subscribe("subscribefinality", &json!([[first.txid]]));
    script.each("sendrawtransaction", [json!([conflict.hex])]);
    script.0.push(Step::Listen);
    read_pool(script, &[first, &child, &conflict]);
    script.each("sendandwait", [json!([first.hex, 1]), json!(["00"]), json!([])]);
}

fn read_pool(script: &mut Script, pool: &[&Signed]) {
    script.settle("getmempoolinfo", json!([]));
    script.settle("getrawmempool", json!([true]));
    for Signed { txid, .. } in pool {
        script.settle("explaintransaction", json!([txid]));
        for method in ["gettransaction", "gettransactionfinality", "getmempoolentry", "getreceipt"] {
            script.each(method, [json!([txid])]);
        }
        script.each("getrawtransaction", [json!([txid, true])]);
        script.each("waittransactionfinality", [json!([txid, 1])]);
        script.each("gettxout", [json!([txid, 0]), json!([txid, 0, false])]);
    }
    script.each("gettxout", [json!([PAID, 1])]);
    let addresses: [Value; 2] = [json!([PAYER]), json!([SHOP])];
    for method in ["getbalance", "listunspent", "getaddresshistory"] {
        script.each(method, addresses.clone());
    }
}
