//! Integration tests of node components and of whole networks.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod builder;
mod cluster;
mod directory;
#[allow(dead_code, reason = "power is not lost here")]
#[path = "../store/support/disk.rs"]
mod disk;
mod driver;
mod embedded;
mod epochs;
mod explain;
mod forks;
mod hints;
mod history;
#[allow(dead_code, reason = "RPC has tests of its own")]
#[path = "../rpc/support/http.rs"]
mod http;
mod intake;
mod joining;
mod later_rules;
mod local_payments;
mod operator;
mod payments;
mod rejections;
mod restart;
mod snapshot;
mod support;
mod verify;
