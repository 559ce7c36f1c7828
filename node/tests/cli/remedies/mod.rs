//! Stages accidents with real processes, and applies the remedy that a page or a message
//! recommends, as written.
#![cfg(unix)]

mod bonds;
mod checkpoints;
mod databases;
mod files;
mod histories;
mod keys_page;
mod mounts;
mod new_networks;
pub mod offender;
mod payments;
mod rpc;
mod running;
pub mod site;
mod snapshots;
