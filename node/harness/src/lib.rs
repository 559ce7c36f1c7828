//! Support for tests that use processes, sockets or real time. `timecoin-testkit` has the pure fixtures.
//!
//! - [`until`], [`poll`], [`within`] and [`soon`] wait. Each fails after [`PATIENCE`], and says for what.
//! - [`Process`] and [`run`] start programs, and kill them when the test passes or fails.
//! - [`NetworkDirectory`], [`Node`] and [`Dev`] launch `timed` on free ports.
//! - [`http`] and [`socket`] are clients that send exactly the given bytes.
//! - [`heavy`] limits the number of tests that need the processor.
//!
//! The crate serves only this repository, and its API may change in any commit.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "panics fail tests"
)]

pub mod http;
mod launch;
mod port;
mod process;
mod processor;
mod programs;
mod skipping;
pub mod socket;
mod wait;

pub use launch::{Dev, EPOCH_BLOCKS, NetworkDirectory, Node, remove_bootstrap};
pub use port::Port;
#[cfg(unix)]
pub use process::let_children_hang_up;
pub use process::{Process, output};
pub use processor::{Heavy, heavy};
pub use programs::{Ran, STOP_SECONDS, build, command, run, text};
pub use skipping::{is_installed, skip};
pub use wait::{PATIENCE, RUNTIME, block_on, poll, soon, until, within};
