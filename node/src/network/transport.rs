//! The TCP and QUIC transports, with DNS resolution and listeners.

use super::behaviour::{Behaviour, BehaviourEvent};
use super::config::{NetworkConfig, NetworkError};
use super::muxer::Yamux;
use super::quic::Quic;
use crate::bounds::CONNECT_TIMEOUT_MS;
use futures::StreamExt;
use libp2p::core::transport::{ListenerId, TransportError};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, Swarm, SwarmBuilder, dns, noise, tcp};
use prometheus_client::registry::Registry;
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;

/// Timeout for the listeners to start.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a connection that no protocol uses is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

// This is a macro because the types of libp2p's builder steps cannot be named.
macro_rules! transports {
    ($keypair:expr) => {
        SwarmBuilder::with_existing_identity($keypair)
            .with_tokio()
            .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, Yamux::default)
            .map_err(|error| NetworkError::Setup(error.to_string()))?
            .with_other_transport(Quic::new)
            .map_err(|error| NetworkError::Setup(error.to_string()))?
    };
}

macro_rules! finished {
    ($builder:expr, $behaviour:expr, $registry:expr) => {
        $builder
            .with_bandwidth_metrics($registry)
            .with_behaviour(|_| $behaviour)
            .map_err(|error| NetworkError::Setup(error.to_string()))?
            .with_swarm_config(|config| config.with_idle_connection_timeout(IDLE_TIMEOUT))
            .with_connection_timeout(Duration::from_millis(CONNECT_TIMEOUT_MS))
            .build()
    };
}

/// Builds a swarm that is not yet listening or dialling. Without a usable system DNS configuration
/// it uses a default one, so that at least IP addresses work.
pub(super) fn swarm(
    keypair: Keypair,
    behaviour: Behaviour,
    registry: &mut Registry,
) -> Result<Swarm<Behaviour>, NetworkError> {
    match transports!(keypair.clone()).with_dns() {
        Ok(builder) => Ok(finished!(builder, behaviour, registry)),
        Err(error) => {
            tracing::warn!(%error, "the system has no usable DNS configuration");
            let fallback = (dns::ResolverConfig::default(), dns::ResolverOpts::default());
            Ok(finished!(transports!(keypair).with_dns_config(fallback.0, fallback.1), behaviour, registry))
        }
    }
}

/// The result of starting the listeners.
pub(super) struct Listening {
    /// The bound addresses.
    pub(super) addresses: Vec<Multiaddr>,
    /// Other events that arrived meanwhile, for the swarm task to handle.
    pub(super) early: Vec<SwarmEvent<BehaviourEvent>>,
}

/// Listens on all addresses; returns the bound ones once each listener has at least one.
///
/// # Errors
/// [`NetworkError::Listen`] names the address that cannot be listened on.
pub(super) async fn listen(swarm: &mut Swarm<Behaviour>, config: &NetworkConfig) -> Result<Listening, NetworkError> {
    // Probe before listening: a probe of `::` also covers IPv4, and would hit our own listener.
    for address in &config.listen {
        check_free(address).map_err(|source| NetworkError::Listen { address: address.clone(), source })?;
    }
    let mut missing = HashMap::new();
    for address in &config.listen {
        let failed = |source| NetworkError::Listen { address: address.clone(), source };
        let listener = swarm.listen_on(address.clone()).map_err(|error| failed(cause(error)))?;
        missing.insert(listener, address.clone());
    }
    let mut listening = Listening { addresses: Vec::new(), early: Vec::new() };
    while !missing.is_empty() {
        let Ok(event) = tokio::time::timeout(LISTEN_TIMEOUT, swarm.select_next_some()).await else {
            return Err(no_interface(missing));
        };
        match event {
            SwarmEvent::NewListenAddr { listener_id, address } => {
                missing.remove(&listener_id);
                listening.addresses.push(address);
            }
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                let source = reason.err().unwrap_or_else(|| io::ErrorKind::NotConnected.into());
                if let Some(address) = missing.remove(&listener_id) {
                    return Err(NetworkError::Listen { address, source });
                }
            }
            event => listening.early.push(event),
        }
    }
    Ok(listening)
}

/// Returns the error for a wildcard listener that found no interface of its IP version.
fn no_interface(missing: HashMap<ListenerId, Multiaddr>) -> NetworkError {
    let address = missing.into_values().next().unwrap_or_else(Multiaddr::empty);
    let version = if matches!(address.iter().next(), Some(Protocol::Ip6(_))) { 6 } else { 4 };
    let text = format!("this machine has no IPv{version} address");
    let source = io::Error::new(io::ErrorKind::AddrNotAvailable, text);
    NetworkError::Listen { address, source }
}

fn cause(error: TransportError<io::Error>) -> io::Error {
    match error {
        TransportError::MultiaddrNotSupported(_) => {
            io::Error::new(io::ErrorKind::Unsupported, "neither a TCP nor a QUIC address")
        }
        TransportError::Other(error) => error,
    }
}

/// Checks that an address can be bound. libp2p reuses TCP ports, so two nodes could otherwise share
/// one port and each get half of the connections. For QUIC, this exposes the OS error that libp2p
/// hides.
fn check_free(address: &Multiaddr) -> io::Result<()> {
    let mut parts = address.iter();
    let ip = match parts.next() {
        Some(Protocol::Ip4(ip)) => IpAddr::V4(ip),
        Some(Protocol::Ip6(ip)) => IpAddr::V6(ip),
        _ => return Ok(()),
    };
    match parts.next() {
        Some(Protocol::Tcp(port)) if port != 0 => TcpListener::bind(SocketAddr::new(ip, port)).map(drop),
        Some(Protocol::Udp(port)) if port != 0 => UdpSocket::bind(SocketAddr::new(ip, port)).map(drop),
        _ => Ok(()),
    }
}
