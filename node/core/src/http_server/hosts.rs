//! Checks of `Host` and `Origin`, which keep the web pages of other sites away from a local server.

use axum::http::HeaderMap;
use axum::http::header::{HOST, ORIGIN};
use std::net::{IpAddr, SocketAddr};

/// The names of a server: those of loopback, its listening address, and those that the operator allowed.
#[derive(Clone, Debug)]
pub(crate) struct Hosts {
    listen: SocketAddr,
    allowed_hosts: Vec<String>,
}

/// A request that names another site.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Foreign {
    /// The `Host` header does not name this node.
    #[error("the Host header `{0}` is not a name of this node; add it to rpc.allowed_hosts if it is one")]
    Host(String),
    /// The origin is not allowed.
    #[error("requests from web pages of {0} are refused")]
    Origin(String),
}

impl Hosts {
    pub(crate) fn new(listen: SocketAddr, allowed_hosts: &[String]) -> Self {
        Self { listen, allowed_hosts: allowed_hosts.iter().map(|name| name.to_ascii_lowercase()).collect() }
    }

    /// Checks that a request is for this server, and from no other site than those of `origins`.
    /// `authority` is the host in the request line, if any.
    pub(crate) fn check(
        &self,
        headers: &HeaderMap,
        authority: Option<&str>,
        origins: &[String],
    ) -> Result<(), Foreign> {
        let text = |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        // A page whose name resolves to this node (DNS rebinding) still sends that name as its host.
        for host in text(HOST).as_deref().into_iter().chain(authority) {
            if !self.is_own_name(host_part(host)) {
                return Err(Foreign::Host(host.to_owned()));
            }
        }
        // The refusal also stops requests whose response the page cannot read.
        let Some(origin) = text(ORIGIN).filter(|origin| !origins.contains(origin)) else { return Ok(()) };
        let host = origin.split_once("://").map_or("", |(_, rest)| rest);
        if self.is_own_name(host_part(host)) { Ok(()) } else { Err(Foreign::Origin(origin)) }
    }

    fn is_own_name(&self, host: &str) -> bool {
        let host = host.to_ascii_lowercase();
        if host == "localhost" || self.allowed_hosts.contains(&host) {
            return true;
        }
        match host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
            // Rebinding needs a name, so an IP address in the header is the one the client really
            // connected to.
            Ok(address) => address.is_loopback() || address == self.listen.ip() || self.listen.ip().is_unspecified(),
            Err(_) => false,
        }
    }
}

/// Returns a host without its port.
fn host_part(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port))
            if port.bytes().all(|byte| byte.is_ascii_digit()) && (!name.contains(':') || name.ends_with(']')) =>
        {
            name
        }
        _ => host,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    fn hosts(listen: &str) -> Hosts {
        Hosts::new(listen.parse().unwrap(), &["Node.example".to_owned()])
    }

    fn host(hosts: &Hosts, host: &str) -> Result<(), Foreign> {
        let mut headers = HeaderMap::new();
        headers.insert(HOST, HeaderValue::from_str(host).unwrap());
        hosts.check(&headers, None, &[])
    }

    #[test]
    fn loopback_names_the_listening_address_and_allowed_names_pass() {
        let hosts = hosts("192.168.1.5:9000");
        for name in ["localhost", "LOCALHOST:9000", "127.0.0.1:9000", "[::1]:9000", "192.168.1.5", "node.EXAMPLE:1"] {
            assert_eq!(host(&hosts, name), Ok(()), "{name}");
        }
    }

    #[test]
    fn a_rebound_name_is_refused() {
        let hosts = hosts("127.0.0.1:9000");
        for name in ["evil.example:9000", "localhost.evil.example", "192.168.1.5:9000", "127.0.0.1.evil.example", ""] {
            assert_eq!(host(&hosts, name), Err(Foreign::Host(name.to_owned())));
        }
    }

    #[test]
    fn listening_everywhere_any_address_passes_but_no_name() {
        let hosts = hosts("0.0.0.0:9000");
        assert_eq!(host(&hosts, "10.0.0.7:9000"), Ok(()));
        assert!(host(&hosts, "evil.example").is_err());
    }

    #[test]
    fn a_web_page_of_another_site_is_refused() {
        let hosts = hosts("127.0.0.1:9000");
        for (origin, passes) in [("https://evil.example", false), ("null", false), ("http://localhost:3000", true)] {
            let mut headers = HeaderMap::new();
            headers.insert(ORIGIN, HeaderValue::from_str(origin).unwrap());
            assert_eq!(hosts.check(&headers, None, &[]).is_ok(), passes, "{origin}");
        }
    }
}
