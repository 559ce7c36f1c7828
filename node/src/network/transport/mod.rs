//! The TCP and QUIC transports, with DNS resolution and the limits of `SPEC.md` N-19.

mod corked;
mod listen;
mod muxer;
mod names;
mod quic;
mod unread;

pub(super) use listen::{available, check_free, listen};

use super::config::NetworkError;
use crate::bounds::CONNECT_TIMEOUT_MS;
use futures::future::Either;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::transport::timeout::TransportTimeout;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::metrics::BandwidthTransport;
use libp2p::{PeerId, Transport, noise, swarm, tcp};
use muxer::Yamux;
use names::Names;
use prometheus_client::registry::Registry;
use quic::Quic;
use std::time::Duration;

/// Time after which a connection that no protocol uses is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the transport of a node: TCP with Noise and yamux, and QUIC, both with DNS names. It
/// limits the time of a handshake and the unread bytes of a connection.
///
/// It follows changes of the system's DNS configuration. IP addresses work without one.
///
/// # Errors
/// The key cannot sign a Noise handshake.
pub fn transport(keypair: &Keypair) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    let noise = noise::Config::new(keypair).map_err(|error| NetworkError::Setup(error.to_string()))?;
    let tcp = tcp::tokio::Transport::new(tcp::Config::default().nodelay(true));
    let tcp = tcp.upgrade(Version::V1Lazy).authenticate(noise).multiplex(Yamux::default());
    let by_ip = tcp.or_transport(Quic::new(keypair)).map(|connection, _| match connection {
        Either::Left((peer, muxer)) => (peer, StreamMuxerBox::new(muxer)),
        Either::Right((peer, muxer)) => (peer, StreamMuxerBox::new(muxer)),
    });
    let by_name = Names::new(by_ip.boxed());
    Ok(TransportTimeout::new(by_name, Duration::from_millis(CONNECT_TIMEOUT_MS)).boxed())
}

/// Returns the settings of a node's swarm: tasks on tokio, and a minute for idle connections.
#[must_use]
pub fn swarm_config() -> swarm::Config {
    swarm::Config::with_tokio_executor().with_idle_connection_timeout(IDLE_TIMEOUT)
}

/// Returns [`transport`] with bandwidth metrics in `registry`.
pub(super) fn metered(
    keypair: &Keypair,
    registry: &mut Registry,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    let metered = BandwidthTransport::new(transport(keypair)?, registry);
    Ok(metered.map(|(peer, muxer), _| (peer, StreamMuxerBox::new(muxer))).boxed())
}
