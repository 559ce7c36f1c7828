//! Tests of the RPC and metrics servers.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod access;
mod balance;
mod envelope;
mod fee_limit;
mod finality;
mod http;
mod layers;
mod lies;
mod memos;
mod methods;
mod metrics;
mod node;
#[path = "../process_support/mod.rs"]
mod process_support;
mod public;
mod reference;
mod replay;
mod schemas;
mod sums;
mod support;
mod wallets;
mod websocket;
