//! The fields that a wallet reads of the larger answers. `timecoin-api` describes them.
//!
//! Parsers of the whole types would add over 10 kB to what a phone loads, and would fail on a field that is not needed.

use crate::keys::Coin;
use serde::Deserialize;
use timecoin_api::{Gap, LockKind, Position, StatusName};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::transaction::{Input, OutPoint};
use timecoin_protocol::validator::Height;

/// A part of [`timecoin_api::ChainInfo`].
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct ChainInfo {
    pub(crate) chain: NetworkKind,
    pub(crate) genesis_hash: GenesisHash,
    pub(crate) blocks: Height,
    pub(crate) first_block: Height,
    #[serde(default)]
    pub(crate) gaps: Vec<Gap>,
    pub(crate) time_ms: u64,
    pub(crate) initialblockdownload: bool,
    pub(crate) rules: Rules,
    #[cfg(not(target_family = "wasm"))]
    #[serde(default)]
    pub(crate) warnings: Vec<String>,
}

/// A part of [`timecoin_api::Rules`].
#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Rules {
    pub(crate) set: u32,
    pub(crate) transaction_bytes_max: usize,
    pub(crate) inputs_max: usize,
    pub(crate) outputs_max: usize,
    pub(crate) memo_bytes_max: usize,
    pub(crate) dust_units: Amount,
    pub(crate) priced_bytes_min: u64,
    pub(crate) priced_bytes_per_new_output: u64,
    pub(crate) bond_units_min: Amount,
    pub(crate) unbonding_units_min: Amount,
}

/// A part of [`timecoin_api::History`].
#[derive(Deserialize)]
pub(crate) struct History {
    pub(crate) pool: Vec<HistoryEntry>,
    pub(crate) transactions: Vec<HistoryEntry>,
    pub(crate) next: Option<Position>,
    pub(crate) earlier: Option<Position>,
    pub(crate) tip: super::Tip,
    pub(crate) known_from: Height,
    pub(crate) known_from_ms: Option<u64>,
}

/// A part of [`timecoin_api::HistoryEntry`].
#[derive(Deserialize)]
pub(crate) struct HistoryEntry {
    pub(crate) txid: Txid,
    pub(crate) status: StatusName,
    pub(crate) height: Option<Height>,
    pub(crate) position: Option<u32>,
    pub(crate) time_ms: Option<u64>,
    pub(crate) admitted_ms: Option<u64>,
    pub(crate) received: Amount,
    pub(crate) spent: Option<Amount>,
    pub(crate) memo: Option<String>,
    pub(crate) coinbase: Option<bool>,
}

/// A part of [`timecoin_api::Unspent`].
#[derive(Deserialize)]
pub(crate) struct Unspent {
    pub(crate) txid: Txid,
    pub(crate) vout: u32,
    pub(crate) amount: Amount,
    pub(crate) lock: Lock,
    pub(crate) spendable: bool,
    pub(crate) burns: Amount,
}

impl Unspent {
    /// Returns it as a coin of `owner`, if a payment may spend it now.
    pub(crate) fn coin(&self, owner: Owner) -> Option<Coin> {
        let Input { outpoint, amount } = self.input();
        self.spendable.then_some(Coin { outpoint, amount, burns: self.burns, owner })
    }

    /// Returns the input that spends it, with the amount that the node says it holds.
    pub(crate) const fn input(&self) -> Input {
        Input { outpoint: OutPoint { txid: self.txid, index: self.vout }, amount: self.amount }
    }
}

/// The lock of an [`Unspent`] output.
#[derive(Deserialize)]
pub(crate) struct Lock {
    #[serde(rename = "type")]
    pub(crate) kind: LockKind,
    pub(crate) validator: Option<timecoin_protocol::keys::PublicKey>,
}
