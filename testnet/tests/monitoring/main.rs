//! Checks that dashboards and alerts match their descriptions, and that their queries work in a
//! real Prometheus.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod alerts;
mod dashboards;
mod live;
mod prometheus;
#[path = "../support/mod.rs"]
mod support;
