//! The libp2p side of a node: one [`Behaviour`] that takes commands and reports events.
//!
//! Anyone can connect and send anything, while the votes of validators must arrive within
//! milliseconds. So this layer only moves bytes, under a quota for each peer. Signature checks, storage and the
//! decoding of gossip happen on other threads, which send their verdicts and penalties back as commands.
//!
//! ```text
//!           TCP, QUIC        gossip, requests, peers       Event: bytes and a peer
//! peers ◄─► transport ◄────► Behaviour ──────────────────► the driver's intake
//!                                ▲
//!                                └── bounded queue ◄────── Command: publish, request, verdict, penalty
//! ```
//!
//! [`listen`] puts the behaviour into a swarm of its own, and [`Network::run`] spawns that swarm's task.
//! `NodeBuilder::embed` returns it for the swarm of another program.
//!
//! # Fewer hops than plain gossip
//!
//! - **Votes bypass the mesh** (`SPEC.md` N-36). Validators are connected to each other, so each sends its
//!   votes to all its peers, and nobody forwards them. With 100 validators, forwarding would cost six
//!   times the bytes. A node that lacks a connection asks two peers to relay. In a large network that is
//!   every follower, which then takes all other gossip from these two as well, and leaves the mesh. A mesh would
//!   deliver each proposal six to eight times, and most of its members would be behind NAT and forward nothing new.
//! - **Payments go one hop where all nodes are connected** (N-43). Gossipsub cannot forward to a part of its
//!   mesh, so a node with one old or distant peer forwards to all of it.
//! - **Short ids compress votes** (N-37). They refer to earlier votes, not to the pool, so the engine never
//!   sees them, and no vote waits for its payment.
//! - **All kinds of requests share one libp2p protocol** (N-5), because libp2p polls every protocol on each
//!   event of a connection.
//!
//! # Invariants
//!
//! - The swarm's task never blocks. A full queue drops the message, and the engine requests what it lacks.
//! - A peer is ready only once identify shows the same protocol version and genesis
//!   ([`Event::PeerReady`]); other connections are closed, unless the embedding program keeps them.
//! - Gossip is forwarded only after a verdict, or peers would blame us for the invalid messages of others.
//! - A peer's unverified messages and unread responses hold a [`Permit`], which bounds their memory.
//!
//! | Module | Job |
//! |---|---|
//! | `transport` | TCP, QUIC and DNS, with their limits |
//! | `address_book` | which addresses are announced, believed, dialled and forgotten |
//! | `peers` | the choice of peers and relays, limits, penalties and bans, and the operator's changes to them |
//! | `kademlia`, `dial_back` | the search for peers, among those that a dial has reached |
//! | `circuits` | relays for validators that cannot be dialled, and the probes that show it |
//! | `gossip` | Gossipsub: transactions, proposals, announcements and votes |
//! | `requests` | request-response: sampling queries, blocks and snapshots |
//! | `description` | the network's description for newcomers |
//! | `identify`, `protocols`, `on_demand`, `cached_upgrade` | libp2p's behaviours, including ping, and wrappers that make their polls cheaper |
//! | `behaviour` | routes between all of these |
//!
//! All of a peer's addresses are dialled at once, TCP with a head start, and the fastest wins.

mod address_book;
mod api;
mod behaviour;
mod bucket;
mod cached_upgrade;
mod circuits;
mod config;
mod counters;
mod description;
mod dial_back;
mod gossip;
mod identify;
mod kademlia;
mod names;
mod on_demand;
mod peers;
mod permit;
mod port;
mod protocols;
mod requests;
mod task;
mod transport;

pub(crate) use address_book::{KnownPeer, Reach, is_circuit, split_circuit, why_undialable};
pub use address_book::{LocalAddresses, is_loopback, split_peer};
pub use api::*;
pub use behaviour::{Behaviour, Notice};
pub(crate) use bucket::Bucket;
pub(crate) use config::SwarmHandles;
pub use config::{NetworkConfig, NetworkError};
pub use counters::Counters;
pub use description::{FetchError, Outcome, fetch_descriptions};
pub(crate) use gossip::Bundle;
pub(crate) use gossip::lone_batch;
pub(crate) use gossip::{GossipBytes, STORED_ANNOUNCEMENT};
pub use gossip::{RelayNeeds, ShortIds};
pub use names::network_name;
pub(crate) use peers::PeerProfiles;
pub(crate) use peers::PeerRules;
pub(crate) use peers::{Listing, PeerControl, PeerError, Position, Sources, full_text};
pub use permit::Load;
pub(crate) use permit::Permit;
pub(crate) use port::{Control, Port};
pub(crate) use requests::Transfers;
pub use task::{Network, listen};
pub(crate) use transport::check_free;
pub use transport::{swarm_config, transport};
