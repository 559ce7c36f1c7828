//! TimeCoin for wallets and shops: pay, get paid, and check proofs.
//!
//! A [`Client`] talks to nodes. A [`Chain`] on top of it believes only receipts that it has
//! checked. A [`Wallet`] pays [`Order`]s through it; a [`watch::Watcher`] and an [`Invoice`]
//! report payments and need no key. [`wallet`] holds keys and builds transactions,
//! without a node. Secret keys never leave the process.
//!
//! These rules do no I/O: they take nodes, storage, locks, time and randomness from a
//! [`host::Host`], and compile to WebAssembly. The operating system is the default host, and `cli`
//! is `time-cli`. The package in `js/` runs the same rules in JavaScript, and the tests in a simulator.
//!
//! A module uses only those before it, except for the errors [`Error`], [`Remedy`] and [`RpcFailure`], which all
//! share. A test holds the crate to this table.
//!
//! | layer | modules |
//! |---|---|
//! | plumbing | `json`, `codec`, `safeguard`, `platform` |
//! | keys | `networks`, `keys` |
//! | RPC | `error`, `host`, `locks`, `rpc` |
//! | light client | `chain` |
//! | payments | `payments` |
//! | front ends | `advice`, `system`, `cli`, `bridge`, `sim` |
//!
//! Run an example with `cargo run -p timecoin-client --example NAME -- ARGUMENTS`.
//!
//! # Pay
//! ```no_run
#![doc = include_str!("../examples/pay.rs")]
//! ```
//!
//! # Get paid
//! ```no_run
#![doc = include_str!("../examples/get_paid.rs")]
//! ```
//!
//! # Check a proof
//! ```no_run
#![doc = include_str!("../examples/check_proof.rs")]
//! ```
// Much that only `time-cli` calls is dead in WebAssembly. The native build finds what is dead in both.
#![cfg_attr(target_family = "wasm", allow(dead_code, unused_imports))]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

mod advice;
#[cfg(target_family = "wasm")]
#[doc(hidden)]
pub mod bridge;
mod chain;
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub mod cli;
mod codec;
mod error;
pub mod host;
mod json;
mod keys;
mod locks;
pub mod networks;
mod payments;
#[cfg(not(target_family = "wasm"))]
mod platform;
mod rpc;
mod safeguard;
#[cfg(test)]
mod sim;
#[cfg(not(target_family = "wasm"))]
mod system;

#[cfg(not(target_family = "wasm"))]
use timecoin_common::threads;
use timecoin_common::{exit, text};

/// Keys, addresses, amounts and transactions, without a node.
pub mod wallet {
    pub use crate::keys::*;
}

pub use chain::invoice::{Invoice, InvoiceState, InvoiceStatus};
pub use chain::sending::Paid;
pub use chain::{Chain, Proof, Trust, watch};
pub use error::{Error, Remedy};
pub use keys::{Address, IdKey};
pub use payments::order::Order;
pub use payments::payer::{Earlier, Observer, Signer, Wallet};
#[cfg(not(target_family = "wasm"))]
pub use payments::payroll::{List, Row};
pub use rpc::{Balance, Cause, Client, Rejection, RpcFailure};
pub use timecoin_protocol as protocol;

// For the other crates of this workspace.
#[doc(hidden)]
pub use chain::history;
#[doc(hidden)]
pub use rpc::unproven;
