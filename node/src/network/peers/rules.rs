//! The rule sets that nodes list in identify (`SPEC.md` N-25, U-4).

use dashmap::DashMap;
use libp2p::{PeerId, StreamProtocol};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::rules::RuleSet;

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
        // The number alone says that the rules are unknown, whatever later programs append.
        let date_ms = parts.next().and_then(|text| text.parse().ok()).unwrap_or_default();
        let fingerprint = parts.next().and_then(|text| u64::from_str_radix(text, 16).ok()).unwrap_or_default();
        Some(Self { number, date_ms, fingerprint })
    }
}

/// The rule sets of this node and of its connected peers.
#[derive(Debug, Default)]
pub struct PeerRules {
    /// The sets after the first that this node is ready for, newest first.
    own: std::sync::OnceLock<Vec<Listing>>,
    /// The sets of each peer, newest first; `None` until it has identified itself.
    peers: DashMap<PeerId, Option<Vec<Listing>>>,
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

    /// Returns the sets that a connected peer lists, newest first.
    pub(crate) fn of(&self, peer: &PeerId) -> Vec<Listing> {
        self.peers.get(peer).and_then(|listed| listed.clone()).unwrap_or_default()
    }

    /// Returns whether a peer may send messages of rules that this program does not know.
    #[must_use]
    pub fn may_be_newer(&self, peer: &PeerId) -> bool {
        let is_newer = |listing: &Listing| listing.number > RuleSet::NEWEST.number();
        self.peers.get(peer).is_some_and(|listed| listed.as_ref().is_none_or(|listed| listed.iter().any(is_newer)))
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
        self.peers.insert(peer, Some(listed));
    }

    pub(in crate::network) fn forget(&self, peer: &PeerId) {
        self.peers.remove(peer);
    }
}
