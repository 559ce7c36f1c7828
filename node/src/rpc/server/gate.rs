//! Access control: decides which audience a request belongs to, and which client it counts against.

use super::credentials::Credentials;
use crate::http_server::{Foreign, Hosts};
use crate::rpc::context::Context;
use crate::rpc::limits::Limits;
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use ipnet::IpNet;
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Once};

/// The header in which a proxy names its client.
const FORWARDED_FOR: &str = "x-forwarded-for";

/// The state and the limits of one audience.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) context: Arc<Context>,
    pub(super) limits: Arc<Limits>,
}

/// The access rules of a listener.
#[derive(Debug)]
pub(super) enum Gate {
    /// The operator's port.
    Private {
        hosts: Hosts,
        /// `None` lets every local program in.
        credentials: Option<Credentials>,
        operator: Service,
        /// The origins that need no password, and their service.
        pages: Option<(Vec<String>, Service)>,
    },
    /// The public endpoint.
    Public {
        /// Proxies whose `X-Forwarded-For` is believed.
        proxies: Vec<IpNet>,
        public: Service,
    },
}

/// An admitted request.
pub(super) struct Admission<'a> {
    pub(super) service: &'a Service,
    /// The address that it counts against.
    pub(super) address: IpAddr,
    /// The origin whose pages may read the response.
    pub(super) origin: Option<HeaderValue>,
}

/// The reason a request is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refused {
    #[error(transparent)]
    Foreign(#[from] Foreign),
    #[error("a user name and password are needed: those in the node's cookie file")]
    NoPassword,
    #[error("wrong user name or password; the cookie file changes at each start of the node")]
    WrongPassword,
}

impl Refused {
    /// Returns the HTTP status.
    pub(super) const fn status(&self) -> StatusCode {
        match self {
            Self::Foreign(_) => StatusCode::FORBIDDEN,
            Self::NoPassword | Self::WrongPassword => StatusCode::UNAUTHORIZED,
        }
    }

    const fn reason(&self) -> &'static str {
        match self {
            Self::Foreign(Foreign::Host(_)) => "host-not-allowed",
            Self::Foreign(Foreign::Origin(_)) => "origin-not-allowed",
            Self::NoPassword => "authentication-missing",
            Self::WrongPassword => "authentication-failed",
        }
    }

    /// Returns a body that clients of any JSON-RPC version can read.
    pub(super) fn body(&self) -> String {
        let error = json!({"code": -32600, "message": self.to_string(), "data": {"reason": self.reason()}});
        json!({"jsonrpc": "2.0", "error": error, "id": null}).to_string()
    }
}

impl Gate {
    /// Checks a request that arrived from `peer`.
    pub(super) fn admit(&self, request: &Request, peer: IpAddr) -> Result<Admission<'_>, Refused> {
        let headers = request.headers();
        match self {
            Self::Public { proxies, public } => {
                let address = forwarded_for(headers, peer, proxies);
                Ok(Admission { service: public, address, origin: Some(HeaderValue::from_static("*")) })
            }
            Self::Private { hosts, credentials, operator, pages } => {
                let origins = pages.as_ref().map_or(&[][..], |(origins, _)| origins);
                hosts.check(headers, request.uri().host(), origins)?;
                let origin = headers.get(ORIGIN).filter(|origin| origins.iter().any(|allowed| *origin == allowed));
                if let Some(((_, service), origin)) = pages.as_ref().zip(origin) {
                    return Ok(Admission { service, address: peer, origin: Some(origin.clone()) });
                }
                if let Some(credentials) = credentials
                    && !credentials.accept(headers.get(AUTHORIZATION).ok_or(Refused::NoPassword)?.as_bytes())
                {
                    return Err(Refused::WrongPassword);
                }
                // The operator's programs count as one client, so none of them evicts another.
                Ok(Admission { service: operator, address: Ipv4Addr::UNSPECIFIED.into(), origin: None })
            }
        }
    }
}

/// Returns the last address before the named proxies. A client can forge only earlier entries.
fn forwarded_for(headers: &HeaderMap, peer: IpAddr, proxies: &[IpNet]) -> IpAddr {
    let is_proxy = |address: IpAddr| proxies.iter().any(|range| range.contains(&address.to_canonical()));
    if !is_proxy(peer) && headers.contains_key(FORWARDED_FOR) && is_local(peer.to_canonical()) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(%peer, "all clients of this proxy share one limit; add its address to rpc.public_proxies");
        });
    }
    let lists = headers.get_all(FORWARDED_FOR).iter().rev();
    let mut entries = lists.flat_map(|list| list.as_bytes().rsplit(|byte| *byte == b',')).map(parse_address);
    let mut address = peer;
    while is_proxy(address)
        && let Some(Some(earlier)) = entries.next()
    {
        address = earlier;
    }
    address
}

fn is_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_loopback() || address.is_private(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local(),
    }
}

/// Parses an address, with or without a port.
fn parse_address(entry: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(entry.trim_ascii()).ok()?;
    text.trim_matches(['[', ']']).parse().ok().or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_named_proxy_can_name_the_client() {
        let proxies = ["10.0.0.0/8".parse().unwrap()];
        for (peer, lists, client) in [
            ("192.0.2.1", &["192.0.2.9"][..], "192.0.2.1"),
            ("10.0.0.1", &["192.0.2.9"], "192.0.2.9"),
            ("::ffff:10.0.0.1", &["192.0.2.9:4711"], "192.0.2.9"),
            ("10.0.0.1", &["198.51.100.1, 192.0.2.9, 10.0.0.2"], "192.0.2.9"),
            ("10.0.0.1", &["198.51.100.1", "[2001:db8::1]"], "2001:db8::1"),
            ("10.0.0.1", &["\u{e4}, 192.0.2.9"], "192.0.2.9"),
            ("10.0.0.1", &["192.0.2.9, unknown"], "10.0.0.1"),
            ("10.0.0.1", &[], "10.0.0.1"),
        ] {
            let mut headers = HeaderMap::new();
            for list in lists {
                headers.append(FORWARDED_FOR, HeaderValue::from_bytes(list.as_bytes()).unwrap());
            }
            assert_eq!(forwarded_for(&headers, peer.parse().unwrap(), &proxies).to_string(), client, "{lists:?}");
        }
    }
}
