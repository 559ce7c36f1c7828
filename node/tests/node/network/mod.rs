//! Tests of the swarm, with nodes on loopback.

mod cluster;
mod gossip;
mod outside_mesh;
mod peers;
mod reconnection;
mod requests;
mod short_votes;
mod strangers;
