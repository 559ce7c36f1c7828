//! `time-cli balance` and `time-cli send`.

use super::NodeArgs;
use super::source::WalletSource;
use crate::Error;
use crate::account::{Finality, Network, coins, fee_rate, network, submit, wait_final};
use crate::cli::output::{GOOD, Output, styled};
use crate::exit::Exit;
use crate::wallet::{Coin, FEE_MAX, Fees, Payment, Plan, Selection, format_time, parse_amount, pay};
use crate::{Client, RpcFailure};
use clap::Args;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::{Duration, Instant};
use timecoin_protocol::address::{Owner, address_text, parse_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Transaction;

/// Arguments of `balance`.
#[derive(Clone, Debug, Args)]
pub struct BalanceArgs {
    /// An address; without it, all addresses of the wallet together.
    address: Option<String>,
}

/// Sums of units, as the node answers.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Balance {
    spendable: u64,
    pending: u64,
    bonded: u64,
    unbonding: u64,
    /// Height of the first block that can spend all that is unbonding.
    unbonding_until: Option<u64>,
    /// Earned by validators and not paid yet.
    rewards: u64,
    /// Height of the first block that can pay the rewards.
    rewards_from: Option<u64>,
}

impl Balance {
    fn plus(self, other: Self) -> Self {
        Self {
            spendable: self.spendable.saturating_add(other.spendable),
            pending: self.pending.saturating_add(other.pending),
            bonded: self.bonded.saturating_add(other.bonded),
            unbonding: self.unbonding.saturating_add(other.unbonding),
            unbonding_until: self.unbonding_until.max(other.unbonding_until),
            rewards: self.rewards.saturating_add(other.rewards),
            rewards_from: self.rewards_from.max(other.rewards_from),
        }
    }
}

impl BalanceArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let client = node.client()?;
        let network = network(&client).await?;
        network.warn_if_behind(output);
        let owners = source.owners_or(self.address.as_deref(), network.kind, client.url())?;
        let mut sum = Balance::default();
        for owner in &owners {
            sum = sum.plus(balance_of(&client, &address_text(owner, network.kind)).await?);
        }
        output.result(&json!(sum), || {
            let paid = |height| format!(", paid when the epoch ends, at block {height} or soon after");
            let free = |height| format!(", free from block {height} on");
            let rows = [
                ("spendable", sum.spendable, String::new()),
                ("pending", sum.pending, String::new()),
                ("rewards", sum.rewards, sum.rewards_from.map(paid).unwrap_or_default()),
                ("bonded", sum.bonded, String::new()),
                ("unbonding", sum.unbonding, sum.unbonding_until.map(free).unwrap_or_default()),
            ];
            let shown = rows.iter().filter(|(name, units, _)| *units > 0 || *name == "spendable");
            let lines = shown.map(|(name, units, note)| format!("{name:<10} {}{note}", Amount(*units)));
            lines.collect::<Vec<_>>().join("\n")
        });
        Ok(Exit::Ok)
    }
}

async fn balance_of(client: &Client, address: &str) -> Result<Balance, RpcFailure> {
    let method = "getbalance";
    let answer = client.call(method, json!([address])).await?;
    serde_json::from_value(answer).map_err(|_| RpcFailure::Answer { method, what: "a sum" })
}

/// How a transaction is paid for and waited for.
#[derive(Clone, Debug, Args)]
pub struct FeeArgs {
    /// Fee in units for each byte; at least 1,000 bytes are paid for, and 10,000 more for each output beyond the number of
    /// inputs [default: the least that the network takes now].
    #[arg(long, value_name = "UNITS")]
    fee_rate: Option<u64>,
    /// Highest fee that may be paid; nothing with a higher one is signed [default: 0.01 TIME].
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    max_fee: Option<Amount>,
    /// Longest to wait for finality, in seconds; 0 does not wait.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(0..=600))]
    wait: u64,
}

/// A node, its network, and the wallet's keys and coins there.
pub struct Session {
    client: Client,
    /// The network.
    pub network: Network,
    /// The wallet's keys, oldest address first.
    pub keys: Vec<SecretKey>,
    coins: Vec<Coin>,
    /// Fee rate and highest fee of each transaction.
    pub fees: Fees,
    /// Longest to wait for finality, in seconds.
    wait: u64,
}

impl Session {
    /// Asks the node for its network, opens the wallet, and asks for its coins.
    pub async fn open(node: &NodeArgs, source: &WalletSource, fee: &FeeArgs, output: Output) -> Result<Self, Error> {
        let client = node.waiting_client(Duration::from_secs(fee.wait))?;
        let network = network(&client).await?;
        network.warn_if_behind(output);
        let keys = source.keys(network.kind, client.url())?;
        let coins = coins(&client, &keys, network.kind).await?;
        let rate = match fee.fee_rate {
            Some(rate) => rate,
            None => fee_rate(&client).await?,
        };
        let fees = Fees { rate, max: fee.max_fee.unwrap_or(FEE_MAX) };
        Ok(Self { client, network, keys, coins, fees, wait: fee.wait })
    }

    /// The node.
    pub const fn client(&self) -> &Client {
        &self.client
    }

    /// The wallet's oldest address: change goes there.
    pub fn home(&self) -> Result<Owner, Error> {
        Ok(self.keys.first().map(|key| Owner::from(&key.public())).ok_or(Error::input("the wallet has no keys"))?)
    }

    /// What transactions are built with.
    pub fn plan(&self) -> Result<Plan<'_>, Error> {
        Ok(Plan {
            coins: &self.coins,
            keys: &self.keys,
            change: self.home()?,
            fees: self.fees,
            genesis: self.network.genesis_hash,
        })
    }

    /// Pays an address, waits for finality, and prints the outcome.
    pub async fn pay(&self, address: &str, amount: Amount, memo: &str, output: Output) -> Result<Exit, Error> {
        let to = parse_address(address, self.network.kind)?;
        let payment = Payment { to, amount, memo: memo.as_bytes().to_vec() };
        let (transaction, selection) = pay(&self.plan()?, &payment)?;
        announce(&selection, output);
        self.send(&transaction, output).await?;
        Ok(Exit::Ok)
    }

    /// Sends a transaction, waits for finality, and prints the outcome.
    pub async fn send(&self, transaction: &Transaction, output: Output) -> Result<(), Error> {
        let (txid, fee) = (transaction.txid(), transaction.body.fee().unwrap_or_default());
        let started = Instant::now();
        // The user needs the txid whatever happens now, so as not to pay twice.
        output.announce(&json!({"sending": txid}), &format!("sending {txid}"));
        let undecided = |reason: RpcFailure| Error::NotFinal { txid, reason: reason.to_string() };
        submit(&self.client, transaction).await.map_err(|failure| match failure {
            // The node may have taken it, and the answer was lost.
            RpcFailure::Unreachable { .. } | RpcFailure::Answer { .. } => undecided(failure),
            refused => refused.into(),
        })?;
        let finality = match self.wait {
            0 => None,
            seconds => {
                let waited = wait_final(&self.client, &txid, Duration::from_secs(seconds)).await;
                Some(waited.map_err(|failure| match failure {
                    Error::Rpc(reason) => undecided(reason),
                    other => other,
                })?)
            }
        };
        let waited_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
        let status = finality.as_ref().map_or("sent", |finality| finality.status.as_str());
        let value = json!({
            "txid": txid, "fee": fee, "status": status,
            "final_in_ms": finality.as_ref().map(|_| waited_ms),
            "finality_ms": finality.as_ref().and_then(|finality: &Finality| finality.finality_ms),
        });
        output.payment(&value, &{
            let fee = format_time(fee);
            match finality {
                Some(_) => format!("{txid}\n{}, fee {fee} TIME", styled(GOOD, &format!("final in {waited_ms} ms"))),
                None => {
                    format!(
                        "{txid}\nsent, fee {fee} TIME; `time-cli gettransactionfinality {txid}` says when it is final"
                    )
                }
            }
        });
        Ok(())
    }
}

/// Arguments of `send`.
#[derive(Clone, Debug, Args)]
pub struct SendArgs {
    /// Who is paid.
    address: String,
    /// How much: decimal TIME (1.5), or whole units with a u (150000000u).
    amount: String,
    /// A short public note, at most 80 bytes.
    #[arg(long, default_value = "")]
    memo: String,
    #[command(flatten)]
    fee: FeeArgs,
}

impl SendArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        // What is wrong with the command line is said before anything is asked for.
        let amount = parse_amount(&self.amount)?;
        let (_, _) = timecoin_protocol::address::parse_any_address(&self.address)?;
        let session = Session::open(node, source, &self.fee, output).await?;
        session.pay(&self.address, amount, &self.memo, output).await
    }
}

/// Prints what a transaction spends, on standard error.
pub fn announce(selection: &Selection, output: Output) {
    let change = selection.change.map_or_else(|| "no change".to_owned(), |change| format!("change {change}"));
    let text =
        format!("{} input(s), {} bytes, fee {}, {change}", selection.coins.len(), selection.bytes, selection.fee);
    output.detail(&text);
}
