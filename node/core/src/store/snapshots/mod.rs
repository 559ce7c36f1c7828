//! Snapshots: the unspent outputs after one block, from which a node can go on without the blocks
//! before it (`SPEC.md` D-20, D-21).
//!
//! `file` is the format, and `retained` writes and serves them. A `download` checks each `part`, `trust` validates the
//! rest, and `adoption` makes the result this node's ledger, by a bulk `load`.

pub(super) mod adoption;
pub(super) mod download;
pub(super) mod file;
pub(super) mod load;
mod part;
pub(super) mod retained;
pub(super) mod trust;
