//! Counters of this node's validator from the blocks of the chain: blocks signed, proposals made,
//! rewards earned.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{ChainState, Rewards};
use timecoin_protocol::validator::{ProposerSchedule, Round, ValidatorSet};

/// Maximum number of rounds of one height whose proposers are counted.
const ROUNDS_MAX: u32 = 1_000;

type Results = Family<[(&'static str, &'static str); 1], Counter>;

/// Counters of one validator, fed by the blocks of the chain.
#[derive(Debug)]
pub struct OwnValidator {
    key: PublicKey,
    /// The validators that decided the last block.
    deciders: Arc<ValidatorSet>,
    /// Proposer schedule of the next block.
    schedule: ProposerSchedule,
    signed: Counter,
    missed: Counter,
    proposed: Counter,
    skipped: Counter,
    rewards: Counter,
    /// Rewards that were due after the last block.
    due: Arc<Rewards>,
    /// Whether the node started without blocks and has not caught up yet.
    is_joining: bool,
}

impl OwnValidator {
    /// Registers the counters of the validator `key`, starting after `state`.
    pub fn register(registry: &mut Registry, key: PublicKey, state: &ChainState) -> Self {
        let blocks = Results::default();
        let proposals = Results::default();
        let rewards = Counter::default();
        let about = "Blocks that this validator signed in time to be rewarded, and those that it missed";
        registry.register("own_blocks", about, blocks.clone());
        let about = "Turns of this validator as proposer, by whether they produced a block";
        registry.register("own_proposals", about, proposals.clone());
        let about = "Rewards and fees earned for this validator's payout address, which are paid when the epoch ends";
        registry.register("own_rewards_units", about, rewards.clone());
        let counter = |results: &Results, result| results.get_or_create(&[("result", result)]).clone();
        Self {
            key,
            deciders: Arc::clone(&state.signers.validators),
            schedule: state.proposer_schedule(state.height.next()),
            signed: counter(&blocks, "signed"),
            missed: counter(&blocks, "missed"),
            proposed: counter(&proposals, "made"),
            skipped: counter(&proposals, "missed"),
            rewards,
            due: Arc::clone(&state.rewards),
            is_joining: state.height.0 == 0,
        }
    }

    /// Updates the counters from a block. `state` is the chain state after it.
    pub fn observe(&mut self, block: &CommittedBlock, state: &ChainState) {
        self.observe_parent_commit(block, &state.rewards);
        self.observe_proposers(block, &state.signers.validators);
        self.is_joining = false;
        self.advance(state);
    }

    /// Like [`observe`](Self::observe), but skips the blocks from before the node's first start.
    /// Blocks that the validator missed during a later absence still count.
    pub(crate) fn observe_replayed(&mut self, block: &CommittedBlock, state: &ChainState) {
        if self.is_joining { self.advance(state) } else { self.observe(block, state) }
    }

    fn advance(&mut self, state: &ChainState) {
        self.due = Arc::clone(&state.rewards);
        self.deciders = Arc::clone(&state.signers.validators);
        self.schedule = state.proposer_schedule(state.height.next());
    }

    /// Counts the validator's precommit and reward for the previous block (B-6).
    fn observe_parent_commit(&self, block: &CommittedBlock, due: &Rewards) {
        let Some(index) = self.deciders.index_of(&self.key) else { return };
        if let Some(commit) = &block.block.parent_commit {
            let has_signed = commit.signatures.iter().any(|signature| signature.validator == index);
            if has_signed { &self.signed } else { &self.missed }.inc();
        }
        let Some(payout) = self.deciders.at(index).map(|validator| validator.payout) else { return };
        let of = |rewards: &Rewards| rewards.get(&payout).map_or(0, |amount| amount.0);
        let outputs = block.block.coinbase.outputs.iter().filter(|output| *output.lock.owner() == payout);
        let paid: u64 = outputs.map(|output| output.amount.0).sum();
        self.rewards.inc_by(of(due).saturating_add(paid).saturating_sub(of(&self.due)));
    }

    /// Counts the validator's turns to propose at this height (V-3). Only the last round led to a
    /// block.
    fn observe_proposers(&self, block: &CommittedBlock, validators: &ValidatorSet) {
        let last = block.commit.round;
        for round in (0..=last.0).take(ROUNDS_MAX as usize).map(Round) {
            if validators.proposer(self.schedule, round).is_some_and(|proposer| proposer.key == self.key) {
                if round == last { &self.proposed } else { &self.skipped }.inc();
            }
        }
    }
}
