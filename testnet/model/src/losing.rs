//! A validator that loses its blocks, runs without its key, or moves to a standby with a stale export (D-16).
//!
//! The validator is a quorum by itself, so no peer can stop it from contradicting itself. It gets
//! two payments of one coin, decides up to three blocks, and has one accident at any moment.
//!
//! The standby also stands for the original node after a failover: it has followed without its key while
//! a copy signed, and then starts with its old history. D-16 treats that history as an import.
#![allow(clippy::expect_used, reason = "ledgers in memory do not fail")]

use crate::print::print;
use crate::product::{self, Product};
use stateright::Property;
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{
    Effect, Engine, Input, MemoryLedger, Past, PeerTag, Record, ReplyTag, Source, Tuning, has_unrecorded_precommit,
};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{Request, Response, StatusResponse, Vote};
use timecoin_testkit::{Host, Network, bond, coin, devnet, genesis_output, key, select, spend};

/// Number of times that a block interval passes.
const INTERVALS_MAX: u8 = 3;

/// A statement of the validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// A Prepare vote.
    Prepare(Txid),
    /// A vote for a block.
    Block(Height, BlockHash),
}

/// The validator.
#[derive(Clone, Debug)]
pub struct Local {
    host: Host<MemoryLedger>,
    facts: Facts,
    /// Hash of the engine, clock and journal, and of the facts.
    print: u128,
}

/// The model's knowledge about the validator.
#[derive(Clone, Debug, Default, Hash)]
struct Facts {
    intervals: u8,
    had_accident: bool,
    /// The journal at the time of an export.
    export: Option<Vec<Record>>,
    /// The lost blocks, until they are fetched.
    lost: Vec<Arc<CommittedBlock>>,
    has_fetched: bool,
    /// Whether it fetched blocks in a run without its key.
    was_away: bool,
    signed_after_fetching: bool,
    said: BTreeSet<Message>,
}

crate::print::compared_by_print!(Local);

/// One validator in a long epoch.
#[derive(Debug)]
pub struct Losing {
    network: Network,
    payments: [Transaction; 2],
}

impl Default for Losing {
    fn default() -> Self {
        let (validator, payer) = (key(1, 0), key(2, 0));
        let outputs = [bond(validator.public(), BOND_UNITS_MIN), coin(&payer.public(), 100_000)];
        let network = Network::new(devnet("losing", 100, outputs), [validator]);
        let input = (genesis_output(&network.hash, 1), 100_000);
        let pay = |memo| spend([input], [coin(&payer.public(), 50_000)], memo, &[&payer], &network.hash);
        Self { payments: ["first", "second"].map(pay), network }
    }
}

impl Losing {
    fn engine(&self) -> Engine<MemoryLedger> {
        self.network.engine(&self.network.validators[0], Tuning::default(), Past::default())
    }

    /// Returns the state after `act`, which returns the effects that it caused.
    fn after(local: &Local, act: impl FnOnce(&mut Local) -> Vec<Effect>) -> Local {
        let mut next = local.clone();
        let effects = act(&mut next);
        let Local { host, facts, .. } = &mut next;
        for vote in select!(effects, Effect::PublishVote(vote) => vote) {
            match vote {
                Vote::Finality(batch) => facts.said.extend(batch.txids(Phase::Prepare).copied().map(Message::Prepare)),
                Vote::Block(vote) => facts.said.extend(vote.block.map(|block| Message::Block(vote.height, block))),
                Vote::Seal(_) | Vote::Evidence(_) => {}
            }
            facts.signed_after_fetching |= facts.has_fetched;
        }
        next.print = print((&host.engine, host.now, &host.journal, &*facts));
        next
    }

    /// Lets a peer with the lost blocks answer the validator's requests.
    fn fetch(next: &mut Local) -> Vec<Effect> {
        let blocks = std::mem::take(&mut next.facts.lost);
        let last = &blocks[blocks.len() - 1].commit;
        let status = StatusResponse {
            tip: last.height,
            hash: last.block,
            epoch: Epoch(0),
            proposals: Vec::new(),
            votes: Vec::new(),
            seals: Vec::new(),
            evidence: Vec::new(),
            batches: Vec::new(),
        };
        let mut effects = pass_ms(&mut next.host, 500);
        for response in [Response::Status(status), Response::Blocks(blocks)] {
            let fits = |request: &Request| {
                matches!(
                    (request, &response),
                    (Request::Status(_), Response::Status(_)) | (Request::Blocks(_), Response::Blocks(_))
                )
            };
            let asked = select!(effects, Effect::Request(id, _, request) if fits(request) => *id);
            let answer = asked.first().map(|id| Input::Answered(*id, PeerTag(9), Verified::assume_verified(response)));
            effects.extend(next.host.turn(answer).expect("in memory"));
        }
        next.facts.has_fetched = true;
        effects
    }

    /// Returns the journal of a standby that has all blocks and imports the export, unless a block
    /// shows that the export is stale. Only exports that are older than a block are tried, since
    /// nothing here could detect others (D-19).
    fn standby_journal(local: &Local) -> Option<Vec<Record>> {
        let export = local.facts.export.as_ref()?;
        let (known, blocks) = (blocks_of(export).len(), blocks_of(&local.host.journal));
        let later = blocks.get(known..).filter(|later| !later.is_empty())?;
        let is_stale = later.iter().any(|block| has_unrecorded_precommit(&block.commit, 0, export));
        (!is_stale).then(|| imported(export, blocks))
    }

    /// Lets the validator follow without its key for one block, and start with its history again.
    ///
    /// An engine that has only the blocks stands for the other validators, so its votes are not this one's.
    fn follow_without_key(&self, next: &mut Local) -> Vec<Effect> {
        let known = blocks_of(&next.host.journal);
        let mut others = Host::new(self.engine(), next.host.now);
        others.journal = imported(&[], known.clone());
        others.restart(self.engine()).expect("in memory");
        while blocks_of(&others.journal).len() == known.len() {
            pass_ms(&mut others, self.network.genesis.params.block_interval_ms);
        }
        let facts = &mut next.facts;
        facts.intervals += 1;
        (facts.had_accident, facts.has_fetched, facts.was_away) = (true, true, true);
        next.host.now = others.now;
        next.host.journal = imported(&next.host.journal, blocks_of(&others.journal));
        next.host.restart(self.engine()).expect("in memory")
    }
}

impl product::Host for Losing {
    type Local = Local;
    type Message = Message;

    fn first(&self) -> Vec<Local> {
        let local = Local { host: Host::new(self.engine(), self.network.start()), facts: Facts::default(), print: 0 };
        vec![Self::after(&local, |next| next.host.start().expect("in memory"))]
    }

    fn said<'a>(&self, local: &'a Local) -> &'a BTreeSet<Message> {
        &local.facts.said
    }

    fn moves(&self, local: &Local, _: &BTreeSet<Message>) -> Vec<(String, Local)> {
        let mut moves = Vec::new();
        let mut step = |name: &str, act: &dyn Fn(&mut Local) -> Vec<Effect>| {
            moves.push((name.to_owned(), Self::after(local, act)))
        };
        let Facts { intervals, had_accident, export, lost, said, .. } = &local.facts;
        for payment in self.payments.iter().filter(|payment| !said.contains(&Message::Prepare(payment.txid()))) {
            step(&format!("gets the payment {}", payment.txid()), &|next| {
                let payment = vec![Verified::assume_verified(payment.clone())];
                next.host.turn([Input::Transactions(Source::Local(ReplyTag(0)), payment)]).expect("in memory")
            });
        }
        if *intervals < INTERVALS_MAX {
            step("a block interval passes", &|next| {
                next.facts.intervals += 1;
                pass_ms(&mut next.host, self.network.genesis.params.block_interval_ms)
            });
        }
        if !lost.is_empty() {
            step("fetches the lost blocks", &Self::fetch);
        }
        if !had_accident && export.is_none() {
            step("its history is exported, and it goes on with a copy", &|next| {
                next.facts.export = Some(next.host.journal.clone());
                Vec::new()
            });
            if *intervals < INTERVALS_MAX {
                step("runs without its key while others decide a block", &|next| self.follow_without_key(next));
            }
            step("loses its blocks", &|next| {
                (next.facts.had_accident, next.facts.lost) = (true, blocks_of(&next.host.journal));
                next.host.restart_without_blocks(self.engine()).expect("in memory")
            });
        }
        if let Some(journal) = Self::standby_journal(local) {
            step("a standby goes on with the export", &|next| {
                (next.facts.had_accident, next.facts.export) = (true, None);
                next.host.journal.clone_from(&journal);
                next.host.restart(self.engine()).expect("in memory")
            });
        }
        moves
    }

    fn is_within(&self, _: &[Arc<Local>]) -> bool {
        true
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        vec![
            Property::always("no validator prepares two spends of a coin (F-1)", |network: &Product<Self>, state| {
                let said = &network.locals(state)[0].facts.said;
                select!(said, Message::Prepare(txid) => txid).len() <= 1
            }),
            Property::always("no validator votes for two blocks (R-9)", |network: &Product<Self>, state| {
                let heights = select!(network.locals(state)[0].facts.said, Message::Block(height, _) => *height);
                heights.iter().collect::<BTreeSet<_>>().len() == heights.len()
            }),
            Property::sometimes("it signs again in the same epoch (D-16)", |network: &Product<Self>, state| {
                let facts = &network.locals(state)[0].facts;
                facts.signed_after_fetching && !facts.was_away
            }),
            Property::sometimes("it signs after a run without its key (D-16)", |network: &Product<Self>, state| {
                let facts = &network.locals(state)[0].facts;
                facts.signed_after_fetching && facts.was_away
            }),
        ]
    }
}

/// Returns the journal of a node that imports `history`: its records are replayed after the last block (D-16).
fn imported(history: &[Record], blocks: Vec<Arc<CommittedBlock>>) -> Vec<Record> {
    let records = history.iter().filter(|record| !matches!(record, Record::Block(_))).cloned();
    blocks.into_iter().map(Record::Block).chain(records).collect()
}

fn blocks_of(journal: &[Record]) -> Vec<Arc<CommittedBlock>> {
    select!(journal, Record::Block(block) => Arc::clone(block))
}

fn pass_ms(host: &mut Host<MemoryLedger>, millis: u64) -> Vec<Effect> {
    host.now = host.now.plus_ms(millis);
    host.turn([Input::Wake]).expect("in memory")
}
