//! Commands and events of the swarm task. Message bodies stay raw bytes here; the verifier threads
//! decode and check them.

use super::Permit;
use libp2p::{Multiaddr, PeerId};
use timecoin_protocol::engine::{Offence, RequestId, Verdict};
pub use timecoin_protocol::wire::RequestKind;
use timecoin_protocol::wire::Topic;

/// Identifies a gossip message awaiting its verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct GossipId(pub u64);
/// Identifies a peer's request until it is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct InboundId(pub u64);
/// Identifies an outgoing request. Chosen by the sender of the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct OutboundId(pub u64);

/// Number of bits of an [`OutboundId`] that hold the request kind.
const KIND_BITS: u32 = 3;

/// Converts an engine request id to a network id.
#[must_use]
pub const fn outbound(request: RequestId, kind: RequestKind) -> OutboundId {
    OutboundId(request.0 << KIND_BITS | kind as u64)
}

/// Converts a network id to an engine request id and its kind.
#[must_use]
pub fn request(id: OutboundId) -> (RequestId, Option<RequestKind>) {
    let number = id.0 & ((1 << KIND_BITS) - 1);
    let kind = usize::try_from(number).ok().and_then(|at| RequestKind::ALL.get(at)).copied();
    (RequestId(id.0 >> KIND_BITS), kind)
}

/// A command for the swarm. Commands never block: they are executed or fail at once.
#[derive(Clone, Debug)]
pub enum Command {
    /// Gossip a message.
    Publish(Topic, Vec<u8>),
    /// Relay other validators' encoded votes to subscribed peers (N-36).
    Relay(Vec<Vec<u8>>),
    /// Forward or drop a gossip message. `Reject` also lowers the sender's score.
    Verdict(GossipId, Verdict),
    /// Ask a peer; ends with [`Event::Response`] or [`Event::RequestFailed`].
    Request {
        /// Id of the request.
        id: OutboundId,
        /// The peer to ask.
        peer: PeerId,
        /// The kind of request.
        kind: RequestKind,
        /// The encoded request.
        body: Vec<u8>,
    },
    /// Answer a peer's request.
    Respond(InboundId, Vec<u8>),
    /// Leave a peer's request without an answer.
    Refuse(InboundId),
    /// Penalize a peer. Enough penalties cause a temporary ban.
    Penalize(PeerId, Offence),
    /// Connect to a peer at these addresses, unless connected already.
    Dial(PeerId, Vec<Multiaddr>),
    /// Disconnect and refuse this peer until [`Command::Unban`].
    Ban(PeerId),
    /// Forget a ban and all penalties.
    Unban(PeerId),
}

/// The reason an outgoing request failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestFailure {
    /// Not connected, and could not connect.
    Unreachable,
    /// No answer in time.
    Timeout,
    /// The peer does not speak the protocol, refused, or the connection broke.
    Refused,
    /// Too many requests in flight to this peer.
    Busy,
}

/// An event reported by the swarm.
#[derive(Debug)]
pub enum Event {
    /// A gossiped message, not yet forwarded: a [`Command::Verdict`] must follow.
    Gossip {
        /// Id to pass with the verdict.
        id: GossipId,
        /// The peer that delivered it, which may not be its author.
        peer: PeerId,
        /// Topic.
        topic: Topic,
        /// Content.
        bytes: Vec<u8>,
    },
    /// A bundle of votes. It is not forwarded, so no verdict follows.
    Votes {
        /// The peer that delivered it.
        peer: PeerId,
        /// Content.
        bytes: Vec<u8>,
        /// The peer's share of the queue, held until the votes are verified.
        room: Permit,
    },
    /// A request from a peer; [`Command::Respond`] or [`Command::Refuse`] must follow.
    Request {
        /// Id to pass with the response.
        id: InboundId,
        /// The requesting peer.
        peer: PeerId,
        /// The kind of request.
        kind: RequestKind,
        /// The encoded request.
        body: Vec<u8>,
    },
    /// The response to an outgoing request.
    Response {
        /// Id of the request.
        id: OutboundId,
        /// The responding peer.
        peer: PeerId,
        /// The encoded answer.
        body: Vec<u8>,
    },
    /// An outgoing request failed.
    RequestFailed {
        /// Id of the request.
        id: OutboundId,
        /// The reason.
        failure: RequestFailure,
    },
    /// A peer of this network is connected and identified (same genesis).
    PeerReady(PeerId),
    /// The last connection with a peer is gone.
    PeerGone(PeerId),
    /// This node is listening on a new address.
    Listening(Multiaddr),
}

/// One connected peer, for RPC.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct PeerInfo {
    /// Peer id in base58.
    pub peer_id: String,
    /// Address of the connection.
    pub address: String,
    /// Whether the peer connected to us.
    pub inbound: bool,
    /// The peer's user agent.
    pub agent: String,
    /// Round-trip time of the last ping, in microseconds.
    pub ping_us: Option<u64>,
    /// Time of connection, in seconds since 1970 UTC.
    pub connected_at: u64,
    /// Sum of penalties that have not decayed yet.
    pub penalty: u32,
}
