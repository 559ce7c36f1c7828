//! Describes failed dials, so that an operator can tell which address to correct.

use crate::failure::root_cause;
use crate::network::address_book::{split_peer, why_undialable};
use libp2p::Multiaddr;
use libp2p::core::transport::TransportError;
use libp2p::swarm::DialError;
use std::io;

/// Returns the reason for each address of a dial that failed. Addresses are without their peer id.
pub(in crate::network) fn reasons(error: &DialError, listening: &[Multiaddr]) -> Vec<(Multiaddr, String)> {
    let plain = |address: &Multiaddr| split_peer(address.clone()).0;
    match error {
        DialError::Transport(failures) => {
            failures.iter().map(|(address, failure)| (plain(address), transport(failure))).collect()
        }
        DialError::WrongPeerId { obtained, address } => {
            vec![(plain(address), format!("the node there has the peer id {obtained}"))]
        }
        DialError::LocalPeerId { address } => vec![(plain(address), "this node itself answers there".to_owned())],
        // Before it dials, libp2p drops the addresses at which this node itself listens. If no address is left, the
        // peer's must have been one of those. We cannot tell which, so report them all.
        DialError::NoAddresses => {
            listening.iter().map(|address| (address.clone(), "this node itself listens there".to_owned())).collect()
        }
        // A dial that was skipped, aborted or denied has ended on our side, so no address is to blame.
        DialError::DialPeerConditionFalse(_) | DialError::Aborted | DialError::Denied { .. } => Vec::new(),
    }
}

/// Returns the OS error, which libp2p wraps several times.
fn transport(failure: &TransportError<io::Error>) -> String {
    match failure {
        TransportError::Other(error) => root_cause(error),
        TransportError::MultiaddrNotSupported(address) => {
            why_undialable(address).unwrap_or("not a TCP or QUIC address").to_owned()
        }
    }
}
