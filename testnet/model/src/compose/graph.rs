//! The graph of one node's local states and transitions.

use super::Parts;
use crate::chance::Chance;
use crate::clock::Limit;
use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;

/// Seed of the walks that discover messages. It affects only speed.
const SEED: u64 = 1;
/// Maximum length of a walk.
const STEPS_MAX: usize = 1_000;

/// A transition of one node.
pub struct Edge<H: Parts> {
    /// Its description.
    pub name: String,
    /// Messages that other nodes must have sent.
    pub needs: Vec<H::Message>,
    /// The resulting state.
    pub next: H::Local,
}

/// Id of a message.
pub type MessageId = u16;

/// Id of a set of messages.
pub type NeedsId = u32;

/// A step of one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The target state.
    pub to: u32,
    /// The required messages.
    pub needs: NeedsId,
    /// Id of its description.
    pub name: u32,
}

/// The part of a local state visible to other nodes and to properties.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Look<F> {
    /// The data that properties read.
    pub face: F,
    /// Number of crashes.
    pub crashes: u8,
    /// The deliverable messages that it has sent.
    pub said: BTreeSet<MessageId>,
}

/// One node's local states, by id. The first is the initial state.
#[derive(Default)]
pub struct Graph {
    ids: HashMap<u128, u32>,
    /// Id of each state's visible part.
    pub looks: Vec<u32>,
    /// Outgoing transitions of each state.
    pub steps: Vec<Vec<Step>>,
}

/// Assigns ids to values.
pub struct Numbers<T> {
    ids: HashMap<T, u32>,
    /// The values.
    pub all: Vec<T>,
}

impl<T: Clone + Eq + Hash> Numbers<T> {
    fn new() -> Self {
        Self { ids: HashMap::new(), all: Vec::new() }
    }

    fn id(&mut self, value: T) -> u32 {
        if let Some(id) = self.ids.get(&value) {
            return *id;
        }
        let id = u32::try_from(self.all.len()).unwrap_or(u32::MAX);
        self.all.push(value.clone());
        self.ids.insert(value, id);
        id
    }
}

/// The graphs of all nodes, and all messages that they can send.
pub struct Graphs<H: Parts> {
    /// The graph of each node.
    pub nodes: Vec<Graph>,
    /// Names of steps.
    pub names: Numbers<String>,
    /// The visible parts of local states.
    pub looks: Numbers<Look<H::Face>>,
    /// The sorted message sets that steps require.
    pub needs: Numbers<Vec<MessageId>>,
    messages: Vec<(H::Message, usize)>,
    known: HashMap<H::Message, MessageId>,
}

impl<H: Parts> Graphs<H> {
    /// Computes all graphs, or returns `None` on timeout.
    ///
    /// To save memory, a local state is dropped once its transitions are known. Discovering new
    /// messages therefore restarts the computation, until a fixed point is reached. For large
    /// models, random walks find most messages first.
    pub fn new(host: &H, limit: &Limit) -> Option<Self> {
        let mut messages = Self::said_on_walks(host, limit)?;
        loop {
            let before = (messages.len(), host.open_count());
            let mut graphs = Self::knowing(messages);
            for (node, first) in host.first().into_iter().enumerate() {
                graphs.grow(host, node, first, limit)?;
            }
            if (graphs.messages.len(), host.open_count()) == before {
                return Some(graphs);
            }
            messages = graphs.messages;
        }
    }

    /// Returns the messages sent on random walks, in which each node may hear all messages found so
    /// far.
    fn said_on_walks(host: &H, limit: &Limit) -> Option<Vec<(H::Message, usize)>> {
        let mut graphs = Self::knowing(Vec::new());
        let mut chance = Chance::new(SEED);
        let mut in_vain = 0;
        while in_vain < host.walks() {
            let before = (graphs.messages.len(), host.open_count());
            for (node, first) in host.first().into_iter().enumerate() {
                graphs.walk(host, node, first, &mut chance, limit)?;
            }
            let is_new = (graphs.messages.len(), host.open_count()) != before;
            in_vain = if is_new { 0 } else { in_vain + 1 };
        }
        Some(graphs.messages)
    }

    fn walk(&mut self, host: &H, node: usize, mut local: H::Local, chance: &mut Chance, limit: &Limit) -> Option<()> {
        for _ in 0..STEPS_MAX {
            for message in host.said(&local).iter().filter(|message| host.can_be_heard(message)) {
                self.number(node, message);
            }
            if limit.is_over() {
                return None;
            }
            let mut edges = host.edges(&local, &self.heard_by(node));
            if edges.is_empty() {
                break;
            }
            local = edges.swap_remove(chance.below(edges.len())).next;
        }
        Some(())
    }

    fn knowing(messages: Vec<(H::Message, usize)>) -> Self {
        let ids = messages.iter().zip(0..);
        let known = ids.map(|((message, _), id)| (message.clone(), id)).collect();
        let (names, looks, needs) = (Numbers::new(), Numbers::new(), Numbers::new());
        Self { nodes: Vec::new(), names, looks, needs, messages, known }
    }

    fn heard_by(&self, node: usize) -> BTreeSet<H::Message> {
        self.messages.iter().filter(|(_, by)| *by != node).map(|(message, _)| message.clone()).collect()
    }

    /// Computes the next node's local states, using all messages known so far. Searches depth first
    /// to keep few states in memory.
    fn grow(&mut self, host: &H, node: usize, first: H::Local, limit: &Limit) -> Option<()> {
        let heard = self.heard_by(node);
        let mut graph = Graph::default();
        let mut waiting = Vec::new();
        self.id(host, node, &mut graph, &mut waiting, first);
        while let Some((at, local)) = waiting.pop() {
            if limit.is_over() {
                return None;
            }
            let edges = host.edges(&local, &heard);
            let steps = edges.into_iter().map(|edge| {
                let mut needs: Vec<MessageId> = edge.needs.iter().map(|message| self.known[message]).collect();
                needs.sort_unstable();
                let (needs, name) = (self.needs.id(needs), self.names.id(edge.name));
                Step { to: self.id(host, node, &mut graph, &mut waiting, edge.next), needs, name }
            });
            let steps = steps.collect();
            graph.steps[at as usize] = steps;
        }
        self.nodes.push(graph);
        Some(())
    }

    /// Returns a local state's id, queuing the state for exploration if it is new.
    fn id(
        &mut self,
        host: &H,
        node: usize,
        graph: &mut Graph,
        waiting: &mut Vec<(u32, H::Local)>,
        local: H::Local,
    ) -> u32 {
        let key = host.key(&local);
        if let Some(id) = graph.ids.get(&key) {
            return *id;
        }
        let face = host.face(&local);
        let said = host.said(&local).iter().filter(|message| host.can_be_heard(message));
        let said = said.map(|message| self.number(node, message)).collect();
        let look = self.looks.id(Look { face: host.essence(face), crashes: host.crashes(face), said });
        let id = u32::try_from(graph.looks.len()).unwrap_or(u32::MAX);
        graph.ids.insert(key, id);
        graph.looks.push(look);
        graph.steps.push(Vec::new());
        waiting.push((id, local));
        id
    }

    fn number(&mut self, node: usize, message: &H::Message) -> MessageId {
        if let Some(id) = self.known.get(message) {
            return *id;
        }
        let id = MessageId::try_from(self.messages.len()).unwrap_or(MessageId::MAX);
        self.known.insert(message.clone(), id);
        self.messages.push((message.clone(), node));
        id
    }
}
