//! Exhaustive checks of TimeCoin's state machines: every order of events within stated bounds.
//!
//! The checks run the real state machines of `timecoin-protocol`. Small hosts around them enumerate
//! message deliveries, timeouts and crashes. [`product`] turns a network of hosts into a
//! [`stateright`] model, and [`check`] runs it. `MODEL.md` describes the abstractions and the
//! results.
#![allow(clippy::indexing_slicing, reason = "numbers of states are made here and never come from outside")]

pub mod agreement;
mod chance;
pub mod check;
pub mod clock;
pub mod compose;
pub mod ids;
pub mod losing;
pub mod paying;
pub mod print;
pub mod product;
pub mod upgrading;
pub mod walk;
pub mod weights;
