//! Tests which effects leave before the commit (D-1).

use super::*;
use crate::engine::{Fallback, ReplyTag, Time};
use crate::finality::Phase;
use crate::hash::GenesisHash;
use crate::keys::SecretKey;
use crate::wire::Response;
use alloc::vec;

const PAID: Txid = Txid([1; 32]);
const OTHER: Txid = Txid([2; 32]);

fn status(txid: Txid, status: Status) -> Effect {
    Effect::Event(Event::Status { txid, status, at: Time(0) })
}

fn commit_vote(txid: Txid) -> Arc<VoteBatch> {
    let key = SecretKey::from_seed(&[1; 32]);
    Arc::new(VoteBatch::sign(Epoch(0), vec![(Phase::Commit, txid)], &key, &GenesisHash([0; 32])))
}

/// Returns the early effects of a turn with a record and `effect`, and a later turn that finalizes `PAID`.
fn early_after(effect: Effect) -> Vec<Option<Txid>> {
    let mut turn = Turn { records: vec![Record::Suspension(None)], effects: vec![effect], has_failed: false };
    turn.append(Turn { effects: vec![status(PAID, Status::Final(Path::Votes))], ..Turn::default() });
    turn.take_independent().iter().map(finalized_by_votes).collect()
}

#[test]
fn finality_overtakes_the_effects_of_other_payments_which_stay_sealed_d_1() {
    for effect in [
        Effect::PublishVote(Vote::Finality(commit_vote(OTHER))),
        Effect::Respond(ReplyTag(0), Response::Certificates(vec![commit_vote(OTHER)])),
        status(OTHER, Status::Prepared),
        status(OTHER, Status::Final(Path::Block(Fallback::Unseen))),
    ] {
        assert_eq!(early_after(effect), [Some(PAID)]);
    }
}

#[test]
fn finality_waits_for_our_own_vote_and_for_related_events_d_1() {
    for effect in [
        Effect::PublishVote(Vote::Finality(commit_vote(PAID))),
        status(PAID, Status::Prepared),
        status(OTHER, Status::Rejected(RejectReason::Conflict(PAID))),
        Effect::Event(Event::Epoch { epoch: Epoch(1), start: Height(2) }),
    ] {
        assert_eq!(early_after(effect), []);
    }
}
