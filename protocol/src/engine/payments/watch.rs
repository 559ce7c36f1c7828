//! Votes that gossip lost (`SPEC.md` F-6): a payment that is not final in time is looked after
//! until it is.

use super::Payments;
use super::pool::Stage;
use crate::bounds::REQUEST_CERTIFICATES_MAX;
use crate::engine::Time;
use crate::engine::api::Destination;
use crate::engine::context::StepContext;
use crate::hash::Txid;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// Time to wait for a quorum after voting before requesting the missing votes, in milliseconds.
const VOTER_PATIENCE_MS: u64 = 400;
/// The same time for a node that does not vote, in milliseconds: longer than finality takes even
/// all over the world, so that it asks for no vote that is only on its way.
const FOLLOWER_PATIENCE_MS: u64 = 2_000;

/// Payments whose votes may have been lost, by the time to ask for them.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct LostVotes {
    due: BTreeSet<(Time, Txid)>,
}

impl LostVotes {
    pub fn deadline(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    pub fn clear(&mut self) {
        self.due.clear();
    }

    /// Looks after a transaction that this node voted for until it is final.
    pub fn watch(&mut self, txid: Txid, cx: &StepContext<'_>) {
        self.due.insert((cx.now.plus_ms(VOTER_PATIENCE_MS), txid));
    }
}

impl Payments {
    /// Looks after a payment that others vote for, if this node does not vote.
    pub(super) fn look_after(&mut self, txid: Txid, cx: &StepContext<'_>) {
        if cx.signing_index().is_none() {
            self.lost_votes.due.insert((cx.now.plus_ms(FOLLOWER_PATIENCE_MS), txid));
        }
    }

    /// Asks for votes that this node needs and that got lost.
    pub fn request_lost_votes(&mut self, cx: &mut StepContext<'_>) {
        if cx.peers.votes_awaited_until().is_some_and(|until| until > cx.now) {
            return;
        }
        let patience_ms = if cx.signing_index().is_some() { VOTER_PATIENCE_MS } else { FOLLOWER_PATIENCE_MS };
        let mut txids = Vec::new();
        while txids.len() < REQUEST_CERTIFICATES_MAX
            && let Some((_, txid)) = self.lost_votes.due.first().copied().filter(|(at, _)| *at <= cx.now)
        {
            self.lost_votes.due.pop_first();
            if self.pool.get(&txid).is_some_and(|entry| entry.stage < Stage::Final) {
                self.lost_votes.due.insert((cx.now.plus_ms(patience_ms), txid));
                txids.push(txid);
            }
        }
        if !txids.is_empty() {
            cx.request_certificates(txids, Destination::Any);
        }
    }
}
