//! Sends and receives vote bundles: in short form between validators (`SPEC.md` N-37), and in full
//! otherwise (N-36). The rest of the node sees only full bundles.

use super::setup::{Gossipsub, publish_to};
use super::short_ids::{Digest, RESEND, SHORT, ShortIds, short_digest, split};
use crate::network::Bucket;
use libp2p::PeerId;
use libp2p::gossipsub::{MessageId, PublishError, TopicHash};
use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

/// Number of short bundles that peers can request in full, of up to 17 kB each (N-37).
const SHORT_BUNDLES_KEPT: usize = 128;
/// Minimum mean interval between a peer's requests for full bundles, in milliseconds. A peer that
/// asks more often is sent only full bundles meanwhile.
const RESEND_INTERVAL_MS: u64 = 1_000;
/// Number of requests for full bundles that a peer may make at once.
const RESEND_BURST: u32 = 3;
/// Requests for full bundles that this node sends per peer and second, with a burst of
/// [`SHORT_BUNDLES_KEPT`]. An honest peer causes one per [`RESEND_INTERVAL_MS`] (N-37).
const RESEND_REQUESTS_PER_SECOND_MAX: u32 = 2;

const RESEND_INTERVAL: Duration = Duration::from_millis(RESEND_INTERVAL_MS);

/// A bundle that was sent in short form.
#[derive(Debug)]
struct Sent {
    digest: Digest,
    bundle: Vec<u8>,
    /// Peers that have requested it in full.
    resent: HashSet<PeerId>,
}

/// The outcome of a message in the topic of votes.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Unpacked {
    /// A bundle to verify.
    Bundle(Vec<u8>),
    /// A message to send back.
    Reply(Vec<u8>),
    /// A short bundle from a peer that has caused too many requests.
    OverQuota,
    /// A request that gets no answer.
    Nothing,
}

/// The state behind short bundles.
#[derive(Debug, Default)]
pub(super) struct ShortVotes {
    ids: ShortIds,
    /// The latest bundles, newest first.
    sent: VecDeque<Sent>,
    /// Peers that read the short form, each with the time until which its requests count.
    readers: HashMap<PeerId, Instant>,
    /// Quota of this node's requests to each peer.
    quotas: HashMap<PeerId, Bucket>,
}

impl ShortVotes {
    pub(super) fn add_reader(&mut self, peer: PeerId) {
        self.readers.entry(peer).or_insert_with(Instant::now);
    }

    pub(super) fn forget(&mut self, peer: &PeerId) {
        self.readers.remove(peer);
        self.quotas.remove(peer);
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

    /// Returns the full bundle in a message, or the reply to it.
    pub(super) fn unpack(
        &mut self,
        validators: &HashSet<PeerId>,
        peer: PeerId,
        message: Vec<u8>,
        now: Instant,
    ) -> Unpacked {
        // Learn short ids only from validators. Any other peer could fill the bounded table and push the real ids out.
        let is_validator = validators.contains(&peer);
        if is_validator && let Some(bundle) = self.ids.expand(&message) {
            return Unpacked::Bundle(bundle);
        }
        if let Some(digest) = short_digest(&message) {
            return self.request(peer, digest, now);
        }
        if let Some((digest, [])) = split(&message, RESEND) {
            let bundle = is_validator.then(|| self.resend(peer, digest, now)).flatten();
            return bundle.map_or(Unpacked::Nothing, Unpacked::Reply);
        }
        if is_validator && ShortIds::are_used(validators.len()) {
            self.ids.learn(&message);
        }
        // Anything else is taken as a full bundle. The verifiers decode it, and reject it if it is malformed.
        Unpacked::Bundle(message)
    }

    /// Returns the request for a bundle that cannot be restored, within the quota of its sender.
    fn request(&mut self, peer: PeerId, digest: &Digest, now: Instant) -> Unpacked {
        let burst = SHORT_BUNDLES_KEPT as f64;
        let quota = self.quotas.entry(peer).or_insert(Bucket::full(burst, now));
        if !quota.take(now, f64::from(RESEND_REQUESTS_PER_SECOND_MAX), burst) {
            return Unpacked::OverQuota;
        }
        tracing::debug!(%peer, "requesting a vote bundle in full");
        Unpacked::Reply([RESEND.as_slice(), digest].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::codec::encode;
    use timecoin_protocol::keys::Signature;

    /// Regression test: any ten bytes that began with two zeros were answered.
    #[test]
    fn a_malformed_short_bundle_goes_to_the_verifiers_unanswered_n_37() {
        let (peer, malformed) = (PeerId::random(), vec![0; 10]);
        for validators in [HashSet::new(), [peer].into()] {
            let unpacked = ShortVotes::default().unpack(&validators, peer, malformed.clone(), Instant::now());
            assert_eq!(unpacked, Unpacked::Bundle(malformed.clone()));
        }
    }

    #[test]
    fn requests_for_full_bundles_have_a_quota_for_each_peer_n_37() {
        let (mut state, peer, start) = (ShortVotes::default(), PeerId::random(), Instant::now());
        let unknown = [&SHORT[..], &[1; 8], &encode(&(0_u64, vec![7_u8; 12], Signature([0; 64])))].concat();
        let request = Unpacked::Reply([&RESEND[..], &[1; 8]].concat());
        let mut unpack = |peer, now| state.unpack(&[peer].into(), peer, unknown.clone(), now);
        assert!((0..SHORT_BUNDLES_KEPT).all(|_| unpack(peer, start) == request));
        assert_eq!(unpack(peer, start), Unpacked::OverQuota);
        assert_eq!(unpack(PeerId::random(), start), request);
        assert_eq!(unpack(peer, start + RESEND_INTERVAL), request, "the pace of an honest peer");
    }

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
