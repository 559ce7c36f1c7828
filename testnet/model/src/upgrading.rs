//! The end of an epoch at which the rules may change (U-3, U-5, N-24), with real engines.
//!
//! Each honest validator runs the old or the new program, and can upgrade at any moment. Claims of
//! readiness prove nothing, so each believes whatever the checker chooses. The faulty validator
//! votes for every block, and in its turn proposes both a change and an ordinary closing block.
#![allow(clippy::expect_used, reason = "ledgers in memory do not fail, and the messages are the model's own")]

use crate::print::print;
use crate::product::{self, Product};
use stateright::Property;
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::block::{
    Block, BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock, CompactBlock, Proposal,
};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::{decode_trusted, encode};
use timecoin_protocol::engine::{Effect, Input, MemoryLedger, Past, PeerTag, Record, ReplyTag, Tuning};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::ledger::{BlockParts, build_block};
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::{Request, Response, StatusRequest, Vote};
use timecoin_testkit::{Host, Network, bond, coin, compact, devnet, genesis_output, heard, key, select, spend};

/// Height of the closing block.
const CLOSING: Height = Height(2);
const PEER: PeerTag = PeerTag(9);

/// A message about the closing block.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// An encoded proposal.
    Proposal(Vec<u8>),
    /// A vote for a block, with the position of the voter.
    Vote(BlockPhase, BlockHash, usize),
}

/// An honest validator.
#[derive(Clone, Debug)]
pub struct Local {
    host: Host<MemoryLedger>,
    facts: Facts,
    /// Hash of the engine, clock, votes and journal, and of the facts.
    print: u128,
}

/// The model's knowledge about a validator.
#[derive(Clone, Debug, Default, Hash)]
struct Facts {
    position: usize,
    program: Option<RuleSet>,
    sees_support: bool,
    has_timed_out: bool,
    has_held: bool,
    signed_on_hold: bool,
    takes_long_memos: bool,
    said: BTreeSet<Message>,
}

crate::print::compared_by_print!(Local);

impl Local {
    /// Returns the hash of the closing block and whether it changed the rules, once it is applied.
    fn closed(&self) -> Option<(BlockHash, bool)> {
        let blocks = select!(self.host.journal, Record::Block(block) => block);
        blocks
            .get(1)
            .map(|closing| (closing.commit.block, RuleSet::after(&closing.block.coinbase) > Some(RuleSet::FIRST)))
    }

    /// Returns whether it prevoted a change.
    fn backed_change(&self) -> bool {
        let recorded = select!(self.host.journal, Record::Proposal(proposal) => &proposal.block);
        let mut changes = recorded.into_iter().filter(|block| RuleSet::after(&block.coinbase) > Some(RuleSet::FIRST));
        changes.any(|block| {
            self.facts.said.contains(&Message::Vote(BlockPhase::Prevote, block.header.hash(), self.facts.position))
        })
    }
}

/// Four validators after the first block of an epoch of two.
#[derive(Debug)]
pub struct Upgrading {
    network: Network,
    faulty: usize,
    first: Arc<CommittedBlock>,
    seals: Vec<Arc<Seal>>,
    /// Proposals of the faulty validator.
    proposals: Vec<Proposal>,
    /// A payment that only the new rules allow.
    long_memo: Transaction,
}

impl Upgrading {
    /// Creates the network. `faulty_proposes` gives the turn at the closing height to the faulty
    /// validator.
    #[must_use]
    pub fn new(faulty_proposes: bool) -> Self {
        let (keys, payer) = ([0, 1, 2, 3].map(|number| key(1, number)), key(2, 0));
        let bonds = keys.iter().map(|key| bond(key.public(), BOND_UNITS_MIN));
        let network = Network::new(devnet("upgrading", 2, bonds.chain([coin(&payer.public(), 100_000)])), keys.clone());
        let (params, ledger) = (&network.genesis.params, MemoryLedger::new(network.genesis.utxos()));
        let (block, delta) = build_block(
            &network.state,
            params,
            &ledger,
            0,
            keys[0].public(),
            BlockParts::default(),
            network.state.rules,
        )
        .expect("in memory");
        let first = decided(&network, block, 0..4);
        let seal = |key| Arc::new(Seal::sign(Epoch(0), Vec::new(), key, &network.hash));
        let seals: Vec<_> = network.validators.iter().map(seal).collect();
        let turn = delta.state.proposer(Round(0)).and_then(|member| network.position(&member.key)).expect("a member");
        let propose = |rules| {
            let key = &network.validators[turn];
            let parts =
                BlockParts { parent_commit: Some(first.commit.clone()), seals: &seals, ..BlockParts::default() };
            let built = build_block(&delta.state, params, &ledger, 0, key.public(), parts, rules);
            Proposal::sign(Round(0), None, compact(built.expect("in memory").0), key, &network.hash)
        };
        let both = [Some(RuleSet::FIRST), RuleSet::FIRST.next()].into_iter().flatten();
        let proposals = both.filter(|_| faulty_proposes).map(propose).collect();
        let input = (genesis_output(&network.hash, 4), 100_000);
        let long_memo = spend([input], [coin(&payer.public(), 50_000)], &"x".repeat(140), &[&payer], &network.hash);
        Self {
            faulty: if faulty_proposes { turn } else { (turn + 1) % 4 },
            network,
            first,
            seals,
            proposals,
            long_memo,
        }
    }

    /// Returns the state after `act`, which returns the effects that it caused.
    fn after(&self, local: &Local, act: impl FnOnce(&mut Local) -> Vec<Effect>) -> Local {
        let mut next = local.clone();
        let effects = act(&mut next);
        let Local { host, facts, .. } = &mut next;
        let holds = host.engine.hold().is_some();
        for effect in effects {
            let message = match effect {
                Effect::PublishProposal(proposal) if proposal.block.header.height == CLOSING => {
                    Some(Message::Proposal(encode(&proposal)))
                }
                Effect::PublishVote(Vote::Block(vote)) if vote.height == CLOSING => {
                    vote.block.map(|block| Message::Vote(vote.phase, block, facts.position))
                }
                _ => continue,
            };
            facts.said.extend(message);
            facts.signed_on_hold |= holds && facts.has_held;
        }
        facts.has_held |= holds;
        let tried =
            turn(&mut host.clone(), [Input::Test(ReplyTag(0), Verified::assume_verified(self.long_memo.clone()))]);
        facts.takes_long_memos = tried.iter().any(|effect| matches!(effect, Effect::Admission(_, Ok(_))));
        // A validator that has closed the epoch makes no further move, so its engine does not
        // matter.
        next.print = match next.closed() {
            Some(closed) => print((closed, &next.facts)),
            None => {
                let mut engine = next.host.engine.clone();
                engine.forget_voters();
                // The engine has no clock, a restart reads the journal, and held votes still count.
                let journal: BTreeSet<u128> = next.host.journal.iter().map(print).collect();
                print((engine, &next.facts, next.host.now, held_votes(&next.host), journal))
            }
        };
        next
    }

    /// Starts or restarts a validator with a program, and gives it all seals.
    fn run(&self, local: &mut Local, rules_max: RuleSet, sees_support: bool) -> Vec<Effect> {
        (local.facts.program, local.facts.sees_support) = (Some(rules_max), sees_support);
        let (keys, position) = (&self.network.validators, local.facts.position);
        let mut engine =
            self.network.engine(&keys[position], Tuning { rules_max, ..Tuning::default() }, Past::default());
        // Three of four are a quorum, but not five sixths.
        let ready = (0..4).filter(|other| sees_support || *other != self.faulty);
        engine.set_ready(ready.map(|other| (keys[other].public(), RuleSet::NEWEST)).collect());
        let mut effects = local.host.restart(engine).expect("in memory");
        effects.extend(turn(&mut local.host, self.seals.iter().map(|seal| heard(PEER, Vote::Seal(Seal::clone(seal))))));
        effects
    }

    /// Lets a validator notice that it is behind, and fetch the decided block.
    fn fetch(&self, host: &mut Host<MemoryLedger>, block: &CompactBlock, signers: &[usize]) -> Vec<Effect> {
        let CompactBlock { header, parent_commit, coinbase, closing, .. } = block.clone();
        let listed = vec![Bitmap::default(); closing.seals.len()];
        let block = Block { header, parent_commit, coinbase, transactions: Vec::new(), closing, listed };
        let hint = vote(&self.network, Height(9), BlockPhase::Prevote, BlockHash([0; 32]), self.faulty);
        let mut effects = turn(host, [heard(PEER, Vote::Block(hint))]);
        host.now = host.now.plus_ms(250);
        effects.extend(turn(host, [Input::Wake]));
        let asked = select!(effects, Effect::Request(id, _, Request::Blocks(_)) => *id);
        let answer = Response::Blocks(vec![decided(&self.network, block, signers.iter().copied())]);
        effects.extend(turn(host, [Input::Answered(asked[0], PEER, Verified::assume_verified(answer))]));
        effects
    }
}

impl product::Host for Upgrading {
    type Local = Local;
    type Message = Message;

    fn first(&self) -> Vec<Local> {
        let local = |position: usize| {
            let engine = self.network.engine(&self.network.validators[position], Tuning::default(), Past::default());
            let journal = vec![Record::Block(Arc::clone(&self.first))];
            let host = Host { engine, journal, now: self.network.start().plus_ms(1_000) };
            Local { host, facts: Facts { position, ..Facts::default() }, print: print(position) }
        };
        (0..4).filter(|position| *position != self.faulty).map(local).collect()
    }

    fn said<'a>(&self, local: &'a Local) -> &'a BTreeSet<Message> {
        &local.facts.said
    }

    fn moves(&self, local: &Local, messages: &BTreeSet<Message>) -> Vec<(String, Local)> {
        let mut moves = Vec::new();
        if local.closed().is_some() {
            return moves;
        }
        let mut step =
            |name: String, act: &dyn Fn(&mut Local) -> Vec<Effect>| moves.push((name, self.after(local, act)));
        for (program, sees_support) in [(RuleSet::FIRST, false), (RuleSet::NEWEST, false), (RuleSet::NEWEST, true)] {
            if local.facts.program < Some(program) {
                step(format!("runs program {program}, sees support: {sees_support}"), &|next| {
                    self.run(next, program, sees_support)
                });
            }
        }
        if local.facts.program.is_none() {
            return moves;
        }
        if !local.facts.has_timed_out {
            step("timeouts run out".to_owned(), &|next| {
                (next.host.now, next.facts.has_timed_out) = (next.host.now.plus_ms(1_000), true);
                turn(&mut next.host, [Input::Wake])
            });
        }
        let all: Vec<Message> = messages.union(&local.facts.said).cloned().collect();
        let honest: Vec<Proposal> = select!(all, Message::Proposal(bytes) => decode_trusted(bytes).expect("own bytes"));
        for proposal in honest.iter().chain(&self.proposals).filter(|_| local.host.engine.hold().is_none()) {
            let hash = proposal.block.header.hash();
            step(format!("hears the proposal {hash}"), &|next| {
                turn(&mut next.host, [Input::Proposal(PEER, Box::new(Verified::assume_verified(proposal.clone())))])
            });
            for phase in [BlockPhase::Prevote, BlockPhase::Precommit] {
                let has_voted =
                    |voter: &usize| *voter == self.faulty || all.contains(&Message::Vote(phase, hash, *voter));
                let voters: Vec<usize> = (0..4).filter(has_voted).collect();
                if voters.len() < 3 {
                    continue;
                }
                let votes = || {
                    voters
                        .iter()
                        .map(|voter| heard(PEER, Vote::Block(vote(&self.network, CLOSING, phase, hash, *voter))))
                };
                match phase {
                    BlockPhase::Prevote => {
                        step(format!("hears the prevotes for {hash}"), &|next| turn(&mut next.host, votes()))
                    }
                    BlockPhase::Precommit => {
                        step(format!("fetches {hash}"), &|next| self.fetch(&mut next.host, &proposal.block, &voters))
                    }
                }
            }
        }
        moves
    }

    fn is_within(&self, _: &[Arc<Local>]) -> bool {
        true
    }

    fn properties() -> Vec<Property<Product<Self>>> {
        vec![
            Property::always(
                "all validators close the epoch with the same block and rules (U-3)",
                |network: &Product<Self>, state| {
                    network.locals(state).iter().filter_map(|local| local.closed()).collect::<BTreeSet<_>>().len() <= 1
                },
            ),
            Property::always("a change is prevoted only with support (U-5)", |network: &Product<Self>, state| {
                network.locals(state).iter().all(|local| local.facts.sees_support || !local.backed_change())
            }),
            Property::always(
                "the new rules hold exactly from the change on (U-3)",
                |network: &Product<Self>, state| {
                    let has_changed = |local: &Local| local.closed().is_some_and(|(_, changed)| changed);
                    network.locals(state).iter().all(|local| local.facts.takes_long_memos == has_changed(local))
                },
            ),
            Property::always("a node that holds signs nothing (N-24)", |network: &Product<Self>, state| {
                network.locals(state).iter().all(|local| !local.facts.signed_on_hold)
            }),
            Property::sometimes("a node holds, upgrades and goes on", |network: &Product<Self>, state| {
                network.locals(state).iter().any(|local| local.facts.has_held && local.facts.takes_long_memos)
            }),
            Property::sometimes("the epoch ends under the old rules", |network: &Product<Self>, state| {
                network.locals(state).iter().all(|local| local.closed().is_some_and(|(_, changed)| !changed))
            }),
        ]
    }
}

fn turn(host: &mut Host<MemoryLedger>, inputs: impl IntoIterator<Item = Input>) -> Vec<Effect> {
    host.turn(inputs).expect("in memory")
}

/// Returns the block votes that a validator holds.
fn held_votes(host: &Host<MemoryLedger>) -> Vec<Vec<BlockVote>> {
    let (seals, evidence) = (Bitmap::default(), Bitmap::default());
    let request = StatusRequest { tip: Height(1), round: Round(0), seals, evidence, voter: None };
    let effects = turn(&mut host.clone(), [Input::Asked(PEER, ReplyTag(0), Request::Status(request))]);
    select!(effects, Effect::Respond(_, Response::Status(status)) => status.votes.clone())
}

fn vote(network: &Network, height: Height, phase: BlockPhase, block: BlockHash, voter: usize) -> BlockVote {
    BlockVote::sign(Epoch(0), height, Round(0), phase, Some(block), &network.validators[voter], &network.hash)
}

fn decided(network: &Network, block: Block, signers: impl Iterator<Item = usize>) -> Arc<CommittedBlock> {
    let (height, hash) = (block.header.height, block.header.hash());
    let sign = |voter: usize| CommitSignature {
        validator: voter.try_into().expect("one of four"),
        signature: vote(network, height, BlockPhase::Precommit, hash, voter).signature,
    };
    let commit = Commit { height, round: Round(0), block: hash, signatures: signers.map(sign).collect() };
    Arc::new(CommittedBlock { block, commit })
}
