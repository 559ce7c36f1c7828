//! Snapshots: the unspent outputs after one block, from which a node can go on without the blocks
//! before it (`SPEC.md` D-20, D-21).
//!
//! `file` is the format, `retained` writes and serves them, `trust` validates one, and `adoption` makes it
//! this node's ledger.

pub(super) mod adoption;
pub(super) mod file;
pub(super) mod retained;
pub(super) mod trust;
