//! Parses addresses of peers as people paste them, and names the wrong part of an unusable one.

use super::error::Fault;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use std::net::IpAddr;
use timecoin_common::text::clean_text;

/// Characters that surround an address in a page, a script or a list in another syntax.
const WRAPPERS: [char; 10] = ['"', '\'', '`', '“', '”', '‘', '’', '<', '>', ']'];
/// The end of the message for a WebSocket address.
const NO_WEBSOCKET: &str = ": it is a WebSocket address, which peers do not use; ask for one with /tcp/PORT/p2p/ID";

/// Splits a list at commas, semicolons, blanks and line ends, and drops quotes and bullets.
pub(super) fn split_list(text: &str) -> Vec<&str> {
    if text.parse().is_ok_and(|address| has_transport(&address)) {
        return vec![text];
    }
    let items = text.split(|letter: char| letter.is_whitespace() || matches!(letter, ',' | ';'));
    items.map(unwrapped).filter(|item| !matches!(*item, "" | "-" | "*" | "\\")).collect()
}

fn unwrapped(item: &str) -> &str {
    let item = clean_text(item).trim_matches(WRAPPERS);
    // The bracket of `[::1]:24100` belongs to the address.
    let opens_ipv6 = |rest: &str| rest.split_once(']').is_some_and(|(ip, _)| ip.parse::<IpAddr>().is_ok());
    item.strip_prefix('[').filter(|rest| !opens_ipv6(rest)).unwrap_or(item).trim_matches(WRAPPERS)
}

/// Parses a TCP or QUIC multiaddr exactly as written.
pub(super) fn listen_address(text: &str) -> Result<Multiaddr, Fault> {
    let address = text.parse().map_err(|_| Fault::Multiaddr(text.to_owned()))?;
    if has_transport(&address) { Ok(address) } else { Err(Fault::Transport(text.to_owned())) }
}

/// Parses a pasted TCP or QUIC address.
pub(super) fn external_address(text: &str) -> Result<Multiaddr, Fault> {
    let address = pasted(text)?;
    if has_transport(&address) { Ok(address) } else { Err(Fault::Transport(text.to_owned())) }
}

/// Parses the address of a peer to join through: a TCP, QUIC or `/dnsaddr` multiaddr that ends in
/// `/p2p/<peer id>`, or `<peer id>@<host>:<port>`. Quotes, blanks and stray slashes are ignored.
///
/// # Errors
/// [`Fault`] says what is wrong with the text.
pub fn peer_address(text: &str) -> Result<Multiaddr, Fault> {
    let address = bootstrap_address(text)?;
    if has_peer_id(&address) { Ok(address) } else { Err(Fault::PeerId(text.to_owned())) }
}

/// Like [`peer_address`], but also accepts `/dnsaddr/<name>`, whose records hold the peer ids.
pub(super) fn bootstrap_address(text: &str) -> Result<Multiaddr, Fault> {
    let address = pasted(text)?;
    let parts: Vec<_> = address.iter().collect();
    match parts.as_slice() {
        [Protocol::Dnsaddr(_)] | [Protocol::Dnsaddr(_), Protocol::P2p(_)] => Ok(address),
        _ if !has_transport(&address) => Err(Fault::Transport(text.to_owned())),
        _ if !has_peer_id(&address) => Err(Fault::PeerId(text.to_owned())),
        _ => Ok(address),
    }
}

/// Parses a pasted list of bootstrap addresses.
pub fn bootstrap_list(text: &str) -> Result<Vec<Multiaddr>, Fault> {
    split_list(text).into_iter().map(bootstrap_address).collect()
}

/// Parses the address of a peer that a stranger has sent. Its host is an IP address or a plain name.
pub(super) fn fetched_address(text: &str) -> Option<Multiaddr> {
    let address: Multiaddr = text.parse().ok()?;
    let is_plain = match address.iter().next()? {
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => is_name(&name),
        host => matches!(host, Protocol::Ip4(_) | Protocol::Ip6(_)),
    };
    (is_plain && has_transport(&address) && has_peer_id(&address)).then_some(address)
}

fn pasted(text: &str) -> Result<Multiaddr, Fault> {
    let parts = parts(text);
    let written: String = parts.iter().flat_map(|part| ["/", part]).collect();
    written.parse().map_err(|_| Fault::Multiaddr(text.to_owned()))
}

/// Returns the parts of the multiaddr that a pasted address stands for.
fn parts(text: &str) -> Vec<&str> {
    let text = unwrapped(text);
    let text = text.strip_prefix("tcp://").unwrap_or(text).trim_matches('/');
    let (peer, place) = text.split_once('@').map_or((None, text), |(peer, place)| (Some(peer), place));
    let mut parts: Vec<&str> = match place.rsplit_once(':') {
        _ if place.contains('/') => place.split('/').filter(|part| !part.is_empty()).collect(),
        Some((host, port)) => vec!["dns", host, "tcp", port],
        None if peer.is_some() => vec!["dns", place, "tcp", ""],
        None => vec![place],
    };
    parts.extend(peer.into_iter().flat_map(|peer| ["p2p", peer]));
    if let [kind, host, rest @ ..] = parts.as_mut_slice() {
        *host = host.trim_matches(['[', ']']);
        *kind = match (*kind, host.parse()) {
            ("dns", _) if place.contains('/') => "dns", // resolves IP addresses, too
            ("ip4" | "ip6" | "dns" | "dns4" | "dns6", Ok(IpAddr::V4(_))) => "ip4",
            ("ip4" | "ip6" | "dns" | "dns4" | "dns6", Ok(IpAddr::V6(_))) => "ip6",
            ("dns", _) if !is_name(host) => "ip4", // a mistyped IP address
            ("ip4", _) if is_name(host) => "dns4",
            ("ip6", _) if is_name(host) => "dns6",
            (other, _) => other,
        };
        rest.iter_mut().filter(|part| **part == "ipfs").for_each(|part| *part = "p2p");
    }
    parts
}

/// Returns whether a host is a name. The last label of a name starts with a letter.
fn is_name(host: &str) -> bool {
    let last = host.trim_end_matches('.').rsplit('.').next().unwrap_or_default();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    last.starts_with(|first: char| first.is_ascii_alphabetic()) && host.bytes().all(is_allowed)
}

fn has_peer_id(address: &Multiaddr) -> bool {
    matches!(address.iter().last(), Some(Protocol::P2p(_)))
}

fn has_transport(address: &Multiaddr) -> bool {
    use Protocol::{Dns, Dns4, Dns6, Dnsaddr, Ip4, Ip6, P2p, QuicV1, Tcp, Udp};
    let parts: Vec<_> = address.iter().collect();
    let [Ip4(_) | Ip6(_) | Dns(_) | Dns4(_) | Dns6(_) | Dnsaddr(_), rest @ ..] = parts.as_slice() else { return false };
    matches!(rest, [Tcp(_)] | [Tcp(_), P2p(_)] | [Udp(_), QuicV1] | [Udp(_), QuicV1, P2p(_)])
}

/// Returns the end of the message for a text that is no multiaddr.
pub(super) fn syntax_hint(text: &str) -> String {
    let parts = parts(text);
    if matches!(parts.first(), Some(&("ws:" | "wss:"))) {
        return NO_WEBSOCKET.to_owned();
    }
    let mut values = parts.iter().skip(1).copied().chain([""]);
    let wrong = parts.iter().find_map(|kind| wrong_value(kind, values.next()?));
    wrong.map_or_else(|| "; one looks like /ip4/0.0.0.0/tcp/24100".to_owned(), |why| format!(": {why}"))
}

fn wrong_value(kind: &str, value: &str) -> Option<String> {
    match kind {
        "ip4" | "ip6" if value.parse::<IpAddr>().is_err() => Some(format!("\"{value}\" is not an IP address")),
        "tcp" | "udp" if value.is_empty() => Some("the port is missing".to_owned()),
        "tcp" | "udp" if value.parse::<u16>().is_err() => Some(format!("the port \"{value}\" is not from 1 to 65535")),
        "p2p" if value.parse::<PeerId>().is_err() => Some(format!(
            "the peer id is cut off or mistyped; it has {} characters, and a whole one has 52 and starts with 12D3KooW",
            value.chars().count()
        )),
        _ => None,
    }
}

/// Returns the end of the message for a multiaddr that is neither TCP nor QUIC.
pub(super) fn transport_hint(text: &str) -> &'static str {
    match parts(text).as_slice() {
        parts if parts.iter().skip(2).any(|part| matches!(*part, "ws" | "wss")) => NO_WEBSOCKET,
        [_, _, "udp", _, "quic", ..] => ": write /quic-v1 instead of /quic",
        [_, _, "udp", _] | [_, _, "udp", _, "p2p", ..] => ": add /quic-v1 after the UDP port",
        [_, _, "tcp", _, "quic" | "quic-v1", ..] => ": QUIC needs /udp instead of /tcp",
        ["p2p", ..] => ": the host and the port are missing",
        [_, _] | [_, _, "p2p", ..] => ": the port is missing",
        _ => "",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: &str = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";

    fn read(text: &str) -> String {
        match bootstrap_list(&text.replace("ID", ID)) {
            Ok(addresses) => addresses.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ").replace(ID, "ID"),
            Err(fault) => fault.to_string(),
        }
    }

    #[test]
    fn pasted_forms_of_an_address_are_accepted() {
        let plain = "/ip4/192.0.2.1/tcp/1/p2p/ID";
        for (text, meant) in [
            ("/ip4/192.0.2.1/tcp/1/p2p/ID/", plain),
            ("ip4/192.0.2.1/tcp/1/p2p/ID", plain),
            (" “/ip4/192.0.2.1/tcp/1/ipfs/ID”\r\n", plain),
            ("/dns4/192.0.2.1/tcp/1/p2p/ID", plain),
            ("tcp://ID@192.0.2.1:1", plain),
            ("ID@[2001:db8::1]:1", "/ip6/2001:db8::1/tcp/1/p2p/ID"),
            ("ID@seed.test:1", "/dns/seed.test/tcp/1/p2p/ID"),
            ("/ip4/seed.test/udp/1/quic-v1/p2p/ID", "/dns4/seed.test/udp/1/quic-v1/p2p/ID"),
            ("/dnsaddr/seed.test/p2p/ID", "/dnsaddr/seed.test/p2p/ID"),
            ("/dnsaddr/seed.test/tcp/1/p2p/ID", "/dnsaddr/seed.test/tcp/1/p2p/ID"),
            ("/dnsaddr/seed.test/", "/dnsaddr/seed.test"),
        ] {
            assert_eq!(read(text), meant, "{text}");
        }
    }

    #[test]
    fn pasted_lists_are_split() {
        for text in ["ID@a:1,ID@b:2,", "ID@a:1 ID@b:2", "- ID@a:1\n- ID@b:2\n", "[\"ID@a:1\", 'ID@b:2']"] {
            assert_eq!(read(text), "/dns/a/tcp/1/p2p/ID /dns/b/tcp/2/p2p/ID", "{text}");
        }
    }

    #[test]
    fn a_refusal_names_the_wrong_part() {
        for (text, part) in [
            (
                "/ip4/192.0.2.1/tcp/1/p2p/12D3KooWDpJ7As7BWAwRM",
                "the peer id is cut off or mistyped; it has 21 characters",
            ),
            ("12D3KooWDpJ7As7BWAwRM@seed.test:1", "the peer id is cut off"),
            ("/ip4/192.0.2.1/udp/1/p2p/ID", "add /quic-v1 after the UDP port"),
            ("/ip4/192.0.2.1/udp/1/quic/p2p/ID", "write /quic-v1 instead of /quic"),
            ("/ip4/192.0.2.1/p2p/ID", "the port is missing"),
            ("/dns4/seed.test/tcp/443/wss/p2p/ID", "it is a WebSocket address"),
            ("/dns4/seed.test/tcp/443/tls/ws/p2p/ID", "it is a WebSocket address"),
            ("wss://seed.test:443", "it is a WebSocket address"),
            ("ID@seed.test", "the port is missing"),
            ("ID@seed.test:70000", "the port \"70000\""),
            ("ID@192.0.2.256:1", "\"192.0.2.256\" is not an IP address"),
            ("192.0.2.1:1", "must end with the peer's id"),
            ("[2001:db8::1]:1", "must end with the peer's id"),
        ] {
            assert!(read(text).contains(part), "{text}: {}", read(text));
        }
    }
}
