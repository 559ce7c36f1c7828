//! Tests that run whole nodes in virtual time, and need their private parts.

pub(crate) mod cost;
mod forwarding;
