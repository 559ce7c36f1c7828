//! Pays each order exactly once.
//!
//! An [`order`] says what to pay. The [`payer`] chooses its coins and takes it to a proof, and the [`journal`] remembers
//! each attempt before it leaves, so that a retry spends the same coin. A `payroll` is a list with an id, and
//! `spreadsheet` reads lists. A [`publication`] writes ids that were paid without their coins to the chain.

pub(crate) mod journal;
pub(crate) mod order;
pub(crate) mod payer;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod payroll;
pub(crate) mod publication;
mod queue;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod spreadsheet;
