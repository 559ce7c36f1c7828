//! A model of payments and the end of an epoch (F, B-11, E). It has three honest engines, a
//! validator that votes for everything, two conflicting payments, message loss and reordering,
//! arbitrary poll results, and a crash.

mod blocks;
mod checks;
mod face;
mod kinds;
mod local;
mod look;
mod message;
mod moves;
mod properties;
mod scripts;
mod setting;
mod signed;

pub use face::{Face, Misdeed, News};
pub use local::Local;
pub use message::{About, Message};
pub use scripts::Begin;
pub use setting::{SETTING, Setting};

use crate::compose::{self, Edge, Parts, Promise};
use crate::product::{Host, Product};
use kinds::Kinds;
use setting::VALIDATORS;
use stateright::Property;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The bounds of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The state to start from.
    pub begin: Begin,
    /// Number of payments: one, or two that conflict.
    pub payments: usize,
    /// Highest block to decide. With 0, time stands still.
    pub blocks: u64,
    /// The highest round of a height.
    pub rounds: u32,
    /// Maximum total number of crashes.
    pub crashes: u8,
    /// Whether to deliver repeated, early and wrong-epoch votes, none of which may have any effect.
    pub noise: bool,
    /// Whether to distinguish states that differ only in irrelevant details.
    pub exact: bool,
}

/// Number of discovery walks. Each takes milliseconds, while restarting the full computation takes
/// minutes.
const WALKS: usize = 400;

/// The payment model: four validators and their bounds.
#[derive(Clone, Debug)]
pub struct Paying {
    bounds: Bounds,
    /// The faulty validator.
    byzantine: usize,
    /// The blocks that are proposed.
    kinds: Arc<Kinds>,
}

impl Paying {
    /// Creates the model.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        Self { bounds, byzantine: SETTING.byzantine, kinds: Arc::default() }
    }

    /// Returns the number of payments.
    fn payments(&self) -> usize {
        self.bounds.payments.min(SETTING.payments.len())
    }

    /// Returns the faulty validator.
    #[must_use]
    pub const fn byzantine(&self) -> usize {
        self.byzantine
    }
}

impl Host for Paying {
    type Local = Local;
    type Message = Message;

    fn first(&self) -> Vec<Local> {
        let honest = (0..VALIDATORS).filter(|own| *own != self.byzantine);
        let first = honest.map(|own| Local::new(own, Arc::clone(&self.kinds)));
        let mut first = scripts::play(self, first.collect());
        first.iter_mut().for_each(|local| local.take_print(&self.bounds));
        first
    }

    fn said<'a>(&self, local: &'a Local) -> &'a BTreeSet<Message> {
        &local.face.said
    }

    fn moves(&self, local: &Local, heard: &BTreeSet<Message>) -> Vec<(String, Local)> {
        let edges = moves::edges(self, local, heard);
        edges.into_iter().map(|edge| (edge.name, edge.next)).collect()
    }

    fn is_within(&self, locals: &[Arc<Local>]) -> bool {
        locals.iter().map(|local| local.face.crashes).sum::<u8>() <= self.bounds.crashes
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        compose::properties()
    }
}

impl Parts for Paying {
    type Face = Face;

    fn face<'a>(&self, local: &'a Local) -> &'a Face {
        &local.face
    }

    fn key(&self, local: &Local) -> u128 {
        local.print()
    }

    /// Returns the number of known blocks of all kinds.
    fn open_count(&self) -> usize {
        self.kinds.count()
    }

    /// Small models skip the walks, since recomputing them a few times is just as fast.
    fn walks(&self) -> usize {
        if self.bounds.blocks > 0 && self.payments() > 1 { WALKS } else { 0 }
    }

    fn essence(&self, face: &Face) -> Face {
        let mut essence = face.clone();
        essence.said.retain(|message| matches!(message.about, About::Finality(..) | About::Seal(_)));
        essence
    }

    /// With one round, nil votes have no effect.
    fn can_be_heard(&self, message: &Message) -> bool {
        self.bounds.rounds > 0 || !matches!(message.about, About::Block(_, _, _, None))
    }

    fn crashes(&self, face: &Face) -> u8 {
        face.crashes
    }

    fn crashes_max(&self) -> u8 {
        self.bounds.crashes
    }

    fn edges(&self, local: &Local, heard: &BTreeSet<Message>) -> Vec<Edge<Self>> {
        moves::edges(self, local, heard)
    }

    fn promises() -> &'static [Promise<Self>] {
        properties::PROMISES
    }
}
