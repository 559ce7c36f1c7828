//! The rule sets that peers list in identify (`SPEC.md` N-25).

use dashmap::DashSet;
use libp2p::{PeerId, StreamProtocol};

/// Number of the latest rule set that this program knows.
const RULES_KNOWN: u64 = 1;

/// Connected peers that list later rules, or have not identified themselves yet.
#[derive(Debug, Default)]
pub struct PeerRules(DashSet<PeerId>);

impl PeerRules {
    /// Returns whether a peer may send messages of rules that this program does not know.
    #[must_use]
    pub fn may_be_newer(&self, peer: &PeerId) -> bool {
        self.0.contains(peer)
    }

    /// Notes a new peer. Its first messages can overtake identify.
    pub(super) fn connected(&self, peer: PeerId) {
        self.0.insert(peer);
    }

    /// Notes the protocols that a peer of `network` lists.
    pub fn identified(&self, peer: PeerId, network: &str, protocols: &[StreamProtocol]) {
        let number = |protocol: &StreamProtocol| -> Option<u64> {
            protocol.as_ref().strip_prefix(network)?.strip_prefix("/rules/")?.split('/').next()?.parse().ok()
        };
        if protocols.iter().filter_map(number).any(|number| number > RULES_KNOWN) {
            self.0.insert(peer);
        } else {
            self.forget(&peer);
        }
    }

    pub(super) fn forget(&self, peer: &PeerId) {
        self.0.remove(peer);
    }
}
