//! The TimeCoin node: networking, storage and APIs around `timecoin-protocol`, which has all rules of consensus.
//!
//! # Running a node in your program
//!
//! A program needs only these:
//!
//! | Item | Use |
//! |---|---|
//! | [`config::load`] | reads a configuration file, as `timed` does |
//! | [`node::NodeBuilder`] | starts the node, in a libp2p swarm of its own or in yours |
//! | [`network::Behaviour`] | the node as a `NetworkBehaviour` for your swarm |
//! | [`node::NodeHandle`] | the node's [events](node::NodeEvent), and the way to stop it |
//! | [`view::View`] | its current state, and the way to submit a payment |
//!
//! ```no_run
//! use futures::StreamExt;
//! use timecoin_node::config::{Sources, load};
//! use timecoin_node::network::swarm_config;
//! use timecoin_node::node::{NodeBuilder, NodeEvent};
//! use timecoin_node::view::ViewEvent;
//!
//! # async fn run() -> Result<(), Box<dyn std::error::Error>> {
//! let config = load(&Sources { file: Some("my-node/config.toml".into()), ..Sources::default() })?;
//! let builder = NodeBuilder::from_config(&config)?;
//! let (mut behaviour, mut node) = builder.embed().await?;
//! let id = builder.keypair().public().to_peer_id();
//! let mut swarm = libp2p::Swarm::new(behaviour.transport()?, behaviour, id, swarm_config());
//! loop {
//!     tokio::select! {
//!         _ = swarm.select_next_some() => {}
//!         event = node.next_event() => match event {
//!             Some(NodeEvent::News(ViewEvent::Status { txid, outcome, .. })) => println!("{txid}: {:?}", outcome.status),
//!             Some(NodeEvent::Failed(reason)) => return Err(reason.text.into()),
//!             Some(_) => {}
//!             None => return Ok(()),
//!         },
//!     }
//! }
//! # }
//! ```
//!
//! `examples/embedded.rs` adds a protocol of its own to that swarm. Wallets and shops need no node,
//! and use `timecoin-client` instead. `docs/EMBEDDING.md` has the lines for your `Cargo.toml`, and the limits of events.
//!
//! # Internals
//!
//! All other modules are internals. They may change with each release; `docs/EMBEDDING.md` lists what stays.
//!
//! Messages flow one way: [`network`] → [`verify`] (decoding and signature checks) → [`driver`] (steps
//! the engine) → [`store`] (the write-ahead log) → effects to [`network`] and events to [`view`], which
//! [`rpc`], [`web`] and [`metrics`] read. The introduction of [`driver`] follows a payment through the
//! threads. Disk I/O and cryptography never block an async thread.
//!
//! Each module depends only on those before it, which `tests/node/layers.rs` checks:
//!
//! | layer | modules |
//! |---|---|
//! | basics | [`bounds`], [`exit`], [`failure`], `mutex`, `recent`, [`platform`], `http_server`, [`version`], [`clock`], [`wallet`], [`config`] |
//! | disk and wire | [`store`], `relaunch`, [`network`] |
//! | published state | [`view`], and `status`, which puts it into words |
//! | pipeline | [`masternodes`], [`sync`], [`verify`], [`driver`] |
//! | readers | `query`, [`metrics`], [`rpc`], [`web`] |
//! | programs | [`node`], [`cli`], `tests` |
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

pub mod config;
pub mod network;
pub mod node;
pub mod view;

pub use failure::Reason;

mod http_server;
mod mutex;
mod query;
mod recent;
mod relaunch;
mod status;
#[cfg(test)]
mod tests;

// Only the programs and tests of this workspace use these.
#[doc(hidden)]
pub mod bounds;
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod clock;
#[doc(hidden)]
pub mod driver;
#[doc(hidden)]
pub mod failure;
#[doc(hidden)]
pub mod masternodes;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod platform;
#[doc(hidden)]
pub mod rpc;
#[doc(hidden)]
pub mod store;
#[doc(hidden)]
pub mod sync;
#[doc(hidden)]
pub mod verify;
#[doc(hidden)]
pub mod version;
#[doc(hidden)]
pub mod web;
#[doc(hidden)]
pub use timecoin_client::{exit, wallet};
