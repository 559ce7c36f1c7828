//! Tests of transaction validity and block execution.

mod blocks;
mod bonds;
mod epochs;
mod evidence;
mod fees;
mod genesis;
mod groups;
mod headers;
mod ids;
mod parts;
mod properties;
mod receipts;
mod rewards;
mod rules;
mod support;
mod transactions;
mod trust;
mod vectors;
mod weights;
