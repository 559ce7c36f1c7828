//! Compositional model checking: explores each node separately, then combines the results.
//!
//! Messages are never retracted, so a node depends on the others only through the messages they
//! have sent. [`graph`] computes each node's local states and steps, labelling each step with the
//! messages it needs. It assumes that every possible message is available, and iterates until no
//! new messages appear. Impossible steps drop out later, because a step is enabled only once its
//! messages were really sent.
//!
//! [`quotient`] then merges indistinguishable local states by computing the coarsest bisimulation.
//! States in a class have sent the same messages, look the same to every property, and step to the
//! same classes on the same messages. So [`network`] needs to visit each combination of classes
//! only once. Steps within a class are dropped, as are steps that need more messages than another
//! step to the same class.
//!
//! The checker still visits every reachable combination in every order, and the real state machines
//! make every local step. Only differences that nothing depends on are ignored.

pub mod graph;
pub mod network;
mod promise;
pub mod quotient;

pub use graph::Edge;
pub use network::Composed;
pub use promise::{Promise, always, properties, sometimes};

use crate::product::Host;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;

/// A host whose nodes can be explored separately.
pub trait Parts: Host {
    /// The part of a node's state that properties can observe.
    type Face: Clone + Eq + Hash + Debug + Send + Sync;

    /// Returns a node's observable state.
    fn face<'a>(&self, local: &'a Self::Local) -> &'a Self::Face;
    /// Returns a fingerprint that distinguishes local states.
    fn key(&self, local: &Self::Local) -> u128;
    /// Returns the number of walks without a new message after which the full computation starts.
    fn walks(&self) -> usize;
    /// Returns the number of known values that messages can stand for, which grows during
    /// exploration.
    fn open_count(&self) -> usize;
    /// Returns whether a message is delivered to other nodes.
    fn can_be_heard(&self, message: &Self::Message) -> bool;
    /// Reduces an observable state to the part that properties read.
    fn essence(&self, face: &Self::Face) -> Self::Face;
    /// Returns a node's number of crashes.
    fn crashes(&self, face: &Self::Face) -> u8;
    /// Returns the maximum total number of crashes.
    fn crashes_max(&self) -> u8;
    /// Returns a node's transitions, given that the others have sent `heard`.
    fn edges(&self, local: &Self::Local, heard: &BTreeSet<Self::Message>) -> Vec<Edge<Self>>;
    /// Returns the safety and reachability properties.
    fn promises() -> &'static [Promise<Self>];
}
