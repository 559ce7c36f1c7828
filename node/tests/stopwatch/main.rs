//! Tests of promised times. Cargo runs one test program at a time, so no heavy test runs beside these.
#![cfg(unix)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod disks;
mod files;
mod ledger;
mod signals;
mod strangers;
