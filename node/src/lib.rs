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
//! Modules, each depending only on those above it: [`bounds`], [`exit`], [`failure`],
//! `platform`, [`http_server`], [`version`], [`clock`],
//! [`signing`], [`config`], `log_filter`, [`wallet`], [`store`], `relaunch`, [`network`], `pool_index`, `standing`,
//! [`view`], [`quorum`], `upgrade`, [`masternodes`], [`sync`], `health`, [`verify`], [`driver`], `query`,
//! [`metrics`], [`rpc`], [`web`], [`node`], [`cli`], `compat`.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

pub mod bounds;
pub mod cli;
pub mod clock;
mod compat;
pub mod config;
pub mod driver;
pub mod failure;
mod health;
pub mod http_server;
mod log_filter;
pub mod masternodes;
pub mod metrics;
pub mod network;
pub mod node;
mod platform;
mod pool_index;
mod query;
pub mod quorum;
mod relaunch;
pub mod rpc;
pub mod signing;
mod standing;
pub mod store;
pub mod sync;
mod upgrade;
pub mod verify;
pub mod version;
pub mod view;
pub mod web;

pub use compat::{disk_space, open_files, priority, signals};
pub use timecoin_client::{exit, wallet};
