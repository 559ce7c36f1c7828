//! The newcomer's side: a swarm with a throwaway key, which asks one peer. A name that lists several gets a swarm for each.

use super::{Descriptions, Piece, descriptions};
use crate::bounds::{DESCRIPTION_BYTES_MAX, DESCRIPTION_MS_MAX, DESCRIPTION_PIECE_BYTES, DESCRIPTION_PIECE_MS_MAX};
use crate::network::peers::dial_errors;
use crate::network::{swarm_config, transport};
use futures::StreamExt;
use futures::future::join_all;
use libp2p::identity::Keypair;
use libp2p::request_response::{Event, Message, OutboundFailure, ProtocolSupport};
use libp2p::swarm::{DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Delay before a piece is requested again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The reason why a peer has not delivered a description.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    #[error("cannot connect to it as a peer: {0}")]
    Unreachable(String),
    #[error("it offers no description; it runs an earlier release, or is not a TimeCoin node")]
    Unsupported,
    #[error(
        "it stayed silent or hung up for {} s; it may be overloaded, or accept only its reserved peers",
        DESCRIPTION_PIECE_MS_MAX / 1_000
    )]
    Silent,
    #[error("its description did not arrive within {} s", DESCRIPTION_MS_MAX / 1_000)]
    Slow,
    #[error("its description is above the limit of {} MiB", DESCRIPTION_BYTES_MAX >> 20)]
    TooLong,
    #[error("its answer is malformed")]
    Malformed,
}

impl From<DialError> for FetchError {
    fn from(error: DialError) -> Self {
        let reason = dial_errors::reasons(&error, &[]).pop().map_or_else(|| error.to_string(), |(_, reason)| reason);
        // A QUIC peer chooses the text with which it closes.
        Self::Unreachable(reason.replace(|letter: char| !letter.is_ascii_graphic(), " "))
    }
}

/// A peer and the encoded description that it has sent, or the reason why there is none.
pub(crate) type Outcome = Result<(PeerId, Vec<u8>), FetchError>;

/// Asks the peer at `address`, or all that a `/dnsaddr` name lists, since any of those may be dead or on an earlier
/// network. Returns each outcome with its peer's address.
pub(crate) async fn fetch_descriptions(address: &Multiaddr) -> Vec<(Multiaddr, Outcome)> {
    let ask = async |address: Multiaddr| {
        let outcome = Box::pin(fetch_description(&address)).await;
        (address, outcome)
    };
    match transport::listed(address).await {
        Ok(listed) => join_all(listed.into_iter().map(ask)).await,
        Err(reason) => vec![(address.clone(), Err(FetchError::Unreachable(reason)))],
    }
}

async fn fetch_description(address: &Multiaddr) -> Outcome {
    let key = Keypair::generate_ed25519();
    let transport = transport(&key).map_err(|error| FetchError::Unreachable(error.to_string()))?;
    let behaviour = descriptions(ProtocolSupport::Outbound);
    let mut swarm = Swarm::new(transport, behaviour, key.public().to_peer_id(), swarm_config());
    let peer = connect(&mut swarm, address).await?;
    let mut source = Source { swarm, address: address.clone(), peer };
    let whole = timeout(Duration::from_millis(DESCRIPTION_MS_MAX), source.whole()).await;
    Ok((peer, whole.map_err(|_| FetchError::Slow)??))
}

/// Dials a peer. The transport limits the time.
async fn connect(swarm: &mut Swarm<Descriptions>, address: &Multiaddr) -> Result<PeerId, DialError> {
    swarm.dial(address.clone())?;
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::ConnectionEstablished { peer_id, .. } => return Ok(peer_id),
            SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error),
            _ => {}
        }
    }
}

/// A peer that has answered a dial.
struct Source {
    swarm: Swarm<Descriptions>,
    address: Multiaddr,
    peer: PeerId,
}

impl Source {
    async fn whole(&mut self) -> Result<Vec<u8>, FetchError> {
        let mut whole = Vec::new();
        loop {
            let piece = timeout(Duration::from_millis(DESCRIPTION_PIECE_MS_MAX), self.piece(whole.len())).await;
            let Piece { total, bytes } = piece.map_err(|_| FetchError::Silent)??;
            if total > DESCRIPTION_BYTES_MAX {
                return Err(FetchError::TooLong);
            }
            if bytes.len() != total.saturating_sub(whole.len()).min(DESCRIPTION_PIECE_BYTES) {
                return Err(FetchError::Malformed);
            }
            whole.extend(bytes);
            if whole.len() >= total {
                return Ok(whole);
            }
        }
    }

    /// Requests a piece until it arrives, dialling again if the peer has hung up.
    async fn piece(&mut self, offset: usize) -> Result<Piece, FetchError> {
        loop {
            self.swarm.behaviour_mut().send_request_with_addresses(&self.peer, offset, vec![self.address.clone()]);
            match self.response().await {
                Ok(piece) => return Ok(piece),
                Err(OutboundFailure::UnsupportedProtocols) => return Err(FetchError::Unsupported),
                Err(OutboundFailure::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                    return Err(FetchError::Malformed);
                }
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn response(&mut self) -> Result<Piece, OutboundFailure> {
        loop {
            let SwarmEvent::Behaviour(event) = self.swarm.select_next_some().await else { continue };
            match event {
                Event::Message { message: Message::Response { response, .. }, .. } => return Ok(response),
                Event::OutboundFailure { error, .. } => return Err(error),
                _ => {}
            }
        }
    }
}
