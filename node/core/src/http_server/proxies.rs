//! Finds the client behind trusted proxies.

use axum::http::HeaderMap;
use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};

/// The header in which a proxy names its client.
pub(crate) const FORWARDED_FOR: &str = "x-forwarded-for";

pub(crate) fn is_proxy(address: IpAddr, proxies: &[IpNet]) -> bool {
    proxies.iter().any(|range| range.contains(&address.to_canonical()))
}

/// Returns the last address before the named proxies. A client can forge only earlier entries.
pub fn forwarded_for(headers: &HeaderMap, peer: IpAddr, proxies: &[IpNet]) -> IpAddr {
    let lists = headers.get_all(FORWARDED_FOR).iter().rev();
    let mut entries = lists.flat_map(|list| list.as_bytes().rsplit(|byte| *byte == b',')).map(parse_address);
    let mut address = peer;
    while is_proxy(address, proxies)
        && let Some(Some(earlier)) = entries.next()
    {
        address = earlier;
    }
    address
}

/// Parses an address, with or without a port.
fn parse_address(entry: &[u8]) -> Option<IpAddr> {
    let text = str::from_utf8(entry.trim_ascii()).ok()?;
    text.trim_matches(['[', ']']).parse().ok().or_else(|| Some(text.parse::<SocketAddr>().ok()?.ip()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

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
