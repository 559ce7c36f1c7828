//! Tests of storage durability on failing disks.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod damage;
mod directory;
mod history;
mod journal;
mod memos;
mod mending;
mod model;
mod moved;
mod power_loss;
mod pruning;
mod rebuild;
mod released;
mod segments;
mod support;
mod upkeep;
mod versions;
mod write_errors;
