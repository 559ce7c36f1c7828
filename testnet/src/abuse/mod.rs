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

pub use report::Report;
pub use run::{Options, run};
