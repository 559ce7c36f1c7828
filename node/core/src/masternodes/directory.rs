//! The directory of validator announcements and connected peers (`SPEC.md` N-30…N-33).

use crate::bounds::{ANNOUNCED_STRANGERS_MAX, ANNOUNCEMENT_AHEAD_MS_MAX, ANNOUNCEMENT_DISTANCE_MS_MIN};
use crate::mutex::lock;
use crate::view::{MasternodeEntry, View};
use arc_swap::ArcSwap;
use libp2p::{Multiaddr, PeerId};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::{Arc, Mutex};
use timecoin_protocol::engine::{Participation, Verdict};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::validator::{ValidatorSet, Weight};
use timecoin_protocol::wire::Announcement;

/// Peers that are connected and identified.
#[derive(Debug, Default)]
struct Ready {
    peers: BTreeSet<PeerId>,
    /// The peer last chosen for a request to any peer.
    last: Option<PeerId>,
    /// The validator last chosen for a request to any peer.
    last_validator: Option<PeerId>,
    /// Whether the next request to any peer goes to a validator.
    validators_turn: bool,
    /// Whether a peer became ready while no other was connected.
    rejoined: bool,
}

/// The directory; announcements live in [`View::masternodes`].
#[derive(Debug)]
pub struct Directory {
    view: Arc<View>,
    ready: Mutex<Ready>,
    /// Nodes of the current validators, as of the last refresh.
    nodes: Arc<ArcSwap<HashSet<PeerId>>>,
}

impl Directory {
    /// Creates an empty directory over `view`.
    #[must_use]
    pub fn new(view: Arc<View>) -> Self {
        Self::sharing(view, Arc::default())
    }

    /// Creates an empty directory that keeps the nodes of validators in `nodes`.
    pub(crate) fn sharing(view: Arc<View>, nodes: Arc<ArcSwap<HashSet<PeerId>>>) -> Self {
        Self { view, ready: Mutex::default(), nodes }
    }

    /// Returns the node's view.
    #[must_use]
    pub const fn view(&self) -> &Arc<View> {
        &self.view
    }

    /// Returns the nodes of validators of this epoch and the next one, for the network (N-19).
    #[must_use]
    pub fn nodes(&self) -> Arc<ArcSwap<HashSet<PeerId>>> {
        Arc::clone(&self.nodes)
    }

    /// Returns whether an active validator is not connected, so that its votes must be
    /// relayed (N-36).
    fn lacks_votes(&self) -> bool {
        let own = self.view.validator;
        let lacks = |member: &Participation| Some(member.key) != own && self.node_of(&member.key).is_none();
        // Until a block has been observed, assume that a validator is active.
        let takes_part = |member: &Participation| member.blocks == 0 || member.signed > 0;
        self.view.standing.load().participation.iter().any(|member| takes_part(member) && lacks(member))
    }

    /// Refreshes [`Self::nodes`] and the need for relayed votes.
    pub fn renew_nodes(&self) {
        self.view.relay_needs.set_own(self.lacks_votes());
        let state = self.view.state.load();
        let members = self.view.masternodes.iter().filter(|entry| state.is_validator(entry.key()));
        let nodes = members.map(|entry| entry.peer).collect();
        if **self.nodes.load() != nodes {
            self.nodes.store(Arc::new(nodes));
        }
    }

    /// Records that a peer is connected and identified.
    pub fn peer_ready(&self, peer: PeerId) {
        let mut ready = lock(&self.ready);
        ready.rejoined |= ready.peers.is_empty();
        ready.peers.insert(peer);
    }

    /// Returns whether this node has gone from no peers to some since the last call.
    pub(crate) fn take_rejoined(&self) -> bool {
        std::mem::take(&mut lock(&self.ready).rejoined)
    }

    /// Records that a peer's last connection has closed.
    pub fn peer_gone(&self, peer: &PeerId) {
        let peers = &mut lock(&self.ready).peers;
        if peers.remove(peer) && peers.is_empty() {
            self.view.isolations.count();
        }
    }

    /// Returns the peers that are connected and identified.
    #[must_use]
    pub fn peers(&self) -> Vec<PeerId> {
        lock(&self.ready).peers.iter().copied().collect()
    }

    /// Returns whether a peer is connected and identified.
    #[must_use]
    pub fn is_ready(&self, peer: &PeerId) -> bool {
        lock(&self.ready).peers.contains(peer)
    }

    /// Returns the connected node of a validator.
    #[must_use]
    pub fn node_of(&self, validator: &PublicKey) -> Option<PeerId> {
        let peer = self.view.masternodes.get(validator)?.peer;
        self.is_ready(&peer).then_some(peer)
    }

    /// Returns connected peers in rotation. Every second pick is a validator if one is connected,
    /// however many other peers there are.
    #[must_use]
    pub fn any(&self) -> Option<PeerId> {
        let (mut ready, nodes) = (lock(&self.ready), self.nodes.load());
        let Ready { peers, last, last_validator, validators_turn, .. } = &mut *ready;
        *validators_turn = !*validators_turn;
        let validator =
            if *validators_turn { after(peers, *last_validator, |peer| nodes.contains(peer)) } else { None };
        if validator.is_some() {
            *last_validator = validator;
            return validator;
        }
        *last = after(peers, *last, |_| true);
        *last
    }

    /// Handles a verified announcement and returns whether to forward it.
    pub fn accept(&self, announcement: &Announcement, now_ms: u64) -> Verdict {
        // An honest node signs only a valid peer id and addresses (N-30).
        let Some(entry) = entry_of(announcement) else { return Verdict::Reject };
        // A future-dated announcement would block all later ones (N-31).
        let latest_ms = now_ms.saturating_add(ANNOUNCEMENT_AHEAD_MS_MAX);
        if announcement.time_ms > latest_ms {
            return Verdict::Ignore;
        }
        let known = self.view.masternodes.get(&announcement.validator).map(|known| known.announced_ms);
        // A known one lies in the future if the own date was set back since.
        let known = known.filter(|known| *known <= latest_ms);
        // The latest wins, and the minimum interval limits forwarding to a few per second (N-32).
        if known.is_some_and(|known| announcement.time_ms < known.saturating_add(ANNOUNCEMENT_DISTANCE_MS_MIN)) {
            return Verdict::Ignore;
        }
        let is_validator = self.view.state.load().is_validator(&announcement.validator);
        // Keep a bounded number from unknown keys, which may be validators once we catch up (N-33).
        if !is_validator && known.is_none() && self.strangers() >= ANNOUNCED_STRANGERS_MAX {
            return Verdict::Ignore;
        }
        self.view.masternodes.insert(announcement.validator, entry);
        if is_validator { Verdict::Accept } else { Verdict::Ignore }
    }

    fn strangers(&self) -> usize {
        let state = self.view.state.load();
        self.view.masternodes.iter().filter(|entry| !state.is_validator(entry.key())).count()
    }

    /// Returns whether the validators whose nodes are connected are a quorum together with this
    /// node.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        let validators = &self.view.state.load().validators;
        validators.is_quorum(self.connected_weight(validators, &[]))
    }

    /// Returns the weight of this node's validator, and of those whose nodes are connected and not `excluded`.
    pub(crate) fn connected_weight(&self, validators: &ValidatorSet, excluded: &[PeerId]) -> Weight {
        let is_connected = |key: &PublicKey| self.node_of(key).is_some_and(|peer| !excluded.contains(&peer));
        let is_present = |key: &PublicKey| self.view.validator == Some(*key) || is_connected(key);
        let present = validators.members().iter().filter(|member| is_present(&member.key));
        Weight(present.map(|member| member.weight.0).fold(0, u64::saturating_add))
    }

    /// Returns the nodes of the other current validators that are not connected.
    #[must_use]
    pub fn missing(&self) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let state = self.view.state.load();
        let mut nodes: BTreeMap<PeerId, Vec<(usize, Multiaddr)>> = BTreeMap::new();
        for entry in self.view.masternodes.iter().filter(|entry| state.is_validator(entry.key())) {
            if entry.peer != self.view.peer_id && !self.is_ready(&entry.peer) {
                nodes.entry(entry.peer).or_default().extend(entry.addresses.iter().cloned().enumerate());
            }
        }
        // Interleave the addresses, since another validator may announce wrong ones for the same
        // node.
        let in_turns = |mut addresses: Vec<(usize, Multiaddr)>| {
            addresses.sort_by_key(|(place, _)| *place);
            addresses.into_iter().map(|(_, address)| address).collect()
        };
        nodes.into_iter().map(|(peer, addresses)| (peer, in_turns(addresses))).collect()
    }
}

/// Returns the first `wanted` peer after `last`, wrapping around.
fn after(peers: &BTreeSet<PeerId>, last: Option<PeerId>, wanted: impl Fn(&PeerId) -> bool) -> Option<PeerId> {
    use std::ops::Bound::{Excluded, Unbounded};
    let later = last.into_iter().flat_map(|last| peers.range((Excluded(last), Unbounded)));
    later.chain(peers).find(|peer| wanted(peer)).copied()
}

pub(super) fn entry_of(announcement: &Announcement) -> Option<MasternodeEntry> {
    if !announcement.has_valid_size() {
        return None;
    }
    let peer = PeerId::from_bytes(&announcement.peer_id).ok()?;
    let addresses: Result<Vec<Multiaddr>, _> =
        announcement.addresses.iter().map(|bytes| Multiaddr::try_from(bytes.clone())).collect();
    Some(MasternodeEntry { peer, addresses: addresses.ok()?, announced_ms: announcement.time_ms })
}
