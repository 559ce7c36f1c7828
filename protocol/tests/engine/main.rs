//! Tests of the engine through its inputs and effects.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod blocks;
mod catch_up;
mod dates;
mod epochs;
mod evidence;
mod forks;
mod history;
mod lost_blocks;
mod payments;
mod polls;
mod proposals;
mod recovery;
mod restart;
mod rounds;
mod support;
mod upgrades;
mod votes;
