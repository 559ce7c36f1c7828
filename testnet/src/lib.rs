//! Clusters, load and simulation for TimeCoin.
//!
//! - [`sim`] runs several consensus engines in virtual time, without sockets or files. A seed
//!   determines each run.
//! - [`cluster`] starts real node processes on loopback.
//! - [`load`] sends them payments over [`rpc`], measures finality, and checks that all nodes agree
//!   and no money was created or lost.
//! - [`chaos`] kills, pauses and disconnects nodes under load, and `abuse` attacks them.
//! - `plot` draws measurements.
//! - [`cli`] is the command line, and [`failure`] has its errors.
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

mod abuse;
pub mod chaos;
pub mod cli;
pub mod cluster;
pub mod endpoints;
pub mod failure;
pub mod load;
mod plot;
pub mod rpc;
pub mod sim;
