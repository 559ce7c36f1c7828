//! `carried.json`: the link from a relaunched network to the old one.
//!
//! The genesis description is frozen (U-2), so its `name` ends with a digest of this record. The
//! genesis hash thereby covers it, and a wallet can take the file from anybody.
//!
//! The digest has 32 hexadecimal digits: the first 16 bytes of BLAKE3 `derive_key`, with the context
//! `timecoin 1 relaunch`, over the canonical encoding of `old_genesis`, `old_height`, `old_block` and `txids`.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use timecoin_protocol::codec::{Encode, encode};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Txid};
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;

/// BLAKE3 context of the digest.
const CONTEXT: &str = "timecoin 1 relaunch";
/// Bytes of the digest in the network's name.
const DIGEST_BYTES: usize = 16;
/// Separator between the declared name and the digest. No declared name has it.
const SEPARATOR: char = timecoin_common::networks::RELAUNCH_SEPARATOR;

/// The old network, its last block, and the payments that were applied above that block.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Carried {
    /// Hash of the old genesis.
    pub old_genesis: GenesisHash,
    /// Height of the last block.
    pub old_height: Height,
    /// Hash of the last block.
    pub old_block: BlockHash,
    /// The payments above that block.
    pub txids: BTreeSet<Txid>,
}

impl Carried {
    /// Name of the file, beside the genesis file.
    pub const FILE: &str = "carried.json";

    pub(super) fn new(old: &Genesis, tip: Checkpoint, txids: BTreeSet<Txid>) -> Self {
        Self { old_genesis: old.hash(), old_height: tip.height, old_block: tip.hash, txids }
    }

    /// Returns the name of the new network, which its validators declared as `declared`.
    pub fn name(&self, declared: &str) -> String {
        let digest = blake3::derive_key(CONTEXT, &encode(self));
        format!("{declared}{SEPARATOR}{}", hex::encode(digest.get(..DIGEST_BYTES).unwrap_or_default()))
    }

    /// Returns whether `genesis` was built with this record.
    pub fn is_of(&self, genesis: &Genesis) -> bool {
        genesis.name == self.name(Self::declared_name(genesis))
    }

    /// Returns the name of a network without the digest of a relaunch.
    pub fn declared_name(genesis: &Genesis) -> &str {
        genesis.name.split_once(SEPARATOR).map_or(&genesis.name, |(declared, _)| declared)
    }

    /// Returns the content of the file.
    pub fn to_json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self))
    }
}
