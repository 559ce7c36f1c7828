//! Compares the forecasts with what the ledger does.

use super::*;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::block::{Commit, CommitSignature};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::ledger::{BlockParts, build_block, genesis_state};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Output, Utxo};
use timecoin_protocol::validator::Round;
use timecoin_testkit::devnet;

/// The bond of each founder, in TIME.
pub const BOND: u64 = 6_000;
pub const FOUNDERS: [u16; 4] = [1, 2, 3, 4];

pub fn key(number: u16) -> PublicKey {
    let mut key = [0; 32];
    key[..2].copy_from_slice(&number.to_be_bytes());
    PublicKey(key)
}

fn bond(number: u16, time: u64) -> Output {
    Output { amount: Amount(time * UNITS_PER_TIME), lock: Lock::Bond { validator: key(number), owner: Owner([1; 20]) } }
}

/// A chain with epochs of ten seconds, on which the test says who signs.
#[derive(Clone)]
pub struct Chain {
    pub state: ChainState,
    pub genesis: Genesis,
}

impl Chain {
    /// Returns a chain of the [`FOUNDERS`] at the start of the first epoch under `rules`.
    pub fn under(rules: RuleSet) -> Self {
        let mut genesis = devnet("standing", 10, FOUNDERS.map(|number| bond(number, BOND)));
        genesis.params.block_reward_units = 0;
        let mut chain = Self { state: genesis_state(&genesis).unwrap(), genesis };
        while chain.state.rules < rules {
            chain.block(&[]);
        }
        chain
    }

    pub fn bond(&mut self, number: u16, time: u64) {
        let utxo = Utxo { output: bond(number, time), height: self.state.height.0, coinbase: false };
        let bonds = Arc::make_mut(&mut self.state.bonds);
        let index = u32::try_from(bonds.len()).unwrap();
        bonds.insert(OutPoint { txid: Txid(key(number).0), index }, utxo);
    }

    pub fn unbond(&mut self, number: u16) {
        Arc::make_mut(&mut self.state.bonds).retain(|_, utxo| utxo.output.lock != bond(number, 0).lock);
    }

    /// Applies a block whose parent commit has the precommits of all members but the `absent`.
    pub fn block(&mut self, absent: &[u16]) {
        let state = &self.state;
        let signature = Signature([0; 64]);
        let signers = (0..).zip(state.signers.validators.members());
        let present = signers.filter(|(_, member)| !absent.iter().any(|number| key(*number) == member.key));
        let signatures = present.map(|(validator, _)| CommitSignature { validator, signature }).collect();
        let commit = Commit { height: state.height, round: Round(0), block: state.hash, signatures };
        let seal = |voter| Arc::new(Seal { epoch: state.epoch, txids: Vec::new(), voter, signature });
        let seals: Vec<_> = state.validators.members().iter().map(|member| seal(member.key)).collect();
        let parent_commit = (state.height.0 > 0).then_some(commit);
        let parts = BlockParts { parent_commit, transactions: &[], seals: &seals, evidence: &[] };
        let (proposer, rules) = (state.validators.members()[0].key, state.rules.next().unwrap_or(state.rules));
        let utxos: BTreeMap<OutPoint, Utxo> = BTreeMap::new();
        self.state = build_block(state, &self.genesis.params, &utxos, 0, proposer, parts, rules).unwrap().1.state;
    }

    pub fn epochs(&mut self, count: u64, absent: &[u16]) {
        let end = self.state.epoch.0 + count;
        while self.state.epoch.0 < end {
            self.block(absent);
        }
    }

    pub fn statuses(&self) -> ValidatorStatuses<'_> {
        ValidatorStatuses::of(&self.state, &self.genesis.params)
    }

    fn status(&self, number: u16) -> ValidatorStatus {
        self.statuses().status(&key(number)).unwrap()
    }

    /// Lets all members sign until a key has its full vote, and checks each forecast on the way.
    /// Returns the key's vote in each epoch before.
    fn way_back(mut self, number: u16) -> Vec<&'static str> {
        let (mut votes, key) = (Vec::new(), key(number));
        let mut first = self.status(number).epoch;
        let full = self.status(number).full_epoch.unwrap();
        while self.state.epoch.0 < full {
            let (status, epoch) = (self.status(number), self.state.epoch.0);
            assert_eq!(status.full_epoch, Some(full), "in epoch {epoch}");
            if real_weight(&self.state.validators, &key).0 > 0 {
                assert_eq!(first.take().unwrap_or(epoch), epoch);
            }
            votes.push(status.vote.unwrap().word());
            self.block(&[]);
            self.block(&[]);
            let later = self.statuses().later_weight(&key);
            self.epochs(1, &[]);
            assert_eq!(real_weight(&self.state.next_validators, &key), later, "after epoch {epoch}");
        }
        assert_eq!(self.state.validators.weight_of(&key), self.statuses().bond(&key));
        assert_eq!(self.status(number).vote, Some(Vote::Full));
        assert!(!votes.contains(&"full"));
        votes
    }
}

#[test]
fn before_rule_set_3_a_bond_counts_in_full_after_two_epochs_e_6() {
    for rules in [1, 2] {
        let mut chain = Chain::under(RuleSet::new(rules).unwrap());
        chain.bond(9, 1_000);
        chain.bond(1, 1_000);
        assert_eq!(chain.clone().way_back(9), ["waiting"; 2]);
        assert_eq!(chain.way_back(1), ["gaining"; 2]);
    }
}

#[test]
fn a_new_bond_waits_has_a_seat_and_gains_v_7() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.bond(9, 1_001);
    chain.bond(1, 3_000);
    assert_eq!((chain.status(9).membership, chain.status(9).epoch), (Membership::Joining, Some(6)));
    assert_eq!(chain.clone().way_back(9), [&["waiting"; 2][..], &["seat"; 2], &["gaining"; 5]].concat());
    assert_eq!(chain.way_back(1), ["gaining"; 3]);
}

#[test]
fn the_way_back_is_foreseen_after_any_absence_v_6() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    for absence in 1..=8 {
        let later = chain.statuses().later_weight(&key(1));
        chain.epochs(1, &[1]);
        if absence > 1 {
            assert_eq!(real_weight(&chain.state.next_validators, &key(1)), later, "an absence is expected to last");
        }
        let votes = chain.clone().way_back(1);
        assert_eq!(votes[0], if absence <= 6 { "fading" } else { "seat" }, "{absence}: {votes:?}");
        assert_ne!(chain.status(1).membership, Membership::Leaving, "its bond stays");
    }
}

#[test]
fn no_epoch_is_promised_to_a_key_that_depends_on_the_lot_v_7() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.bond(9, 1_000);
    chain.block(&[]);
    (10..17).for_each(|number| chain.bond(number, 1_000));
    assert_eq!(chain.status(9).full_epoch, Some(11), "eight keys have eight seats");
    chain.bond(17, 1_000);
    assert_eq!((chain.status(9).epoch, chain.status(9).full_epoch), (None, None));
    assert_eq!(chain.statuses().validators().len(), 13);
    assert_eq!(chain.way_back(10).len(), 9, "one of the four newest");
}

#[test]
fn the_last_validator_is_not_told_to_leave_before_another_key_has_signed_e_6() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    FOUNDERS.into_iter().for_each(|number| chain.unbond(number));
    chain.bond(9, 1_000);
    chain.epochs(4, &[9]);
    assert_eq!((chain.status(1).membership, chain.status(1).epoch), (Membership::Leaving, None));
    chain.block(&[]);
    chain.block(&[]);
    assert_eq!(chain.status(1).epoch, Some(chain.state.epoch.0 + 2));
    chain.epochs(2, &[]);
    assert_eq!(chain.statuses().status(&key(1)), None);
}

#[test]
fn a_bond_without_a_node_makes_no_other_bond_too_small_v_5() {
    let mut chain = Chain::under(RuleSet::PRESENCE);
    chain.bond(9, 100_000_000);
    chain.epochs(3, &[9]);
    assert_eq!((chain.status(1).vote, chain.status(9).vote), (Some(Vote::Full), Some(Vote::Seat)));
    chain.epochs(2, &[]);
    assert_eq!(chain.statuses().status(&key(1)), None, "one step of it does");
}
