//! Describes failed dials, so that an operator can tell which address to correct.

use super::addresses::split_peer;
use crate::failure::root_cause;
use libp2p::Multiaddr;
use libp2p::core::transport::TransportError;
use libp2p::swarm::DialError;
use std::io;

/// Returns the reason for each address of a dial that failed. Addresses are without their peer id.
pub(super) fn reasons(error: &DialError) -> Vec<(Multiaddr, String)> {
    let plain = |address: &Multiaddr| split_peer(address.clone()).0;
    match error {
        DialError::Transport(failures) => {
            failures.iter().map(|(address, failure)| (plain(address), transport(failure))).collect()
        }
        DialError::WrongPeerId { obtained, address } => {
            vec![(plain(address), format!("the node there has the peer id {obtained}"))]
        }
        DialError::LocalPeerId { address } => vec![(plain(address), "this node itself answers there".to_owned())],
        // Nothing was sent to any address.
        DialError::NoAddresses
        | DialError::DialPeerConditionFalse(_)
        | DialError::Aborted
        | DialError::Denied { .. } => Vec::new(),
    }
}

/// Returns the OS error, which libp2p wraps several times.
fn transport(failure: &TransportError<io::Error>) -> String {
    let TransportError::Other(error) = failure else { return "not a TCP or QUIC address".to_owned() };
    root_cause(error)
}
