//! Payers that pay without a pause, and keep the receipts.

use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use timecoin_client::Client;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::receipt::Receipt;
use timecoin_protocol::transaction::OutPoint;
use timecoin_testkit::{coin, key, spend};

/// Amount of each payment, in units.
pub const AMOUNT: u64 = 1_000_000;
const FEE: u64 = 50_000;

/// A payer, with its only coin and its node.
pub struct Payer {
    pub number: u8,
    pub key: SecretKey,
    pub coin: (OutPoint, u64),
    pub node: Client,
}

impl Payer {
    /// Pays one new payee after the other out of the last change, until a payment is not final in
    /// time.
    pub async fn run(mut self, network: GenesisHash, receipts: Arc<Mutex<Vec<Receipt>>>) {
        for payee in 0.. {
            let change = self.coin.1 - AMOUNT - FEE;
            let outputs = [coin(&key(100 + self.number, payee).public(), AMOUNT), coin(&self.key.public(), change)];
            let payment = spend([self.coin], outputs, "", &[&self.key], &network);
            let txid = payment.txid();
            let Some(receipt) = self.receipt(txid, hex::encode(encode(&payment))).await else { return };
            receipts.lock().unwrap().push(Receipt::parse(receipt["receipt"].as_str().unwrap()).unwrap());
            self.coin = (OutPoint { txid, index: 1 }, change);
        }
    }

    async fn receipt(&self, txid: Txid, raw: String) -> Option<Value> {
        self.node.call("sendrawtransaction", json!([raw])).await.ok()?;
        self.node.call("waittransactionfinality", json!([txid, 25_000])).await.ok()?;
        self.node.call("getreceipt", json!([txid])).await.ok()
    }
}
