//! Closes a *gap*: a time in which this node may have missed the votes for a payment (`SPEC.md` P-10).
//!
//! Votes are sent once. A node that gets one vote for a payment requests all the rest, but a node that gets none
//! cannot know that the payment exists. So after a start or an outage, it can have the latest block and still
//! lack final payments, and must not call anything unpaid.
//!
//! ```text
//!             set_hearing(false)        set_hearing(true)            answers, or a block
//! no gap ─────────────────────► open ─────────────────────► closing ─────────────────────► no gap
//! ```
//!
//! The engine's owner knows the connections, and says when votes can arrive again. The gap then closes in
//! the first of two ways:
//!
//! - **Validators list their votes.** A final payment has Commit votes of over two thirds of the weight, so any
//!   further third includes one of its voters. The node asks validators for their votes that no block has settled,
//!   with the request of signature recovery (D-18), and fetches the payments that those name. This takes a few
//!   round trips, even if the next block is an hour away. But it needs connections to those validators, and
//!   an answer holds only 64 batches.
//! - **A later block arrives.** A proposer includes all certified payments that it knows (B-10). This works
//!   under any load, and behind relays.
//!
//! Neither is a proof, since answers are unsigned lists, and a proposer may have had a gap itself.
//!
//! # Invariants
//!
//! - No vote depends on a gap, so a network starts although all its nodes have one.
//! - An engine has no gap unless its owner reports one.

use super::api::{Destination, Time};
use super::context::StepContext;
use super::payments::{Payments, Stage};
use super::peers::Purpose;
use super::{Engine, Ledger, PeerTag, RequestId};
use crate::block::Header;
use crate::bounds::{CLOCK_DRIFT_MS_MAX, REQUEST_CERTIFICATES_MAX, STATUS_BATCHES_BYTES_MAX, STATUS_BATCHES_MAX};
use crate::codec::encoded_len;
use crate::finality::{Phase, VoteBatch};
use crate::hash::Txid;
use crate::keys::PublicKey;
use crate::validator::{Height, Weight};
use crate::wire::StatusResponse;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Interval between rounds of requests, in milliseconds. Leaves half of a peer's quota (N-16) to signature recovery.
const ASK_INTERVAL_MS: u64 = 500;
/// Maximum number of validators asked in one round. The gap may come from overload, which answers would worsen.
const ASKED_MAX: usize = 8;

/// The state of this node's gap.
#[derive(Clone, Debug, Default, Hash)]
pub(super) enum Gap {
    #[default]
    Closed,
    /// Votes may still be getting lost. The time of the next requests stays, so that a flapping link causes no more.
    Open {
        ask_at: Time,
    },
    Closing(Closing),
}

/// The progress since votes arrive again.
#[derive(Clone, Debug, Hash)]
pub(super) struct Closing {
    since: Time,
    /// Answers to earlier requests may describe the time before the gap.
    first_request: RequestId,
    /// Our tip when a peer first said that it has no later block.
    level_at: Option<Height>,
    /// For each validator that has answered, the payments with its Commit vote that are not final here yet.
    missing: BTreeMap<PublicKey, Vec<Txid>>,
    /// Time of the next round of requests, or `None` if the votes since the last block are too many to list.
    ask_at: Option<Time>,
    /// Position among the validators at which the next round begins.
    next_asked: usize,
}

impl<L: Ledger> Engine<L> {
    /// Sets whether the validators' votes reach this node. `false` opens a gap, and `true` lets it close (P-10).
    #[doc(hidden)]
    pub fn set_hearing(&mut self, now: Time, is_hearing: bool) {
        if !is_hearing {
            let ask_at = match &self.gap {
                Gap::Closed => now,
                Gap::Open { ask_at } => *ask_at,
                Gap::Closing(closing) => closing.ask_at.unwrap_or(now.plus_ms(ASK_INTERVAL_MS)),
            };
            self.gap = Gap::Open { ask_at };
        } else if let Gap::Open { ask_at } = self.gap {
            self.gap = Gap::Closing(Closing {
                since: now,
                first_request: self.peers.next_id(),
                level_at: None,
                missing: BTreeMap::new(),
                ask_at: Some(ask_at),
                next_asked: 0,
            });
        }
    }

    /// Returns whether this node may lack payments that became final while it heard no votes (P-10).
    #[doc(hidden)]
    #[must_use]
    pub const fn has_gap(&self) -> bool {
        !matches!(self.gap, Gap::Closed)
    }
}

impl Gap {
    /// Closes the gap if enough validators have no further votes, and otherwise asks them. The timer of status
    /// requests ensures a call twice a second.
    pub fn run(&mut self, payments: &Payments, cx: &mut StepContext<'_>) {
        let Self::Closing(closing) = self else { return };
        if closing.ask_at.is_some_and(|at| at <= cx.now) {
            closing.ask(payments, cx);
        }
        let mut weight = Weight(0);
        for (validator, missing) in &mut closing.missing {
            while missing.pop_if(|txid| is_settled(txid, payments, cx)).is_some() {}
            if missing.is_empty() {
                weight.0 = weight.0.saturating_add(cx.chain.validators().weight_of(validator).0);
            }
        }
        if cx.chain.validators().has_honest(weight) {
            *self = Self::Closed;
        }
    }

    /// Notes the answer to a status request. It lists the votes of `voter`, if one was asked for them.
    pub(crate) fn on_status(
        &mut self,
        (id, peer): (RequestId, PeerTag),
        voter: Option<PublicKey>,
        status: &StatusResponse,
        payments: &Payments,
        cx: &mut StepContext<'_>,
    ) {
        let Self::Closing(closing) = self else { return };
        // A peer that is ahead has dropped the votes for payments of blocks that we lack.
        if id < closing.first_request || status.tip > cx.chain.state.height || status.epoch > cx.chain.state.epoch {
            return;
        }
        closing.level_at.get_or_insert(cx.chain.state.height);
        if let Some(voter) = voter {
            closing.note_votes(voter, &status.batches, Destination::Peer(peer), payments, cx);
        }
    }

    /// Notes that the next block had to be fetched. It may be old, if the peer that seemed level was behind too.
    pub(crate) const fn on_fetched_block(&mut self) {
        if let Self::Closing(closing) = self {
            closing.level_at = None;
        }
    }

    /// Closes the gap if another node has proposed the new tip since votes arrive again.
    pub(crate) fn on_block(&mut self, header: &Header, cx: &StepContext<'_>) {
        let Self::Closing(closing) = self else { return };
        // A block from the future shows that our date is behind, and then every old block would seem new.
        let since_gap = cx.chain.dates.system_ms(closing.since)
            ..=cx.chain.dates.system_ms(cx.now).saturating_add(CLOCK_DRIFT_MS_MAX);
        // The second test needs no clock. The block after `level_at` may have been proposed by then, but not its child.
        let is_later =
            since_gap.contains(&header.time_ms) || closing.level_at.is_some_and(|level| header.height > level.next());
        if is_later && !cx.signer.is_own(&header.proposer) {
            *self = Self::Closed;
        } else {
            closing.ask_at.get_or_insert(cx.now);
        }
    }
}

impl Closing {
    fn ask(&mut self, payments: &Payments, cx: &mut StepContext<'_>) {
        self.ask_at = Some(cx.now.plus_ms(ASK_INTERVAL_MS));
        if !cx.signer.is_suspended()
            && let Some((own, index)) = cx.signer.public().zip(cx.own_index())
        {
            self.note_votes(own, &payments.newest_of(index), Destination::Any, payments, cx);
        }
        // A validator whose payments are still missing is asked again, since its answer renews the requests for them.
        let is_open = |key: &PublicKey| !cx.signer.is_own(key) && !self.missing.get(key).is_some_and(Vec::is_empty);
        let weighted = cx.chain.validators().members().iter().filter(|member| !member.weight.is_seat());
        let open: Vec<PublicKey> = weighted.map(|member| member.key).filter(is_open).collect();
        let first = self.next_asked.checked_rem(open.len()).unwrap_or_default();
        self.next_asked = first.saturating_add(ASKED_MAX);
        for key in open.iter().cycle().skip(first).take(open.len().min(ASKED_MAX)) {
            cx.request_signatures(Purpose::VotesOf(*key), *key, *key);
        }
    }

    /// Notes the unsettled batches of a validator, and asks `holder` for the certificates that are missing here.
    fn note_votes(
        &mut self,
        voter: PublicKey,
        batches: &[Arc<VoteBatch>],
        holder: Destination,
        payments: &Payments,
        cx: &mut StepContext<'_>,
    ) {
        let bytes: usize = batches.iter().map(encoded_len).sum();
        let commits = batches.iter().flat_map(|batch| &batch.votes).filter(|(phase, _)| *phase == Phase::Commit);
        let unsettled = commits.map(|(_, txid)| *txid).filter(|txid| !is_settled(txid, payments, cx));
        let missing: Vec<Txid> = unsettled.take(REQUEST_CERTIFICATES_MAX + 1).collect();
        // An answer does not say whether it was cut at one of its limits (N-6).
        let may_be_cut = batches.len() >= STATUS_BATCHES_MAX || bytes >= STATUS_BATCHES_BYTES_MAX / 2;
        if may_be_cut || missing.len() > REQUEST_CERTIFICATES_MAX {
            self.ask_at = None;
            return;
        }
        if !missing.is_empty() {
            cx.request_certificates(missing.clone(), holder);
        }
        // Later answers would keep adding payments that are merely under way.
        self.missing.entry(voter).or_insert(missing);
    }
}

/// Returns whether a payment is final here, or in a block.
fn is_settled(txid: &Txid, payments: &Payments, cx: &mut StepContext<'_>) -> bool {
    match payments.pool().get(txid) {
        Some(entry) => entry.stage == Stage::Final,
        None => cx.committed_at(txid).is_some(),
    }
}
