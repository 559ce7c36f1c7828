//! Pays each order exactly once.
//!
//! An [`order`] says what to pay. The [`payer`] chooses its coins and takes it to a proof, and the [`journal`] remembers
//! each attempt before it leaves, so that a retry spends the same coin. A `payroll` is a list with an id, and
//! `spreadsheet` reads lists. A [`publication`] writes ids that were paid without their coins to the chain.
//!
//! # Invariants
//!
//! - All attempts of a payment share a coin, and are saved before they are sent. So at most one can become final.
//! - A result is shown before it is marked as reported. A kill in between then repeats the result, and not the payment.
//! - No two payments have the same txid: equal orders on the same coin differ by a unit of fee. Otherwise a node could
//!   pass last month's receipt off as this month's.

pub(crate) mod journal;
pub(crate) mod order;
pub(crate) mod payer;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod payroll;
pub(crate) mod publication;
#[cfg(not(target_family = "wasm"))]
pub(crate) mod spreadsheet;
