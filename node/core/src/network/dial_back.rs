//! Dials that only find out whether a peer can be reached (`SPEC.md` N-18, N-40).
//!
//! They use a transport of their own and a key that all nodes know. So the peer recognizes them, and they disturb no
//! connection with it.

use super::address_book::is_quic;
use super::config::NetworkError;
use super::transport::for_probes;
use crate::platform::Visitor;
use futures::future::ready;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, PortUse};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::task::JoinSet;

/// The Ed25519 seed of dial-backs. It is not that of probes, which a validator takes as proof that all can reach it.
const SEED: [u8; 32] = *b"timecoin routing dial-back v1   ";
/// Head start of dials over TCP, whose handshake takes a fraction of the bytes of one over QUIC.
const QUIC_DELAY: Duration = Duration::from_secs(2);

/// A transport with a key that is no secret.
pub(super) struct Prober {
    pub(super) id: PeerId,
    transport: Boxed<(PeerId, StreamMuxerBox)>,
}

impl Prober {
    pub(super) fn new(seed: [u8; 32]) -> Result<Self, NetworkError> {
        let key = Keypair::ed25519_from_bytes(seed).map_err(|error| NetworkError::Setup(error.to_string()))?;
        Ok(Self { id: key.public().to_peer_id(), transport: for_probes(&key)? })
    }

    /// Dials the `addresses` of a peer, and returns the first connection. The transport limits the time.
    pub(super) fn dial(
        &mut self,
        peer: PeerId,
        addresses: &[Multiaddr],
    ) -> impl Future<Output = Option<StreamMuxerBox>> + use<> {
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let has_tcp = !addresses.iter().all(is_quic);
        let dials = FuturesUnordered::new();
        for address in addresses {
            let Ok(dial) = self.transport.dial(address.clone().with(Protocol::P2p(peer)), options) else { continue };
            let delay = if has_tcp && is_quic(address) { QUIC_DELAY } else { Duration::ZERO };
            dials.push(tokio::time::sleep(delay).then(|()| dial));
        }
        async move { dials.filter_map(|dial| ready(dial.ok())).next().await.map(|(_, connection)| connection) }
    }
}

/// The dial-backs of inbound peers that are under way.
pub(super) struct DialBacks {
    pub(super) prober: Prober,
    running: JoinSet<(PeerId, bool)>,
}

impl DialBacks {
    pub(super) fn new() -> Result<Self, NetworkError> {
        Ok(Self { prober: Prober::new(SEED)?, running: JoinSet::new() })
    }

    pub(super) fn start(&mut self, peer: PeerId, addresses: &[Multiaddr]) {
        // Any inbound peer can cause a dial-back, and must not use up the file descriptors that the databases need. So
        // when few are left, dial no address, which counts as "not reached".
        let addresses = if Visitor::Peer.has_capacity() { addresses } else { &[] };
        self.running.spawn(self.prober.dial(peer, addresses).map(move |connection| (peer, connection.is_some())));
    }

    /// Returns the peer of a dial-back that has ended, and whether it was reached.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Option<(PeerId, bool)> {
        if let Poll::Ready(Some(Ok(outcome))) = self.running.poll_join_next(cx) { Some(outcome) } else { None }
    }
}
