//! Kills, pauses and disconnects real nodes under load, then checks that nothing was lost.
//!
//! `faults` draws the faults from a seed, and `fleet` injects them. Meanwhile `traffic` runs a
//! `courier` that retries each payment and a `witness` that records every claim of finality.
//! Optional `readers` check the answers about money, also with the oracle for `denials`. With
//! `followers`, the faults hit those instead. Then `settle` waits for all payments, the checks
//! of [`load`](crate::load) run, and `report` summarizes. [`run`](run()) ties these together.

mod courier;
mod dates;
mod denials;
mod drills;
mod faults;
mod fleet;
mod followers;
mod halts;
mod logs;
mod readers;
mod report;
mod run;
mod settle;
mod strangers;
mod traffic;
mod witness;

pub use drills::Drill;
pub use faults::{Episode, Fault, Faults, Kind};
pub use fleet::{Doors, Fleet, greatest_height};
pub use logs::complaints;
pub use report::{Payments, Report};
pub use run::{Options, run};
pub use traffic::{Outcome, Traffic};
