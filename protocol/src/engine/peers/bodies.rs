//! Fetches transactions that are known only by their txid (`SPEC.md` N-20).

use super::Purpose;
use crate::bounds::{REQUEST_TRANSACTIONS_MAX, WANTED_MAX};
use crate::engine::api::{Destination, Time};
use crate::engine::context::StepContext;
use crate::engine::{PeerTag, Peers};
use crate::hash::Txid;
use crate::wire::Request;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// Time to wait for gossip before requesting a transaction, in milliseconds.
pub(in super::super) const GOSSIP_GRACE_MS: u64 = 50;
/// Delay before requesting a transaction again from another peer, in milliseconds.
const BODY_RETRY_MS: u64 = 500;
/// Maximum number of requests per transaction.
const BODY_TRIES_MAX: u32 = 10;

#[derive(Clone, Debug, Hash)]
struct Want {
    /// The peer to ask next, or `None` for any peer.
    from: Option<PeerTag>,
    /// The last peer that was asked because it mentioned the transaction.
    asked: Option<PeerTag>,
    at: Time,
    tries: u32,
    tries_max: u32,
    /// Whether a block needs the transaction. If so, votes do not affect which peer is asked.
    for_block: bool,
}

impl Want {
    const fn new(from: Option<PeerTag>, at: Time, tries_max: u32) -> Self {
        Self { from, asked: None, at, tries: 0, tries_max, for_block: false }
    }

    /// Merges another demand for the same transaction. Returns whether the next request was moved
    /// earlier.
    fn renew(&mut self, again: &Self) -> bool {
        self.tries_max = self.tries_max.max(again.tries_max);
        if again.for_block && !self.for_block {
            (self.for_block, self.tries) = (true, 0);
        } else {
            // Give the last peer asked time to answer.
            let may_be_sooner = self.tries == 0 || (again.from.is_some() && again.from != self.asked);
            if self.for_block != again.for_block || again.at >= self.at || !may_be_sooner {
                return false;
            }
            // Allow at least one more try.
            self.tries = self.tries.min(self.tries_max.saturating_sub(1));
        }
        self.at = self.at.min(again.at);
        self.from = again.from.or(self.from);
        true
    }
}

/// Transactions to ask for.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Bodies {
    wanted: BTreeMap<Txid, Want>,
    due: BTreeSet<(Time, Txid)>,
}

impl Bodies {
    pub fn deadline(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    fn want(&mut self, txid: Txid, want: Want, capacity: usize) {
        let is_full = self.wanted.len() >= capacity;
        match self.wanted.get_mut(&txid) {
            Some(before) => {
                let planned = before.at;
                if before.renew(&want) {
                    self.due.remove(&(planned, txid));
                    self.due.insert((before.at, txid));
                }
            }
            None if is_full => {}
            None => {
                self.due.insert((want.at, txid));
                self.wanted.insert(txid, want);
            }
        }
    }

    /// Returns the transactions that are due to be requested, grouped by peer.
    fn take_due(&mut self, now: Time) -> BTreeMap<Option<PeerTag>, Vec<Txid>> {
        let mut by_peer: BTreeMap<Option<PeerTag>, Vec<Txid>> = BTreeMap::new();
        while let Some((at, txid)) = self.due.first().copied()
            && at <= now
        {
            self.due.remove(&(at, txid));
            let Some(want) = self.wanted.get_mut(&txid) else { continue };
            if want.tries >= want.tries_max {
                self.wanted.remove(&txid);
                continue;
            }
            want.tries += 1;
            want.at = now.plus_ms(BODY_RETRY_MS);
            self.due.insert((want.at, txid));
            // Send every second request to any peer, since the one that mentioned the transaction
            // may withhold it.
            let mentioned_by = want.from.take();
            let from = if want.tries.is_multiple_of(2) { None } else { mentioned_by };
            want.asked = from.or(want.asked);
            by_peer.entry(from).or_default().push(txid);
        }
        by_peer
    }
}

impl Peers {
    /// Schedules a request at `at` for a transaction that a validator voted for, trying `from`
    /// first.
    pub(crate) fn want_voted(&mut self, txid: Txid, from: Option<PeerTag>, at: Time) {
        self.bodies.want(txid, Want::new(from, at, BODY_TRIES_MAX), WANTED_MAX);
    }

    /// Schedules a request for a transaction's parent. Any peer can invent parents, so this
    /// requires half the capacity to be free.
    pub(crate) fn want_parent(&mut self, txid: Txid, at: Time) {
        self.bodies.want(txid, Want::new(None, at, BODY_TRIES_MAX), WANTED_MAX / 2);
    }

    /// Schedules a single request to `from`, the only peer to mention the transaction, if half the
    /// capacity is free.
    pub(crate) fn want_once(&mut self, txid: Txid, from: Option<PeerTag>, at: Time) {
        if !self.bodies.wanted.contains_key(&txid) {
            self.bodies.want(txid, Want::new(from, at, 1), WANTED_MAX / 2);
        }
    }

    /// Schedules a request for a transaction that a block needs. It ignores the capacity, since
    /// proposals and seals are already bounded (R-15, E-4).
    pub(crate) fn want_for_block(&mut self, txid: Txid, from: Option<PeerTag>, at: Time) {
        self.bodies.want(txid, Want { for_block: true, ..Want::new(from, at, BODY_TRIES_MAX) }, usize::MAX);
    }

    /// Cancels requests for a transaction that has arrived or is in a block.
    pub(crate) fn no_longer_wanted(&mut self, txid: &Txid) {
        if let Some(want) = self.bodies.wanted.remove(txid) {
            self.bodies.due.remove(&(want.at, *txid));
        }
    }
}

impl StepContext<'_> {
    /// Sends the transaction requests that are due.
    pub(crate) fn request_bodies(&mut self) {
        for (from, mut txids) in self.peers.bodies.take_due(self.now) {
            // Any peer can replay old votes, so skip committed transactions.
            txids.retain(|txid| {
                let is_settled = self.committed_at(txid).is_some();
                if is_settled {
                    self.peers.no_longer_wanted(txid);
                }
                !is_settled
            });
            for chunk in txids.chunks(REQUEST_TRANSACTIONS_MAX) {
                let to = from.map_or(Destination::Any, Destination::Peer);
                let request = Request::Transactions(chunk.to_vec());
                self.request(Purpose::Bodies(chunk.iter().copied().collect()), to, request);
            }
        }
    }
}
