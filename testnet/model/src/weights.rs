//! Weights that follow presence (V-6, V-7, E-6), on the real ledger.
//!
//! A step is one epoch. The checker chooses which quorum signs in it, and whether a key adds or
//! withdraws a bond. The ledger checks no signatures, so no engine is needed.
#![allow(clippy::expect_used, reason = "ledgers in memory do not fail, and the blocks are the model's own")]

use crate::print::print;
use crate::product::{self, Product, State};
use stateright::Property;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{Commit, CommitSignature};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature};
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block, genesis_state};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction, Utxo};
use timecoin_protocol::validator::{Round, ValidatorSet};
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};

/// Names of the keys, for counterexamples.
const NAMES: [&str; KEYS] = ["the large founder", "the small founder", "the newcomer"];
const KEYS: usize = 3;
/// Position of the key without a genesis bond.
const NEWCOMER: usize = 2;
/// Size of the small founder's bond, and of each new one, in units.
const BOND_UNITS: u64 = 6 * BOND_UNITS_MIN;
const FEE_UNITS: u64 = 24_000;
/// N of V-6 on a network with a short unbonding time.
const STEPS: u8 = 6;
const NO_SIGNATURE: Signature = Signature([0; 64]);

/// The chain at the start of an epoch.
#[derive(Clone, Debug)]
pub struct Local {
    chain: Chain,
    facts: Facts,
    /// Hash of the two known sets, the bonds and the facts. Heights and hashes are left out: they
    /// only order the waiting keys, and three keys all get seats.
    print: u128,
}

#[derive(Clone, Debug)]
struct Chain {
    state: ChainState,
    utxos: BTreeMap<OutPoint, Utxo>,
}

/// The model's knowledge about the past.
#[derive(Clone, Debug, Default, Hash)]
struct Facts {
    /// Number of bonds made or withdrawn.
    changes: u8,
    streaks: [Streak; KEYS],
    /// Whether no bonded key could have weight in the newest set (E-6).
    is_fallback: bool,
    /// Whether the newest set has other weights than the one before it, seats aside.
    has_moved: bool,
    /// Whether a weight rose without a signature.
    has_unsigned_rise: bool,
    /// Whether a weight rose by more than a step.
    has_leap: bool,
}

/// Consecutive epochs, at most [`STEPS`], in which a member with an unchanged bond did the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Streak {
    has_signed: bool,
    epochs: u8,
}

crate::print::compared_by_print!(Local);

impl Chain {
    /// Returns the bonds of a key, in ascending order of their units.
    fn bonds(&self, key: &PublicKey) -> Vec<(u64, OutPoint)> {
        let is_own = |utxo: &Utxo| matches!(utxo.output.lock, Lock::Bond { validator, .. } if validator == *key);
        let own = self.state.bonds.iter().filter(|(_, utxo)| is_own(utxo));
        let mut bonds: Vec<_> = own.map(|(outpoint, utxo)| (utxo.output.amount.units(), *outpoint)).collect();
        bonds.sort_unstable();
        bonds
    }

    fn bonded(&self, key: &PublicKey) -> u64 {
        self.bonds(key).iter().map(|(units, _)| units).sum()
    }

    /// Returns a key's weight in the newest known set; a seat counts as 0.
    fn newest_weight(&self, key: &PublicKey) -> u64 {
        Some(self.state.next_validators.weight_of(key)).filter(|weight| !weight.is_seat()).unwrap_or_default().0
    }
}

/// Two founders and a newcomer, from the first epoch under rule set 3 on.
#[derive(Debug)]
pub struct Weighing {
    genesis: Genesis,
    secrets: [SecretKey; KEYS],
    keys: [PublicKey; KEYS],
    changes_max: u8,
}

impl Weighing {
    /// Creates a network in which at most `changes_max` bonds are made or withdrawn.
    #[must_use]
    pub fn new(changes_max: u8) -> Self {
        let secrets = [0, 1, 2].map(|number| key(1, number));
        let keys = secrets.each_ref().map(SecretKey::public);
        let coins = (0..changes_max).map(|_| coin(&key(2, 0).public(), BOND_UNITS + FEE_UNITS));
        let bonds = [bond(keys[0], 3 * BOND_UNITS), bond(keys[1], BOND_UNITS)];
        let mut genesis = devnet("weights", 2, coins.chain(bonds));
        genesis.params.block_reward_units = 0;
        Self { genesis, secrets, keys, changes_max }
    }

    /// Returns the chain after a block with the precommits and seals of `signers`.
    fn grown(&self, chain: &Chain, signers: &[PublicKey], transactions: &[Arc<Transaction>]) -> Chain {
        let Chain { state, utxos } = chain;
        let is_signer = |index: &u16| state.signers.validators.at(*index).is_some_and(|at| signers.contains(&at.key));
        let precommit = |validator| CommitSignature { validator, signature: NO_SIGNATURE };
        let signatures = (0..).take(KEYS).filter(is_signer).map(precommit).collect();
        let commit = Commit { height: state.height, round: Round(0), block: state.hash, signatures };
        let seal =
            |voter: &PublicKey| Seal { epoch: state.epoch, txids: Vec::new(), voter: *voter, signature: NO_SIGNATURE };
        let seals: Vec<_> = signers.iter().map(seal).map(Arc::new).collect();
        let parent_commit = (state.height.0 > 0).then_some(commit);
        let parts = BlockParts { parent_commit, transactions, seals: &seals, evidence: &[] };
        let rules = state.rules.next().unwrap_or(state.rules).min(RuleSet::PRESENCE);
        let built = build_block(state, &self.genesis.params, utxos, 0, signers[0], parts, rules);
        let (block, delta) = built.expect("in memory");
        assert_eq!(block.transactions.len(), transactions.len(), "the model's transactions are valid");
        let mut utxos = utxos.clone();
        delta.spent.iter().for_each(|(outpoint, _)| _ = utxos.remove(outpoint));
        utxos.extend(delta.created);
        Chain { state: delta.state, utxos }
    }

    /// Returns the chain after the first block of an epoch. Its commit belongs to the epoch before,
    /// so it has every key and must not count.
    fn opened(&self, chain: &Chain) -> Chain {
        self.grown(chain, &self.keys, &[])
    }

    /// Returns all sets of members that are a quorum.
    fn quorums(&self, set: &ValidatorSet) -> Vec<Vec<PublicKey>> {
        let chosen = |bits: usize| (0..KEYS).filter(|at| bits >> at & 1 == 1).map(|at| self.keys[at]).collect();
        let is_quorum = |keys: &Vec<PublicKey>| {
            let members: Option<Vec<_>> = keys.iter().map(|key| set.index_of(key)).collect();
            members.is_some_and(|members| set.is_quorum(set.weight_at(members)))
        };
        (1..1 << KEYS).map(chosen).filter(is_quorum).collect()
    }

    /// Returns the possible transactions of an epoch, with their descriptions.
    fn changes(&self, local: &Local) -> Vec<(String, Vec<Arc<Transaction>>)> {
        let mut changes = vec![(String::new(), Vec::new())];
        if local.facts.changes >= self.changes_max {
            return changes;
        }
        let (hash, payer) = (self.genesis.hash(), key(2, 0));
        for (secret, name) in self.secrets.iter().zip(NAMES) {
            let validator = secret.public();
            let made = bond(validator, BOND_UNITS);
            let input = (genesis_output(&hash, local.facts.changes.into()), BOND_UNITS + FEE_UNITS);
            let bonding = spend([input], [made], "", &[&payer, secret], &hash);
            changes.push((format!(", {name} adds a bond"), vec![Arc::new(bonding)]));
            if let Some((units, outpoint)) = local.chain.bonds(&validator).pop() {
                let lock = Lock::Unbonding { validator, owner: *made.lock.owner() };
                let output = Output { amount: Amount(units - FEE_UNITS), lock };
                let leaving = spend([(outpoint, units)], [output], "", &[secret], &hash);
                changes.push((format!(", {name} withdraws its largest bond"), vec![Arc::new(leaving)]));
            }
        }
        changes
    }

    /// Returns the facts after an epoch that led from `local` to `after`.
    fn validated(&self, local: &Local, after: &Chain, signers: &[PublicKey]) -> Facts {
        let before = &local.chain;
        let mut facts = Facts { changes: local.facts.changes, is_fallback: true, ..Facts::default() };
        for (at, key) in self.keys.iter().enumerate() {
            let (bond, old, new) = (after.bonded(key), before.newest_weight(key), after.newest_weight(key));
            let step = bond.div_ceil(STEPS.into());
            let is_member = before.state.validators.index_of(key).is_some();
            let has_signed = signers.contains(key);
            let may_have_weight = bond > 0 && (has_signed || old > if is_member { step } else { 0 });
            facts.is_fallback &= !may_have_weight;
            facts.has_moved |= new != old;
            facts.has_unsigned_rise |= new > old && !has_signed;
            facts.has_leap |= new > old + step;
            let is_changed = bond != before.bonded(key);
            facts.changes += u8::from(is_changed);
            if is_member && bond > 0 && !is_changed {
                let past = Some(local.facts.streaks[at]).filter(|past| past.has_signed == has_signed);
                let epochs = STEPS.min(past.unwrap_or_default().epochs + 1);
                facts.streaks[at] = Streak { has_signed, epochs };
            }
        }
        if facts.is_fallback {
            facts.streaks = Default::default();
        }
        facts
    }

    fn local(&self, chain: Chain, facts: Facts) -> Local {
        let amounts = |key: &PublicKey| chain.bonds(key).into_iter().map(|(units, _)| units).collect::<Vec<_>>();
        let bonds = self.keys.each_ref().map(amounts);
        let print = print((&chain.state.validators, &chain.state.next_validators, bonds, &facts));
        Local { chain, facts, print }
    }
}

/// One key after an epoch, as the properties see it.
struct KeyStatus {
    bond: u64,
    /// Weight in the newest known set; a seat counts as 0.
    weight: u64,
    is_member: bool,
    streak: Streak,
}

impl KeyStatus {
    fn has_always(&self, has_signed: bool) -> bool {
        self.streak == Streak { has_signed, epochs: STEPS }
    }
}

fn statuses(network: &Product<Weighing>, state: &State) -> [KeyStatus; KEYS] {
    let Local { chain, facts, .. } = &*network.locals(state)[0];
    std::array::from_fn(|at| {
        let key = &network.host().keys[at];
        KeyStatus {
            bond: chain.bonded(key),
            weight: chain.newest_weight(key),
            is_member: chain.state.next_validators.index_of(key).is_some(),
            streak: facts.streaks[at],
        }
    })
}

fn facts(network: &Product<Weighing>, state: &State) -> Facts {
    network.locals(state)[0].facts.clone()
}

impl product::Host for Weighing {
    type Local = Local;
    type Message = ();

    fn first(&self) -> Vec<Local> {
        let state = genesis_state(&self.genesis).expect("a valid genesis");
        let mut chain = Chain { state, utxos: self.genesis.utxos().collect() };
        while chain.state.rules < RuleSet::PRESENCE {
            chain = self.grown(&chain, &self.keys, &[]);
        }
        assert_eq!(chain.state.rules.with(&self.genesis.params).weight_steps(), Some(STEPS.into()));
        vec![self.local(chain, Facts::default())]
    }

    fn said<'a>(&self, _: &'a Local) -> &'a BTreeSet<()> {
        static NO_MESSAGES: BTreeSet<()> = BTreeSet::new();
        &NO_MESSAGES
    }

    fn moves(&self, local: &Local, _: &BTreeSet<()>) -> Vec<(String, Local)> {
        let (opened, changes) = (self.opened(&local.chain), self.changes(local));
        let mut moves = Vec::new();
        for signers in self.quorums(&opened.state.validators) {
            let names: Vec<_> = (0..KEYS).filter(|at| signers.contains(&self.keys[*at])).map(|at| NAMES[at]).collect();
            for (change, transactions) in &changes {
                let closed = self.grown(&opened, &signers, transactions);
                assert_eq!(closed.state.epoch, opened.state.epoch.next(), "a quorum closes the epoch");
                let facts = self.validated(local, &closed, &signers);
                moves.push((format!("signed by {}{change}", names.join(" and ")), self.local(closed, facts)));
            }
        }
        moves
    }

    fn is_within(&self, _: &[Arc<Local>]) -> bool {
        true
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        vec![
            Property::always("no set is empty (E-6)", |network: &Product<Self>, state| {
                !network.locals(state)[0].chain.state.next_validators.is_empty()
            }),
            Property::always("seats never replace the last validators with weight (E-6)", |network, state| {
                let facts = facts(network, state);
                !(facts.is_fallback && facts.has_moved) && statuses(network, state).iter().any(|key| key.weight > 0)
            }),
            Property::always(
                "a weight never exceeds its bond while a bonded key has weight (V-6)",
                |network, state| {
                    facts(network, state).is_fallback
                        || statuses(network, state).iter().all(|key| key.weight <= key.bond)
                },
            ),
            Property::always("a weight rises only for an epoch in which the key signed (V-6)", |network, state| {
                !facts(network, state).has_unsigned_rise
            }),
            Property::always("a weight rises by one step at most (V-6)", |network, state| {
                !facts(network, state).has_leap
            }),
            Property::always("a weight is gone after N epochs without a signature (V-6)", |network, state| {
                statuses(network, state).iter().all(|key| !key.has_always(false) || key.weight == 0)
            }),
            Property::always("a key that signs in N epochs has its whole bond (V-6)", |network, state| {
                statuses(network, state).iter().all(|key| !key.has_always(true) || key.weight == key.bond)
            }),
            Property::always("a bonded key without weight has a seat (V-7)", |network, state| {
                statuses(network, state).iter().all(|key| key.bond == 0 || key.is_member)
            }),
            Property::sometimes("a founder fades to a seat", |network, state| {
                statuses(network, state)[..NEWCOMER].iter().any(|key| key.has_always(false))
            }),
            Property::sometimes("the newcomer reaches its whole bond", |network, state| {
                statuses(network, state)[NEWCOMER].has_always(true)
            }),
            Property::sometimes("the last validator stays without a bond", |network, state| {
                statuses(network, state).iter().any(|key| key.weight > 0 && key.bond == 0)
            }),
        ]
    }
}
