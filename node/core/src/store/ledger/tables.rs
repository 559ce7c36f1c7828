//! The ledger's tables and row formats (`SPEC.md` D-6, D-7).
//!
//! Ordered keys are fixed-width and big-endian, so byte order matches logical order. Values use the
//! canonical encoding. Each definition is that of a plain table; the first five stand for an [`index`](super::index) of runs.

use redb::{TableDefinition, TypeName, Value};
use std::cmp::Reverse;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BLOCK_BYTES_MAX, CLOSING_LISTED_BYTES_MAX, VALIDATORS_MAX};
use timecoin_protocol::codec::{self, Decode, Encode};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::Height;

/// Size of an encoded coin, in bytes.
pub(super) const UTXO_BYTES_TYPICAL: usize = 32;

/// Outpoint → canonical `Utxo`.
pub const UTXOS: TableDefinition<'static, &[u8; 36], &[u8]> = TableDefinition::new("utxos");
/// Owner ‖ rank → canonical `Utxo`. An owner's outputs form one key range.
pub const OWNER_UTXOS: TableDefinition<'static, &[u8; 64], &[u8]> = TableDefinition::new("owner_utxos");
/// Txid → height and position in the block.
pub const TRANSACTIONS: TableDefinition<'static, &[u8; 32], Place> = TableDefinition::new("transactions");
/// Owner ‖ height ‖ position → txid.
pub(crate) const OWNER_TRANSACTIONS: TableDefinition<'static, &[u8; 32], &[u8; 32]> = TableDefinition::new("history");
/// Hash of owner and memo ‖ height ‖ position. A ledger of an earlier program may lack this table.
pub const MEMOS: TableDefinition<'static, &[u8; 32], ()> = TableDefinition::new("memos");
/// Height ‖ position → canonical `Summary`. Earlier programs write no rows here.
pub(crate) const SUMMARIES: TableDefinition<'static, &[u8; 12], &[u8]> = TableDefinition::new("summaries");
/// Block hash → height.
pub const BLOCK_HASHES: TableDefinition<'static, &[u8; 32], u64> = TableDefinition::new("block_hashes");

/// Epoch → height of its first block, and hash of its validator set (V-1).
pub const EPOCHS: TableDefinition<'static, u64, (u64, &[u8; 32])> = TableDefinition::new("epochs");
/// Hash of a validator set → canonical `ValidatorSet`, shared between epochs.
pub(crate) const VALIDATOR_SETS: TableDefinition<'static, &[u8; 32], &[u8]> = TableDefinition::new("validator_sets");

/// Key in `meta`: canonical `ChainState` of the checkpoint.
pub(crate) const META_STATE: &str = "state";
/// Key in `meta`: the height of the last snapshot that the ledger took, or up to which pruning has removed the markers;
/// u64 little-endian. The indexes cover later blocks.
pub(crate) const META_BEGIN: &str = "begin";
/// Key in `meta`, if early blocks are missing: the header path from the genesis
/// validators to the first stored block.
pub(crate) const META_PATH: &str = "path";
/// Key in `meta`: the commit of the checkpoint's block and the number of the rules after it, so that
/// a node starts even if that block is damaged. Earlier releases do not update it.
pub(crate) const META_COMMIT: &str = "commit";
/// Key in `meta`, if the genesis names a rule set: its number. No block names the rules of the first height.
pub(crate) const META_FIRST_RULES: &str = "first_rules";
/// Key in `meta`: the runs of blocks that were kept when a snapshot replaced the outputs.
pub(crate) const META_EARLIER: &str = "earlier";
/// Key in `meta`: the height up to which [`MEMOS`] is complete. Earlier releases do not update it.
pub(crate) const META_MEMOS: &str = "memos";
/// Key in `meta`: the first and the last height of the latest run of blocks that have their [`SUMMARIES`].
pub(crate) const META_SUMMARIES: &str = "summaries";
/// Key in `meta`, if the checkpoint closes an epoch: canonical `Undo`. Earlier releases do not update it.
pub(crate) const META_UNDO: &str = "undo";
/// Key in `meta`, present if pruning has freed so much that the next start compacts the file.
pub(crate) const META_SPARSE: &str = "sparse";

/// Size that no stored block exceeds, in bytes.
pub(crate) const ROW_BYTES_MAX: usize = 31 * 1024 * 1024;
/// Size up to which every valid row keeps to the limits of a message (W-3), in bytes.
const SHORT_ROW_BYTES_MAX: usize = 1024 * 1024;

const _: () = assert!(
    BLOCK_BYTES_MAX + CLOSING_LISTED_BYTES_MAX + 3 * VALIDATORS_MAX * 70 + 1024 * 1024 < ROW_BYTES_MAX,
    "any block with its commits fits a row"
);

/// Decodes a row's value, whose checksum is right. A failure means that the row is corrupt.
pub fn decode<T: Encode + Decode<()>>(bytes: &[u8]) -> Result<T, redb::Error> {
    // Decode long rows without a size limit. The consensus rules do not bound some rows, such as the list of bonds, so
    // any limit could make a valid ledger unreadable.
    let decoded = if bytes.len() > SHORT_ROW_BYTES_MAX {
        codec::decode_trusted(bytes)
    } else {
        codec::decode(bytes, bytes.len())
    };
    decoded.map_err(unreadable)
}

/// Decodes an output. It has no list whose length could need a limit, so it is spared the re-encoding in [`decode`].
pub(super) fn utxo(bytes: &[u8]) -> Result<Utxo, redb::Error> {
    codec::decode_trusted(bytes).map_err(unreadable)
}

fn unreadable(error: codec::DecodeError) -> redb::Error {
    redb::Error::Corrupted(format!("a row is unreadable: {error}"))
}

/// Encodes a [`UTXOS`] key, which sorts like its outpoint.
pub(crate) fn outpoint_key(outpoint: &OutPoint) -> [u8; 36] {
    joined([&outpoint.txid.0, &outpoint.index.to_be_bytes(), &[]])
}

/// Returns the outpoint of a key of [`UTXOS`].
pub fn outpoint(key: &[u8; 36]) -> OutPoint {
    let (txid, index) = key.split_at(32);
    OutPoint { txid: Txid(joined([txid, &[], &[]])), index: u32::from_be_bytes(joined([index, &[], &[]])) }
}

/// A height and a position in its block. It is stored as redb's `(u64, u32)`, whose own encoder allocates for each row.
#[derive(Debug)]
pub struct Place;

impl Value for Place {
    type SelfType<'a> = (u64, u32);
    type AsBytes<'a> = [u8; 12];

    fn fixed_width() -> Option<usize> {
        <(u64, u32)>::fixed_width()
    }

    fn from_bytes<'a>(bytes: &'a [u8]) -> (u64, u32)
    where
        Self: 'a,
    {
        <(u64, u32)>::from_bytes(bytes)
    }

    fn as_bytes<'a, 'b: 'a>((height, position): &'a Self::SelfType<'b>) -> [u8; 12] {
        joined([&height.to_le_bytes(), &position.to_le_bytes(), &[]])
    }

    fn type_name() -> TypeName {
        <(u64, u32)>::type_name()
    }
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
pub(crate) fn owner_key(owner: &Owner, rank: &Rank) -> [u8; 64] {
    // Invert the bits, so that larger amounts sort first.
    joined([&owner.0, &(!rank.amount.0.0).to_be_bytes(), &outpoint_key(&rank.outpoint)])
}

/// Returns the outpoint of a key of [`OWNER_UTXOS`].
pub(crate) fn outpoint_of(key: &[u8; 64]) -> OutPoint {
    let (_, key) = key.split_at(28);
    outpoint(&joined([key, &[], &[]]))
}

/// Encodes a [`OWNER_TRANSACTIONS`] key, which sorts by owner, then height and position.
pub(crate) fn owner_transaction_key(owner: &Owner, height: Height, position: u32) -> [u8; 32] {
    joined([&owner.0, &height.0.to_be_bytes(), &position.to_be_bytes()])
}

/// Encodes a [`SUMMARIES`] key, which sorts by height and position.
pub(crate) fn place_key(height: Height, position: u32) -> [u8; 12] {
    joined([&height.0.to_be_bytes(), &position.to_be_bytes(), &[]])
}

/// Encodes a [`MEMOS`] key. The keys of one owner and memo sort by height and position.
pub(crate) fn memo_key(owner: &Owner, memo: &[u8], height: Height, position: u32) -> [u8; 32] {
    let hash = blake3::Hasher::new().update(&owner.0).update(memo).finalize();
    let (start, _) = hash.as_bytes().split_at(20);
    joined([start, &height.0.to_be_bytes(), &position.to_be_bytes()])
}

/// Returns the height and position of a key of [`OWNER_TRANSACTIONS`] or [`MEMOS`].
pub(crate) fn place_of_key(key: &[u8; 32]) -> (Height, u32) {
    let (_, place) = key.split_at(20);
    let (height, position) = place.split_at(8);
    (Height(u64::from_be_bytes(joined([height, &[], &[]]))), u32::from_be_bytes(joined([position, &[], &[]])))
}

/// Concatenates parts of fixed sizes, which must add up to `N`.
#[inline] // so that the lengths are constants
fn joined<const N: usize>(parts: [&[u8]; 3]) -> [u8; N] {
    let mut out = [0; N];
    let mut rest = out.as_mut_slice();
    for part in parts {
        let (to, after) = rest.split_at_mut(part.len());
        to.copy_from_slice(part);
        rest = after;
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Regression test: with that many bonds, all nodes would have called their own checkpoint corrupt.
    #[test]
    fn a_row_may_have_more_bonds_than_a_message_w_3() {
        let utxo = Utxo {
            output: timecoin_testkit::bond(timecoin_protocol::keys::PublicKey([1; 32]), 1),
            height: 1,
            coinbase: false,
        };
        let bonds = vec![(OutPoint { txid: Txid([1; 32]), index: 0 }, utxo); 300_000];
        let row = codec::encode(&bonds);
        assert!(codec::decode::<Vec<(OutPoint, Utxo)>>(&row, row.len()).is_err());
        assert!(decode::<Vec<(OutPoint, Utxo)>>(&row).unwrap() == bonds);
    }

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
            let key = owner_transaction_key(&Owner(owner), Height(height), index);
            prop_assert_eq!(place_of_key(&key), (Height(height), index));
        }
    }
}
