//! Tests of the rules, through the public API.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod bft_rules;
mod bft_simulation;
mod bft_support;
mod engine;
mod formats;
mod ledger;
mod safety_claims;
mod spec_rules;
