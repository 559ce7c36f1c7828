//! Wallets and shops against real nodes, honest and lying.
//!
//! `TIMECOIN_TEST_TIMED` and `TIMECOIN_TEST_TIME_CLI` name programs of another version to test.
#![cfg(unix)]

mod accounts;
mod addresses;
mod aged;
mod bonds;
mod books;
mod bursts;
mod checkpoints;
mod connection;
mod copies;
mod corrections;
mod gateway;
mod giving_up;
mod groups;
mod halts;
mod ids;
mod input;
mod kills;
mod large_wallets;
mod lies;
mod lists;
mod named_files;
mod net;
mod offline;
mod old_ids;
mod once;
mod passphrases;
mod paying;
mod proxy;
mod released;
mod restored;
mod retries;
mod searches;
mod signers;
mod skipping;
mod stake;
mod succession;
mod summaries;
mod sweeps;
mod traffic;
mod trust;
mod tunnels;
mod unknown;
mod watching;
