//! The methods, in one file per subject. [`define`] shows how to add one.

mod build;
pub(super) mod define;
pub(super) mod own_status;
mod sending;

pub(super) mod activity;
pub(super) mod addresses;
pub(super) mod chain;
pub(super) mod consensus;
pub(super) mod finality;
pub(super) mod headers;
pub(super) mod ids;
pub(super) mod network;
pub(super) mod operator;
pub(super) mod outputs;
pub(super) mod pool;
pub(super) mod receipts;
pub(super) mod subscriptions;
pub(super) mod transactions;
