//! Payment load against real nodes, with checks afterwards.
//!
//! The stages are `plan` (drawn from a seed) → `funding` (one coin per payment, on request in a large `ledger`) → `sign` → `send`
//! (an open loop) → `gather` → `check` → `stats` and `report`. During sending, `watch` records
//! notifications on the `board`, `sample` measures pools and processes, `work` reads metrics, and `bank`
//! checks answers about money. [`Run`] ties the stages together, and [`find_max`] repeats runs at different rates.

pub(crate) mod bank;
pub(crate) mod board;
pub(crate) mod check;
mod find_max;
pub(crate) mod funding;
pub(crate) mod gather;
mod ledger;
pub(crate) mod plan;
mod report;
mod run;
mod sample;
mod send;
pub(crate) mod sign;
mod stats;
mod usage;
pub(crate) mod watch;
mod work;

pub use check::{SETTLE_MS_MAX, SETTLED_SHARE_MIN, Violation};
pub(crate) use find_max::{Hold, Limits, Search, Step, holds, svg};
pub use plan::Shape;
pub(crate) use plan::{PAYMENTS_MAX, RATE_MAX};
pub use report::{Blocks, Pool, Report};
pub use run::{Connections, Run, RunOptions, run};
pub use sample::PoolSample;
pub use stats::{Counts, DoubleSpends, Latencies, Latency};
pub use usage::ProcessUsage;
