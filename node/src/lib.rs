//! The TimeCoin node: networking, storage and APIs around `timecoin-protocol`.
//!
//! Messages enter through a libp2p `NetworkBehaviour` and flow one way: [`network`] events →
//! [`verify`] (parallel decoding and signature checks) → [`driver`] (owns and steps the engine) →
//! [`store`] (one group commit per turn) → effects to [`network`] and events to [`view`], which
//! [`rpc`], [`web`] and [`metrics`] read. Readers never wait for consensus, and the swarm task
//! never blocks.
//!
//! All consensus rules are in `timecoin-protocol`. Disk I/O and cryptography never block an async
//! thread.
//!
//! Each module depends only on those before it:
//!
//! | layer | modules |
//! |---|---|
//! | basics | [`bounds`], [`exit`], [`failure`], `platform`, [`http_server`], [`version`], [`clock`], [`config`], [`wallet`] |
//! | disk and wire | [`store`], `relaunch`, [`network`] |
//! | published state | [`view`], and `status`, which puts it into words for the operator |
//! | pipeline | [`masternodes`], [`sync`], [`verify`], [`driver`] |
//! | readers | `query`, [`metrics`], [`rpc`], [`web`] |
//! | programs | [`node`], [`cli`], `compat` |
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

pub mod bounds;
pub mod cli;
pub mod clock;
mod compat;
pub mod config;
pub mod driver;
pub mod failure;
pub mod http_server;
pub mod masternodes;
pub mod metrics;
pub mod network;
pub mod node;
mod platform;
mod query;
mod relaunch;
pub mod rpc;
mod status;
pub mod store;
pub mod sync;
pub mod verify;
pub mod version;
pub mod view;
pub mod web;

pub use compat::{disk_space, open_files, priority, signals};
pub use status::{quorum, signing};
pub use timecoin_client::{exit, wallet};
