//! A network of honest nodes as a [`stateright::Model`].
//!
//! Each local state is created once by its [`Host`] and then referred to by id, so a network state
//! is a short list of ids. Transitions are cached by local state and available messages. This does
//! not change what is explored, because the machines are deterministic and messages are their only
//! input from other nodes.

use crate::check::Network;
use crate::clock::Limit;
use stateright::{Model, Property};
use std::collections::{BTreeSet, HashMap};
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

/// The state machine of an honest node, and its possible moves.
///
/// A sent message may be delivered at any later time, or never. Loss, delay, reordering and
/// duplication therefore need no steps of their own.
pub trait Host: Sized + Send + Sync + 'static {
    /// A node's complete state: machines, disk and sent messages.
    type Local: Clone + Eq + Hash + Debug + Send + Sync;
    /// A broadcast message.
    type Message: Clone + Ord + Hash + Debug + Send + Sync;

    /// Returns the initial states of the honest nodes.
    fn first(&self) -> Vec<Self::Local>;
    /// Returns all messages that a node has sent.
    fn said<'a>(&self, local: &'a Self::Local) -> &'a BTreeSet<Self::Message>;
    /// Returns a node's named successor states, given that the others have sent `heard`.
    fn moves(&self, local: &Self::Local, heard: &BTreeSet<Self::Message>) -> Vec<(String, Self::Local)>;
    /// Returns whether the bounds of the whole network, such as the number of crashes, allow this
    /// state.
    fn is_within(&self, locals: &[Arc<Self::Local>]) -> bool;
    /// Returns the safety and reachability properties.
    fn properties() -> Vec<Property<Product<Self>>>;
}

/// Id of a local state, a message set or a name.
type Id = u32;

/// Assigns ids to values.
#[derive(Debug)]
struct Numbered<T> {
    ids: HashMap<Arc<T>, Id>,
    values: Vec<Arc<T>>,
}

impl<T: Eq + Hash> Numbered<T> {
    fn new() -> Self {
        Self { ids: HashMap::new(), values: Vec::new() }
    }

    fn id(&mut self, value: T) -> Id {
        if let Some(id) = self.ids.get(&value) {
            return *id;
        }
        let id = Id::try_from(self.values.len()).unwrap_or(Id::MAX);
        let value = Arc::new(value);
        self.ids.insert(Arc::clone(&value), id);
        self.values.push(value);
        id
    }

    fn at(&self, id: Id) -> &Arc<T> {
        &self.values[id as usize]
    }
}

/// A node's successor states, with the names of their moves.
type Moves = Arc<[(Id, Id)]>;

/// The local state id of each honest node.
pub type State = Vec<Id>;

/// A step of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    node: u8,
    to: Id,
    name: Id,
}

#[derive(Debug)]
struct Tables<H: Host> {
    locals: Numbered<H::Local>,
    /// The sent messages of each local state.
    said: Vec<Id>,
    messages: Numbered<BTreeSet<H::Message>>,
    names: Numbered<String>,
    /// Cached moves, by local state and the other nodes' sent messages.
    moves: HashMap<(Id, Vec<Id>), Moves>,
}

/// The network.
#[derive(Debug)]
pub struct Product<H: Host> {
    host: H,
    tables: RwLock<Tables<H>>,
    limit: Limit,
}

impl<H: Host> Tables<H> {
    fn new() -> Self {
        Self {
            locals: Numbered::new(),
            said: Vec::new(),
            messages: Numbered::new(),
            names: Numbered::new(),
            moves: HashMap::new(),
        }
    }
}

impl<H: Host> Product<H> {
    /// Creates a network of `host`'s nodes.
    pub fn new(host: H) -> Self {
        Self { host, tables: RwLock::new(Tables::new()), limit: Limit::after(None) }
    }

    /// Sets a time limit.
    #[must_use]
    pub fn ending_after(mut self, time: Duration) -> Self {
        self.limit = Limit::after(Some(time));
        self
    }

    /// Drops all local states to free memory, invalidating their ids.
    pub fn forget(&self) {
        *self.tables.write().unwrap_or_else(PoisonError::into_inner) = Tables::new();
    }

    /// Returns the host.
    pub const fn host(&self) -> &H {
        &self.host
    }

    /// Returns the local states of all honest nodes.
    #[must_use]
    pub fn locals(&self, state: &State) -> Vec<Arc<H::Local>> {
        let tables = self.tables.read().unwrap_or_else(PoisonError::into_inner);
        state.iter().map(|id| Arc::clone(tables.locals.at(*id))).collect()
    }

    fn number(&self, locals: Vec<(String, H::Local)>) -> Vec<(Id, Id)> {
        let mut guard = self.tables.write().unwrap_or_else(PoisonError::into_inner);
        let tables = &mut *guard;
        let mut numbered = Vec::with_capacity(locals.len());
        for (name, local) in locals {
            let said = tables.messages.id(self.host.said(&local).clone());
            let id = tables.locals.id(local);
            if id as usize == tables.said.len() {
                tables.said.push(said);
            }
            let name = tables.names.id(name);
            if numbered.iter().all(|(to, _)| *to != id) {
                numbered.push((id, name));
            }
        }
        numbered
    }

    /// Returns the possible steps of one node.
    #[must_use]
    pub fn steps(&self, state: &State, node: usize) -> Vec<Step> {
        if self.limit.is_over() {
            return Vec::new();
        }
        let steps = self.moves(state, node);
        let node = u8::try_from(node).unwrap_or(u8::MAX);
        steps.iter().map(|(to, name)| Step { node, to: *to, name: *name }).collect()
    }

    fn moves(&self, state: &State, node: usize) -> Moves {
        let (key, local, heard) = {
            let tables = self.tables.read().unwrap_or_else(PoisonError::into_inner);
            let others = state.iter().enumerate().filter(|(other, _)| *other != node);
            let key = (state[node], others.map(|(_, id)| tables.said[*id as usize]).collect::<Vec<_>>());
            if let Some(known) = tables.moves.get(&key) {
                return Arc::clone(known);
            }
            let heard = key.1.iter().flat_map(|id| tables.messages.at(*id).iter().cloned()).collect();
            (key, Arc::clone(tables.locals.at(state[node])), heard)
        };
        let moves = self.number(self.host.moves(&local, &heard));
        let moves: Moves = moves.into_iter().filter(|(to, _)| *to != state[node]).collect();
        let mut tables = self.tables.write().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(tables.moves.entry(key).or_insert(moves))
    }
}

impl<H: Host> Model for Product<H> {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let first = self.host.first().into_iter().map(|local| ("start".to_owned(), local));
        vec![first.map(|local| self.number(vec![local])[0].0).collect()]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Step>) {
        for node in 0..state.len() {
            actions.extend(self.steps(state, node));
        }
    }

    fn next_state(&self, state: &State, step: Step) -> Option<State> {
        let mut next = state.clone();
        next[usize::from(step.node)] = step.to;
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let in_time = Property::always(crate::check::IN_TIME, |network: &Self, _| !network.limit.is_over());
        H::properties().into_iter().chain([in_time]).collect()
    }

    fn within_boundary(&self, state: &State) -> bool {
        self.host.is_within(&self.locals(state))
    }
}

impl<H: Host> Network for Product<H> {
    fn local_count(&self) -> usize {
        self.tables.read().unwrap_or_else(PoisonError::into_inner).locals.values.len()
    }

    fn describe(&self, step: &Step) -> String {
        let tables = self.tables.read().unwrap_or_else(PoisonError::into_inner);
        format!("node {}: {}", step.node, tables.names.at(step.name))
    }

    fn limit(&self) -> &Limit {
        &self.limit
    }
}
