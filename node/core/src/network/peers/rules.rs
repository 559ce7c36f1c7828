//! The rule sets that nodes list in identify (`SPEC.md` N-25, U-4).

use crate::network::Bucket;
use dashmap::DashMap;
use libp2p::{PeerId, StreamProtocol};
use std::time::Instant;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::rules::RuleSet;

/// Faults per second that are excused in a peer that may follow later rules. Others count (N-25).
const EXCUSES_PER_SECOND_MAX: u32 = 100;
/// Burst of [`EXCUSES_PER_SECOND_MAX`].
const EXCUSES_BURST: u32 = 1_000;
/// Number of rule sets that a node lists, and that are kept of a peer.
const LISTED_MAX: usize = 2;

/// A rule set as a program describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Listing {
    pub(crate) number: u32,
    /// First date, in milliseconds since 1970 UTC.
    pub(crate) date_ms: u64,
    pub(crate) fingerprint: u64,
}

impl Listing {
    fn parse(network: &str, name: &str) -> Option<Self> {
        let mut parts = name.strip_prefix(network)?.strip_prefix("/rules/")?.split('/');
        let number = parts.next()?.parse().ok()?;
        // Later releases may change the format after the number. The number alone shows that the peer has newer rules,
        // so a date or fingerprint that does not parse must not discard the listing.
        let date_ms = parts.next().and_then(|text| text.parse().ok()).unwrap_or_default();
        let fingerprint = parts.next().and_then(|text| u64::from_str_radix(text, 16).ok()).unwrap_or_default();
        Some(Self { number, date_ms, fingerprint })
    }
}

#[derive(Debug, Default)]
struct Peer {
    /// Its sets, newest first; `None` until it has identified itself.
    listed: Option<Vec<Listing>>,
    /// Quota of excused faults; `None` before the first.
    excuses: Option<Bucket>,
}

impl Peer {
    fn may_be_newer(&self) -> bool {
        let is_newer = |listing: &Listing| listing.number > RuleSet::NEWEST.number();
        self.listed.as_ref().is_none_or(|listed| listed.iter().any(is_newer))
    }
}

/// The rule sets of this node and of its connected peers.
#[derive(Debug, Default)]
pub struct PeerRules {
    /// The sets after the first that this node is ready for, newest first.
    own: std::sync::OnceLock<Vec<Listing>>,
    peers: DashMap<PeerId, Peer>,
}

impl PeerRules {
    /// Sets the rules of this node. Call it once, before the network starts.
    pub fn set_own(&self, genesis: &Genesis, rules_max: RuleSet) {
        let listing = |set: RuleSet| Listing {
            number: set.number(),
            date_ms: set.first_date_ms(genesis.network),
            fingerprint: set.with(&genesis.params).fingerprint(),
        };
        self.own.get_or_init(|| (2..=rules_max.number()).rev().filter_map(RuleSet::new).map(listing).collect());
    }

    pub(crate) fn own(&self) -> &[Listing] {
        self.own.get().map_or(&[], Vec::as_slice)
    }

    /// Returns the protocol names that this node lists.
    pub(in crate::network) fn protocols(&self, network: &str) -> Vec<StreamProtocol> {
        let name = |Listing { number, date_ms, fingerprint }: &Listing| {
            format!("{network}/rules/{number}/{date_ms}/{fingerprint:016x}")
        };
        self.own()
            .iter()
            .take(LISTED_MAX)
            .filter_map(|listing| StreamProtocol::try_from_owned(name(listing)).ok())
            .collect()
    }

    /// Returns the sets that a peer lists, newest first, if it is connected and has identified itself.
    pub(crate) fn of(&self, peer: &PeerId) -> Option<Vec<Listing>> {
        self.peers.get(peer)?.listed.clone()
    }

    /// Returns whether a peer may send messages of rules that this program does not know.
    #[must_use]
    pub(crate) fn may_be_newer(&self, peer: &PeerId) -> bool {
        self.peers.get(peer).is_some_and(|peer| peer.may_be_newer())
    }

    /// Returns whether to excuse a message that later rules might allow, and counts it against the
    /// peer's quota. Any peer can claim such rules (N-25).
    pub(crate) fn excuses(&self, peer: &PeerId, now: Instant) -> bool {
        let Some(mut peer) = self.peers.get_mut(peer).filter(|peer| peer.may_be_newer()) else { return false };
        let burst = f64::from(EXCUSES_BURST);
        peer.excuses.get_or_insert(Bucket::full(burst, now)).take(now, f64::from(EXCUSES_PER_SECOND_MAX), burst)
    }

    /// Notes a connection. The first messages of a peer can overtake identify.
    pub(in crate::network) fn connected(&self, peer: PeerId) {
        self.peers.entry(peer).or_default();
    }

    /// Notes the protocols that a peer of `network` lists.
    pub fn identified(&self, peer: PeerId, network: &str, protocols: &[StreamProtocol]) {
        let mut listed: Vec<Listing> =
            protocols.iter().filter_map(|name| Listing::parse(network, name.as_ref())).collect();
        listed.sort_unstable_by(|left, right| right.cmp(left));
        listed.dedup_by_key(|listing| listing.number);
        listed.truncate(LISTED_MAX);
        self.peers.entry(peer).or_default().listed = Some(listed);
    }

    pub(in crate::network) fn forget(&self, peer: &PeerId) {
        self.peers.remove(peer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// Regression test: a peer that listed an unknown rule set could send garbage without limit.
    #[test]
    fn a_peer_with_unknown_rules_is_excused_only_within_a_quota_n_25() {
        let (rules, peer, start) = (PeerRules::default(), PeerId::random(), Instant::now());
        let excused = |now| (0..2 * EXCUSES_BURST).map(|_| u32::from(rules.excuses(&peer, now))).sum::<u32>();
        rules.connected(peer);
        assert_eq!(excused(start), EXCUSES_BURST);
        rules.identified(peer, "/net", &[StreamProtocol::new("/net/rules/999")]);
        assert_eq!(excused(start), 0, "identify does not refill the quota");
        assert_eq!(excused(start + Duration::from_secs(1)), EXCUSES_PER_SECOND_MAX);
        rules.identified(peer, "/net", &[]);
        assert_eq!(excused(start + Duration::from_secs(60)), 0, "its rules are known");
    }
}
