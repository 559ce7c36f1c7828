//! Sends HTTP requests directly, or through a proxy in the way that it allows.
//!
//! A `CONNECT` tunnel comes first, even for plain HTTP, since it keeps the proxy's answers apart from the server's. But
//! many proxies, such as Squid by default, tunnel only to port 443. They are asked to forward plain HTTP instead.

use crate::locks::locked;
use std::sync::Mutex;
use ureq::http::Response;
use ureq::{Agent, Body, Error, Proxy};

/// An HTTP client for one server.
#[derive(Debug)]
pub(crate) struct Sender {
    /// The agent that connects directly, or through a tunnel.
    pub(crate) agent: Agent,
    forwarding: Option<Agent>,
    /// The proxy's refusal of a tunnel. While forwarding works, it is not asked again.
    refusal: Mutex<Option<String>>,
}

fn tunnelling(proxy: &Proxy) -> Option<Proxy> {
    let mut builder = Proxy::builder(proxy.protocol()).host(proxy.host()).port(proxy.port()).force_tunnel(true);
    if let Some(user) = proxy.username() {
        builder = builder.username(user).password(proxy.password().unwrap_or_default());
    }
    builder.build().ok()
}

/// Returns whether the answer to a forwarded request is the proxy's own. HTTP does not mark that, but a proxy that bars
/// or misses the server answers as it did to `CONNECT`.
fn is_of_proxy(response: &Response<Body>, refusal: &str) -> bool {
    let status = response.status();
    let is_marked = status == 407 || response.headers().contains_key("x-squid-error");
    !status.is_success() && (is_marked || refusal.contains(status.as_str()))
}

impl Sender {
    /// Returns a client for the server at `url`, whose agents `agent` makes.
    pub(crate) fn new(url: &str, proxy: Option<&Proxy>, agent: impl Fn(Option<Proxy>) -> Agent) -> Self {
        let forwarding = if url.starts_with("https") { None } else { proxy.map(|proxy| agent(Some(proxy.clone()))) };
        let first = proxy.map(|proxy| tunnelling(proxy).unwrap_or_else(|| proxy.clone()));
        Self { agent: agent(first), forwarding, refusal: Mutex::new(None) }
    }

    /// Makes a request, which reaches the server at most once. Any refusal by the proxy is
    /// [`Error::ConnectProxyFailed`].
    pub(crate) fn send(
        &self,
        mut request: impl FnMut(&Agent) -> Result<Response<Body>, Error>,
    ) -> Result<Response<Body>, Error> {
        let Some(forwarding) = &self.forwarding else { return request(&self.agent) };
        let known = locked(&self.refusal).clone();
        let refusal = match known.map_or_else(|| request(&self.agent), |why| Err(Error::ConnectProxyFailed(why))) {
            Err(Error::ConnectProxyFailed(why)) => why,
            result => return result,
        };
        let result = match request(forwarding) {
            Ok(response) if is_of_proxy(&response, &refusal) => {
                Err(Error::ConnectProxyFailed(format!("{refusal}, and {} without a tunnel", response.status())))
            }
            result => result,
        };
        *locked(&self.refusal) = result.is_ok().then_some(refusal);
        result
    }
}
