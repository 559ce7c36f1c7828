//! Coverage-guided fuzz targets. Each takes bytes and panics if an invariant fails.
//!
//! Targets are plain functions, so they run under libFuzzer (`protocol/fuzz/run`, feature
//! `libfuzzer`), under `cargo test` with the corpus in `protocol/fuzz/corpus`, or in a debugger.
//! [`decode`] and [`text`] parse untrusted input, [`ledger_apply`] builds a small chain, and
//! [`engine_step`] drives one engine. None uses sockets, files or clocks.
//!
//! Modules, each depending only on those above it: [`script`], [`network`], [`payments`],
//! [`decode`], [`text`], [`ledger_apply`], [`engine_step`].
#![allow(
    clippy::panic,
    clippy::expect_used,
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a target says by a panic that something does not hold"
)]

pub mod decode;
pub mod engine_step;
pub mod ledger_apply;
pub mod network;
pub mod payments;
pub mod script;
pub mod text;

/// A target's name, which is also its directory in `protocol/fuzz/corpus`, and its function.
pub type Target = (&'static str, fn(&[u8]));

/// All targets.
pub const TARGETS: [Target; 4] = [
    ("decode", decode::run),
    ("text", text::run),
    ("ledger_apply", ledger_apply::run),
    ("engine_step", engine_step::run),
];
