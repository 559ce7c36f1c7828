//! Tests of storage, the swarm, other components and whole networks, all within this process.
//!
//! No test here starts a child, which would briefly inherit locks and ports that other tests expect to be free.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod builder;
mod cluster;
mod directory;
mod driver;
mod embedded;
mod epochs;
mod explain;
mod forks;
mod hints;
mod history;
mod intake;
mod joining;
mod later_rules;
mod layers;
mod local_payments;
mod long_parts;
mod network;
mod operator;
mod payments;
mod rejections;
mod restart;
mod snapshot;
mod store;
mod support;
mod verify;
mod wallet_vectors;
