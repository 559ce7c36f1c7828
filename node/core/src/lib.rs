//! The node without its wallet: networking, storage and APIs around `timecoin-protocol`, which has all rules of
//! consensus.
//!
//! The crate serves only this repository, and its API may change in any commit. `timecoin-node` has the documented
//! names with an example, and the programs. It also hands this crate the [wallet's pages](rpc::WalletPages), so an edit
//! of the wallet never builds this crate again.
//!
//! Messages flow one way: [`network`] → [`verify`] (decoding and signature checks) → [`driver`] (steps
//! the engine) → [`store`] (the write-ahead log) → effects to [`network`] and events to [`view`], which
//! [`rpc`], [`web`] and [`metrics`] read. The introduction of [`driver`] follows a payment through the
//! threads. Disk I/O and cryptography never block an async thread.
//!
//! Each module depends only on those before it, which `node/tests/node/layers.rs` checks:
//!
//! | layer | modules |
//! |---|---|
//! | basics | [`bounds`], [`failure`], `mutex`, `recent`, [`platform`], `http_server`, [`version`], [`clock`], [`config`] |
//! | disk and wire | [`store`], `relaunch`, [`network`] |
//! | published state | [`view`], and `status`, which puts it into words |
//! | pipeline | [`masternodes`], [`sync`], [`verify`], [`driver`] |
//! | readers | `query`, [`metrics`], [`rpc`], [`web`] |
//! | assembly | [`node`], `tests` |
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

/// The target of a log message, which `tracing` takes from the macro of this name. Operators' filters name the package
/// that they know, as in `timecoin_node::network=debug`.
macro_rules! module_path {
    () => {
        const_str::replace!(std::module_path!(), "timecoin_core", "timecoin_node")
    };
}

pub mod bounds;
pub mod clock;
pub mod config;
pub mod driver;
pub mod failure;
pub mod http_server;
pub mod masternodes;
pub mod metrics;
pub mod mutex;
pub mod network;
pub mod node;
pub mod platform;
pub mod query;
mod recent;
pub mod relaunch;
pub mod rpc;
pub mod status;
pub mod store;
pub mod sync;
#[cfg(test)]
mod tests;
pub mod verify;
pub mod version;
pub mod view;
pub mod web;
