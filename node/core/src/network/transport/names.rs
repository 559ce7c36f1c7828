//! The transport that dials the addresses behind a DNS name.

use super::lookup::{Dns, name_in};
use crate::mutex::lock;
use futures::channel::mpsc;
use futures::future::BoxFuture;
use futures::stream::{FusedStream, FuturesUnordered};
use futures::{FutureExt, StreamExt};
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::{Boxed, DialOpts, ListenerId, TransportError, TransportEvent};
use libp2p::{Multiaddr, PeerId, Transport};
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Time after which the next address of a name is dialled as well.
const NEXT_ADDRESS_DELAY: Duration = Duration::from_millis(500);

type Connection = (PeerId, StreamMuxerBox);
type ByIp = Arc<Mutex<Boxed<Connection>>>;

/// A transport for IP addresses, extended by names.
pub(super) struct Names {
    by_ip: ByIp,
    dns: Arc<Dns>,
}

/// Dials addresses in turn as they become known, without waiting long for a silent one. Returns the first connection.
async fn connect(
    by_ip: &ByIp,
    mut addresses: mpsc::UnboundedReceiver<Multiaddr>,
    options: DialOpts,
) -> io::Result<Connection> {
    let mut failure = io::Error::other("DNS returns neither a TCP nor a QUIC address");
    let mut dials = FuturesUnordered::new();
    let mut next_at = Instant::now();
    loop {
        let has_more = !addresses.is_terminated();
        let next_address = async {
            sleep_until(next_at).await;
            addresses.next().await
        };
        tokio::select! {
            Some(address) = next_address, if has_more => match lock(by_ip).dial(address, options) {
                Ok(dial) => {
                    dials.push(dial);
                    next_at = Instant::now() + NEXT_ADDRESS_DELAY;
                }
                Err(TransportError::Other(error)) => failure = error,
                Err(TransportError::MultiaddrNotSupported(_)) => {}
            },
            Some(outcome) = dials.next() => match outcome {
                Ok(connection) => return Ok(connection),
                Err(error) => {
                    failure = error;
                    next_at = Instant::now();
                }
            },
            else => return Err(failure),
        }
    }
}

impl Names {
    pub(super) fn new(by_ip: Boxed<Connection>) -> Self {
        Self { by_ip: Arc::new(Mutex::new(by_ip)), dns: Arc::default() }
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
        if name_in(&address).is_none() {
            return lock(&self.by_ip).dial(address, options);
        }
        let by_ip = Arc::clone(&self.by_ip);
        let dns = Arc::clone(&self.dns);
        let dial = async move {
            let (found, addresses) = mpsc::unbounded();
            tokio::select! {
                // If the lookup fails, so does `connect`. Prefer the lookup's error, which names the cause.
                biased;
                Err(reason) = dns.resolve(address, move |address| _ = found.unbounded_send(address)) => {
                    Err(io::Error::other(reason))
                }
                outcome = connect(&by_ip, addresses, options) => outcome,
            }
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
    use crate::failure::root_cause;
    use libp2p::core::Endpoint;
    use libp2p::core::transport::PortUse;
    use libp2p::core::transport::dummy::DummyTransport;

    const OPTIONS: DialOpts = DialOpts { role: Endpoint::Dialer, port_use: PortUse::New };

    // hickory rejects names under `invalid.` itself, so this test needs no DNS server.
    #[tokio::test]
    async fn a_failed_lookup_names_dns_and_the_name() {
        let mut names = Names::new(DummyTransport::new().boxed());
        for address in ["/dns4/seed.invalid./tcp/1", "/dnsaddr/seed.invalid."] {
            let error = names.dial(address.parse().unwrap(), OPTIONS).unwrap().await.err().unwrap();
            let said = root_cause(&error);
            assert!(said.starts_with("the DNS lookup of seed.invalid. failed: ") && !said.contains("Query"), "{said}");
        }
    }
}
