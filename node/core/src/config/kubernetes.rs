//! Recognizes the variables that Kubernetes sets for services named `timed` or `timed-…`.

use std::net::{IpAddr, SocketAddr};

/// Returns whether both name and value have the shape of a service link. `TIMED_PORT=24101` does
/// not: it is a user's mistake, and is reported.
pub(super) fn is_service_link(name: &str, value: &str) -> bool {
    let is_port = |text: &str| text.parse::<u16>().is_ok();
    let is_protocol = |text: &str| matches!(text, "tcp" | "udp" | "sctp");
    let is_ip = value.parse::<IpAddr>().is_ok();
    let is_url = value
        .split_once("://")
        .is_some_and(|(protocol, address)| is_protocol(protocol) && address.parse::<SocketAddr>().is_ok());
    let words: Vec<&str> = name.split('_').collect();
    match words.as_slice() {
        _ if name.contains("__") => false,
        [.., "PORT", port, "TCP" | "UDP" | "SCTP", field] if is_port(port) => match *field {
            "PROTO" => is_protocol(value),
            "PORT" => value == *port,
            "ADDR" => is_ip,
            _ => false,
        },
        [.., "PORT", port, "TCP" | "UDP" | "SCTP"] if is_port(port) && is_url => true,
        [.., "PORT"] if is_url => true,
        [.., "SERVICE", "HOST"] => is_ip,
        _ => words.windows(2).any(|pair| pair == ["SERVICE", "PORT"]) && is_port(value),
    }
}
