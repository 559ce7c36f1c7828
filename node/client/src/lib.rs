//! TimeCoin for wallets and shops: pay, get paid, and check proofs.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

pub mod account;
pub mod cli;
mod connection;
mod error;
pub mod exit;
pub mod networks;
pub mod text;
pub mod wallet;

pub use connection::{Client, Rejection, RpcFailure};
pub use error::Error;

/// Returns the system's date, in milliseconds since 1970 UTC.
fn now_ms() -> u64 {
    u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}
