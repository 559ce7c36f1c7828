//! The newcomer's side: a swarm with a throwaway key, which asks one peer. A name that lists several gets a swarm for each.

use super::{DESCRIPTION_PIECE_BYTES, DESCRIPTION_PIECE_MS_MAX, Descriptions, Piece};
use crate::bounds::{CONNECT_TIMEOUT_MS, DESCRIPTION_BYTES_MAX, PIECE_INTERVAL_MS};
use crate::network::names::DESCRIPTION;
use crate::network::peers::dial_errors;
use crate::network::transport;
use futures::StreamExt;
use futures::future::join_all;
use libp2p::identity::Keypair;
use libp2p::request_response::{Config, Event, Message, OutboundFailure, OutboundRequestId, ProtocolSupport};
use libp2p::swarm::{DialError, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use std::collections::{BTreeSet, HashMap};
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// Time limit for a whole description from a near peer, in milliseconds.
const DESCRIPTION_MS_MAX: u64 = 20_000;
/// Delay before a piece is requested again.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Words of the errors with which a handshake ends when a node is at one of its limits (N-19). libp2p passes on only texts.
const REFUSALS: [&str; 6] = ["reset", "broken pipe", "end of file", "closed", "aborted", "negotiation failed"];
/// Words of the errors with which a handshake ends when it takes too long.
const HANDSHAKE_TIMEOUTS: [&str; 2] = ["Timeout has been reached", "remote timed out"];

/// The reason why a peer has not delivered a description.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum FetchError {
    #[error("cannot connect to it as a peer: {0}")]
    Unreachable(String),
    #[error("it offers no description; it runs an earlier release, or is not a TimeCoin node")]
    Unsupported,
    #[error("it hangs up ({0}); it may be full, or accept only its reserved peers")]
    Refused(String),
    #[error("it stayed silent for {} s; it may be overloaded", DESCRIPTION_PIECE_MS_MAX / 1_000)]
    Silent,
    #[error("its description did not arrive within {} s", DESCRIPTION_MS_MAX / 1_000)]
    Slow,
    #[error("its description is above the limit of {} MiB", DESCRIPTION_BYTES_MAX >> 20)]
    TooLong,
    #[error("its answer is malformed")]
    Malformed,
}

impl FetchError {
    /// Returns whether a crowd at the peer could be the cause, so that another try may succeed.
    pub fn may_pass(&self) -> bool {
        let is_timeout = |reason: &str| HANDSHAKE_TIMEOUTS.iter().any(|words| reason.contains(words));
        matches!(self, Self::Refused(_) | Self::Silent)
            || matches!(self, Self::Unreachable(reason) if is_timeout(reason))
    }
}

impl From<DialError> for FetchError {
    fn from(error: DialError) -> Self {
        let reason = dial_errors::reasons(&error, &[]).pop().map_or_else(|| error.to_string(), |(_, reason)| reason);
        // The user sees this reason, and a QUIC peer can put any text into it. So strip control characters.
        let reason = reason.replace(|letter: char| !letter.is_ascii_graphic(), " ");
        // Match whole words only: other errors may quote a host name that happens to contain "reset" or "closed".
        let words = format!(" {} ", reason.to_lowercase().trim_end_matches('.'));
        let is_refusal = REFUSALS.iter().any(|refusal| words.contains(&format!(" {refusal} ")));
        if is_refusal { Self::Refused(reason) } else { Self::Unreachable(reason) }
    }
}

/// A peer and the encoded description that it has sent, or the reason why there is none.
pub type Outcome = Result<(PeerId, Vec<u8>), FetchError>;

/// Asks the peer at `address`, or all that a `/dnsaddr` name lists, since any of those may be dead or on an earlier
/// network. Returns each outcome with its peer's address.
pub async fn fetch_descriptions(address: &Multiaddr) -> Vec<(Multiaddr, Outcome)> {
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
    // A request that times out is repeated from its start, so a short timeout could keep a slow piece from ever
    // arriving. Make it long; `piece_time` and `whole_time` below limit the fetch.
    let config = Config::default().with_request_timeout(Duration::from_millis(DESCRIPTION_MS_MAX));
    let behaviour = Descriptions::new([(DESCRIPTION, ProtocolSupport::Outbound)], config);
    let mut swarm = Swarm::new(transport, behaviour, key.public().to_peer_id(), transport::lazy_swarm_config());
    let dialled_at = Instant::now();
    let peer = connect(&mut swarm, address).await?;
    // Extend the time limits for a distant peer in proportion to how long the handshake took. A handshake takes about
    // two round trips, and fetching the first piece over a new TCP connection takes about three.
    let handshake = dialled_at.elapsed().min(Duration::from_millis(CONNECT_TIMEOUT_MS));
    let piece_time = Duration::from_millis(DESCRIPTION_PIECE_MS_MAX) + 2 * handshake;
    let whole_time = Duration::from_millis(DESCRIPTION_MS_MAX) + 10 * handshake;
    let mut source = Source {
        swarm,
        address: address.clone(),
        peer,
        wanted: BTreeSet::from([0]),
        asked: HashMap::new(),
        asked_max: 1,
        ask_at: dialled_at,
        has_hung_up: false,
    };
    let whole = timeout(whole_time, source.whole(piece_time)).await;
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
    /// Offsets of the pieces that are still to be requested.
    wanted: BTreeSet<usize>,
    /// Offsets of the pieces in flight.
    asked: HashMap<OutboundRequestId, usize>,
    /// Limit of `asked`. It doubles in each round trip, like the window of the new connection.
    asked_max: usize,
    /// Earliest time of the next request.
    ask_at: Instant,
    has_hung_up: bool,
}

impl Source {
    async fn whole(&mut self, piece_time: Duration) -> Result<Vec<u8>, FetchError> {
        let mut whole = Vec::new();
        while !self.wanted.is_empty() || !self.asked.is_empty() {
            let piece = timeout(piece_time, self.piece()).await;
            let silence = |_| {
                if self.has_hung_up { FetchError::Refused("before its answer".to_owned()) } else { FetchError::Silent }
            };
            let (offset, Piece { total, bytes }) = piece.map_err(silence)??;
            if total > DESCRIPTION_BYTES_MAX {
                return Err(FetchError::TooLong);
            }
            if offset == 0 {
                whole = vec![0; total];
                self.wanted.extend((0..total).step_by(DESCRIPTION_PIECE_BYTES).skip(1));
            }
            let end = whole.len().min(offset + DESCRIPTION_PIECE_BYTES);
            let place = whole.get_mut(offset..end).filter(|place| place.len() == bytes.len());
            place.ok_or(FetchError::Malformed)?.copy_from_slice(&bytes);
        }
        Ok(whole)
    }

    /// Requests pieces until one arrives, dialling again if the peer has hung up. Returns it with its offset.
    async fn piece(&mut self) -> Result<(usize, Piece), FetchError> {
        loop {
            let may_ask = !self.wanted.is_empty() && self.asked.len() < self.asked_max;
            let event = tokio::select! {
                event = self.swarm.select_next_some() => event,
                () = sleep_until(self.ask_at), if may_ask => {
                    self.ask();
                    continue;
                }
            };
            self.has_hung_up |= matches!(event, SwarmEvent::ConnectionClosed { .. });
            let SwarmEvent::Behaviour(event) = event else { continue };
            match event {
                Event::Message { message: Message::Response { request_id, response }, .. } => {
                    self.asked_max += 1;
                    return Ok((self.asked.remove(&request_id).ok_or(FetchError::Malformed)?, response));
                }
                Event::OutboundFailure { request_id, error, .. } => self.on_failure(request_id, error)?,
                _ => {}
            }
        }
    }

    fn ask(&mut self) {
        let Some(offset) = self.wanted.pop_first() else { return };
        let id = self.swarm.behaviour_mut().send_request_with_addresses(&self.peer, offset, vec![self.address.clone()]);
        self.asked.insert(id, offset);
        self.ask_at = Instant::now() + Duration::from_millis(PIECE_INTERVAL_MS);
    }

    fn on_failure(&mut self, id: OutboundRequestId, failure: OutboundFailure) -> Result<(), FetchError> {
        match failure {
            OutboundFailure::Io(error) if transport::is_unsupported(&error) => return Err(FetchError::Unsupported),
            OutboundFailure::Io(error) if error.kind() == ErrorKind::InvalidData => return Err(FetchError::Malformed),
            _ => {}
        }
        self.wanted.extend(self.asked.remove(&id));
        self.asked_max = self.asked.len().max(1);
        if self.asked.is_empty() {
            self.ask_at = Instant::now() + RETRY_DELAY;
        }
        Ok(())
    }
}
