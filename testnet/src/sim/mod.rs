//! Deterministic simulation of the real driver and store in virtual time. A seed determines each
//! run.
//!
//! The network delays, drops, reorders and duplicates messages, and partitions. Disks lose power,
//! tear unsynced writes, fill up and slow down. Processes are killed, and validators lie. Each node
//! is a `Consensus` from `timecoin_core::driver` over `Store::open_on` with a simulated disk. As in
//! the real driver, a turn takes all waiting inputs, and its effects are released after the sync.
//!
//! The parts are [`Scenario`] and [`Accidents`] (parameters), `world` (the event queue), `node`, `disk`, `network`,
//! `byzantine`, `workload` (payments), `workbench` (the operator's commands), [`strangers`], `checks` (invariants), [`Report`], `trace` and
//! [`seeds`] (parallel runs). [`life`] runs the same nodes for a thousand epochs. [`regions`] has
//! measured network delays. [`scale`] is a separate simulation of hundreds of validators, and `far` of one
//! newcomer behind a long line.
//!
//! Under rule set 3 a run can leave the protocol's assumption, that less than a third of each set
//! is faulty. That is no [`Violation`]; [`run`] reports it.

mod accidents;
mod byzantine;
mod chance;
mod checks;
#[expect(clippy::indexing_slicing, reason = "its positions are checked or its own")]
mod disk;
mod far;
mod figures;
mod ids;
pub mod life;
mod network;
mod node;
mod purse;
pub mod regions;
mod report;
pub mod scale;
mod scenario;
pub mod seeds;
pub mod strangers;
mod trace;
mod workbench;
mod workload;
#[expect(clippy::indexing_slicing, reason = "a simulation indexes only what it made itself")]
mod world;

pub use accidents::Accidents;
pub use figures::SetFigures;
pub use report::{Fault, Invariant, Report, Violation};
pub use scenario::{DiskFaults, NetworkFaults, Scenario};
pub use trace::Print;

/// Runs a scenario with accidents to completion, and also returns the course of the validator sets. `print` gets a
/// trace of its events.
///
/// # Errors
/// The first [`Violation`] of an invariant.
pub fn run(
    scenario: &Scenario,
    accidents: &Accidents,
    print: Option<Print>,
) -> Result<(Report, SetFigures), Violation> {
    if accidents.far_newcomer {
        far::run(scenario.seed)?;
    }
    world::World::new(scenario.clone(), accidents.clone(), print)?.run()
}
