//! The transport that resolves DNS names, and dials their addresses.
//!
//! libp2p's DNS transport reads the system's configuration once, and its errors do not tell a failed
//! lookup from a failed connection. So it only does the lookups here, and is replaced every few seconds.

use crate::bounds::{ADDRESSES_PER_PEER_MAX, CONNECT_TIMEOUT_MS};
use crate::failure::root_cause;
use crate::mutex::lock;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use libp2p::core::Endpoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::dummy::DummyTransport;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, PortUse, TransportError, TransportEvent};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, Transport, dns};
use rand::seq::SliceRandom;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Age at which the system's DNS configuration and hosts file are read again.
const RESOLVER_AGE_MAX: Duration = Duration::from_secs(5);
/// Timeout of a lookup. It ends before that of the dial, whose error would not name DNS.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(CONNECT_TIMEOUT_MS * 4 / 5);
/// Time after which the next address of a name is dialled as well.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(500);
/// Maximum number of addresses behind a `/dnsaddr` name. libp2p reads 16 records, each of which may be another name.
const LISTED_ADDRESSES_MAX: usize = 32;
/// The options of a dial that only looks a name up. They have no effect.
const OPTIONS: DialOpts = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };

type Connection = (PeerId, StreamMuxerBox);
type ByIp = Arc<Mutex<Boxed<Connection>>>;

/// A transport for IP addresses, extended by names.
pub(super) struct Names {
    by_ip: ByIp,
    resolver: Arc<tokio::sync::Mutex<Option<Resolver>>>,
}

/// The system's DNS configuration at one time. It asks two servers at once.
struct Resolver {
    /// Refuses every resolved address, and so returns them all in its error.
    lookups: dns::tokio::Transport<DummyTransport<()>>,
    has_servers: bool,
    read_at: Instant,
}

impl Resolver {
    /// Reads the configuration, which blocks. Without one, only the hosts file is used.
    fn read() -> Self {
        let system = dns::tokio::Transport::system(DummyTransport::new());
        let has_servers = system.is_ok();
        let lookups = system.unwrap_or_else(|error| {
            tracing::debug!(%error, "the system has no usable DNS configuration");
            let (config, options) = (dns::ResolverConfig::default(), dns::ResolverOpts::default());
            dns::tokio::Transport::custom(DummyTransport::new(), config, options)
        });
        Self { lookups, has_servers, read_at: Instant::now() }
    }
}

/// Returns the IP addresses behind an address with a name, or the reason why there are none.
async fn resolve(
    resolver: &tokio::sync::Mutex<Option<Resolver>>,
    address: Multiaddr,
) -> Result<Vec<Multiaddr>, String> {
    let is_list = matches!(address.iter().next(), Some(Protocol::Dnsaddr(_)));
    // The lock lets only one dial at a time use a blocking thread.
    let mut slot = resolver.lock().await;
    let current = match slot.take().filter(|resolver| resolver.read_at.elapsed() < RESOLVER_AGE_MAX) {
        Some(current) => current,
        None => tokio::task::spawn_blocking(Resolver::read).await.map_err(|error| error.to_string())?,
    };
    let Resolver { lookups, has_servers, .. } = slot.insert(current);
    let has_servers = *has_servers;
    let lookup = lookups.dial(address, OPTIONS).map_err(|error| error.to_string())?;
    drop(slot);

    let outcomes = match lookup.await {
        Err(dns::Error::Dial(outcomes)) => outcomes,
        _ => Vec::new(), // no TXT record matches
    };
    let mut found = Vec::new();
    let mut failure = None;
    for outcome in outcomes {
        match outcome {
            dns::Error::MultiaddrNotSupported(resolved) => found.push(resolved),
            dns::Error::ResolveError(error) => failure = Some(error),
            _ => {}
        }
    }
    if is_list {
        found.shuffle(&mut rand::rng()); // spreads nodes over the listed peers, and each try begins with others
    }
    found.truncate(if is_list { LISTED_ADDRESSES_MAX } else { ADDRESSES_PER_PEER_MAX });
    match failure {
        _ if !found.is_empty() => Ok(found),
        _ if !has_servers => Err("the system names no DNS server; check /etc/resolv.conf".to_owned()),
        Some(error) if !error.is_no_records_found() => Err(root_cause(&error)),
        _ if is_list => Err("it has no matching _dnsaddr TXT record; check the name and the peer id".to_owned()),
        _ => Err("the name is unknown, or has no address of this IP version; check its spelling".to_owned()),
    }
}

/// Like [`resolve`], with a time limit, and with `name` in the error.
async fn look_up(
    resolver: &tokio::sync::Mutex<Option<Resolver>>,
    name: &str,
    address: Multiaddr,
) -> Result<Vec<Multiaddr>, String> {
    let found = timeout(LOOKUP_TIMEOUT, resolve(resolver, address)).await;
    let found = found.unwrap_or_else(|_| Err("no server answers; check /etc/resolv.conf".to_owned()));
    found.map_err(|why| format!("the DNS lookup of {name} failed: {why}"))
}

/// Returns the addresses that a `/dnsaddr` name lists, or else the address itself.
pub(in crate::network) async fn listed(address: &Multiaddr) -> Result<Vec<Multiaddr>, String> {
    match address.iter().next() {
        Some(Protocol::Dnsaddr(name)) => look_up(&tokio::sync::Mutex::default(), &name, address.clone()).await,
        _ => Ok(vec![address.clone()]),
    }
}

/// Dials addresses in turn, without waiting long for a silent one. Returns the first connection.
async fn connect(by_ip: &ByIp, addresses: Vec<Multiaddr>, options: DialOpts) -> io::Result<Connection> {
    let mut failure = io::Error::other("DNS returns neither a TCP nor a QUIC address");
    let mut dials = FuturesUnordered::new();
    for address in addresses {
        let dial = lock(by_ip).dial(address, options);
        match dial {
            Ok(dial) => dials.push(dial),
            Err(TransportError::Other(error)) => failure = error,
            Err(TransportError::MultiaddrNotSupported(_)) => continue,
        }
        match timeout(NEXT_ADDRESS_DELAY, dials.next()).await {
            Ok(Some(Ok(connection))) => return Ok(connection),
            Ok(Some(Err(error))) => failure = error,
            Ok(None) | Err(_) => {}
        }
    }
    while let Some(outcome) = dials.next().await {
        match outcome {
            Ok(connection) => return Ok(connection),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

impl Names {
    pub(super) fn new(by_ip: Boxed<Connection>) -> Self {
        Self { by_ip: Arc::new(Mutex::new(by_ip)), resolver: Arc::default() }
    }
}

impl Transport for Names {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = BoxFuture<'static, io::Result<Connection>>;
    type Dial = BoxFuture<'static, io::Result<Connection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        lock(&self.by_ip).listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        lock(&self.by_ip).remove_listener(id)
    }

    fn dial(&mut self, address: Multiaddr, options: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        let name = match address.iter().next() {
            Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) | Protocol::Dnsaddr(name)) => {
                Some(name.into_owned())
            }
            _ => None,
        };
        let Some(name) = name else { return lock(&self.by_ip).dial(address, options) };
        let by_ip = Arc::clone(&self.by_ip);
        let resolver = Arc::clone(&self.resolver);
        let dial = async move {
            let addresses = look_up(&resolver, &name, address).await.map_err(io::Error::other)?;
            connect(&by_ip, addresses, options).await
        };
        Ok(dial.boxed())
    }

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Pin::new(&mut *lock(&self.by_ip)).poll(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // The resolver answers for `invalid.` and `localhost.` itself, so these tests ask no server.
    #[tokio::test]
    async fn a_failed_lookup_names_dns_and_the_name() {
        let mut names = Names::new(DummyTransport::new().boxed());
        for address in ["/dns4/seed.invalid./tcp/1", "/dnsaddr/seed.invalid."] {
            let error = names.dial(address.parse().unwrap(), OPTIONS).unwrap().await.err().unwrap();
            let said = root_cause(&error);
            assert!(said.starts_with("the DNS lookup of seed.invalid. failed: ") && !said.contains("Query"), "{said}");
        }
    }

    #[tokio::test]
    async fn an_old_dns_configuration_is_read_again() {
        let read_at = Instant::now() - RESOLVER_AGE_MAX;
        let resolver = tokio::sync::Mutex::new(Some(Resolver { read_at, ..Resolver::read() }));
        let found = resolve(&resolver, "/dns4/localhost./tcp/1".parse().unwrap()).await.unwrap();
        assert_eq!(found, ["/ip4/127.0.0.1/tcp/1".parse::<Multiaddr>().unwrap()]);
        assert!(resolver.lock().await.as_ref().unwrap().read_at > read_at);
    }
}
