//! `timed` and `time-cli` as processes, in the quick tier. `cli` has the tests that take long or need other programs.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod crowd;
mod denials;
mod dev;
mod genesis;
mod harness;
mod init;
mod network;
mod timed;
mod wallet;
