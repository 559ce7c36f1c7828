//! The libp2p swarm, owned by one task that takes commands and reports events.
//!
//! [`listen`] binds the addresses, and [`Network::run`] spawns the task. The task never blocks:
//! commands come from a bounded queue, events go to a non-blocking callback, and decoding,
//! signature checks and storage happen elsewhere.
//!
//! A peer is ready once identify shows the same protocol version and genesis
//! ([`Event::PeerReady`]); other connections are closed. All of a peer's addresses are dialled at
//! once, TCP with a head start, and the fastest wins.

mod addresses;
mod api;
mod behaviour;
mod bundle;
mod codec;
mod config;
mod corked;
mod counters;
mod dial_errors;
mod discovery;
mod events;
mod gate;
mod gossip;
mod muxer;
mod names;
mod peer_rules;
mod peers;
mod penalties;
mod quic;
mod quota;
mod relay;
mod requests;
mod room;
mod short_ids;
mod task;
mod transport;
mod unread;
mod upkeep;
mod verdicts;
mod votes;

pub(crate) use addresses::is_loopback;
pub use api::*;
pub use bundle::Bundle;
pub use config::{NetworkConfig, NetworkError};
pub use counters::Counters;
pub use names::network_name;
pub(crate) use peer_rules::Listing;
pub use peer_rules::PeerRules;
pub(crate) use quota::Bucket;
pub use relay::RelayNeeds;
pub use room::{Load, Room};
pub use short_ids::ShortIds;
pub(crate) use short_ids::lone_batch;
pub use task::{Network, listen};
