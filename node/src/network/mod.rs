//! The libp2p side of a node: one [`Behaviour`] that takes commands and reports events.
//!
//! [`listen`] puts it into a swarm of its own, and [`Network::run`] spawns that swarm's task.
//! `NodeBuilder::embed` returns it for the swarm of another program. It never blocks: commands come
//! from a bounded queue, events go to a non-blocking callback, and decoding, signature checks and
//! storage happen elsewhere.
//!
//! | Module | Job |
//! |---|---|
//! | `transport` | TCP, QUIC and DNS, with their limits |
//! | `address_book` | which addresses are announced, believed, dialled and forgotten |
//! | `peers` | connections, limits, penalties and bans, and the operator's changes to them |
//! | `circuits` | relays for validators that cannot be dialled, and the probes that show it |
//! | `gossip` | Gossipsub: transactions, proposals, announcements and votes |
//! | `requests` | request-response: sampling queries, blocks and snapshots |
//! | `description` | the network's description for newcomers |
//! | `identify`, `protocols`, `on_demand`, `cached_upgrade` | libp2p's behaviours, including Kademlia and ping, and wrappers that make their polls cheaper |
//! | `behaviour` | routes between all of these |
//!
//! A peer is ready once identify shows the same protocol version and genesis
//! ([`Event::PeerReady`]); other connections are closed. All of a peer's addresses are dialled at
//! once, TCP with a head start, and the fastest wins.

mod address_book;
mod api;
mod behaviour;
mod cached_upgrade;
mod circuits;
mod config;
mod counters;
mod description;
mod gossip;
mod identify;
mod names;
mod on_demand;
mod peers;
mod permit;
mod port;
mod protocols;
mod requests;
mod task;
mod transport;

#[doc(no_inline)]
pub use crate::compat::network::Room;
pub(crate) use address_book::{LocalAddresses, Reach, is_circuit, is_loopback, split_peer, why_undialable};
pub use api::*;
pub use behaviour::{Behaviour, Notice};
pub(crate) use config::{Extras, SwarmHandles};
pub use config::{NetworkConfig, NetworkError};
pub use counters::Counters;
pub(crate) use description::{FetchError, fetch_descriptions};
pub(crate) use gossip::GossipBytes;
pub(crate) use gossip::lone_batch;
pub use gossip::{Bundle, RelayNeeds, ShortIds};
pub use names::network_name;
pub use peers::PeerRules;
pub(crate) use peers::{Bucket, Listing, PeerControl, PeerError};
pub use permit::{Load, Permit};
pub(crate) use port::{Control, Port};
pub(crate) use requests::Transfers;
pub(crate) use task::listen_with;
pub use task::{Network, listen};
pub(crate) use transport::check_free;
pub use transport::{swarm_config, transport};
