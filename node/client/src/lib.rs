//! TimeCoin for wallets and shops: pay, get paid, and check proofs.
//!
//! A [`Client`] talks to nodes. A [`Chain`] on top of it believes only receipts that it has
//! checked. A [`Wallet`] pays [`Order`]s through it; a [`watch::Watcher`], an [`Invoice`] and
//! [`history`] report payments and need no key. [`wallet`] holds keys and builds transactions,
//! without a node. [`cli`] is `time-cli`. Secret keys never leave the process.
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

pub mod account;
mod chain;
pub mod cli;
mod connection;
mod error;
pub mod exit;
pub mod history;
mod invoice;
mod journal;
pub mod networks;
mod order;
mod payer;
mod platform;
mod rpc_failure;
mod send;
pub mod text;
pub mod wallet;
pub mod watch;

pub use chain::{Chain, Proof, Trust};
pub use connection::Client;
pub use error::Error;
pub use invoice::{Invoice, InvoiceState, InvoiceStatus};
pub use order::Order;
pub use payer::Wallet;
pub use rpc_failure::{Rejection, RpcFailure};
pub use send::Paid;
pub use timecoin_protocol as protocol;

/// Returns the system's date, in milliseconds since 1970 UTC.
fn now_ms() -> u64 {
    u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}
