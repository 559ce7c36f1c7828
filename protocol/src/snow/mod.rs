//! Avalanche (Snow) sampling (`SPEC.md` S-*): repeated random queries, weighted by stake, that
//! decide which of several conflicting transactions a validator votes for. Sampling never makes
//! anything final.
//!
//! It is built in layers: `sample` draws the validators to ask (S-2), `Confidence` counts
//! consecutive successes (S-3), `Snowflake` adds a preference (S-4), `Snowball` counts each
//! choice's wins (S-5), and [`Sampling`] sets the thresholds (S-7).
//!
//! Source: Team Rocket et al., "Scalable and Probabilistic Leaderless BFT Consensus through
//! Metastability" (2019), with the split alpha and multiple termination conditions of later
//! implementations.

mod confidence;
mod sample;
mod snowball;
mod snowflake;

pub(crate) use confidence::Confidence;
pub use confidence::{Sampling, Termination, Thresholds};
pub(crate) use sample::sample;
pub(crate) use snowball::Snowball;
use snowflake::Snowflake;
