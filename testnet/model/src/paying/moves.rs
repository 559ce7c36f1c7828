//! The possible next moves of one validator.
//!
//! Three reductions keep the state space small without hiding violations:
//! - Polls are answered completely or not at all, since an unanswered poll just continues.
//! - Votes arrive in minimal quorums, since fewer have no visible effect. With noise they also
//!   arrive singly, twice, and from the next epoch.
//! - Requests are never answered, since their data can also arrive by gossip.

use super::local::Local;
use super::message::{About, Message};
use super::setting::{QUORUM, SETTING};
use super::{Paying, blocks, signed};
use crate::compose::Edge;
use std::collections::BTreeSet;
use timecoin_protocol::block::BlockPhase;
use timecoin_protocol::engine::{GossipTag, Input, PeerTag, Record, Source, Time};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::Epoch;
use timecoin_protocol::wire::{Answer, Opinion, Response, Vote};
use timecoin_testkit::select;

/// Maximum number of poll answers in one move.
const ANSWERS_MAX: usize = 64;

/// Returns all moves of `local`, given that honest validators have sent `heard`.
pub(super) fn edges(paying: &Paying, local: &Local, heard: &BTreeSet<Message>) -> Vec<Edge<Paying>> {
    let mut all = Vec::new();
    let mut step = |name: String, needs: Vec<Message>, change: &dyn Fn(&mut Local)| {
        let mut next = local.clone();
        change(&mut next);
        next.take_print(&paying.bounds);
        if next != *local {
            all.push(Edge { name, needs, next });
        }
    };
    for payment in (0..paying.payments()).filter(|payment| !local.arrived.contains(payment)) {
        step(format!("payment {payment} arrives"), Vec::new(), &|next| arrive(next, payment));
    }
    if !local.asked.is_empty() {
        for payment in 0..paying.payments() {
            step(format!("polls are for payment {payment}"), Vec::new(), &|next| answer(next, payment));
        }
    }
    for set in vote_sets(paying, local, heard) {
        step(describe(&set), honest(paying, &set), &|next| hear(next, &set));
    }
    if local.face.crashes < paying.bounds.crashes {
        step("dies and comes back".to_owned(), Vec::new(), &Local::restart);
    }
    if local.engine.chain_state().height.0 < paying.bounds.blocks {
        blocks::edges(paying, local, heard, &mut step);
    }
    all
}

/// A callback that receives a move's name, required messages and action.
pub(super) type Step<'a> = &'a mut dyn FnMut(String, Vec<Message>, &dyn Fn(&mut Local));

/// Keeps only honest messages, since the faulty validator's are always available.
pub(super) fn honest(paying: &Paying, set: &[Message]) -> Vec<Message> {
    set.iter().filter(|message| message.by != paying.byzantine).cloned().collect()
}

fn arrive(local: &mut Local, payment: usize) {
    local.arrived.insert(payment);
    let bodies = SETTING.payments.get(payment).cloned().map(Verified::assume_verified).into_iter().collect();
    local.turn(vec![Input::Transactions(Source::Gossip(PeerTag(9), GossipTag(0)), bodies)]);
}

/// Answers every poll in favour of `payment` until polling stops.
fn answer(local: &mut Local, payment: usize) {
    let Some(preferred) = SETTING.payments.get(payment).map(timecoin_protocol::transaction::Transaction::txid) else {
        return;
    };
    for _ in 0..ANSWERS_MAX {
        let Some((request, query)) = local.asked.pop_first() else { return };
        let opinion = |txid: &_| if *txid == preferred { Opinion::Preferred } else { Opinion::Other(preferred) };
        let opinions = query.txids.iter().map(opinion).collect();
        local.turn(vec![Input::Answered(
            request,
            PeerTag(9),
            Verified::assume_verified(Response::Query(Answer { opinions })),
        )]);
    }
}

pub(super) fn hear(local: &mut Local, messages: &[Message]) {
    // The clock of a node is never behind its chain.
    local.now = local.now.max(Time(local.engine.chain_state().time_ms * 1_000));
    for message in messages {
        match &message.about {
            About::Finality(epoch, votes) => {
                let payments = votes.iter().filter_map(|(_, txid)| SETTING.payment_of(txid));
                local.past.votes.extend(payments.map(|payment| (*epoch, payment)));
            }
            About::Seal(_) => drop(local.heard.seals.insert(message.by)),
            About::Block(..) | About::Evidence(_) | About::Proposal(..) => {}
        }
    }
    let epoch = local.engine.chain_state().epoch;
    let input = |message: &Message| match message.about {
        About::Block(_, _, _, Some(kind)) => {
            // A vote for an unknown block has no effect yet.
            let block = local.proposals.keys().find(|hash| local.kinds.of(**hash) == kind)?;
            message.input(epoch, Some(*block))
        }
        _ => message.input(epoch, None),
    };
    let inputs = messages.iter().filter_map(input).collect();
    local.turn(inputs);
}

pub(super) fn describe(messages: &[Message]) -> String {
    let one = |message: &Message| {
        let by = message.by;
        match &message.about {
            About::Finality(epoch, votes) => {
                let vote = |(phase, txid): &(Phase, _)| {
                    let phase = if *phase == Phase::Prepare { "Prepare" } else { "Commit" };
                    Some(format!("{phase} {}", SETTING.payment_of(txid)?))
                };
                let votes: Vec<_> = votes.iter().filter_map(vote).collect();
                format!("{} of {by} in epoch {epoch}", votes.join(" and "))
            }
            About::Block(height, round, phase, block) => {
                let what = block.map_or_else(|| "nil".to_owned(), |hash| format!("block {:02x}", hash.0[0]));
                let phase = if *phase == BlockPhase::Prevote { "Prevote" } else { "Precommit" };
                format!("{phase} {what} of {by} at height {height} round {round}")
            }
            About::Seal(epoch) => format!("seal of {by} in epoch {epoch}"),
            About::Evidence(offender) => format!("evidence of {by} against {offender}"),
            About::Proposal(height, round, hash) => {
                format!("proposal {:02x} of {by} at height {height} round {round}", hash.0[0])
            }
        }
    };
    format!("hears {}", messages.iter().map(one).collect::<Vec<_>>().join(", "))
}

/// Returns the voters whose votes are in the validator's journal.
fn counted(local: &Local, epoch: u64, phase: Phase, payment: usize) -> BTreeSet<usize> {
    let txid = SETTING.payments[payment].txid();
    let counts = |batch: &VoteBatch| batch.epoch.0 == epoch && batch.votes.contains(&(phase, txid));
    let voters = select!(local.journal, Record::Votes(batch) if counts(batch) => SETTING.position(&batch.voter));
    voters.into_iter().flatten().collect()
}

/// Sets of finality votes that may come together.
fn vote_sets(paying: &Paying, local: &Local, heard: &BTreeSet<Message>) -> Vec<Vec<Message>> {
    let epoch = local.engine.chain_state().epoch.0;
    let mut sets = Vec::new();
    let here = |payment: &usize| paying.bounds.noise || local.arrived.contains(payment);
    for payment in (0..paying.payments()).filter(here) {
        let txid = SETTING.payments[payment].txid();
        for phase in [Phase::Prepare, Phase::Commit] {
            let honest = heard.iter().filter(|message| {
                matches!(&message.about, About::Finality(at, votes) if *at == epoch && votes.contains(&(phase, txid)))
            });
            let lie = byzantine_vote(paying, epoch, phase, payment);
            let available: Vec<Message> = honest.cloned().chain([lie.clone()]).collect();
            if paying.bounds.noise {
                sets.extend(available.iter().map(|message| vec![message.clone(), message.clone()]));
                let later = byzantine_vote(paying, epoch + 1, phase, payment);
                sets.push([vec![later], available.clone()].concat());
            }
            if has_enough(local, epoch, phase, payment) || !fits(local, epoch, payment) {
                continue;
            }
            let counted = counted(local, epoch, phase, payment);
            let fresh = available.into_iter().filter(|vote| !counted.contains(&vote.by));
            sets.extend(quorums(paying, &fresh.collect::<Vec<_>>(), QUORUM.saturating_sub(counted.len())));
        }
    }
    sets
}

/// Returns whether the validator already has this certificate, so that more votes have no effect.
fn has_enough(local: &Local, epoch: u64, phase: Phase, payment: usize) -> bool {
    match phase {
        Phase::Prepare => local.engine.certificate(&SETTING.payments[payment].txid()).is_some(),
        Phase::Commit => local.face.news.finals.iter().any(|(known, _)| *known == payment) && epoch == local.face.epoch,
    }
}

/// Returns whether a quorum for this payment is consistent with earlier ones. Honest validators
/// back one payment per epoch (F-1, F-7); one that does not is caught in its own state.
fn fits(local: &Local, epoch: u64, payment: usize) -> bool {
    local.past.votes.iter().all(|(at, other)| *at != epoch || *other == payment)
}

/// Returns sets of `count` votes that include the faulty validator's, which is always available and
/// has the same effect.
pub(super) fn quorums(paying: &Paying, votes: &[Message], count: usize) -> Vec<Vec<Message>> {
    let (lies, honest): (Vec<Message>, Vec<Message>) =
        votes.iter().cloned().partition(|vote| vote.by == paying.byzantine);
    let Some(fewer) = count.checked_sub(1).filter(|_| !lies.is_empty()) else { return subsets(&honest, count) };
    if fewer == 0 {
        return lies.into_iter().map(|lie| vec![lie]).collect();
    }
    let with = |lie: &Message| {
        subsets(&honest, fewer).into_iter().map(|set| [vec![lie.clone()], set].concat()).collect::<Vec<_>>()
    };
    lies.iter().flat_map(with).collect()
}

/// Returns all subsets of size `count`, or none if `count` is 0.
pub(super) fn subsets(of: &[Message], count: usize) -> Vec<Vec<Message>> {
    let all = (1_usize..1 << of.len()).filter(|set| set.count_ones() as usize == count);
    all.map(|set| {
        let chosen = of.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1);
        chosen.map(|(_, message)| message.clone()).collect()
    })
    .collect()
}

fn byzantine_vote(paying: &Paying, epoch: u64, phase: Phase, payment: usize) -> Message {
    let batch = signed::batch(paying.byzantine, Epoch(epoch), phase, payment);
    Message::vote(paying.byzantine, &Vote::Finality(batch), &paying.kinds)
}
