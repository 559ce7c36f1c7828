//! The output of the peer manager.

use super::LinkState;
use crate::network::Event;
use libp2p::swarm::CloseConnection;
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::{Multiaddr, PeerId};

/// A step that the behaviour takes for the peer manager.
#[derive(Debug)]
pub(in crate::network) enum Action {
    Dial(DialOpts),
    /// Close all connections with a peer.
    Disconnect(PeerId),
    Close(PeerId, CloseConnection),
    Block(PeerId),
    Unblock(PeerId),
    /// Pass a peer's penalty points to gossipsub, and whether it [shares the mesh](super::PeerManager::shares_mesh).
    Score(PeerId, u32),
    /// Replace a peer's addresses in the routing table.
    Route(PeerId, Vec<Multiaddr>),
    /// Ask the peers of the routing table for other nodes.
    Search,
    /// Find out whether an inbound peer can be dialled.
    DialBack(PeerId, Vec<Multiaddr>),
    /// Begin or cease to take relayed votes from a peer.
    Subscribe(PeerId, bool),
    Tell(PeerId, LinkState),
    /// Send this validator's announcement to a peer.
    Greet(PeerId),
    /// Send the stored announcements to a peer.
    SendAnnouncements(PeerId),
    Report(Event),
}
