//! Model checks that are small enough for every test run. `mutations.rs` needs a build of its own.
#![allow(clippy::unwrap_used)]

mod agreement;
mod limits;
mod orders;
mod payments;
