//! The possible next moves of one validator.
//!
//! Two reductions keep the state space small without hiding violations.
//!
//! *Timeouts may fire at any time*, even if has not scheduled them. This only adds
//! behaviours. Nil votes serve only to end waits, so they are not delivered.
//!
//! *Messages are delivered in bundles*: minimal sets that make the validator vote, propose, lock,
//! decide or change round. Delaying a message loses nothing, since it can be delivered later. Each
//! guard of R-2…R-13 reads one proposal and the votes of one round and phase, and stays true with
//! more votes, so the bundle alone triggers it. One bundle per result is enough, because the votes
//! left after any quorum are too few for another.

use super::local::{Face, Local, Message};
use super::{Agreeing, BYZANTINE_BLOCKS, INVALID};
use std::collections::BTreeSet;
use timecoin_protocol::bft::{Event, Step};
use timecoin_protocol::block::BlockPhase::{self, Precommit, Prevote};
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::validator::Round;

/// Maximum bundle size: one message from each of the three other validators.
const BUNDLE_MAX: usize = 3;

type Moves = Vec<(String, Local)>;

/// Returns all moves of `local`, given that honest validators have sent `heard`.
pub fn moves(setting: &Agreeing, local: &Local, heard: &BTreeSet<Message>) -> Moves {
    let mut moves = Vec::new();
    if local.agreement.decided().is_some() {
        return moves;
    }
    for step in [Step::Propose, Step::Prevote, Step::Precommit] {
        push_timeout(setting, local, step, &mut moves);
    }
    if local.crashes < setting.crashes {
        let mut next = local.clone();
        next.restart(setting);
        moves.push(("restarts".into(), next));
    }
    let known = known_blocks(setting, local, heard);
    let proposals = proposals(setting, local, heard, &known);
    // A message that has an effect alone is not part of any larger bundle.
    let alone = |proposal: &&Message| deliver(local, &[*proposal], &mut moves);
    let (_, waiting): (Vec<&Message>, Vec<&Message>) = proposals.iter().partition(alone);
    for round in (0..=setting.rounds).map(Round) {
        for phase in [Prevote, Precommit] {
            if phase == Prevote && round > local.agreement.round() && round.0 == setting.rounds {
                continue; // no rule reads these before their round begins
            }
            let votes = votes(setting, local, heard, &known, (round, phase));
            bundle(setting, local, &votes, &waiting, &mut moves);
        }
    }
    push_proofs(setting, local, heard, &known, &mut moves);
    moves
}

/// Adds moves that deliver a prevote quorum in one status. This differs from single delivery
/// only if another vote by the faulty validator was counted first.
fn push_proofs(
    setting: &Agreeing,
    local: &Local,
    heard: &BTreeSet<Message>,
    known: &BTreeSet<BlockHash>,
    moves: &mut Moves,
) {
    let rounds = (0..=setting.rounds).map(Round);
    for round in rounds.filter(|round| local.has_counted((*round, Prevote), setting.byzantine)) {
        for block in known {
            let mut voters = prevoters(local, heard, round, *block);
            voters.push(setting.byzantine);
            let mut next = local.clone();
            next.feed(Event::PrevoteProof { round, block: *block, voters });
            if next.face() != local.face() {
                moves.push((format!("hears in a status who prevoted block {:02x} in round {round}", block.0[0]), next));
            }
        }
    }
}

/// Tries bundles of one round and phase's votes with at most one proposal, smallest first.
fn bundle(setting: &Agreeing, local: &Local, votes: &[Message], proposals: &[&Message], moves: &mut Moves) {
    let mut done: Vec<Vec<&Message>> = Vec::new();
    let mut results = Vec::new();
    let mut sets: Vec<Vec<&Message>> = votes.iter().map(|vote| vec![vote]).collect();
    for _ in 0..BUNDLE_MAX {
        let mut open = Vec::new();
        for set in sets {
            if done.iter().any(|part| is_part(part, &set)) {
                continue;
            }
            if deliver_once(local, &set, None, &mut results, moves) {
                done.push(set);
                continue;
            }
            for proposal in proposals.iter().filter(|proposal| is_about(proposal, &set)) {
                let with: Vec<&Message> = set.iter().copied().chain([*proposal]).collect();
                if !done.iter().any(|part| is_part(part, &with))
                    && deliver_once(local, &with, Some(*proposal), &mut results, moves)
                {
                    done.push(with);
                }
            }
            open.push(set);
        }
        sets = grow(setting, &open, votes);
    }
}

/// Extends each set by one vote, without duplicate sets. A voter appears once per set unless votes
/// may repeat.
fn grow<'a>(setting: &Agreeing, sets: &[Vec<&'a Message>], votes: &'a [Message]) -> Vec<Vec<&'a Message>> {
    let mut grown = Vec::new();
    for set in sets {
        let last = set.last().copied();
        for vote in votes.iter().filter(|vote| last.is_none_or(|last| *vote >= last)) {
            if setting.noise || set.iter().all(|other| voter_of(other) != voter_of(vote)) {
                grown.push(set.iter().copied().chain([vote]).collect());
            }
        }
    }
    grown
}

const fn voter_of(message: &Message) -> Option<u16> {
    match message {
        Message::Vote { voter, .. } => Some(*voter),
        Message::Proposal { .. } => None,
    }
}

fn is_part(smaller: &[&Message], set: &[&Message]) -> bool {
    let mut left = set.to_vec();
    smaller.iter().all(|message| {
        let at = left.iter().position(|other| other == message);
        at.map(|at| left.swap_remove(at)).is_some()
    })
}

/// Returns whether a rule can read this proposal together with these votes.
fn is_about(proposal: &Message, votes: &[&Message]) -> bool {
    let Message::Proposal { round, block, valid_round, .. } = proposal else { return false };
    votes.iter().any(|vote| {
        matches!(vote, Message::Vote { round: voted, block: voted_for, .. }
            if voted == round || (Some(*voted) == *valid_round && *voted_for == Some(*block)))
    })
}

/// Delivers a bundle, unless another with this proposal had the same result. Returns whether it had
/// an effect.
fn deliver_once<'a>(
    local: &Local,
    bundle: &[&'a Message],
    proposal: Option<&'a Message>,
    results: &mut Vec<(Face, Option<&'a Message>)>,
    moves: &mut Moves,
) -> bool {
    let mut found = Vec::new();
    if !deliver(local, bundle, &mut found) {
        return false;
    }
    for (name, next) in found {
        let result = (next.face(), proposal);
        if !results.contains(&result) {
            results.push(result);
            moves.push((name, next));
        }
    }
    true
}

/// Delivers a bundle. Returns whether it had an effect.
fn deliver(local: &Local, bundle: &[&Message], moves: &mut Moves) -> bool {
    let mut next = local.clone();
    for message in bundle {
        next.hear(message);
    }
    if next.face() == local.face() {
        return false;
    }
    let name = bundle.iter().map(|message| describe(message)).collect::<Vec<_>>().join(", ");
    moves.push((format!("hears {name}"), next));
    true
}

fn push_timeout(setting: &Agreeing, local: &Local, step: Step, moves: &mut Moves) {
    let round = local.agreement.round();
    if step == Step::Precommit && round.0 >= setting.rounds {
        return; // the bound on rounds
    }
    let mut next = local.clone();
    next.feed(Event::Timeout { round, step });
    if next.face() != local.face() {
        moves.push((format!("times out in round {round}, step {step:?}"), next));
    }
}

/// Returns every block that a validator can have heard of.
fn known_blocks(setting: &Agreeing, local: &Local, heard: &BTreeSet<Message>) -> BTreeSet<BlockHash> {
    let proposed = heard.iter().chain(&local.said).filter_map(|message| match message {
        Message::Proposal { block, .. } => Some(*block),
        Message::Vote { .. } => None,
    });
    let lies = BYZANTINE_BLOCKS.into_iter().filter(|_| setting.proposes_byzantine());
    proposed.chain(lies).collect()
}

/// Returns the other validators' proposals. The faulty one proposes every known block, with all
/// existing prevotes as proof.
fn proposals(
    setting: &Agreeing,
    local: &Local,
    heard: &BTreeSet<Message>,
    known: &BTreeSet<BlockHash>,
) -> Vec<Message> {
    let mut all: Vec<Message> =
        heard.iter().filter(|message| matches!(message, Message::Proposal { .. })).cloned().collect();
    let own = (0..=setting.rounds).map(Round).filter(|round| setting.proposer(*round) == setting.byzantine);
    for round in own {
        for block in known.iter().copied().chain(setting.noise.then_some(INVALID)) {
            let earlier = (0..round.0).map(|earlier| Some(Round(earlier)));
            for valid_round in earlier.chain([None]) {
                let cast = |round| prevoters(local, heard, round, block);
                let mut proof: Vec<_> = valid_round.map(cast).unwrap_or_default();
                proof.push(setting.byzantine);
                proof.sort_unstable();
                all.push(Message::Proposal { round, block, valid_round, proof });
            }
        }
    }
    // A round's second proposal has no effect, and a repeat matters only for its proof.
    all.retain(|proposal| match proposal {
        Message::Proposal { round, block, valid_round, .. } => {
            local.candidate(*round).is_none_or(|first| first == (*block, *valid_round) && valid_round.is_some())
        }
        Message::Vote { .. } => false,
    });
    all
}

fn prevoters(local: &Local, heard: &BTreeSet<Message>, of: Round, what: BlockHash) -> Vec<u16> {
    let cast = heard.iter().chain(&local.said).filter_map(|message| match message {
        Message::Vote { round, phase: Prevote, block, voter } if (*round, *block) == (of, Some(what)) => Some(*voter),
        _ => None,
    });
    cast.collect()
}

/// Returns the others' block votes in one round and phase: those cast, and any that the faulty
/// validator could cast.
fn votes(
    setting: &Agreeing,
    local: &Local,
    heard: &BTreeSet<Message>,
    known: &BTreeSet<BlockHash>,
    (of, which): (Round, BlockPhase),
) -> Vec<Message> {
    let honest = heard.iter().filter(|message| {
        matches!(message, Message::Vote { round, phase, block: Some(_), .. } if (*round, *phase) == (of, which))
    });
    let voter = setting.byzantine;
    let lie = |block: &BlockHash| Message::Vote { round: of, phase: which, block: Some(*block), voter };
    let mut votes: Vec<Message> = honest.cloned().chain(known.iter().map(lie)).collect();
    // A voter's later votes have no effect, so deliver them only as noise.
    votes.retain(|vote| setting.noise || voter_of(vote).is_none_or(|voter| !local.has_counted((of, which), voter)));
    votes.sort_unstable();
    votes
}

fn describe(message: &Message) -> String {
    let block = |block: &BlockHash| format!("block {:02x}", block.0[0]);
    match message {
        Message::Vote { round, phase, block: what, voter } => {
            let what = what.as_ref().map_or_else(|| "nil".to_owned(), block);
            format!("{phase:?} {what} of {voter} in round {round}").to_lowercase()
        }
        Message::Proposal { round, block: what, valid_round, proof } => {
            let earlier = valid_round.map(|v| format!(" again after round {v} with proof {proof:?}"));
            format!("proposal {} in round {round}{}", block(what), earlier.unwrap_or_default())
        }
    }
}
