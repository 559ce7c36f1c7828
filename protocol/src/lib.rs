//! TimeCoin's protocol as pure state machines.
//!
//! This crate holds everything that nodes must agree on: types and their canonical encoding,
//! hashing, signatures, ledger rules, Avalanche (Snow) sampling, the two vote phases that finalize
//! a payment, BFT blocks, and the [`engine`] that ties them together. It is `no_std` and uses no
//! sockets, files, threads or clocks. Time, randomness and I/O are arguments, so the same inputs
//! produce the same outputs.
//!
//! Data flows one way: bytes → [`codec`] → [`keys::Verified`] → [`engine`] step → records to make
//! durable → messages. The normative text is `protocol/SPEC.md`; rules are cited by number.
//!
//! Modules, each depending only on those above it: [`bounds`], [`mutation`], [`codec`], [`bitmap`],
//! [`hash`], [`keys`], [`amount`], [`address`], [`transaction`], [`validator`], [`finality`],
//! [`block`], [`genesis`], [`rules`], [`ledger`], [`trust`], [`receipt`], [`snapshot`], [`wire`],
//! [`snow`], [`bft`], [`engine`].
#![no_std]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

extern crate alloc;

pub mod address;
pub mod amount;
pub mod bft;
pub mod bitmap;
pub mod block;
pub mod bounds;
pub mod codec;
mod compat;
pub mod engine;
pub mod finality;
pub mod genesis;
pub mod hash;
pub mod keys;
pub mod ledger;
pub mod mutation;
pub mod receipt;
pub mod rules;
#[cfg(feature = "schemars")]
mod schema;
pub mod snapshot;
pub mod snow;
pub mod transaction;
pub mod trust;
pub mod validator;
pub mod wire;
