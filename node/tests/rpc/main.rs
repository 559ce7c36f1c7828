//! Tests of the HTTP servers: RPC, metrics and pages.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod access;
mod activity;
mod balance;
mod busy;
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
mod one_state;
mod public;
mod reference;
mod replay;
mod schemas;
mod summaries;
mod sums;
mod support;
mod wallets;
mod web;
mod websocket;
