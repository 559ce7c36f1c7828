//! The fire drill: real events in the shipped cluster, and the alerts that arrive at a webhook.
//!
//! Each test has a cluster, a Prometheus and an Alertmanager of its own, and mostly waits.
//! `.ci/long fire-drill` runs all; `.ci/run` leaves out those whose name contains `long_`.

mod faults;
mod guide;
mod outages;
mod pager;
mod routine;
mod site;
