//! Tests of the swarm, with nodes on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod cluster;
mod gossip;
mod peers;
mod reconnection;
mod requests;
mod short_votes;
mod strangers;
