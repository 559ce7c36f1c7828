//! Checks that dashboards and alerts match their descriptions, and that their queries work in a
//! real Prometheus.

mod agreement;
mod alerts;
mod dashboards;
mod live;
mod outages;
mod prometheus;
