//! Chooses between a direct connection to a node and the proxy of the environment.
//!
//! Proxy variables are often set for a whole machine or container, and the proxy knows neither the
//! local network nor its names. So the direct connection comes first, and the proxy is for nodes
//! that cannot be reached without it. A route that has worked is kept until it fails.

use super::proxy;
use crate::locks::locked;
use std::sync::Mutex;
use std::time::Duration;
use ureq::Proxy;
use ureq::http::Uri;

/// Longest time to establish a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for a direct connection before the proxy is tried. Behind a firewall that drops packets,
/// each command waits this long.
const HEAD_START: Duration = Duration::from_secs(1);
/// The reason for avoiding a proxy that could read a secret.
const WITHHELD: &str = "the proxy was not tried, since a cookie, password or query passes it only with https://";

/// A way to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// A direct connection that is given up after [`HEAD_START`].
    Quick,
    Proxy,
    Direct,
}

impl Route {
    pub(super) const fn connect_timeout(self) -> Duration {
        if matches!(self, Self::Quick) { HEAD_START } else { CONNECT_TIMEOUT }
    }
}

/// The ways to one node.
#[derive(Debug)]
pub(super) struct Routes {
    /// The node's host, without the brackets of an IPv6 address.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) proxy: Option<Proxy>,
    /// The reason why the environment's proxy is not used.
    unused: Option<String>,
    /// The route of the last answer.
    last: Mutex<Option<Route>>,
}

impl Routes {
    pub(super) fn new(scheme: &str, uri: &Uri, has_password: bool) -> Self {
        let is_encrypted = scheme == "https";
        let host = uri.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        let port = uri.port_u16().unwrap_or(if is_encrypted { 443 } else { 80 });
        // A query may hold an access token.
        let has_secret = has_password || uri.query().is_some();
        let (proxy, unused) = match proxy::proxy_for(scheme, &host, port) {
            Ok(Some(_)) if has_secret && !is_encrypted => (None, Some(WITHHELD.to_owned())),
            Ok(proxy) => (proxy, None),
            Err(why) => (None, Some(why)),
        };
        Self { host, port, proxy, unused, last: Mutex::new(None) }
    }

    /// Returns the routes in the order in which to try them.
    pub(super) fn order(&self) -> &'static [Route] {
        match *locked(&self.last) {
            _ if self.proxy.is_none() => &[Route::Direct],
            None => &[Route::Quick, Route::Proxy, Route::Direct],
            Some(Route::Proxy) => &[Route::Proxy, Route::Direct],
            Some(Route::Quick | Route::Direct) => &[Route::Direct, Route::Proxy],
        }
    }

    /// Notes the route that has worked, or that none has.
    pub(super) fn remember(&self, route: Option<Route>) {
        *locked(&self.last) = route;
    }

    /// Returns whether the environment's proxy has failed or could not be tried.
    pub(super) fn involves_proxy(&self, failures: &[(Route, String)]) -> bool {
        self.unused.is_some() || failures.iter().any(|(route, _)| *route == Route::Proxy)
    }

    /// Describes the failure of all routes, without the password of the proxy.
    pub(super) fn explain(&self, failures: &[(Route, String)]) -> String {
        let direct = failures.iter().rfind(|(route, _)| *route != Route::Proxy);
        let mut parts = Vec::from_iter(direct.map(|(_, why)| why.clone()));
        if let (Some(proxy), Some((_, why))) = (&self.proxy, failures.iter().find(|(route, _)| *route == Route::Proxy))
        {
            parts.push(format!(
                "through the proxy {}:{}: {}",
                proxy.host(),
                proxy.port(),
                why.trim_start_matches("io: ")
            ));
        }
        parts.extend(self.unused.clone());
        parts.join("; ")
    }
}
