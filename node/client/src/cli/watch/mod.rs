//! `time-cli watch`: calls out for each payment to an address, in order, and goes on after a crash where it was.

mod deliver;
mod progress;

use super::NodeArgs;
use crate::Error;
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::{Client, RpcFailure};
use clap::Args;
use deliver::Receiver;
use jsonrpsee::core::client::{Subscription, SubscriptionClientT};
use jsonrpsee::rpc_params;
use progress::Progress;
use serde::Deserialize;
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::{address_text, parse_any_address};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Receipt;

/// First time to wait after a failure, which doubles with each further one.
const RETRY_FIRST: Duration = Duration::from_millis(250);
/// Longest time to wait after a failure.
const RETRY_LONGEST: Duration = Duration::from_secs(30);

/// Pause between two questions whether the node has caught up.
const JOINING_PAUSE: Duration = Duration::from_secs(1);

/// Arguments of `watch`.
#[derive(Clone, Debug, Args)]
pub struct WatchArgs {
    /// The address whose payments are reported.
    address: String,
    /// File that remembers what was reported. It is made at the first start.
    #[arg(long, value_name = "FILE")]
    progress: PathBuf,
    /// Height of the first block whose payments are reported, when the file is new [default: the next block].
    #[arg(long, value_name = "HEIGHT")]
    from: Option<u64>,
    /// Send each payment to a URL as a webhook (standardwebhooks.com); any status of 200 to 299 accepts it.
    #[arg(long, value_name = "URL", required_unless_present = "exec")]
    webhook: Option<String>,
    /// File with the secret that signs webhooks.
    #[arg(long, value_name = "FILE", requires = "webhook")]
    secret_file: Option<PathBuf>,
    /// Start a program for each payment, which is on its standard input as one line of JSON; exit code 0 accepts it.
    #[arg(long, value_name = "PROGRAM [ARGUMENT]…", num_args = 1.., allow_hyphen_values = true, conflicts_with = "webhook")]
    exec: Option<Vec<String>>,
    /// Height of a checkpoint that readers of the receipts know, where the network is too old to begin with genesis.
    #[arg(long, value_name = "HEIGHT")]
    checkpoint: Option<u64>,
}

/// A notification of `subscribeaddress`.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Told {
    Payment(Payment),
    /// All below this height has been told.
    Next {
        next: u64,
    },
}

/// A payment, as the node tells of it.
#[derive(Debug, Deserialize)]
struct Payment {
    txid: Txid,
    #[serde(rename = "final")]
    is_final: bool,
    height: Option<u64>,
    received: u64,
    spends: bool,
}

/// Returns the height of the next block, once the node is level with its peers: one that joins may never get the blocks before that.
async fn next_block(client: &Client, output: Output) -> Result<u64, Error> {
    let mut is_waiting = false;
    loop {
        match client.call("getblockchaininfo", json!([])).await {
            Ok(info) if info.get("initialblockdownload") != Some(&Value::Bool(true)) => {
                return Ok(info.get("blocks").and_then(Value::as_u64).unwrap_or_default().saturating_add(1));
            }
            Ok(_) if !is_waiting => output.note("the node is catching up with the network; waiting for it"),
            // The node starts again when it has fetched a snapshot.
            Err(failure) if !is_waiting => return Err(failure.into()),
            _ => {}
        }
        is_waiting = true;
        tokio::time::sleep(JOINING_PAUSE).await;
    }
}

impl WatchArgs {
    pub async fn run(&self, node: &NodeArgs, output: Output) -> Result<Exit, Error> {
        let (owner, kind) = parse_any_address(&self.address)?;
        let address = address_text(&owner, kind);
        let client = node.client()?;
        let receiver = match (&self.webhook, &self.exec) {
            (Some(url), _) => Receiver::webhook(url, self.secret_file.as_deref())?,
            (None, Some(command)) => Receiver::program(command)?,
            (None, None) => return Err(Error::input("--webhook or --exec is needed")),
        };
        let mut progress = match Progress::read(&self.progress, &address)? {
            Some(progress) => progress,
            None => {
                let from = match self.from {
                    Some(from) => from,
                    None => next_block(&client, output).await?,
                };
                Progress::create(&self.progress, &address, from)?
            }
        };
        output.detail(&format!("reporting payments to {address} from block {} on", progress.from()));
        let mut wait = RETRY_FIRST;
        loop {
            let before = progress.clone();
            match self.follow(&client, &address, &mut progress, &receiver, output).await {
                // Its own files: without them nothing can be promised.
                Err(failure @ Error::File(_)) => return Err(failure),
                Err(failure) => output.note(&format!("{failure}; trying again")),
                Ok(()) => {}
            }
            wait = if progress == before { wait.saturating_mul(2).min(RETRY_LONGEST) } else { RETRY_FIRST };
            tokio::time::sleep(wait).await;
        }
    }

    /// Reports payments until the connection to the node ends.
    async fn follow(
        &self,
        client: &Client,
        address: &str,
        progress: &mut Progress,
        receiver: &Receiver,
        output: Output,
    ) -> Result<(), Error> {
        let socket = client.subscriptions().await?;
        let method = "subscribeaddress";
        let mut news: Subscription<Value> = socket
            .subscribe(method, rpc_params![address, progress.from()], "unsubscribeaddress")
            .await
            .map_err(|error| client.failure(error))?;
        while let Some(told) = news.next().await {
            let told = told.ok().and_then(|told| serde_json::from_value(told).ok());
            let payment = match told.ok_or(RpcFailure::Answer { method, what: "a payment" })? {
                Told::Payment(payment) if payment.is_final => payment,
                Told::Payment(_) => continue,
                Told::Next { next } => {
                    progress.reach(next)?;
                    continue;
                }
            };
            // Change that comes back from a payment of the address itself is nobody's payment.
            let is_new = payment.received > 0 && !payment.spends && !progress.is_reported(&payment.txid);
            if is_new {
                self.report(client, address, &payment, receiver, output).await?;
            }
            progress.advance(payment.txid, payment.height, is_new)?;
        }
        Ok(())
    }

    /// Hands a payment over, until it is accepted.
    async fn report(
        &self,
        client: &Client,
        address: &str,
        payment: &Payment,
        receiver: &Receiver,
        output: Output,
    ) -> Result<(), Error> {
        let (method, txid) = ("getreceipt", payment.txid);
        let answer = client.call(method, json!([txid, true, self.checkpoint])).await?;
        let text = answer.get("receipt").and_then(Value::as_str).unwrap_or_default();
        let receipt = Receipt::parse(text).map_err(|_| RpcFailure::Answer { method, what: "a receipt" })?;
        let memo = receipt.payment.memo;
        // A transaction may pay several addresses of a shop.
        let id = format!("{txid}-{address}");
        let message = json!({
            "id": id, "txid": txid, "address": address, "amount": payment.received, "reference": std::str::from_utf8(&memo).ok(),
            "memo": hex::encode(&memo), "height": answer.get("height"), "receipt": text,
        });
        let mut wait = RETRY_FIRST;
        while let Err(reason) = receiver.deliver(&id, &message).await {
            output.note(&format!("{txid} was not accepted: {reason}; trying again in {} s", wait.as_secs_f32()));
            tokio::time::sleep(wait).await;
            wait = wait.saturating_mul(2).min(RETRY_LONGEST);
        }
        output.result(&message, || format!("{txid} reported"));
        Ok(())
    }
}
