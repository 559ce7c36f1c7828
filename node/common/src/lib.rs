//! The code that the node and the wallet both need, so that neither depends on the other.
//!
//! It reads text as people type and save it, keeps secrets in private files, and writes amounts and payment links. It
//! talks to no node. The parts that need no operating system also compile to WebAssembly.
//!
//! The crate serves only this repository, and its API may change in any commit. `timecoin-client` has the documented
//! names.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

pub mod amount;
pub mod exit;
#[cfg(not(target_family = "wasm"))]
pub mod files;
pub mod networks;
#[cfg(not(target_family = "wasm"))]
pub mod platform;
pub mod request;
pub mod text;
#[cfg(not(target_family = "wasm"))]
pub mod threads;
