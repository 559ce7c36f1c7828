//! Parses the URL of a webhook, and keeps its secrets out of messages.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use percent_encoding::percent_decode_str;
use ureq::http::{HeaderValue, Uri};
use url::{Host, ParseError, Url};

/// A valid URL of a webhook.
pub(super) struct WebhookUrl {
    /// The target of requests, without user and password. Its query may hold a token.
    pub uri: Uri,
    /// The URL for messages, without user, password and query.
    pub shown: String,
    /// `http` or `https`.
    pub scheme: &'static str,
    /// The host in lower case, without the brackets of an IPv6 address or a final dot.
    pub host: String,
    pub port: u16,
    /// The `Authorization` header for the user and password.
    pub authorization: Option<HeaderValue>,
}

impl WebhookUrl {
    /// Parses a URL. The error completes "the URL …" and repeats no part of it.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let (scheme, rest) = text.split_once("://").unwrap_or_default();
        let scheme = match scheme.to_ascii_lowercase().as_str() {
            "http" => "http",
            "https" => "https",
            _ => return Err("must begin with https:// or http://"),
        };
        if rest.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err("has a blank or a line break in it; write a space as %20");
        }
        let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        if authority.ends_with(':') && tail.starts_with("//") {
            return Err("has two schemes; it must begin with only one https:// or http://");
        }
        let (user, server) = authority.rsplit_once('@').unwrap_or(("", authority));
        // With an unescaped / ? or # in a password, parts of it look like host, port and path.
        let may_show_password = authority.contains(':') && tail.contains('@');
        let (host, port) = host_and_port(scheme, server).map_err(|why| {
            if may_show_password {
                "has no valid host and port; in a password, write / ? # as %2F %3F %23"
            } else {
                why
            }
        })?;
        let target = tail.split('#').next().unwrap_or_default();
        let path = target.split('?').next().unwrap_or_default();
        let root = if path.is_empty() { "/" } else { "" };
        let uri = format!("{scheme}://{server}{root}{target}").parse();
        Ok(Self {
            uri: uri.map_err(|_| "has a character that must be percent-encoded")?,
            shown: if may_show_password { "the webhook".to_owned() } else { format!("{scheme}://{server}{path}") },
            scheme,
            host,
            port,
            authorization: basic(user),
        })
    }
}

/// Reads the part of a URL between its user and its path. The library gets no more, since it would mend a mistyped
/// URL, and so send payments to a host or a path that nobody has written.
fn host_and_port(scheme: &str, server: &str) -> Result<(String, u16), &'static str> {
    const BAD_NAME: &str = "has an invalid host name";
    const BAD_IPV4: &str = "has an invalid IP address";
    const BAD_IPV6: &str = "has an invalid host; write an IPv6 address like [::1]";
    const BAD_PORT: &str = "has a port that is no number from 1 to 65535";
    if !server.is_ascii() {
        return Err("has a host name that is not ASCII; write it in its xn-- form");
    }
    // The library knows no zones of IPv6 addresses.
    let server = match (server.split_once('%'), server.split_once(']')) {
        (Some((address, _)), Some((_, port))) => format!("{address}]{port}"),
        _ if server.contains(['%', '\\']) => return Err(BAD_NAME),
        _ => server.to_owned(),
    };
    let url = Url::parse(&format!("{scheme}://{server}")).map_err(|error| match error {
        _ if server.starts_with('[') && error != ParseError::InvalidPort => BAD_IPV6,
        _ if !server.starts_with('[') && server.matches(':').count() > 1 => BAD_IPV6,
        ParseError::EmptyHost => "has no host",
        ParseError::InvalidPort => BAD_PORT,
        ParseError::InvalidIpv4Address => BAD_IPV4,
        _ => BAD_NAME,
    })?;
    // A port without its host, as in `http://8017`, would pass for an address.
    let mut octets = server.split(':').next().unwrap_or_default().split_terminator('.');
    if matches!(url.host(), Some(Host::Ipv4(_))) && octets.any(|octet| octet.parse::<u8>().is_err()) {
        return Err(BAD_IPV4);
    }
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let host = host.strip_suffix('.').unwrap_or(host);
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_:".contains(&byte);
    if host.split('.').any(|label| label.is_empty() || !label.bytes().all(is_plain)) {
        return Err(BAD_NAME);
    }
    Ok((host.to_owned(), url.port_or_known_default().filter(|port| *port != 0).ok_or(BAD_PORT)?))
}

/// Returns the Basic authorization for a percent-encoded `user:password` or `user`.
fn basic(user: &str) -> Option<HeaderValue> {
    if user.is_empty() {
        return None;
    }
    let colon = (!user.contains(':')).then_some(b':');
    let credentials: Vec<u8> = percent_decode_str(user).chain(colon).collect();
    let mut value = HeaderValue::from_str(&format!("Basic {}", BASE64_STANDARD.encode(credentials))).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_urls_are_refused_with_their_cause() {
        for (url, cause) in [
            ("shop.example/paid", "must begin"),
            ("ftp://shop.example", "must begin"),
            ("http://", "no host"),
            ("http:///paid", "no host"),
            ("http://ann:secret@:80/", "no host"),
            ("https://https://shop.example", "two schemes"),
            ("http://shop.example/a b", "blank"),
            ("http://shop.example:99999/", "port"),
            ("http://shop.example:0/", "port"),
            ("http://shop..example/", "host name"),
            ("http://${HOST}/", "host name"),
            ("http://bücher.example/", "xn--"),
            ("http://::1:80/", "IPv6"),
            ("http://[::1/", "IPv6"),
            ("http://127.0.0.1.8017/", "IP address"),
            ("http://8017/paid", "IP address"),
            ("http://shop.example/<id>", "percent-encoded"),
            ("http://ann:se/cret@shop.example/", "%2F"),
        ] {
            let why = WebhookUrl::parse(url).err();
            assert!(why.is_some_and(|why| why.contains(cause)), "{url}: {why:?}");
        }
    }

    #[test]
    fn messages_show_neither_password_nor_query() {
        for (url, uri, shown) in [
            (
                "HTTPS://ann:p@ss@shop.example/Paid?k=1#top",
                "https://shop.example/Paid?k=1",
                "https://shop.example/Paid",
            ),
            ("Http://[::1]:8017?k=1", "http://[::1]:8017/?k=1", "http://[::1]:8017"),
            ("http://[fe80::1%2]:81/a/../b", "http://[fe80::1%2]:81/a/../b", "http://[fe80::1%2]:81/a/../b"),
            ("http://ann:12/34@shop.example/", "http://ann:12/34@shop.example/", "the webhook"),
        ] {
            let url = WebhookUrl::parse(url).unwrap();
            assert_eq!((url.uri.to_string().as_str(), url.shown.as_str()), (uri, shown));
        }
    }
}
