//! Tests of promised times. `testnet/full-test` runs them after all others, so that no heavy test runs beside them.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod disks;
mod files;
mod ledger;
mod signals;
mod strangers;
