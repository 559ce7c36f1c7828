//! The peers whose votes a full queue has dropped (`SPEC.md` P-10).

use crate::bounds::PEER_TAGS_MAX;
use crate::mutex::lock;
use libp2p::PeerId;
use std::collections::HashSet;
use std::sync::{Arc, Mutex};

/// The senders of dropped votes. A plain count would not do, since any stranger can overflow its own quota.
/// Clones share the set.
#[derive(Clone, Debug, Default)]
pub(crate) struct DroppedVotes(Arc<Mutex<HashSet<PeerId>>>);

impl DroppedVotes {
    pub(crate) fn note(&self, peer: PeerId) {
        let mut peers = lock(&self.0);
        if peers.len() < PEER_TAGS_MAX {
            peers.insert(peer);
        }
    }

    /// Returns the senders since the last call.
    pub(crate) fn take(&self) -> HashSet<PeerId> {
        std::mem::take(&mut lock(&self.0))
    }
}
