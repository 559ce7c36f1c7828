//! Tests of the block explorer's pages, explanations and appearance.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic, missing_docs)]

mod browser;
mod explain;
mod nginx;
mod node;
mod pages;
#[path = "../process_support/mod.rs"]
mod process_support;
mod site;
#[path = "../rpc/support/mod.rs"]
mod support;
#[path = "../wire/mod.rs"]
mod wire;
