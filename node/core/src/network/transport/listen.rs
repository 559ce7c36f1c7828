//! Starts listeners, and explains why one cannot start.

use crate::network::NetworkError;
use futures::StreamExt;
use libp2p::core::transport::{ListenerId, TransportError};
use libp2p::multiaddr::Protocol;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, Swarm};
use std::collections::HashMap;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener, UdpSocket};
use std::time::Duration;
use tokio::time::timeout;

/// Timeout for the listeners to start.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time without a new address after which all interfaces are taken to be known.
const QUIET: Duration = Duration::from_millis(5);

/// Listens on all addresses; returns the bound ones once each listener has at least one.
///
/// # Errors
/// [`NetworkError::Listen`] names the address that cannot be listened on.
pub(in crate::network) async fn listen(
    swarm: &mut Swarm<impl NetworkBehaviour>,
    addresses: &[Multiaddr],
) -> Result<Vec<Multiaddr>, NetworkError> {
    // Test that all ports are free before listening on any. Binding `::` for the test also binds the IPv4 port, so it
    // would fail if we were already listening there ourselves.
    check_free(addresses)?;
    let mut missing = HashMap::new();
    for address in addresses {
        let failed = |source| NetworkError::Listen { address: address.clone(), source };
        let listener = swarm.listen_on(address.clone()).map_err(|error| failed(cause(error)))?;
        missing.insert(listener, address.clone());
    }
    let required: Vec<ListenerId> = missing.keys().copied().collect();
    let mut bound = Vec::new();
    while !missing.is_empty() {
        let Ok(event) = timeout(LISTEN_TIMEOUT, swarm.select_next_some()).await else {
            return Err(no_interface(missing));
        };
        match event {
            SwarmEvent::NewListenAddr { listener_id, address } if required.contains(&listener_id) => {
                missing.remove(&listener_id);
                bound.push(address);
            }
            SwarmEvent::ListenerClosed { listener_id, reason, .. } => {
                let source = reason.err().unwrap_or_else(|| io::ErrorKind::NotConnected.into());
                if let Some(address) = missing.remove(&listener_id) {
                    return Err(NetworkError::Listen { address, source });
                }
            }
            _ => {}
        }
    }
    // A wildcard listener reports its interfaces one by one. Wait briefly for the rest, so that the startup banner can
    // show the best address instead of the first.
    let further = async { while timeout(QUIET, swarm.select_next_some()).await.is_ok() {} };
    let _ = timeout(10 * QUIET, further).await;
    Ok(bound)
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

/// Checks that the addresses can be bound. libp2p reuses TCP ports, so two nodes could otherwise share
/// one port and each get half of the connections. For QUIC, this exposes the OS error that libp2p
/// hides.
pub(crate) fn check_free(addresses: &[Multiaddr]) -> Result<(), NetworkError> {
    let check =
        |address: &Multiaddr| bind(address).map_err(|source| NetworkError::Listen { address: address.clone(), source });
    addresses.iter().try_for_each(check)
}

/// Returns the optional addresses that can be bound. Call it before listening on any address.
pub(in crate::network) fn available(addresses: &[Multiaddr]) -> impl Iterator<Item = &Multiaddr> {
    addresses.iter().filter(|address| {
        bind(address).inspect_err(|error| tracing::debug!(%address, %error, "not listening there")).is_ok()
    })
}

fn bind(address: &Multiaddr) -> io::Result<()> {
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
