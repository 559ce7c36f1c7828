//! A model of block agreement (R-*): three honest validators and a Byzantine one, with message loss
//! and reordering, arbitrary timeouts, and a crash.

mod local;
mod moves;
mod properties;

pub use local::{Local, Message, Misdeed};

use crate::product::{Host, Product};
use stateright::Property;
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round, Validator, ValidatorIndex, ValidatorSet, Weight};

/// Blocks that the faulty validator makes.
const BYZANTINE_BLOCKS: [BlockHash; 2] = [BlockHash([0xb0; 32]), BlockHash([0xb1; 32])];
/// A block that breaks a rule of the ledger.
const INVALID: BlockHash = BlockHash([0xff; 32]);

fn is_valid(block: BlockHash) -> bool {
    block != INVALID
}

/// Returns the new block of an honest proposer of `round`.
fn block_of(round: Round) -> BlockHash {
    BlockHash([u8::try_from(round.0).unwrap_or(u8::MAX); 32])
}

/// The bounds of a check.
#[derive(Clone, Debug)]
pub struct Agreeing {
    validators: Arc<ValidatorSet>,
    turns: ProposerSchedule,
    byzantine: ValidatorIndex,
    /// The highest round that can begin.
    rounds: u32,
    /// Maximum total number of crashes.
    crashes: u8,
    /// Whether to deliver redundant and invalid messages.
    noise: bool,
}

/// The validators and bounds of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Weights of the four validators, the faulty one's last.
    pub weights: [u64; 4],
    /// The round in which the faulty validator has its turn to propose: 0 to 3.
    pub byzantine_turn: u32,
    /// The highest round that can begin.
    pub rounds: u32,
    /// Maximum total number of crashes.
    pub crashes: u8,
    /// Whether to deliver repeated and contradicting votes and invalid proposals, none of which may
    /// have any effect.
    pub noise: bool,
}

impl Agreeing {
    /// Creates the model at a height where each validator proposes in one of the first four rounds.
    #[must_use]
    pub fn new(bounds: Bounds) -> Self {
        let member = |(n, weight): (u8, u64)| {
            let key = PublicKey([n; 32]);
            Validator { key, weight: Weight(weight), payout: Owner::from(&key) }
        };
        let validators = ValidatorSet::new((0..).zip(bounds.weights).map(member).collect());
        let mut setting = Self {
            validators: Arc::new(validators),
            turns: ProposerSchedule { seed: BlockHash([0; 32]), height: Height(0) },
            byzantine: 3,
            rounds: bounds.rounds,
            crashes: bounds.crashes,
            noise: bounds.noise,
        };
        let fits = |setting: &Self| {
            let proposers: BTreeSet<_> = (0..4).map(|round| setting.proposer(Round(round))).collect();
            proposers.len() == 4 && setting.proposer(Round(bounds.byzantine_turn)) == setting.byzantine
        };
        while !fits(&setting) {
            setting.turns.height = setting.turns.height.next();
        }
        setting
    }

    fn proposer(&self, round: Round) -> ValidatorIndex {
        let member = self.validators.proposer(self.turns, round);
        member.and_then(|member| self.validators.index_of(&member.key)).unwrap_or_default()
    }

    fn proposes_byzantine(&self) -> bool {
        (0..=self.rounds).any(|round| self.proposer(Round(round)) == self.byzantine)
    }

    fn weight(&self, index: ValidatorIndex) -> u64 {
        self.validators.at(index).map_or(0, |member| member.weight.0)
    }
}

impl Host for Agreeing {
    type Local = Local;
    type Message = Message;

    fn first(&self) -> Vec<Local> {
        let honest = (0..4).filter(|index| *index != self.byzantine);
        honest.map(|own| Local::new(self, own)).collect()
    }

    fn said<'a>(&self, local: &'a Local) -> &'a BTreeSet<Message> {
        &local.said
    }

    fn moves(&self, local: &Local, heard: &BTreeSet<Message>) -> Vec<(String, Local)> {
        moves::moves(self, local, heard)
    }

    fn is_within(&self, locals: &[Arc<Local>]) -> bool {
        locals.iter().map(|local| local.crashes).sum::<u8>() <= self.crashes
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        properties::all()
    }
}
