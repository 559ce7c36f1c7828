//! A validator's declaration that it takes part in the launch of a network: a small signed file.

use crate::cli::failure::launch::DeclarationError;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use serde::{Deserialize, Serialize};
use timecoin_core::config::peer_address;
use timecoin_core::network::is_loopback;
use timecoin_protocol::address::{NetworkKind, Owner, parse_any_address};
use timecoin_protocol::codec::Encode;
use timecoin_protocol::hash::{Domain, hash_of};
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature, SignatureCheck, verify};

/// Maximum time by which a declaration may be dated ahead of this machine's clock, in milliseconds.
const AHEAD_MS_MAX: u64 = 60_000;

/// A declaration in its file format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Declaration {
    network: String,
    validator: PublicKey,
    payout: String,
    node: String,
    time_ms: u64,
    signature: Signature,
}

/// The part of a declaration that its signature covers.
#[derive(Encode)]
struct Signed<'a> {
    network: &'a str,
    validator: PublicKey,
    payout: &'a str,
    node: &'a str,
    time_ms: u64,
}

/// A validator whose declaration was checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Founder {
    /// Name of the network to launch.
    pub network: String,
    /// Kind of network, taken from the payout address.
    pub kind: NetworkKind,
    /// The key that votes.
    pub validator: PublicKey,
    /// Owner of the bond, who receives the rewards.
    pub payout: Owner,
    /// Public address of the node, ending in `/p2p/<peer id>`.
    pub node: Multiaddr,
    /// Time of signing, in milliseconds since 1970 UTC.
    pub time_ms: u64,
}

impl Declaration {
    /// Signs a declaration with the validator key.
    pub fn sign(key: &SecretKey, network: &str, payout: &str, node: &Multiaddr, time_ms: u64) -> Self {
        let validator = key.public();
        let node = node.to_string();
        let signature = key.sign(&digest(&Signed { network, validator, payout, node: &node, time_ms }));
        Self { network: network.to_owned(), validator, payout: payout.to_owned(), node, time_ms, signature }
    }

    /// Checks the signature, the addresses and the date.
    ///
    /// # Errors
    /// [`DeclarationError`] describes the first problem.
    pub fn check(&self, now_ms: u64) -> Result<Founder, DeclarationError> {
        let Self { network, validator, payout, node, time_ms, signature } = self;
        let signed = Signed { network, validator: *validator, payout, node, time_ms: *time_ms };
        let check = SignatureCheck { key: *validator, digest: digest(&signed), signature: *signature };
        if !verify(&check) {
            return Err(DeclarationError::Signature);
        }
        let (owner, kind) = parse_any_address(payout)?;
        let node = peer_address(node)?;
        if is_unspecified(&node) || (kind == NetworkKind::Mainnet && is_loopback(&node)) {
            return Err(DeclarationError::Local(node));
        }
        let ahead_ms = time_ms.saturating_sub(now_ms);
        if ahead_ms > AHEAD_MS_MAX {
            return Err(DeclarationError::Future(ahead_ms / 1_000));
        }
        Ok(Founder { network: network.clone(), kind, validator: *validator, payout: owner, node, time_ms: *time_ms })
    }
}

fn digest(signed: &Signed<'_>) -> [u8; 32] {
    hash_of(Domain::Declaration, signed)
}

fn is_unspecified(address: &Multiaddr) -> bool {
    address.iter().any(|part| match part {
        Protocol::Ip4(ip) => ip.is_unspecified(),
        Protocol::Ip6(ip) => ip.is_unspecified(),
        _ => false,
    })
}
