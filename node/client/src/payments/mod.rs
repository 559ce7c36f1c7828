//! Pays each order exactly once.
//!
//! An [`order`] says what to pay. The [`payer`] chooses its coins and takes it to a proof, and the [`journal`] remembers
//! each attempt before it leaves, so that a retry spends the same coin. A `payroll` is a list that needs several orders,
//! and `spreadsheet` reads such lists.

pub(crate) mod journal;
pub(crate) mod order;
pub(crate) mod payer;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod payroll;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod spreadsheet;
