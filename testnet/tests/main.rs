//! Tests of simulated networks, and of clusters in processes and containers.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod chaos_cluster;
mod containers;
mod faucet;
mod load_cluster;
mod overwriting;
mod rolling_upgrade;
mod scale;
mod simulation;
mod skips;
mod slower_link;
mod stop;
mod support;
