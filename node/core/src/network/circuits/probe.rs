//! Probes: dials that only show a validator that it can be reached (`SPEC.md` N-40).

use crate::bounds::CONNECT_TIMEOUT_MS;
use crate::network::config::NetworkError;
use crate::network::dial_back::Prober;
use futures::future::poll_fn;
use libp2p::core::muxing::StreamMuxerExt;
use libp2p::{Multiaddr, PeerId};
use std::collections::HashMap;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The Ed25519 seed of all probes. It is no secret.
const SEED: [u8; 32] = *b"timecoin reachability probe v1  ";

pub(in crate::network) struct Probes {
    pub(in crate::network) prober: Prober,
    running: HashMap<PeerId, JoinHandle<()>>,
}

impl Probes {
    pub(super) fn new() -> Result<Self, NetworkError> {
        Ok(Self { prober: Prober::new(SEED)?, running: HashMap::new() })
    }

    /// Dials the `addresses` of a peer until one answers. Returns `false` if its last probe began too recently.
    pub(super) fn start(&mut self, peer: PeerId, addresses: &[Multiaddr]) -> bool {
        self.running.retain(|_, probe| !probe.is_finished());
        if self.running.contains_key(&peer) {
            return false;
        }
        let dial = self.prober.dial(peer, addresses);
        let probes = async move {
            let Some(mut connection) = dial.await else { return };
            // The validator counts the probe only once it has finished its own side of the handshake, which may be
            // after we have finished ours. So keep the connection open until the validator closes it.
            while poll_fn(|cx| connection.poll_inbound_unpin(cx)).await.is_ok() {}
        };
        let probe = async move {
            let end = tokio::time::Instant::now() + Duration::from_millis(CONNECT_TIMEOUT_MS);
            let _ = tokio::time::timeout_at(end, probes).await;
            // Stay in `running` until the timeout, so that a peer cannot trigger rapid probes with new addresses.
            tokio::time::sleep_until(end).await;
        };
        self.running.insert(peer, tokio::spawn(probe));
        true
    }
}
