//! TimeCoin for wallets and shops: pay, get paid, and check proofs.
//!
//! A [`Client`] talks to nodes. A [`Chain`] on top of it believes only receipts that it has
//! checked. A [`Wallet`] pays [`Order`]s through it; a [`watch::Watcher`], an [`Invoice`] and
//! [`history`] report payments and need no key. [`wallet`] holds keys and builds transactions,
//! without a node. Secret keys never leave the process.
//!
//! These rules do no I/O: they take nodes, storage, locks, time and randomness from a
//! [`host::Host`], and compile to WebAssembly. The operating system is the default host, and [`cli`]
//! is `time-cli`. The package in `js/` runs the same rules in JavaScript, and the tests in a simulator.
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
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

// The core.
pub mod account;
mod address;
mod balance;
mod chain;
mod error;
pub mod exit;
#[cfg(not(target_family = "wasm"))]
mod forecast;
mod funded;
pub mod history;
pub mod host;
mod invoice;
mod journal;
mod json;
pub mod networks;
mod order;
mod payer;
mod rpc;
mod safeguard;
mod search;
mod send;
pub mod text;
pub mod wallet;
pub mod watch;

// The operating system as host, and the command line.
#[cfg(not(target_family = "wasm"))]
pub mod cli;
#[cfg(not(target_family = "wasm"))]
mod payroll;
#[cfg(not(target_family = "wasm"))]
mod platform;
#[cfg(not(target_family = "wasm"))]
mod system;
// Public only for `timed`.
#[cfg(not(target_family = "wasm"))]
#[doc(hidden)]
pub use system::threads;

// JavaScript as host.
#[cfg(target_family = "wasm")]
#[doc(hidden)]
pub mod bridge;

#[cfg(test)]
mod sim;

pub use address::Address;
pub use balance::Balance;
pub use chain::{Chain, Proof, Trust};
pub use error::Error;
pub use invoice::{Invoice, InvoiceState, InvoiceStatus};
pub use journal::Stage;
pub use order::Order;
pub use payer::{Earlier, Observer, Signer, Unfinished, Wallet};
pub use rpc::{Client, Rejection, RpcFailure};
pub use send::Paid;
pub use timecoin_protocol as protocol;
