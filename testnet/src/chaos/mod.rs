//! A network of real nodes that are killed, paused and cut off under load, and what must hold
//! afterwards.
//!
//! `faults` (what goes wrong, and for how long; the seed decides) → `fleet` (does it to processes)
//! beside `traffic`: `courier` (brings every payment to some node, however often it takes) and `witness` (what
//! nodes say is final, also those that are killed right after) → `settle` (every payment reaches its
//! end) → the checks of [`load`](crate::load) → `report`. [`run`](run()) puts it together.

mod courier;
mod dates;
mod drills;
mod faults;
mod fleet;
mod logs;
mod report;
mod run;
mod settle;
mod traffic;
mod witness;

pub use drills::Drill;
pub use faults::{Episode, Fault, Faults, Kind};
pub use fleet::{Doors, Fleet, greatest_height};
pub use logs::complaints;
pub use report::{Payments, Report};
pub use run::{Options, run, run_with_drills};
pub use traffic::{Outcome, Traffic};
