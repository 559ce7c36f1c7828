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
//! This crate lists the names that stay. The node itself is in `timecoin-core`, which may change with each release.

mod builder;
mod wallet_pages;

pub use timecoin_core::failure::Reason;

/// The node's settings.
pub mod config {
    pub use timecoin_core::config::{ConfigError, Effective, Override, Sources, load};
}

/// The node as a part of a libp2p swarm.
pub mod network {
    pub use timecoin_core::network::{Behaviour, NetworkError, Notice, swarm_config};
}

/// The start and the stop of a node.
pub mod node {
    pub use crate::builder::NodeBuilder;
    pub use timecoin_core::node::{Node, NodeError, NodeEvent, NodeHandle, StartError};
}

/// The state of a running node.
pub mod view {
    pub use timecoin_core::view::{Outcome, SubmitError, View, ViewEvent};
}
