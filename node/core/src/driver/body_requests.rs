//! Holds requests for payments back until the gossip that arrived before them is admitted (`SPEC.md` N-20).
//!
//! Votes overtake queued payments. Requesting those would double the work of a node that is already late.

use crate::network::GossipId;
use crate::view::QueuedGossip;
use std::collections::{HashSet, VecDeque};
use timecoin_protocol::engine::{Effect, Event, RequestId, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::wire::Request;

/// Maximum delay of a request, in milliseconds. It ends before the engine repeats the request.
const HOLD_MS_MAX: u64 = 400;

#[derive(Debug)]
struct Held {
    request: Effect,
    /// The last message that may have the payments.
    behind: GossipId,
    until: Time,
}

/// The requests that wait, oldest first.
#[derive(Debug, Default)]
pub(super) struct BodyRequests(VecDeque<Held>);

impl BodyRequests {
    pub(super) fn deadline(&self) -> Option<Time> {
        self.0.front().map(|held| held.until)
    }

    /// Takes new requests out of `effects`, and adds the due ones without the payments that have
    /// arrived. Returns the requests of which nothing is left.
    pub(super) fn exchange(
        &mut self,
        effects: &mut Vec<Effect>,
        gossip: &QueuedGossip,
        has_arrived: impl Fn(&Txid) -> bool,
        now: Time,
    ) -> Vec<RequestId> {
        if let Some(behind) = gossip.newest() {
            let new =
                effects.extract_if(.., |effect| matches!(effect, Effect::Request(_, _, Request::Transactions(_))));
            self.0.extend(new.map(|request| Held { request, behind, until: now.plus_ms(HOLD_MS_MAX) }));
        }
        let due = self.0.iter().take_while(|held| now >= held.until || !gossip.has_up_to(held.behind)).count();
        if due == 0 {
            return Vec::new();
        }
        let admitted: HashSet<Txid> = effects.iter().filter_map(admitted_by).collect();
        let mut needless = Vec::new();
        for Held { mut request, .. } in self.0.drain(..due) {
            let Effect::Request(id, _, Request::Transactions(txids)) = &mut request else { continue };
            txids.retain(|txid| !has_arrived(txid) && !admitted.contains(txid));
            if txids.is_empty() { needless.push(*id) } else { effects.push(request) }
        }
        needless
    }
}

const fn admitted_by(effect: &Effect) -> Option<Txid> {
    match effect {
        Effect::Event(Event::Admitted { admitted, .. }) => Some(admitted.txid),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::engine::Destination;

    const QUEUED: Txid = Txid([1; 32]);
    const LOST: Txid = Txid([2; 32]);

    #[test]
    fn only_payments_that_were_not_queued_are_requested_and_no_flood_stops_that_n_20() {
        let (mut held, gossip) = (BodyRequests::default(), QueuedGossip::default());
        let mut turn =
            |new: &[&[Txid]], ms| {
                let request = |txids: &&[Txid]| {
                    Effect::Request(RequestId(1), Destination::Any, Request::Transactions(txids.to_vec()))
                };
                let mut effects = new.iter().map(request).collect();
                let needless = held.exchange(&mut effects, &gossip, |txid| *txid == QUEUED, Time(0).plus_ms(ms));
                assert!(effects.iter().all(
                    |sent| matches!(sent, Effect::Request(_, _, Request::Transactions(txids)) if *txids == [LOST])
                ));
                (effects.len(), needless.len())
            };
        assert_eq!(turn(&[&[LOST]], 0), (1, 0));
        gossip.insert(GossipId(1));
        assert_eq!(turn(&[&[QUEUED], &[QUEUED, LOST]], 0), (0, 0));
        gossip.insert(GossipId(2));
        gossip.remove(GossipId(1));
        assert_eq!(turn(&[&[LOST]], 0), (1, 1));
        assert_eq!([HOLD_MS_MAX - 1, HOLD_MS_MAX].map(|ms| turn(&[], ms)), [(0, 0), (1, 0)]);
    }
}
