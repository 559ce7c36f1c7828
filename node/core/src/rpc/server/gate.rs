//! Access control: decides which audience a request belongs to, and which client it counts against.

use super::credentials::Credentials;
use crate::http_server::{FORWARDED_FOR, Foreign, Hosts, forwarded_for, is_proxy};
use crate::rpc::context::Context;
use crate::rpc::limits::Limits;
use axum::extract::Request;
use axum::http::header::{AUTHORIZATION, ORIGIN};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use ipnet::IpNet;
use serde_json::json;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Once};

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
        /// The listening address and the service of other machines, if they reach a port without a password.
        strangers: Option<(IpAddr, Service)>,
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
                warn_of_proxy(headers, peer, proxies);
                let address = forwarded_for(headers, peer, proxies);
                Ok(Admission { service: public, address, origin: Some(HeaderValue::from_static("*")) })
            }
            Self::Private { hosts, credentials, operator, strangers, pages } => {
                let origins = pages.as_ref().map_or(&[][..], |(origins, _)| origins);
                hosts.check(headers, request.uri().host(), origins)?;
                let origin = headers.get(ORIGIN).filter(|origin| origins.iter().any(|allowed| *origin == allowed));
                if let Some(((_, service), origin)) = pages.as_ref().zip(origin) {
                    return Ok(Admission { service, address: peer, origin: Some(origin.clone()) });
                }
                if let Some((own, service)) = strangers
                    && peer != *own
                    && !peer.to_canonical().is_loopback()
                {
                    return Ok(Admission { service, address: peer, origin: None });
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

/// Warns once of a proxy that the operator has not named.
fn warn_of_proxy(headers: &HeaderMap, peer: IpAddr, proxies: &[IpNet]) {
    if !is_proxy(peer, proxies) && headers.contains_key(FORWARDED_FOR) && is_local(peer.to_canonical()) {
        static WARNING: Once = Once::new();
        WARNING.call_once(|| {
            tracing::warn!(%peer, "all clients of this proxy share one limit; add its address to rpc.public_proxies");
        });
    }
}

fn is_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_loopback() || address.is_private(),
        IpAddr::V6(address) => address.is_loopback() || address.is_unique_local(),
    }
}
