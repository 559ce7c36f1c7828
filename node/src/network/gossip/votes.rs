//! Sends and receives vote bundles: in short form between validators (`SPEC.md` N-37), and in full
//! otherwise (N-36). The rest of the node sees only full bundles.

use super::setup::{Gossipsub, publish_to};
use super::short_ids::{Digest, RESEND, SHORT, ShortIds, split};
use crate::bounds::{RESEND_BURST, RESEND_INTERVAL_MS, SHORT_BUNDLES_KEPT};
use libp2p::PeerId;
use libp2p::gossipsub::{MessageId, PublishError, TopicHash};
use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

const RESEND_INTERVAL: Duration = Duration::from_millis(RESEND_INTERVAL_MS);

/// A bundle that was sent in short form.
#[derive(Debug)]
struct Sent {
    digest: Digest,
    bundle: Vec<u8>,
    /// Peers that have requested it in full.
    resent: HashSet<PeerId>,
}

/// The state behind short bundles.
#[derive(Debug, Default)]
pub(in crate::network) struct ShortVotes {
    ids: ShortIds,
    /// The latest bundles, newest first.
    sent: VecDeque<Sent>,
    /// Peers that read the short form, each with the time until which its requests count.
    readers: HashMap<PeerId, Instant>,
}

impl ShortVotes {
    pub(in crate::network) fn add_reader(&mut self, peer: PeerId) {
        self.readers.entry(peer).or_insert_with(Instant::now);
    }

    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.readers.remove(peer);
    }

    /// Returns whether a peer reads the short form and rarely fails to. Each failure costs it a
    /// round trip, which a faulty validator must not be able to cause at will.
    fn suits(&self, peer: &PeerId, now: Instant) -> bool {
        self.readers.get(peer).is_some_and(|until| *until <= now + RESEND_INTERVAL * RESEND_BURST)
    }

    /// Returns a requested bundle, once per peer.
    fn resend(&mut self, peer: PeerId, digest: &Digest, now: Instant) -> Option<Vec<u8>> {
        let until = self.readers.get_mut(&peer)?;
        *until = now.max(*until) + RESEND_INTERVAL;
        let sent = self.sent.iter_mut().find(|sent| sent.digest == *digest)?;
        sent.resent.insert(peer).then(|| sent.bundle.clone())
    }

    /// Sends a bundle of this node to all peers.
    pub(super) fn publish(
        &mut self,
        votes: &mut Gossipsub,
        validators: &HashSet<PeerId>,
        topic: &TopicHash,
        bundle: Vec<u8>,
    ) -> Result<MessageId, PublishError> {
        let short = ShortIds::are_used(validators.len()).then(|| self.ids.shorten(&bundle)).flatten();
        let Some((short, (&digest, _))) = short.as_ref().and_then(|short| Some((short, split(short, SHORT)?))) else {
            return publish_to(votes, topic, bundle, |_| true);
        };
        self.sent.push_front(Sent { digest, bundle: bundle.clone(), resent: HashSet::new() });
        self.sent.truncate(SHORT_BUNDLES_KEPT);
        let now = Instant::now();
        let gets_short = |peer: &PeerId| validators.contains(peer) && self.suits(peer, now);
        let sent_short = publish_to(votes, topic, short.clone(), gets_short);
        publish_to(votes, topic, bundle, |peer| !gets_short(peer)).or(sent_short)
    }

    /// Returns the full bundle in a message. Requests it if need be, and answers such requests.
    pub(super) fn unpack(
        &mut self,
        votes: &mut Gossipsub,
        validators: &HashSet<PeerId>,
        peer: PeerId,
        topic: &TopicHash,
        message: Vec<u8>,
    ) -> Option<Vec<u8>> {
        // Strangers must not fill the table of ids.
        let is_validator = validators.contains(&peer);
        let reply = if let Some((digest, _)) = split(&message, SHORT) {
            if is_validator && let Some(bundle) = self.ids.expand(&message) {
                return Some(bundle);
            }
            tracing::debug!(%peer, "requesting a vote bundle in full");
            [RESEND.as_slice(), digest].concat()
        } else if let Some((digest, [])) = split(&message, RESEND) {
            is_validator.then(|| self.resend(peer, digest, Instant::now()))??
        } else {
            if is_validator && ShortIds::are_used(validators.len()) {
                self.ids.learn(&message);
            }
            return Some(message);
        };
        // If the reply is lost, so are the votes, which the engine then requests (F-6).
        let _ = publish_to(votes, topic, reply, |other| *other == peer);
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_gets_each_bundle_once_and_full_ones_while_it_asks_too_often_n_37() {
        let (mut state, peer, other) = (ShortVotes::default(), PeerId::random(), PeerId::random());
        assert!(!state.suits(&peer, Instant::now()), "it has not listed the short form");
        state.add_reader(peer);
        state.add_reader(other);
        state.sent.push_front(Sent { digest: [1; 8], bundle: vec![5], resent: HashSet::new() });
        let now = Instant::now();
        assert_eq!(state.resend(peer, &[1; 8], now), Some(vec![5]));
        for _ in 0..RESEND_BURST {
            assert!(state.suits(&peer, now));
            assert_eq!(state.resend(peer, &[1; 8], now), None);
        }
        assert!(!state.suits(&peer, now) && state.suits(&other, now));
        assert!(state.suits(&peer, now + RESEND_INTERVAL));
    }
}
