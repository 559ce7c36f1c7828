//! Chooses the proxy of a webhook or a node from the usual environment variables.

use crate::text::clean_text;
use percent_encoding::percent_decode_str;
use std::net::IpAddr;
use ureq::{Proxy, ProxyProtocol};

/// The proxy for a server, or the reason why that of the environment cannot be used. The reason holds no password.
pub(crate) type Choice = Result<Option<Proxy>, String>;

/// Returns the environment's proxy for a server.
pub(crate) fn proxy_for(scheme: &str, host: &str, port: u16) -> Choice {
    choose(scheme, host, port, |name| Some(std::env::var_os(name)?.to_string_lossy().into_owned()))
}

/// Returns the first usable proxy for a server. `variable` returns the value of an environment variable.
fn choose(scheme: &str, host: &str, port: u16, variable: impl Fn(&str) -> Option<String>) -> Choice {
    let host = &host.trim_matches(['[', ']', '.']).to_ascii_lowercase();
    let settings = |name: &str| {
        let names = [name.to_owned(), name.to_uppercase()].into_iter();
        names.filter_map(|name| Some((clean_text(&variable(&name)?).to_owned(), name)))
    };
    let exempts = |(list, _): (String, _)| list.split([',', ' ']).any(|entry| is_exempt(host, port, entry));
    if is_loopback(host) || settings("no_proxy").any(exempts) {
        return Ok(None);
    }
    let mut unusable = None;
    let own_variable = format!("{scheme}_proxy");
    for (url, name) in settings(&own_variable).chain(settings("all_proxy")).filter(|(url, _)| !url.is_empty()) {
        match parse(&url) {
            Ok(proxy) => return Ok(Some(proxy)),
            Err(why) => unusable = unusable.or(Some(format!("the proxy in {name} was not tried, since {why}"))),
        }
    }
    unusable.map_or(Ok(None), Err)
}

/// Reads the URL of a proxy. As with curl, its user and password may hold characters that a URL may not.
pub(crate) fn parse(url: &str) -> Result<Proxy, &'static str> {
    const MALFORMED: &str = "it is not a URL like http://USER:PASSWORD@HOST:PORT";
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let protocol = match scheme.to_ascii_lowercase().as_str() {
        "http" => ProxyProtocol::Http,
        "https" => ProxyProtocol::Https,
        other if other.starts_with("socks") => return Err("SOCKS is not supported"),
        _ => return Err(MALFORMED),
    };
    let (credentials, server) = rest.rsplit_once('@').unwrap_or(("", rest));
    let server = Proxy::new(&format!("{protocol}://{server}")).map_err(|_| MALFORMED)?;
    // The library takes a port that is no number for the default one.
    if server.uri().port().is_none() && server.uri().authority().is_some_and(|all| all != server.host()) {
        return Err(MALFORMED);
    }
    let mut proxy = Proxy::builder(protocol).host(server.host()).port(server.port());
    if !credentials.is_empty() {
        let decode = |text| percent_decode_str(text).decode_utf8().map_err(|_| "its user or password is not UTF-8");
        let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
        proxy = proxy.username(&decode(user)?).password(&decode(password)?);
    }
    proxy.build().map_err(|_| MALFORMED)
}

/// Returns whether a host, in lower case and without brackets, is this machine.
pub(super) fn is_loopback(host: &str) -> bool {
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

    /// Returns the host of the chosen proxy, or "direct", or the reason for having none.
    fn route(url: &str, variables: &[(&str, &str)]) -> String {
        let variable = |wanted: &str| variables.iter().find(|(name, _)| *name == wanted).map(|(_, v)| (*v).to_owned());
        let uri: ureq::http::Uri = url.parse().unwrap();
        let proxy = choose(uri.scheme_str().unwrap(), uri.host().unwrap(), uri.port_u16().unwrap_or(80), variable);
        proxy.map_or_else(|why| why, |proxy| proxy.as_ref().map_or("direct", Proxy::host).to_owned())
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
        assert_eq!(route("http://shop.example", &[("http_proxy", "socks5://p:1"), ("ALL_PROXY", "all:1")]), "all");
    }

    /// Regression test: the first two were dropped without a word.
    #[test]
    fn user_and_password_are_read_as_curl_reads_them() {
        for (url, user, password) in [
            (r"http://CORP\ann:secret@p:1", r"CORP\ann", "secret"),
            ("ann:se^cret@p:1", "ann", "se^cret"),
            ("HTTP://CORP%5Cann:p%40ss:%@p:1/", r"CORP\ann", "p@ss:%"),
            ("https://ann@corp:s#e/c ü@p:1", "ann@corp", "s#e/c ü"),
        ] {
            let proxy = parse(url).unwrap();
            assert_eq!((proxy.username(), proxy.password()), (Some(user), Some(password)), "{url}");
            assert_eq!((proxy.host(), proxy.port()), ("p", 1), "{url}");
        }
    }

    #[test]
    fn a_setting_that_cannot_be_used_is_named_without_its_password() {
        for (url, cause) in [
            ("socks5h://ann:secret@p:1", "SOCKS"),
            ("ftp://ann:secret@p:1", "not a URL"),
            ("http://ann:secret@p:port", "not a URL"),
            ("http://ann:secret@", "not a URL"),
            ("http://ann:secret%ff@p:1", "UTF-8"),
        ] {
            let said = route("https://shop.example", &[("HTTPS_PROXY", url)]);
            assert!(said.contains("HTTPS_PROXY") && said.contains(cause) && !said.contains("secret"), "{url}: {said}");
        }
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
