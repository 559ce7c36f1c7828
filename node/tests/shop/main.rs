//! Wallets and shops against real nodes, honest and lying.
//!
//! `TIMECOIN_TEST_TIMED` and `TIMECOIN_TEST_TIME_CLI` name programs of another version to test.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod accounts;
mod connection;
mod input;
mod kills;
mod lies;
mod net;
mod offline;
mod once;
mod paying;
mod proxy;
mod released;
#[path = "../cli/support.rs"]
mod support;
mod trust;
mod unknown;
mod watching;
