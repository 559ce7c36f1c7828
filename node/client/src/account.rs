//! What a wallet needs of a node: the network, spendable coins, sending, waiting.

use crate::Error;
use crate::cli::output::Output;
use crate::wallet::Coin;
use crate::{Client, RpcFailure};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Input, OutPoint, Transaction};

/// Outputs asked for at once.
const PAGE_OUTPUTS: usize = 1_000;

/// The network of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Network {
    /// Which kind.
    #[serde(rename = "chain")]
    pub kind: NetworkKind,
    /// Its name in signatures.
    pub genesis_hash: GenesisHash,
    /// Height of the last block.
    pub blocks: u64,
    /// `true` while the node fetches blocks that others have.
    #[serde(rename = "initialblockdownload")]
    pub is_behind: bool,
}

impl Network {
    /// Warns that the node does not know all money yet.
    pub fn warn_if_behind(&self, output: Output) {
        if self.is_behind {
            output.note(&format!(
                "this node is still catching up with the network, at block {}: it does not know later payments",
                self.blocks
            ));
        }
    }
}

/// Reads an answer.
fn parsed<T: serde::de::DeserializeOwned>(
    method: &'static str,
    what: &'static str,
    value: Value,
) -> Result<T, RpcFailure> {
    serde_json::from_value(value).map_err(|_| RpcFailure::Answer { method, what })
}

/// Asks a node for its network.
pub async fn network(client: &Client) -> Result<Network, RpcFailure> {
    let method = "getblockchaininfo";
    parsed(method, "chain, genesis_hash or blocks", client.call(method, json!([])).await?)
}

/// How an output is locked.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum LockShape {
    /// Spendable at any time.
    Address {},
    /// Bonded.
    Bond {
        /// For whom.
        validator: PublicKey,
    },
    /// On its way back.
    Unbonding {},
}

/// An output that nobody has spent.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Unspent {
    txid: Txid,
    vout: u32,
    /// How much.
    pub amount: Amount,
    /// Its lock.
    pub lock: LockShape,
    /// Whether a payment may spend it now.
    pub spendable: bool,
    /// Part of the amount that is lost when it is spent.
    burns: Amount,
}

impl Unspent {
    /// The input that spends it, with the amount that the node says it holds.
    pub const fn input(&self) -> Input {
        Input { outpoint: OutPoint { txid: self.txid, index: self.vout }, amount: self.amount }
    }
}

/// All unspent outputs of an owner.
pub async fn unspent(client: &Client, owner: &Owner, network: NetworkKind) -> Result<Vec<Unspent>, RpcFailure> {
    let method = "listunspent";
    let address = address_text(owner, network);
    let mut all: Vec<Unspent> = Vec::new();
    loop {
        let after = all.last().map(|last| json!({"txid": last.txid, "vout": last.vout, "amount": last.amount}));
        let options = json!({"limit": PAGE_OUTPUTS, "after": after});
        let page: Vec<Unspent> = parsed(method, "an output", client.call(method, json!([address, options])).await?)?;
        let last = page.len() < PAGE_OUTPUTS;
        all.extend(page);
        if last {
            return Ok(all);
        }
    }
}

/// What the owners of `keys` can spend.
pub async fn coins(client: &Client, keys: &[SecretKey], network: NetworkKind) -> Result<Vec<Coin>, RpcFailure> {
    let mut coins = Vec::new();
    for key in keys {
        let owner = Owner::from(&key.public());
        let outputs = unspent(client, &owner, network).await?;
        let spendable = outputs.iter().filter(|output| output.spendable);
        coins.extend(spendable.map(|output| {
            let Input { outpoint, amount } = output.input();
            Coin { outpoint, amount, burns: output.burns, owner }
        }));
    }
    Ok(coins)
}

/// Returns the least fee rate that a payment needs now, in units for each byte (L-11).
pub async fn fee_rate(client: &Client) -> Result<u64, RpcFailure> {
    #[derive(Deserialize)]
    struct Fees {
        minfee_per_byte: u64,
    }
    let method = "getmempoolinfo";
    let fees: Fees = parsed(method, "minfee_per_byte", client.call(method, json!([])).await?)?;
    Ok(fees.minfee_per_byte)
}

/// Hands a transaction to a node.
pub async fn submit(client: &Client, transaction: &Transaction) -> Result<(), RpcFailure> {
    client.call("sendrawtransaction", json!([hex::encode(encode(transaction))])).await.map(drop)
}

/// Where a transaction stands.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Finality {
    /// `pending`, `contested`, `prepared`, `final`, `committed`, `rejected`.
    pub status: String,
    /// Its block.
    pub height: Option<u64>,
    /// From admission to finality at the node, in milliseconds.
    pub finality_ms: Option<u64>,
    /// Why it was rejected.
    reason: Option<String>,
    /// The same for people.
    reason_text: Option<String>,
}

/// Waits until a transaction is final.
///
/// # Errors
/// It was rejected, or nothing was decided within `wait`.
pub async fn wait_final(client: &Client, txid: &Txid, wait: Duration) -> Result<Finality, Error> {
    let method = "waittransactionfinality";
    let wait_ms = u64::try_from(wait.as_millis()).unwrap_or(u64::MAX);
    let finality: Finality = parsed(method, "status", client.call(method, json!([txid, wait_ms])).await?)?;
    rejected(finality, txid)
}

fn rejected(finality: Finality, txid: &Txid) -> Result<Finality, Error> {
    if finality.status != "rejected" {
        return Ok(finality);
    }
    let reason = finality.reason_text.unwrap_or_else(|| "no reason given".to_owned());
    match finality.reason.as_deref() {
        // The node forgot the payment; others may not have.
        Some("evicted" | "expired") => Err(Error::NotFinal { txid: *txid, reason }),
        _ => Err(Error::Rejected { txid: *txid, reason }),
    }
}

/// Where a transaction stands now.
pub async fn finality(client: &Client, txid: &Txid) -> Result<Finality, Error> {
    let method = "gettransactionfinality";
    let finality = parsed(method, "status", client.call(method, json!([txid])).await?)?;
    rejected(finality, txid)
}
