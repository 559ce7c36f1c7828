//! Times payments with ids from an open wallet on `timed dev`. Arguments: `URL STATE_DIR COUNT AT_ONCE`.
//!
//! Single payments take turns with bare ones, which are only signed and sent.

use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use std::error::Error;
use std::time::Instant;
use timecoin_client::networks::DEV_ENTROPY;
use timecoin_client::protocol::address::Owner;
use timecoin_client::protocol::amount::Amount;
use timecoin_client::protocol::codec::encode;
use timecoin_client::protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody};
use timecoin_client::wallet::Phrase;
use timecoin_client::{Chain, Client, Order, Trust, Wallet};

const PAYEE: Owner = Owner([7; 20]);
const PRICE: u64 = 10_000;
const BARE_FEE: u64 = 11_000;

fn median(mut times_ms: Vec<f64>) -> Option<f64> {
    times_ms.sort_by(f64::total_cmp);
    times_ms.get(times_ms.len() / 2).copied()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, url, state, count, at_once] = &arguments[..] else {
        return Err("usage: pay_often URL STATE_DIR COUNT AT_ONCE".into());
    };
    let (count, at_once): (u32, usize) = (count.parse()?, at_once.parse()?);
    let chain = Chain::connect(Client::new(url, None)?, Trust::default()).await?;
    let keys = Phrase::from_entropy(DEV_ENTROPY)?.keys(chain.network().kind, 0, 0..1);
    let wallet = Wallet::new(chain, keys, Some(state.as_ref()))?;
    let run: u64 = rand::random();
    let order = |number: u32| Order::new(PAYEE, Amount(PRICE)).with_id(format!("{run}-{number}"));
    if at_once > 1 {
        let begin = Instant::now();
        let payments = stream::iter(0..count).map(async |number| wallet.pay(&order(number)).await);
        payments.buffer_unordered(at_once).try_for_each(async |_| Ok(())).await?;
        println!("{}", json!({"per_second": f64::from(count) / begin.elapsed().as_secs_f64()}));
        return Ok(());
    }

    let key = Phrase::from_entropy(DEV_ENTROPY)?.keys(wallet.chain().network().kind, 77, 0..1).remove(0);
    let own = Owner::from(&key.public());
    let amount = Amount(u64::from(count + 1) * (PRICE + BARE_FEE));
    let funded = wallet.pay(&Order::new(own, amount)).await?;
    let mut coin = Input { outpoint: OutPoint { txid: funded.txid, index: 0 }, amount };
    let (mut with_id, mut bare) = (Vec::new(), Vec::new());
    for number in 0..count {
        let begin = Instant::now();
        wallet.pay(&order(number)).await?;
        with_id.push(begin.elapsed().as_secs_f64() * 1e3);

        let begin = Instant::now();
        let change = Amount(coin.amount.units() - PRICE - BARE_FEE);
        let outputs =
            [(Amount(PRICE), PAYEE), (change, own)].map(|(amount, to)| Output { amount, lock: Lock::Address(to) });
        let body =
            TransactionBody { inputs: vec![coin], outputs: outputs.into(), memo: Vec::new(), signers: Vec::new() };
        let signed = Transaction::sign(body, &[&key], &wallet.chain().network().genesis_hash);
        let params = json!([hex::encode(encode(&signed)), null, null, null, true]);
        wallet.chain().client().call("sendandwait", params).await?;
        bare.push(begin.elapsed().as_secs_f64() * 1e3);
        coin = Input { outpoint: OutPoint { txid: signed.txid(), index: 1 }, amount: change };
    }
    println!("{}", json!({"median_ms": median(with_id), "bare_median_ms": median(bare)}));
    Ok(())
}
