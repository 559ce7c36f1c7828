//! The TCP and QUIC transports, with DNS resolution and the limits of `SPEC.md` N-19.

mod corked;
mod linger;
mod listen;
mod lookup;
mod muxer;
mod names;
mod quic;
mod unread;

pub(crate) use listen::check_free;
pub(super) use listen::{available, listen};
pub(super) use lookup::listed;

use super::address_book::split_peer;
use super::config::NetworkError;
use crate::bounds::CONNECT_TIMEOUT_MS;
use futures::future::{Either, ready};
use libp2p::core::ConnectedPoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::transport::timeout::TransportTimeout;
use libp2p::core::upgrade::{NegotiationError, Version};
use libp2p::identity::Keypair;
use libp2p::metrics::BandwidthTransport;
use libp2p::{PeerId, Transport, noise, swarm, tcp};
use linger::Lingering;
use muxer::Yamux;
use names::Names;
use prometheus_client::registry::Registry;
use quic::Quic;
use std::convert::Infallible;
use std::io;
use std::time::Duration;

/// Delay of the handshake on a circuit, in milliseconds, so that a direct dial wins.
const DIRECT_HEAD_START_MS: u64 = 1_000;
/// Time after which a connection that no protocol uses is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the direct transports of a node: TCP with Noise and yamux, and QUIC, both with DNS names.
/// They limit the time of a handshake and the unread bytes of a connection. A node's own swarm needs
/// [`Behaviour::transport`](super::Behaviour::transport), which adds circuits.
///
/// It follows changes of the system's DNS configuration. IP addresses work without one.
///
/// # Errors
/// The key cannot sign a Noise handshake.
pub fn transport(keypair: &Keypair) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    direct(keypair, Quic::new(keypair))
}

/// Returns [`transport`] for probes, which must not pass a firewall as part of an earlier flow (N-40).
pub(super) fn for_probes(keypair: &Keypair) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    direct(keypair, Quic::new(keypair).with_new_ports())
}

fn direct(keypair: &Keypair, quic: Quic) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true));
    let tcp = tcp.upgrade(Version::V1Lazy).authenticate(noise(keypair)?).multiplex(Yamux::default());
    let by_ip = tcp.or_transport(quic).map(|connection, _| match connection {
        Either::Left((peer, muxer)) => (peer, StreamMuxerBox::new(muxer)),
        Either::Right((peer, muxer)) => (peer, StreamMuxerBox::new(Lingering(muxer))),
    });
    let own = keypair.public().to_peer_id();
    let checked = by_ip.and_then(move |connection, endpoint| ready(check_peer(own, connection, &endpoint)));
    // Time only the handshake. If the DNS lookup counted too, a slow one would leave a distant peer no time.
    let timely = TransportTimeout::new(checked, Duration::from_millis(CONNECT_TIMEOUT_MS));
    Ok(Names::new(timely.boxed()).boxed())
}

/// Fails the dial of an address at which another node answers. The swarm checks only the first
/// connection of a dial, so such an address would keep all others from being used (N-18).
fn check_peer<M>(own: PeerId, (found, muxer): (PeerId, M), endpoint: &ConnectedPoint) -> io::Result<(PeerId, M)> {
    let wanted = if endpoint.is_dialer() { split_peer(endpoint.get_remote_address().clone()).1 } else { None };
    match wanted {
        Some(_) if found == own => Err(io::Error::other("this node itself answers there")),
        Some(wanted) if found != wanted => Err(io::Error::other(format!("the node there has the peer id {found}"))),
        _ => Ok((found, muxer)),
    }
}

/// Returns [`transport`] together with circuits through relays, whose dials start late (N-39).
pub(super) fn with_circuits(
    keypair: &Keypair,
    circuits: libp2p_relay::client::Transport,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    let head_start = Duration::from_millis(DIRECT_HEAD_START_MS);
    let late = circuits.and_then(async move |circuit, endpoint: ConnectedPoint| {
        if endpoint.is_dialer() {
            tokio::time::sleep(head_start).await;
        }
        Ok::<_, Infallible>(circuit)
    });
    let secured = late.upgrade(Version::V1Lazy).authenticate(noise(keypair)?).multiplex(Yamux::default());
    let timely = secured.timeout(head_start + Duration::from_millis(CONNECT_TIMEOUT_MS)).boxed();
    Ok(timely.or_transport(transport(keypair)?).map(|connection, _| connection.into_inner()).boxed())
}

fn noise(keypair: &Keypair) -> Result<noise::Config, NetworkError> {
    noise::Config::new(keypair).map_err(|error| NetworkError::Setup(error.to_string()))
}

/// Returns the settings of a node's swarm: tasks on tokio, and a minute for idle connections.
///
/// Each request saves a round trip if you add `.with_substream_upgrade_protocol_override(Version::V1Lazy)`, as `timed`
/// does. Your own behaviours then see an I/O error where a peer lacks their protocol.
#[must_use]
pub fn swarm_config() -> swarm::Config {
    swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT)
}

/// Returns [`swarm_config`] for a swarm with only our own behaviours. A request then leaves together with the name of
/// its protocol, instead of waiting for the peer to confirm it. A message without an answer relies on [`linger`].
pub(super) fn lazy_swarm_config() -> swarm::Config {
    swarm_config().with_substream_upgrade_protocol_override(Version::V1Lazy)
}

/// Returns whether a stream has failed because the peer lacks its protocol, as [`lazy_swarm_config`] reports that.
pub(super) fn is_unsupported(error: &io::Error) -> bool {
    matches!(error.get_ref().and_then(|cause| cause.downcast_ref()), Some(NegotiationError::Failed))
}

/// Adds bandwidth metrics in `registry` to a transport.
pub(super) fn metered(
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    registry: &mut Registry,
) -> Boxed<(PeerId, StreamMuxerBox)> {
    BandwidthTransport::new(transport, registry).map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer))).boxed()
}
