//! Simulates hundreds of validators to measure finality time and traffic.
//!
//! Each honest validator is a real engine with a real key. Time and the network are simulated, and
//! there is no disk. Receivers skip signature checks, since only signed messages are delivered.
//! Payments and proposals follow the shortest paths through a gossipsub `mesh`, with the delays of
//! [`super::regions`]. Votes go directly to all validators. Every copy is counted.
//!
//! The other parts are `validator` (an engine and its inbox), `ledger` (the shared UTXO set),
//! `payments`, `liar`, `traffic` (counters), `network`, `world` (the clock) and `report`.

mod ledger;
mod liar;
mod mesh;
#[expect(clippy::indexing_slicing, reason = "a simulation indexes only what it made itself")]
mod network;
mod payments;
mod report;
mod traffic;
mod validator;
#[expect(clippy::indexing_slicing, reason = "a simulation indexes only what it made itself")]
mod world;

pub use report::{Outcome, Percentiles, Stages, svg, table};
pub use traffic::{Kind, Sum, Traffic};

use super::regions::MatrixError;
use timecoin_protocol::bounds::VALIDATORS_MAX;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::{GenesisError, Unavailable};
use timecoin_protocol::validator::Height;

/// Validator counts of a series, about half a power of ten apart.
pub(crate) const SERIES: [usize; 6] = [4, 10, 32, 100, 316, 1_000];

/// The parameters of a run.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct Shape {
    /// Number of validators, of equal weight.
    pub validators: usize,
    /// Number of regions, assigned round-robin.
    pub regions: usize,
    /// Share of Byzantine validators, of which half are silent and half lie.
    pub byzantine: f64,
    /// Payments per second.
    pub rate: u32,
    /// Duration of the load, in seconds.
    pub seconds: u32,
    /// The random seed.
    pub seed: u64,
}

impl Shape {
    /// Returns the number of payments.
    #[must_use]
    pub const fn payments(&self) -> usize {
        self.rate as usize * self.seconds as usize
    }

    /// Returns the number of Byzantine validators: the share, rounded down.
    #[must_use]
    pub(crate) fn byzantine_count(&self) -> usize {
        // The share is between 0 and 1/3, the product below 1,024.
        (self.byzantine * self.validators as f64 + 1e-9) as usize
    }
}

/// An error from a scale run.
#[derive(Debug, thiserror::Error)]
pub enum ScaleError {
    /// The number of validators is zero or too large.
    #[error("--validators is a number from 1 to {VALIDATORS_MAX}")]
    Validators,
    /// A third or more is Byzantine, which voids all guarantees.
    #[error("--byzantine is a share from 0 to just below 1/3")]
    Byzantine,
    /// Nothing to measure.
    #[error("--rate and --seconds are at least 1")]
    Payments,
    /// The table of regions is damaged.
    #[error(transparent)]
    Regions(#[from] MatrixError),
    /// The genesis breaks a rule.
    #[error(transparent)]
    Genesis(#[from] GenesisError),
    /// A ledger failed.
    #[error(transparent)]
    Ledger(#[from] Unavailable),
    /// Safety is broken: two payments of one coin are final.
    #[error("{0} and {1} spend the same coin and are both final")]
    Conflict(Txid, Txid),
    /// Safety is broken: two blocks at one height.
    #[error("two different blocks are decided at height {0}")]
    Fork(Height),
    /// Liveness is broken.
    #[error("{missing} of {wanted} payments are not final at all honest validators {seconds} s after the last one")]
    NotFinal {
        /// Number of (payment, validator) pairs that are not final.
        missing: usize,
        /// Total number of pairs.
        wanted: usize,
        /// Time waited, in seconds.
        seconds: u64,
    },
}

/// Runs one simulation.
///
/// # Errors
/// [`ScaleError`]: the parameters are invalid, or an invariant is violated.
pub fn run(shape: &Shape) -> Result<Outcome, ScaleError> {
    if !(1..=VALIDATORS_MAX).contains(&shape.validators) {
        return Err(ScaleError::Validators);
    }
    if !(0.0..1.0 / 3.0).contains(&shape.byzantine) || shape.byzantine_count() * 3 >= shape.validators {
        return Err(ScaleError::Byzantine);
    }
    if shape.payments() == 0 {
        return Err(ScaleError::Payments);
    }
    world::World::new(shape.clone())?.run()
}
