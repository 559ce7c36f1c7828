//! Chooses the proxy of a webhook or a node from the usual environment variables.

use crate::text::clean_text;
use std::net::IpAddr;
use ureq::{Proxy, ProxyProtocol};

/// Returns the environment's proxy for a server.
pub(crate) fn proxy_for(scheme: &str, host: &str, port: u16) -> Option<Proxy> {
    choose(scheme, host, port, |name| std::env::var(name).ok())
}

/// Returns the proxy for a server. `variable` returns the value of an environment variable.
///
/// A variable that names no HTTP or HTTPS proxy is skipped: this build cannot speak SOCKS.
fn choose(scheme: &str, host: &str, port: u16, variable: impl Fn(&str) -> Option<String>) -> Option<Proxy> {
    let host = &host.trim_matches(['[', ']', '.']).to_ascii_lowercase();
    let values = |name: &str| [variable(name), variable(&name.to_uppercase())].into_iter().flatten();
    let exempts = |list: String| clean_text(&list).split([',', ' ']).any(|entry| is_exempt(host, port, entry));
    if is_loopback(host) || values("no_proxy").any(exempts) {
        return None;
    }
    let own_variable = format!("{scheme}_proxy");
    let settings = values(&own_variable).chain(values("all_proxy"));
    let mut proxies = settings.filter_map(|setting| tunnel_through(clean_text(&setting)));
    proxies.find(|proxy| matches!(proxy.protocol(), ProxyProtocol::Http | ProxyProtocol::Https))
}

/// Returns the proxy at `url`, which gets a `CONNECT` also for plain HTTP. Otherwise its refusal would pass for an
/// answer of the shop or the node.
pub(crate) fn tunnel_through(url: &str) -> Option<Proxy> {
    let parsed = Proxy::new(url).ok()?;
    let mut proxy = Proxy::builder(parsed.protocol()).host(parsed.host()).port(parsed.port()).force_tunnel(true);
    if let Some(user) = parsed.username() {
        proxy = proxy.username(user);
    }
    if let Some(password) = parsed.password() {
        proxy = proxy.password(password);
    }
    proxy.build().ok()
}

fn is_loopback(host: &str) -> bool {
    match host.parse::<IpAddr>() {
        Ok(address) => address.to_canonical().is_loopback() || address.is_unspecified(),
        Err(_) => {
            let is_short_address = host.starts_with("127.") && !host.contains(char::is_alphabetic);
            host == "localhost" || host.ends_with(".localhost") || is_short_address
        }
    }
}

/// Returns whether an entry of `NO_PROXY` covers a server.
///
/// An entry is a domain with its subdomains, an address, a network such as `10.0.0.0/8`, or a
/// pattern that begins or ends with `*`. It may end with a port.
fn is_exempt(host: &str, port: u16, entry: &str) -> bool {
    let entry = entry.to_ascii_lowercase();
    if let Some((network, bits)) = entry.split_once('/') {
        return is_in_network(host, network, bits).unwrap_or(false);
    }
    let entry = entry.strip_suffix(&format!(":{port}")).unwrap_or(&entry).trim_matches(['[', ']']);
    let domain = entry.trim_matches('.');
    let is_in_domain = !domain.is_empty() && (host == domain || host.ends_with(&format!(".{domain}")));
    is_in_domain
        || entry.strip_prefix('*').is_some_and(|end| host.ends_with(end))
        || entry.strip_suffix('*').is_some_and(|start| host.starts_with(start))
        || entry.ends_with('.') && host.starts_with(entry)
}

fn is_in_network(host: &str, network: &str, bits: &str) -> Option<bool> {
    let common_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(host), IpAddr::V4(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        (IpAddr::V6(host), IpAddr::V6(network)) => (host.to_bits() ^ network.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(common_bits >= bits.parse::<u32>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the host of the chosen proxy, or "direct".
    fn route(url: &str, variables: &[(&str, &str)]) -> String {
        let variable = |wanted: &str| variables.iter().find(|(name, _)| *name == wanted).map(|(_, v)| (*v).to_owned());
        let uri: ureq::http::Uri = url.parse().unwrap();
        let proxy = choose(uri.scheme_str().unwrap(), uri.host().unwrap(), uri.port_u16().unwrap_or(80), variable);
        proxy.as_ref().map_or("direct", Proxy::host).to_owned()
    }

    /// Regression test: `HTTPS_PROXY` captured a webhook to `http://127.0.0.1`.
    #[test]
    fn loopback_never_goes_through_a_proxy() {
        let variables = [("HTTPS_PROXY", "p:1"), ("HTTP_PROXY", "p:1"), ("ALL_PROXY", "p:1")];
        for host in ["127.0.0.1:8017", "127.9.9.9", "127.1", "LocalHost.", "a.localhost", "[::1]", "[::ffff:127.0.0.1]"]
        {
            assert_eq!(route(&format!("http://{host}/"), &variables), "direct", "{host}");
        }
        assert_eq!(route("http://127.shop.example/", &variables), "p");
    }

    #[test]
    fn the_variable_of_the_scheme_comes_before_all_proxy() {
        let variables = [("HTTPS_PROXY", "http://secure:1"), ("http_proxy", ""), ("ALL_PROXY", "all:1")];
        assert_eq!(route("https://shop.example", &variables), "secure");
        assert_eq!(route("http://shop.example", &variables), "all");
        assert_eq!(route("http://shop.example", &variables[..2]), "direct");
        assert_eq!(route("http://shop.example", &[("ALL_PROXY", "socks5://p:1")]), "direct");
    }

    #[test]
    fn no_proxy_is_read_in_its_usual_forms() {
        for (host, list, expected) in [
            ("pay.shop.example", "other, SHOP.example", "direct"),
            ("pay.shop.example", ".shop.example", "direct"),
            ("pay.shop.example", "*.shop.example", "direct"),
            ("shop.example", "*", "direct"),
            ("shop.example:81", "shop.example:81", "direct"),
            ("192.0.2.7", "192.0.2.0/24", "direct"),
            ("192.0.2.7", "192.0.*", "direct"),
            ("[2001:db8::1]", "2001:db8::/32", "direct"),
            ("192.0.2.7", "192.0.2.8/29", "p"),
            ("myshop.example", "shop.example,,", "p"),
            ("shop.example", "shop.example:81", "p"),
        ] {
            let variables = [("ALL_PROXY", "p:1"), ("NO_PROXY", list)];
            assert_eq!(route(&format!("http://{host}"), &variables), expected, "{host} in {list}");
        }
    }
}
