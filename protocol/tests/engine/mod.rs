//! Tests of the engine through its inputs and effects.

mod block_jobs;
mod blocks;
mod catch_up;
mod dates;
mod epochs;
mod evidence;
mod forks;
mod gaps;
mod history;
mod listening;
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
