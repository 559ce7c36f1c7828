//! Support for tests that use processes, sockets or real time. `timecoin-testkit` has the pure fixtures.
//!
//! - [`until`], [`poll`], [`within`] and [`soon`] wait. Each fails after [`WAIT_TIMEOUT`], and says for what.
//! - [`command`] is the only way to name a program. One beyond the base system needs [`has_programs`] first.
//! - [`Process`] and [`run`] start programs, and kill them and their children when the test passes or fails.
//! - [`NetworkDirectory`], [`Node`] and [`Dev`] launch `timed` on free ports. A test that fails prints the logs.
//! - [`link()`] forwards connections, and delays, loses or ends them.
//! - [`http`] and [`socket`] are clients that send exactly the given bytes, and [`html`] follows links.
//! - [`heavy`] and [`await_room_for_cluster`] limit the number of tests that need the processor.
//!
//! The crate serves only this repository, and its API may change in any commit.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "panics fail tests"
)]

pub mod html;
pub mod http;
mod launch;
mod link;
mod outside;
mod port;
mod process;
mod processor;
mod programs;
pub mod socket;
mod wait;

pub use launch::{Dev, EPOCH_BLOCKS, NetworkDirectory, Node, await_snapshot, remove_bootstrap};
pub use link::{Chunk, Fate, link, listen};
pub use outside::{can_mount, has_programs, installed_path, skip};
pub use port::Port;
#[cfg(unix)]
pub use process::let_children_hang_up;
pub use process::{Process, output};
pub use processor::{Heavy, await_room_for_cluster, heavy};
pub use programs::{Ran, build, command, compile_library, run, text};
pub use wait::{RUNTIME, WAIT_TIMEOUT, block_on, poll, soon, until, within};
