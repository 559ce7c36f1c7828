//! Database tables and row formats (`SPEC.md` D-6, D-7).
//!
//! Ordered keys are fixed-width and big-endian, so byte order matches logical order. Values use the
//! canonical encoding.

use redb::TableDefinition;
use std::cmp::Reverse;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BLOCK_BYTES_MAX, CLOSING_LISTED_BYTES_MAX, VALIDATORS_MAX};
use timecoin_protocol::codec::{self, Decode, Encode};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// Highest version of `blocks.redb`. A new layout requires a migration step in `schema.rs`.
pub const BLOCKS_VERSION: u32 = 11;
/// Version of `blocks.redb` under rule set 1. It rises with each later set while the layout stays,
/// so that older programs open the file for as long as they can judge it (U-7).
pub const BLOCKS_VERSION_RULES_1: u32 = 9;
const _: () = assert!(BLOCKS_VERSION == BLOCKS_VERSION_RULES_1 + RuleSet::NEWEST.number() - 1);
/// Layout version of `ledger.redb`. An older ledger is rebuilt from the blocks; nodes that lack
/// early blocks need a migration step in `schema.rs`.
pub const LEDGER_VERSION: u32 = 10;
/// Layout version of journals and vote histories. All other versions are refused.
pub const JOURNAL_VERSION: u32 = 9;

/// Both databases: schema version, genesis hash; in the ledger the checkpointed chain state as
/// well.
pub const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
/// Blocks: height → canonical `CommittedBlock`.
pub const BLOCKS: TableDefinition<'static, u64, &[u8]> = TableDefinition::new("blocks");
/// Ledger: outpoint → canonical `Utxo`.
pub const UTXOS: TableDefinition<'static, &[u8; 36], &[u8]> = TableDefinition::new("utxos");
/// Ledger: owner ‖ rank → canonical `Utxo`. An owner's outputs form one key range.
pub const OWNER_UTXOS: TableDefinition<'static, &[u8; 64], &[u8]> = TableDefinition::new("owner_utxos");
/// Ledger: txid → height and position in the block.
pub const TRANSACTIONS: TableDefinition<'static, &[u8; 32], (u64, u32)> = TableDefinition::new("transactions");
/// Ledger: owner ‖ height ‖ position → txid.
pub const HISTORY: TableDefinition<'static, &[u8; 32], &[u8; 32]> = TableDefinition::new("history");
/// Ledger: block hash → height.
pub const BLOCK_HASHES: TableDefinition<'static, &[u8; 32], u64> = TableDefinition::new("block_hashes");

/// Ledger: epoch → height of its first block, and hash of its validator set (V-1).
pub const EPOCHS: TableDefinition<'static, u64, (u64, &[u8; 32])> = TableDefinition::new("epochs");
/// Ledger: hash of a validator set → canonical `ValidatorSet`, shared between epochs.
pub const VALIDATOR_SETS: TableDefinition<'static, &[u8; 32], &[u8]> = TableDefinition::new("validator_sets");

/// Key in [`META`]: version of the layout, 4 bytes little-endian.
pub const META_SCHEMA: &str = "schema";
/// Key in [`META`]: the genesis hash.
pub const META_GENESIS: &str = "genesis";
/// Key in the blocks' [`META`]: height of the first block of the last write, 8 bytes little-endian.
pub const META_BATCH: &str = "batch";
/// Key in the ledger's [`META`]: canonical `ChainState` of the checkpoint.
pub const META_STATE: &str = "state";
/// Key in the ledger's [`META`], if it started from a snapshot: the snapshot's height, u64
/// little-endian. The indexes cover later blocks.
pub const META_BEGIN: &str = "begin";
/// Key in the ledger's [`META`], if early blocks are missing: the header path from the genesis
/// validators to the first stored block.
pub const META_PATH: &str = "path";

/// Largest row that is ever read back, in bytes.
const ROW_BYTES_MAX: usize = 31 * 1024 * 1024;

const _: () = assert!(
    BLOCK_BYTES_MAX + CLOSING_LISTED_BYTES_MAX + 3 * VALIDATORS_MAX * 70 + 1024 * 1024 < ROW_BYTES_MAX,
    "any block with its commits fits a row"
);

/// Decodes a row's value. A failure means that the row is corrupt.
pub fn decode<T: Encode + Decode<()>>(bytes: &[u8]) -> Result<T, redb::Error> {
    codec::decode(bytes, ROW_BYTES_MAX).map_err(|error| redb::Error::Corrupted(format!("a row is unreadable: {error}")))
}

/// Encodes a [`UTXOS`] key, which sorts like its outpoint.
pub fn outpoint_key(outpoint: &OutPoint) -> [u8; 36] {
    joined([&outpoint.txid.0, &outpoint.index.to_be_bytes(), &[]])
}

/// Returns the outpoint of a key of [`UTXOS`].
pub fn outpoint(key: &[u8; 36]) -> OutPoint {
    let (txid, index) = key.split_at(32);
    OutPoint { txid: Txid(joined([txid, &[], &[]])), index: u32::from_be_bytes(joined([index, &[], &[]])) }
}

/// The sort key of an owner's outputs: largest first, then by outpoint. Wallets find their money
/// quickly even if the address is flooded with dust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    amount: Reverse<Amount>,
    outpoint: OutPoint,
}

impl Rank {
    /// Returns the rank of an output with this amount.
    #[must_use]
    pub const fn new(amount: Amount, outpoint: OutPoint) -> Self {
        Self { amount: Reverse(amount), outpoint }
    }

    /// Returns the rank of an output.
    #[must_use]
    pub const fn of(outpoint: OutPoint, utxo: &Utxo) -> Self {
        Self::new(utxo.output.amount, outpoint)
    }
}

/// Encodes an [`OWNER_UTXOS`] key, which sorts by owner, then rank.
pub fn owner_key(owner: &Owner, rank: &Rank) -> [u8; 64] {
    // Invert the bits, so that larger amounts sort first.
    joined([&owner.0, &(!rank.amount.0.0).to_be_bytes(), &outpoint_key(&rank.outpoint)])
}

/// Returns the outpoint of a key of [`OWNER_UTXOS`].
pub fn outpoint_of(key: &[u8; 64]) -> OutPoint {
    let (_, key) = key.split_at(28);
    outpoint(&joined([key, &[], &[]]))
}

/// Encodes a [`HISTORY`] key, which sorts by owner, then height and position.
pub fn history_key(owner: &Owner, height: Height, position: u32) -> [u8; 32] {
    joined([&owner.0, &height.0.to_be_bytes(), &position.to_be_bytes()])
}

/// Returns the height and position of a key of [`HISTORY`].
pub fn history_position(key: &[u8; 32]) -> (Height, u32) {
    let (_, place) = key.split_at(20);
    let (height, position) = place.split_at(8);
    (Height(u64::from_be_bytes(joined([height, &[], &[]]))), u32::from_be_bytes(joined([position, &[], &[]])))
}

fn joined<const N: usize>(parts: [&[u8]; 3]) -> [u8; N] {
    let mut out = [0; N];
    for (to, from) in out.iter_mut().zip(parts.into_iter().flatten()) {
        *to = *from;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Key order matches logical order (D-7).
        #[test]
        fn keys_are_ordered_like_outpoints(a in any::<([u8; 32], u32)>(), b in any::<([u8; 32], u32)>()) {
            let [a, b] = [a, b].map(|(txid, index)| OutPoint { txid: Txid(txid), index });
            prop_assert_eq!(outpoint_key(&a).cmp(&outpoint_key(&b)), a.cmp(&b));
            let same = OutPoint { index: b.index, ..a };
            prop_assert_eq!(outpoint_key(&a).cmp(&outpoint_key(&same)), a.cmp(&same));
        }

        /// Key order matches logical order (D-7).
        #[test]
        fn keys_of_an_owner_are_ordered_like_ranks(a in any::<([u8; 32], u64)>(), b in any::<([u8; 32], u64)>()) {
            let [a, b] = [a, b].map(|(txid, units)| Rank::new(Amount(units), OutPoint { txid: Txid(txid), index: 0 }));
            let key = |rank| owner_key(&Owner([7; 20]), &rank);
            prop_assert_eq!(key(a).cmp(&key(b)), a.cmp(&b));
            let same = Rank { amount: b.amount, ..a };
            prop_assert_eq!(key(same).cmp(&key(b)), same.cmp(&b));
        }

        /// Fixed-width keys round-trip (D-7).
        #[test]
        fn keys_lead_back_to_their_values(owner in any::<[u8; 20]>(), txid in any::<[u8; 32]>(), index: u32, height: u64) {
            let outpoint = OutPoint { txid: Txid(txid), index };
            prop_assert_eq!(outpoint_of(&owner_key(&Owner(owner), &Rank::new(Amount(height), outpoint))), outpoint);
            let key = history_key(&Owner(owner), Height(height), index);
            prop_assert_eq!(history_position(&key), (Height(height), index));
        }
    }
}
