//! Probes: dials that only show a validator that it can be reached (`SPEC.md` N-40).
//!
//! They use a transport of their own and a key that all nodes know. So the validator recognizes
//! them, and they disturb no connection with it.

use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::address_book::is_quic;
use crate::network::config::NetworkError;
use crate::network::transport::for_probes;
use futures::future::{poll_fn, ready};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use libp2p::core::Endpoint;
use libp2p::core::muxing::{StreamMuxerBox, StreamMuxerExt};
use libp2p::core::transport::{Boxed, DialOpts, PortUse};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport};
use std::collections::HashMap;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The Ed25519 seed of all probes. It is no secret.
const SEED: [u8; 32] = *b"timecoin reachability probe v1  ";
/// Delay of dials over QUIC, whose handshake takes several times the bytes of one over TCP.
const QUIC_DELAY: Duration = Duration::from_secs(2);

pub(in crate::network) struct Probes {
    /// The peer id that all probes have.
    pub(in crate::network) id: PeerId,
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    running: HashMap<PeerId, JoinHandle<()>>,
}

impl Probes {
    pub(super) fn new() -> Result<Self, NetworkError> {
        let key = Keypair::ed25519_from_bytes(SEED).map_err(|error| NetworkError::Setup(error.to_string()))?;
        Ok(Self { id: key.public().to_peer_id(), transport: for_probes(&key)?, running: HashMap::new() })
    }

    /// Dials the `addresses` of a peer until one answers. Returns `false` if its last probe began too recently.
    pub(super) fn start(&mut self, peer: PeerId, addresses: &[Multiaddr]) -> bool {
        self.running.retain(|_, probe| !probe.is_finished());
        if self.running.contains_key(&peer) {
            return false;
        }
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dials = FuturesUnordered::new();
        for address in addresses {
            let Ok(dial) = self.transport.dial(address.clone().with(Protocol::P2p(peer)), options) else { continue };
            let delay = if is_quic(address) { QUIC_DELAY } else { Duration::ZERO };
            dials.push(tokio::time::sleep(delay).then(|()| dial));
        }
        let probes = async move {
            let first = dials.filter_map(|dial| ready(dial.ok())).next().await;
            let Some((_, mut connection)) = first else { return };
            // The other side needs the end of the handshake, and then hangs up.
            while poll_fn(|cx| connection.poll_inbound_unpin(cx)).await.is_ok() {}
        };
        let probe = async move {
            let end = tokio::time::Instant::now() + Duration::from_millis(CONNECT_TIMEOUT_MS);
            let _ = tokio::time::timeout_at(end, probes).await;
            tokio::time::sleep_until(end).await; // a peer cannot order probes any faster
        };
        self.running.insert(peer, tokio::spawn(probe));
        true
    }
}
