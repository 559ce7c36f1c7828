//! Tests of storage durability on failing disks.

mod damage;
mod directory;
mod downloads;
mod history;
mod journal;
mod maintenance;
mod memos;
mod model;
mod moved;
mod notes;
mod on_demand;
mod power_loss;
mod pruning;
mod rebuild;
mod released;
mod repairing;
mod runs;
mod segments;
pub mod support;
mod versions;
mod write_errors;
