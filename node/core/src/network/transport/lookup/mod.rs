//! Turns an address with a DNS name into addresses with IP numbers (`SPEC.md` N-18).
//!
//! A `/dnsaddr` name lists further addresses in TXT records, which may have names themselves. libp2p's DNS transport
//! resolves those in turn, so one silent name would hide all others. It also reads the system's configuration only
//! once. So we use its resolver, hickory, directly.
//!
//! Hickory knows only the hosts file and the system's main DNS servers. A host name for which it has no prompt answer
//! also goes to the [system's resolver](system), which knows multicast DNS and the servers of a VPN. That one comes
//! second, since it needs a thread for each name, waits for a dead server, and reads no TXT records.
//!
//! Servers count in their order, as for the C library: the first may be a company's, with names that the others lack
//! or answer differently. Hickory either takes the fastest, or never gets past a silent one. So each server has a
//! resolver of its own.

mod system;
mod zones;

use crate::bounds::ADDRESSES_PER_PEER_MAX;
use crate::failure::root_cause;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use hickory_resolver::config::{NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::proto::rr::RData;
use hickory_resolver::system_conf;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use rand::seq::SliceRandom;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use zones::Zones;

/// Age at which the system's DNS configuration and hosts file are read again.
const RESOLVER_AGE_MAX: Duration = Duration::from_secs(5);
/// Timeout of the lookup of one name. A long list comes over TCP, which takes three round trips in all.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// Time without an answer after which the system's resolver is asked as well.
const SYSTEM_DELAY: Duration = Duration::from_millis(500);
/// Time without an answer after which the next server is asked as well. Three servers fit into [`LOOKUP_TIMEOUT`].
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(2);
/// Maximum number of addresses behind a `/dnsaddr` name.
const LISTED_ADDRESSES_MAX: usize = 32;
/// Maximum number of names that are looked up for one address. Lists may name each other.
const LOOKUPS_MAX: usize = 32;

/// A resolver that follows changes of the system's configuration.
#[derive(Default)]
pub(super) struct Dns(Mutex<Option<Resolver>>);

/// A resolver that asks one server.
type Server = hickory_resolver::Resolver<Zones>;

/// The system's DNS configuration at one time.
#[derive(Clone)]
struct Resolver {
    servers: Vec<Server>,
    has_servers: bool,
    read_at: Instant,
}

/// Returns the DNS name with which an address begins.
pub(super) fn name_in(address: &Multiaddr) -> Option<String> {
    match address.iter().next()? {
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) | Protocol::Dnsaddr(name) => {
            Some(name.into_owned())
        }
        _ => None,
    }
}

fn is_list(address: &Multiaddr) -> bool {
    matches!(address.iter().next(), Some(Protocol::Dnsaddr(_)))
}

/// Returns the addresses that a `/dnsaddr` name lists, or else the address itself.
pub(in crate::network) async fn listed(address: &Multiaddr) -> Result<Vec<Multiaddr>, String> {
    if !is_list(address) {
        return Ok(vec![address.clone()]);
    }
    let mut all = Vec::new();
    Dns::default().resolve(address.clone(), |found| all.push(found)).await?;
    Ok(all)
}

impl Dns {
    /// Passes each IP address behind `address` to `found`, as soon as it is known. Fails if there is none.
    pub(super) async fn resolve(&self, address: Multiaddr, mut found: impl FnMut(Multiaddr)) -> Result<(), String> {
        let resolver = self.current().await?;
        let mut failure = format!("the DNS lookup of {address} failed: its lists name only other lists");
        let mut lookups = FuturesUnordered::from_iter([resolver.look_up(address)]);
        let mut names = 1;
        let mut addresses = 0;
        while let Some(outcome) = lookups.next().await {
            for address in outcome.map_err(|reason| failure = reason).unwrap_or_default() {
                match name_in(&address) {
                    Some(_) if names < LOOKUPS_MAX => {
                        names += 1;
                        lookups.push(resolver.look_up(address));
                    }
                    None if addresses < LISTED_ADDRESSES_MAX => {
                        addresses += 1;
                        found(address);
                    }
                    _ => {}
                }
            }
        }
        if addresses > 0 { Ok(()) } else { Err(failure) }
    }

    async fn current(&self) -> Result<Resolver, String> {
        // Reading the configuration takes a blocking thread. Hold the lock meanwhile, so that dials share one read.
        let mut slot = self.0.lock().await;
        let current = match slot.take().filter(|resolver| resolver.read_at.elapsed() < RESOLVER_AGE_MAX) {
            Some(current) => current,
            None => tokio::task::spawn_blocking(Resolver::read).await.map_err(|error| error.to_string())??,
        };
        Ok(slot.insert(current).clone())
    }
}

impl Resolver {
    /// Reads the configuration, which blocks. Without one, a server on this machine is asked, as by the C library.
    fn read() -> Result<Self, String> {
        let system = system_conf::read_system_conf()
            .inspect_err(|error| tracing::debug!(%error, "the system has no usable DNS configuration"));
        let has_servers = system.is_ok();
        let local = ResolverConfig::from_name_servers(vec![NameServerConfig::udp_and_tcp(Ipv4Addr::LOCALHOST.into())]);
        let (config, options) = system.unwrap_or((local, ResolverOpts::default()));
        let zones = Zones::read();
        let build = |server: &NameServerConfig| {
            let alone =
                ResolverConfig::from_parts(config.domain().cloned(), config.search().to_vec(), vec![server.clone()]);
            Server::builder_with_config(alone, zones.clone()).with_options(options.clone()).build()
        };
        let servers: Result<_, _> = config.name_servers().iter().map(build).collect();
        let servers = servers.map_err(|error| format!("DNS cannot be set up: {error}"))?;
        Ok(Self { servers, has_servers, read_at: Instant::now() })
    }

    /// Returns the addresses that the name in `address` stands for, or the reason why there are none.
    async fn look_up(&self, address: Multiaddr) -> Result<Vec<Multiaddr>, String> {
        let name = name_in(&address).unwrap_or_default();
        let by_dns = self.ask_dns(&name, &address).shared();
        let by_system = timeout(LOOKUP_TIMEOUT, async {
            match timeout(SYSTEM_DELAY, by_dns.clone()).await {
                Ok(Ok(found)) => Some(found),
                _ => ask_system(&name, &address).await,
            }
        });
        let mut found = tokio::select! {
            Ok(found) = by_dns.clone() => found,
            Ok(Some(found)) = by_system => found,
            // Both resolvers have failed. Report hickory's error, which says more about the cause than the system's.
            else => by_dns.await?,
        };
        // Shuffle before truncating, so that nodes spread over all addresses, and a retry begins with other ones.
        found.shuffle(&mut rand::rng());
        found.truncate(if is_list(&address) { LISTED_ADDRESSES_MAX } else { ADDRESSES_PER_PEER_MAX });
        Ok(found)
    }

    async fn ask_dns(&self, name: &str, address: &Multiaddr) -> Result<Vec<Multiaddr>, String> {
        let no_records = match is_list(address) {
            true => "it has no matching _dnsaddr TXT record; check the name and the peer id",
            false => "the name is unknown, or has no address of this IP version; check its spelling",
        };
        let reason = match timeout(LOOKUP_TIMEOUT, self.ask_in_order(name, address)).await {
            Ok(Ok(found)) if !found.is_empty() => return Ok(found),
            Ok(Ok(_)) => no_records.to_owned(),
            Ok(Err(error)) if error.is_no_records_found() => no_records.to_owned(),
            _ if !self.has_servers => "the system names no DNS server; check /etc/resolv.conf".to_owned(),
            Err(_) | Ok(Err(NetError::Timeout)) => {
                "no server answers for this name; if other names fail too, check /etc/resolv.conf".to_owned()
            }
            Ok(Err(error)) => root_cause(&error),
        };
        // The name may come from a stranger's TXT record, and this text is logged. So remove control characters.
        Err(format!("the DNS lookup of {} failed: {}", name.escape_debug(), reason.replace(char::is_control, " ")))
    }

    /// Returns the answer of the first server that has one. "No such name" is an answer, and a refusal is none.
    async fn ask_in_order(&self, name: &str, address: &Multiaddr) -> Result<Vec<Multiaddr>, NetError> {
        let mut unasked = self.servers.iter();
        let mut asked = FuturesUnordered::new();
        let mut failure = NetError::NoConnections;
        loop {
            if let Some(server) = unasked.next() {
                asked.push(query(server, name, address));
            }
            match timeout(NEXT_SERVER_DELAY, asked.next()).await {
                Ok(Some(Err(error))) if !error.is_no_records_found() => failure = error,
                Ok(Some(answer)) => return answer,
                Ok(None) => return Err(failure),
                Err(_) => {}
            }
        }
    }
}

async fn query(server: &Server, name: &str, address: &Multiaddr) -> Result<Vec<Multiaddr>, NetError> {
    let records = match address.iter().next() {
        Some(Protocol::Dnsaddr(_)) => server.txt_lookup(format!("_dnsaddr.{name}")).await?,
        Some(Protocol::Dns4(_)) => server.ipv4_lookup(name).await?,
        Some(Protocol::Dns6(_)) => server.ipv6_lookup(name).await?,
        _ => server.lookup_ip(name).await?.into(),
    };
    Ok(records.answers().iter().filter_map(|record| expand(address, &record.data)).collect())
}

/// Returns the addresses that the system's resolver makes of `address`, if there are any.
async fn ask_system(name: &str, address: &Multiaddr) -> Option<Vec<Multiaddr>> {
    let is_wanted: fn(&IpAddr) -> bool = match address.iter().next()? {
        Protocol::Dns4(_) => IpAddr::is_ipv4,
        Protocol::Dns6(_) => IpAddr::is_ipv6,
        Protocol::Dns(_) => |_| true,
        _ => return None,
    };
    let ips = system::look_up(name)?.await.ok()?.into_iter().filter(is_wanted);
    let found: Vec<_> = ips.filter_map(|ip| address.replace(0, |_| Some(ip.into()))).collect();
    (!found.is_empty()).then_some(found)
}

/// Returns the address that a record makes of `address`. A listed one must end like it, as with the same peer id.
fn expand(address: &Multiaddr, record: &RData) -> Option<Multiaddr> {
    if let Some(ip) = record.ip_addr() {
        return address.replace(0, |_| Some(ip.into()));
    }
    let RData::TXT(text) = record else { return None };
    let listed: Multiaddr = str::from_utf8(&text.txt_data.concat()).ok()?.strip_prefix("dnsaddr=")?.parse().ok()?;
    listed.ends_with(&address.iter().skip(1).collect()).then_some(listed)
}

#[cfg(test)]
mod tests {
    use super::*;

    // hickory resolves `localhost.` itself, so this test needs no DNS server.
    #[tokio::test]
    async fn an_old_dns_configuration_is_read_again() {
        let read_at = Instant::now() - RESOLVER_AGE_MAX;
        let dns = Dns(Mutex::new(Some(Resolver { read_at, ..Resolver::read().unwrap() })));
        let mut found = Vec::new();
        dns.resolve("/dns4/localhost./tcp/1".parse().unwrap(), |address| found.push(address)).await.unwrap();
        assert_eq!(found, ["/ip4/127.0.0.1/tcp/1".parse::<Multiaddr>().unwrap()]);
        assert!(dns.0.lock().await.as_ref().unwrap().read_at > read_at);
    }
}
