//! Attacks a network of real nodes under payment load, and checks that it keeps working.
//!
//! [`run`](run()) runs each `attack` alongside payments from [`load`](crate::load), and produces a
//! `report`. Attacks use `peer`, a libp2p peer that follows no rules. `public` floods the public
//! endpoint, on a network of its own.

mod attack;
mod liar;
mod money;
mod peer;
pub(crate) mod public;
mod report;
mod run;
mod strangers;

pub use attack::Attack;
pub use report::{MEMORY_BYTES_MAX, NEWCOMER_MS_MAX, Report, Row, SLOWDOWN_MAX};
pub use run::{Options, run};
