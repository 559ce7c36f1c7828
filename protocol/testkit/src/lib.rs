//! Networks, money and engines in memory, for unit tests, fuzzing, models and simulation.
//!
//! [`genesis`] describes small networks, and [`payment`] spends their coins. A [`Network`] holds
//! its validators' keys, so that a test can sign for any of them. A [`Host`] runs one engine with a
//! journal and a clock. [`select!`] filters effects and records. Nothing here reads a real clock or
//! random source.
//!
//! Tools for a single kind of test, such as scripts or failing disks, stay with that test.
//! Simulated nodes use the real driver and store instead of a [`Host`].
#![allow(clippy::expect_used, reason = "a test whose network is impossible must stop")]

mod chance;
mod genesis;
mod host;
mod network;
mod payment;
mod team;

pub use chance::{draw, mix};
pub use genesis::{bond, coin, devnet, header, key};
pub use host::Host;
pub use network::Network;
pub use payment::{compact, genesis_output, heard, spend};
pub use team::Team;

/// Collects what a pattern binds in each matching item of a slice:
/// `select!(effects, Effect::PublishVote(vote) => vote)`.
#[macro_export]
macro_rules! select {
    ($items:expr, $pattern:pat $(if $guard:expr)? => $value:expr) => {
        $items
            .iter()
            .filter_map(|item| match item {
                $pattern $(if $guard)? => Some($value),
                _ => None,
            })
            .collect::<Vec<_>>()
    };
}
