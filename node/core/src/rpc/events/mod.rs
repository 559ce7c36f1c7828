//! Delivers the node's events to waiting calls and to subscriptions.

mod filter;
mod router;
mod waiters;

pub(super) use filter::{BlockEvent, Filter, Notification, Topic};
pub(super) use router::{Inbox, Router, Trigger, bodies};
pub(super) use waiters::Waiters;
