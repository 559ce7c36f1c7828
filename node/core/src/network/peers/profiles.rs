//! The names that nodes list in identify (`SPEC.md` N-47).

use crate::config::Profile;
use dashmap::DashMap;
use libp2p::{PeerId, StreamProtocol};
use std::sync::Arc;

/// Start of the protocol name that carries a profile. The name, a tab and the contact follow.
///
/// A node ignores protocols that it does not know, whereas it would show a longer user agent as another version.
const PREFIX: &str = "/timecoin/profile/1/";

/// The profiles of this node and of its connected peers. Clones share them.
#[derive(Clone, Debug, Default)]
pub(crate) struct PeerProfiles {
    own: Option<Profile>,
    /// The identified peers, with `None` for those that list no valid profile.
    peers: Arc<DashMap<PeerId, Option<Profile>>>,
}

impl PeerProfiles {
    pub(crate) fn new(own: Option<Profile>) -> Self {
        Self { own, peers: Arc::default() }
    }

    pub(crate) const fn own(&self) -> Option<&Profile> {
        self.own.as_ref()
    }

    /// Returns the protocol name that this node lists, if it has a profile.
    pub(in crate::network) fn protocol(&self) -> Option<StreamProtocol> {
        let Profile { name, contact } = self.own.as_ref()?;
        StreamProtocol::try_from_owned(format!("{PREFIX}{name}\t{contact}")).ok()
    }

    /// Returns the claim of a peer, or `None` unless it is connected and has identified itself.
    pub(crate) fn of(&self, peer: &PeerId) -> Option<Option<Profile>> {
        self.peers.get(peer).map(|claim| claim.clone())
    }

    pub(crate) fn identified(&self, peer: PeerId, protocols: &[StreamProtocol]) {
        let parts = protocols.iter().find_map(|protocol| protocol.as_ref().strip_prefix(PREFIX)?.split_once('\t'));
        let claim = parts.map(|(name, contact)| Profile { name: name.to_owned(), contact: contact.to_owned() });
        self.peers.insert(peer, claim.and_then(Profile::checked));
    }

    pub(crate) fn forget(&self, peer: &PeerId) {
        self.peers.remove(peer);
    }
}
