//! Id coins (L-14) across the change to rule set 5, on the real ledger.
//!
//! A step is one block, to which the checker offers up to two of the payments, in any order. Votes treat an id coin
//! like any other, which [`paying`](crate::paying) checks.
#![allow(clippy::expect_used, reason = "ledgers in memory do not fail, and the blocks are the model's own")]

use crate::print::print;
use crate::product::{self, Product, State};
use stateright::Property;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::address::Owner;
use timecoin_protocol::block::Commit;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block, genesis_state};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Transaction, Utxo};
use timecoin_protocol::validator::Round;
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};

/// Names of the payments, for counterexamples.
const NAMES: [&str; 5] = ["the first try", "the second try", "a stranger's try", "the first try's child", "a rival"];
/// The payments that spend the id.
const TRIES: [usize; 3] = [0, 1, STRANGER];
const STRANGER: usize = 2;
const COIN_UNITS: u64 = 1_000_000;
const FEE_UNITS: u64 = 24_000;

/// The chain after a block.
#[derive(Clone, Debug)]
pub struct Local {
    state: ChainState,
    utxos: BTreeMap<OutPoint, Utxo>,
    /// The payments in blocks, each with the rules of its block.
    paid: BTreeMap<usize, RuleSet>,
    /// Hash of these payments, the rules and the place in the epoch. Heights and hashes decide nothing here.
    print: u128,
}

crate::print::compared_by_print!(Local);

/// One validator, and an id that two payments of its owner and one of a stranger spend. A rival without the id spends
/// the money of the first.
#[derive(Debug)]
pub struct UsingIds {
    genesis: Genesis,
    validator: PublicKey,
    payments: [Arc<Transaction>; NAMES.len()],
}

impl Default for UsingIds {
    fn default() -> Self {
        let [validator, owner, stranger] = [0, 1, 2].map(|number| key(1, number));
        let coins = [&owner, &owner, &stranger].map(|key| coin(&key.public(), COIN_UNITS));
        let outputs = coins.into_iter().chain([bond(validator.public(), BOND_UNITS_MIN)]);
        let mut genesis = devnet("ids", 3, outputs);
        genesis.begin_with(RuleSet::GROUPS);
        let network = genesis.hash();
        let id = (OutPoint::id([7; 12], &Owner::from(&owner.public())), 0);
        let money = |index| (genesis_output(&network, index), COIN_UNITS);
        let pay = |inputs: &[(OutPoint, u64)], key| {
            let units = inputs.iter().map(|(_, units)| units).sum::<u64>() - FEE_UNITS;
            Arc::new(spend(inputs.iter().copied(), [coin(&owner.public(), units)], "", &[key], &network))
        };
        let first = pay(&[id, money(0)], &owner);
        let child = pay(&[(OutPoint { txid: first.txid(), index: 0 }, COIN_UNITS - FEE_UNITS)], &owner);
        let payments =
            [first, pay(&[id, money(1)], &owner), pay(&[id, money(2)], &stranger), child, pay(&[money(0)], &owner)];
        Self { genesis, validator: validator.public(), payments }
    }
}

impl UsingIds {
    /// Returns the chain after a block of those `offered` payments that are valid. It closes the epoch if it can.
    fn grown(&self, local: &Local, offered: &[usize], wanted: RuleSet) -> Local {
        let Local { state, mut utxos, mut paid, .. } = local.clone();
        let commit = Commit { height: state.height, round: Round(0), block: state.hash, signatures: Vec::new() };
        let seal = Seal { epoch: state.epoch, txids: Vec::new(), voter: self.validator, signature: Signature([0; 64]) };
        let transactions: Vec<_> = offered.iter().map(|at| Arc::clone(&self.payments[*at])).collect();
        let parent_commit = (state.height.0 > 0).then_some(commit);
        let parts = BlockParts { parent_commit, transactions: &transactions, seals: &[Arc::new(seal)], evidence: &[] };
        let built = build_block(&state, &self.genesis.params, &utxos, 0, self.validator, parts, wanted);
        let (_, delta) = built.expect("in memory");
        let included = offered.iter().filter(|at| delta.txids.contains(&self.payments[**at].txid()));
        paid.extend(included.map(|at| (*at, state.rules)));
        delta.spent.iter().for_each(|(outpoint, _)| _ = utxos.remove(outpoint));
        utxos.extend(delta.created);
        let state = delta.state;
        let print = print((&paid, state.rules, state.height.next().0 - state.epoch_start.0));
        Local { state, utxos, paid, print }
    }
}

/// Returns the payments in blocks that spend the id, each with the rules of its block.
fn uses(network: &Product<UsingIds>, state: &State) -> Vec<(usize, RuleSet)> {
    let paid = network.locals(state)[0].paid.clone();
    paid.into_iter().filter(|(at, _)| TRIES.contains(at)).collect()
}

impl product::Host for UsingIds {
    type Local = Local;
    type Message = ();

    fn first(&self) -> Vec<Local> {
        let state = genesis_state(&self.genesis).expect("a valid genesis");
        vec![Local { state, utxos: self.genesis.utxos().collect(), paid: BTreeMap::new(), print: 0 }]
    }

    fn said<'a>(&self, _: &'a Local) -> &'a BTreeSet<()> {
        static NO_MESSAGES: BTreeSet<()> = BTreeSet::new();
        &NO_MESSAGES
    }

    fn moves(&self, local: &Local, _: &BTreeSet<()>) -> Vec<(String, Local)> {
        let all = || 0..NAMES.len();
        let pairs = all().flat_map(|first| all().map(move |second| vec![first, second]));
        let mut moves = Vec::new();
        for offered in pairs.chain([Vec::new()]) {
            let names: Vec<_> = offered.iter().map(|at| NAMES[*at]).collect();
            for wanted in [local.state.rules, RuleSet::IDS] {
                moves.push((format!("a block for set {wanted} gets {names:?}"), self.grown(local, &offered, wanted)));
            }
        }
        moves
    }

    fn is_within(&self, _: &[Arc<Local>]) -> bool {
        true
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        vec![
            Property::always("an id is used at most once (L-14)", |network, state| uses(network, state).len() <= 1),
            Property::always("only its owner uses an id, and only under set 5 (L-14)", |network, state| {
                uses(network, state).iter().all(|(at, rules)| *at != STRANGER && *rules >= RuleSet::IDS)
            }),
            Property::always("the ledger has an entry if and only if the id is used (L-14)", |network, state| {
                let has_entry = network.locals(state)[0].utxos.keys().any(OutPoint::is_id);
                has_entry != uses(network, state).is_empty()
            }),
            Property::always("ids hold no money (B-6)", |network: &Product<Self>, state| {
                let local = &network.locals(state)[0];
                let units: u64 = local.utxos.values().map(|utxo| utxo.output.amount.units()).sum();
                units + local.state.rewards_due().units() == local.state.supply.units()
            }),
            Property::sometimes("the second try pays after the first has lost", |network: &Product<Self>, state| {
                [1, 4].iter().all(|at| network.locals(state)[0].paid.contains_key(at))
            }),
        ]
    }
}
