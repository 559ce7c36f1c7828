//! Deterministic simulation of the real driver and store in virtual time. A seed determines each
//! run.
//!
//! The network delays, drops, reorders and duplicates messages, and partitions. Disks lose power,
//! tear unsynced writes, fill up and slow down. Processes are killed, and validators lie. Each node
//! is a `Consensus` from `timecoin_node::driver` over `Store::open_on` with a simulated disk. As in
//! the real driver, a turn takes all waiting inputs, and its effects are released after the sync.
//!
//! The parts are [`Scenario`] (parameters), `world` (the event queue), `node`, `disk`, `network`,
//! `byzantine`, `workload` (payments), `checks` (invariants), [`Report`], `trace` and [`seeds`]
//! (parallel runs). [`regions`] has measured network delays. [`scale`] is a separate simulation of
//! hundreds of validators.

mod byzantine;
mod chance;
mod checks;
#[expect(clippy::indexing_slicing, reason = "its positions are checked or its own")]
mod disk;
mod network;
mod node;
pub mod regions;
mod report;
pub mod scale;
mod scenario;
pub mod seeds;
mod trace;
mod workload;
#[expect(clippy::indexing_slicing, reason = "a simulation indexes only what it made itself")]
mod world;

pub use report::{Fault, Invariant, Report, Violation};
pub use scenario::{DiskFaults, NetworkFaults, Scenario};
pub use trace::Print;

/// Runs a scenario to completion.
///
/// # Errors
/// The first [`Violation`] of an invariant.
pub fn run(scenario: &Scenario) -> Result<Report, Violation> {
    world::World::new(scenario.clone(), None)?.run()
}

/// Runs a scenario and prints a trace of its events.
///
/// # Errors
/// As [`run`].
pub fn run_traced(scenario: &Scenario, print: Print) -> Result<Report, Violation> {
    world::World::new(scenario.clone(), Some(print))?.run()
}
