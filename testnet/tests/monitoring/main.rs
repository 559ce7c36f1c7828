//! Checks that dashboards and alerts match their descriptions, and that their queries work in a
//! real Prometheus. They measure rates, so they are a program of their own.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

mod agreement;
mod alerts;
mod dashboards;
mod live;
mod outages;
mod prometheus;
#[expect(dead_code, reason = "the other program uses the rest")]
#[path = "../support.rs"]
mod support;

/// Held by each test that measures a load, which another one would slow down. In the pool, a group does that.
static LOAD: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
