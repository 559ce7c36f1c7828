//! TimeCoin's protocol as pure state machines.
//!
//! This crate holds everything that nodes must agree on: types and their canonical encoding,
//! hashing, signatures, ledger rules, Avalanche (Snow) sampling, the two vote phases that finalize
//! a payment, BFT blocks, and the [`engine`] that ties them together. It is `no_std` and uses no
//! sockets, files, threads or clocks. Time, randomness and I/O are arguments, so the same inputs
//! produce the same outputs. Start with the introduction of [`engine`], which explains the protocol.
//!
//! # Example: four validators make a payment final
//!
//! The owner of an [`Engine`](engine::Engine) passes it [`Input`](engine::Input)s, commits the resulting
//! [`Turn`](engine::Turn) to a [`Journal`](engine::Journal), and performs the [`Effect`](engine::Effect)s
//! that this releases. Here the network is a queue, and no time passes, so no block is made.
//!
//! ```
//! # use std::{collections::VecDeque, convert::Infallible, sync::Arc};
//! # use timecoin_protocol::address::{NetworkKind, Owner};
//! # use timecoin_protocol::genesis::{Genesis, Params};
//! # use timecoin_protocol::keys::{SecretKey, Verified};
//! # use timecoin_protocol::transaction::{self, Lock, Output, Transaction, TransactionBody};
//! # use timecoin_protocol::{amount::Amount, bounds::BOND_UNITS_MIN, ledger::genesis_state};
//! use timecoin_protocol::engine::*;
//!
//! // A node syncs these records to its disk, and replays them after a restart.
//! struct Log(Vec<Record>);
//! impl Journal for Log {
//!     type Error = Infallible;
//!     fn append(&mut self, records: &[Record]) -> Result<(), Infallible> {
//!         Ok(self.0.extend_from_slice(records))
//!     }
//! }
//!
//! // The genesis has one coin for the payer, and four equal bonds. Any three validators are a quorum.
//! let [payer, payee, validators @ ..] = [1, 2, 3, 4, 5, 6].map(|seed| SecretKey::from_seed(&[seed; 32]));
//! let owner = |key: &SecretKey| Owner::from(&key.public());
//! let mut outputs = vec![Output { amount: Amount(1_000_000), lock: Lock::Address(owner(&payer)) }];
//! outputs.extend(validators.iter().map(|key| Output {
//!     amount: Amount(BOND_UNITS_MIN),
//!     lock: Lock::Bond { validator: key.public(), owner: owner(key) },
//! }));
//! let params = Params { block_interval_ms: 1_000, block_reward_units: 0, unbonding_blocks: 180, epoch_blocks: 60 };
//! let time_ms = 1_700_000_000_000;
//! let genesis = Arc::new(Genesis { name: "example".into(), network: NetworkKind::Devnet, time_ms, params, outputs });
//! let now = Time(0).plus_ms(time_ms);
//!
//! let mut nodes = Vec::new();
//! for key in validators {
//!     let (tuning, past) = (Tuning::default(), Past::default());
//!     let config = Config { genesis: genesis.clone(), key: Some(key), tuning, past, seed: [0; 32] };
//!     let mut engine = Engine::new(config, genesis_state(&genesis)?, None, MemoryLedger::new(genesis.utxos()));
//!     let mut log = Log(Vec::new());
//!     engine.start(now)?.commit(&mut log)?;
//!     nodes.push((engine, log));
//! }
//!
//! // The payer spends the coin, and leaves the difference as the fee.
//! let (outpoint, coin) = genesis.utxos().next().unwrap();
//! let inputs = vec![transaction::Input { outpoint, amount: coin.output.amount }];
//! let outputs = vec![Output { amount: Amount(990_000), lock: Lock::Address(owner(&payee)) }];
//! let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers: Vec::new() };
//! let payment = Transaction::sign(body, &[&payer], &genesis.hash());
//!
//! // A node would check the signatures of all messages with `keys::verify_all`.
//! let offer = || Input::Transactions(Source::Local(ReplyTag(0)), vec![Verified::assume_verified(payment.clone())]);
//! let mut network: VecDeque<_> = (0..4).map(|node| (node, offer())).collect();
//! while let Some((node, input)) = network.pop_front() {
//!     let (engine, log) = &mut nodes[node];
//!     let mut turn = Turn::default();
//!     engine.step(now, input, &mut turn)?;
//!     engine.finish(now, &mut turn)?;
//!     // Each validator votes Prepare for the payment, and Commit once it has three Prepare votes.
//!     for effect in turn.commit(log)? {
//!         let Effect::PublishVote(vote) = effect else { continue };
//!         for peer in (0..4).filter(|peer| *peer != node) {
//!             let votes = vec![Verified::assume_verified(vote.clone())];
//!             network.push_back((peer, Input::Votes(PeerTag(node as u64), votes)));
//!         }
//!     }
//! }
//!
//! // Three Commit votes are a certificate of finality, which anyone who knows the validators can check.
//! for (engine, _) in &nodes {
//!     let certificate = engine.certificate(&payment.txid()).expect("the payment is final");
//!     certificate.verify(engine.validators(), &genesis.hash())?;
//!     assert_eq!(engine.chain_state().height.0, 0);
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Modules
//!
//! Data flows one way: bytes → [`codec`] → [`keys::Verified`] → [`engine`] step → records to make
//! durable → messages. The normative text is `protocol/SPEC.md`; comments cite its rules by number.
//!
//! Modules, each depending only on those before it: [`bounds`], [`mutation`], [`codec`], [`bitmap`],
//! [`hash`], [`keys`], [`group`], [`amount`], [`address`], [`transaction`], [`validator`], [`finality`],
//! [`block`], [`genesis`], [`rules`], [`ledger`], [`trust`], [`receipt`], [`snapshot`], [`wire`],
//! [`snow`], [`bft`], [`engine`].
#![no_std]
#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic))]

extern crate alloc;

// Hidden modules are public only for the other crates of this workspace, and for the tests.
pub mod address;
pub mod amount;
#[doc(hidden)]
pub mod bft;
#[doc(hidden)]
pub mod bitmap;
pub mod block;
pub mod bounds;
pub mod codec;
pub mod engine;
pub mod finality;
pub mod genesis;
#[doc(hidden)]
pub mod group;
pub mod hash;
pub mod keys;
pub mod ledger;
#[doc(hidden)]
pub mod mutation;
pub mod receipt;
pub mod rules;
#[cfg(feature = "schemars")]
mod schema;
#[doc(hidden)]
pub mod snapshot;
#[doc(hidden)]
pub mod snow;
pub mod transaction;
pub mod trust;
pub mod validator;
#[doc(hidden)]
pub mod wire;
