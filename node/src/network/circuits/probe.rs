//! Probes: dials that only show a validator that it can be reached (`SPEC.md` N-40).
//!
//! They use a transport of their own and a key that all nodes know. So the validator recognizes
//! them, and they disturb no connection with it.

use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::config::NetworkError;
use crate::network::transport::transport;
use futures::future::poll_fn;
use libp2p::core::Endpoint;
use libp2p::core::muxing::{StreamMuxerBox, StreamMuxerExt};
use libp2p::core::transport::{Boxed, DialOpts, PortUse};
use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId, Transport};
use std::collections::HashMap;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The Ed25519 seed of all probes. It is no secret.
const SEED: [u8; 32] = *b"timecoin reachability probe v1  ";

pub(in crate::network) struct Probes {
    /// The peer id that all probes have.
    pub(in crate::network) id: PeerId,
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    running: HashMap<PeerId, JoinHandle<()>>,
}

impl Probes {
    pub(super) fn new() -> Result<Self, NetworkError> {
        let key = Keypair::ed25519_from_bytes(SEED).map_err(|error| NetworkError::Setup(error.to_string()))?;
        Ok(Self { id: key.public().to_peer_id(), transport: transport(&key)?, running: HashMap::new() })
    }

    /// Dials all `addresses` of a peer. Returns `false` if its last probe began too recently.
    pub(super) fn start(&mut self, peer: PeerId, addresses: &[Multiaddr]) -> bool {
        self.running.retain(|_, probe| !probe.is_finished());
        if self.running.contains_key(&peer) {
            return false;
        }
        let options = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };
        let dials = addresses.iter().filter_map(|address| self.transport.dial(address.clone(), options).ok());
        let probes = futures::future::join_all(dials.map(async |dial| {
            let Ok((_, mut connection)) = dial.await else { return };
            // The other side needs the end of the handshake, and then hangs up.
            while poll_fn(|cx| connection.poll_inbound_unpin(cx)).await.is_ok() {}
        }));
        let probe = async move {
            let end = tokio::time::Instant::now() + Duration::from_millis(CONNECT_TIMEOUT_MS);
            let _ = tokio::time::timeout_at(end, probes).await;
            tokio::time::sleep_until(end).await; // a peer cannot order probes any faster
        };
        self.running.insert(peer, tokio::spawn(probe));
        true
    }
}
