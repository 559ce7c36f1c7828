//! Carries the money of a halted network into a new genesis (`RELAUNCH.md`).
//!
//! This is a tool and no consensus rule: the result is an ordinary genesis description. Each
//! survivor writes an [`Export`]. [`Survivors`] checks exports against one another, finds the
//! payments that may be final, and yields the balances and the [`Carried`] txids. Nothing here
//! depends on the clock or on the order of its inputs.
//!
//! It cannot be a rule. A chain that has lost a third of its weight cannot approve new validators, and light clients
//! must refuse validators that no quorum has signed.

mod balances;
mod carried;
mod error;
mod export;
mod export_file;
mod payments;
mod receipts;
mod survivors;
#[cfg(test)]
mod tests;

pub use balances::{Bond, Dust};
pub use carried::Carried;
pub use error::RelaunchError;
pub use export::Export;
pub use export_file::MAGIC;
pub use survivors::{Outcome, Survivors};
