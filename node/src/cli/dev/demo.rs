//! Makes one real payment over RPC to demonstrate the network and its speed.

use crate::cli::console;
use crate::cli::devnet::Devnet;
use crate::cli::failure::Failure;
use crate::cli::output::{GOOD, Output, styled};
use serde_json::json;
use std::time::{Duration, Instant};
use timecoin_client::cli::endpoints::funded_keys;
use timecoin_client::{Chain, Client, Order, Trust, Wallet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::hash::Txid;

/// Timeout for the payment to become final, and again for it to reach a block.
pub const WAIT: Duration = Duration::from_secs(30);
/// Interval between checks whether the payment is in a block.
const BLOCK_PERIOD: Duration = Duration::from_millis(50);

/// A demo payment that is final.
#[derive(Clone, Debug)]
pub struct Demonstration {
    txid: Txid,
    final_in: Duration,
}

/// Pays 1 TIME from one account to the next, and waits until the wallet has checked the proof of finality.
pub async fn pay(client: &Client, devnet: &Devnet) -> Result<Demonstration, Failure> {
    let keys = funded_keys(&devnet.phrase);
    let to = keys.get(1).map_or(Owner([0; 20]), |key| Owner::from(&key.public()));
    let trust = Trust { genesis: Some(devnet.genesis.hash()), ..Trust::default() };
    let chain = Chain::connect(client.clone(), trust).await?;
    let wallet = Wallet::new(chain, keys.into_iter().take(1).collect(), None)?;
    let mut order = Order::new(to, Amount(UNITS_PER_TIME)).with_memo("first payment");
    order.wait = WAIT;
    let mut started = Instant::now();
    let txid = Box::pin(wallet.pay_observed(&order, &mut |_: &_| started = Instant::now())).await?.txid;
    Ok(Demonstration { txid, final_in: started.elapsed() })
}

/// Prints the time of a payment once a block has it, or the reason for its failure.
pub async fn report(client: &Client, paid: Result<Demonstration, Failure>, output: Output) {
    let committed = match paid {
        Ok(payment) => block_of(client, &payment.txid).await.map(|height| (payment, height)),
        Err(failure) => Err(failure),
    };
    match committed {
        Ok((Demonstration { txid, final_in }, height)) => {
            let millis = u64::try_from(final_in.as_millis()).unwrap_or(u64::MAX);
            let value = json!({"event": "payment", "txid": txid, "final_in_ms": millis, "block": height});
            console::event(output, &value, || {
                let figures = styled(GOOD, &format!("final in {millis} ms, block {height}"));
                format!("payment of 1 TIME from account 1 to account 2: {figures}")
            });
        }
        Err(failure) => {
            let value = json!({"event": "payment_failed", "reason": failure.to_string()});
            console::event(output, &value, || format!("no demonstration payment: {failure}"));
        }
    }
}

async fn block_of(client: &Client, txid: &Txid) -> Result<u64, Failure> {
    let wait = async {
        loop {
            let status = client.call("gettransactionfinality", json!([txid])).await?;
            if let Some(height) = status.get("height").and_then(serde_json::Value::as_u64) {
                return Ok(height);
            }
            tokio::time::sleep(BLOCK_PERIOD).await;
        }
    };
    let late = Failure::Timeout { what: "a block with the first payment", seconds: WAIT.as_secs() };
    tokio::time::timeout(WAIT, wait).await.unwrap_or(Err(late))
}
