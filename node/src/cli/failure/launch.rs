//! The errors of launching a network from the declarations of its validators.

use libp2p::Multiaddr;
use std::path::PathBuf;
use timecoin_core::config::Fault;
use timecoin_core::relaunch::RelaunchError;
use timecoin_protocol::address::AddressError;
use timecoin_protocol::genesis::GenesisError;

/// An error in a declaration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DeclarationError {
    /// Invalid TOML, or unexpected keys.
    #[error("not a declaration of `timed genesis join`: {0}")]
    Malformed(String),
    /// Changed after it was signed, or not signed with the key that it names.
    #[error(
        "the signature does not match: the file was changed after `timed genesis join` wrote it; ask for a new copy"
    )]
    Signature,
    /// Invalid payout address.
    #[error("payout: {0}")]
    Payout(#[from] AddressError),
    /// Invalid node address.
    #[error("node: {0}")]
    Node(#[from] Fault),
    /// The node address is local, so other machines cannot use it.
    #[error("node: {0} is reachable only from its own machine; declare its public IP address or host name")]
    Local(Multiaddr),
    /// Dated in the future, which would delay the start of the network.
    #[error("it is dated {0} s ahead of this machine's clock; check the clocks of both machines")]
    Future(u64),
}

/// A problem that prevents building a network from declarations.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// A declaration is invalid.
    #[error("{}: {why}", path.display())]
    Declaration {
        /// Its file.
        path: PathBuf,
        /// Its defect.
        why: DeclarationError,
    },
    /// Two declarations are for different networks.
    #[error("{} is for network {found}, {} for {expected}", path.display(), first.display())]
    OtherNetwork {
        /// File of one declaration.
        path: PathBuf,
        /// Its network.
        found: String,
        /// File of another declaration.
        first: PathBuf,
        /// The network of `first`.
        expected: String,
    },
    /// Two declarations share a value that must be unique.
    #[error("{} and {} have the same {what}; keep one of them", first.display(), path.display())]
    Duplicate {
        /// "validator key" or "peer id".
        what: &'static str,
        /// File of one declaration.
        first: PathBuf,
        /// File of the other declaration.
        path: PathBuf,
    },
    /// An address to fund is invalid.
    #[error("--fund: {0}")]
    Fund(AddressError),
    /// The faucet would have too much money.
    #[error(
        "strangers who bond the {funds} TIME of --fund would hold a third of the weight, and could halt the network for \
         good; give the faucet less, or repeat this command with `--bond {bond}` or more"
    )]
    Faucet {
        /// The sum of `--fund`, in TIME.
        funds: String,
        /// The smallest bond that is enough, in whole TIME.
        bond: u128,
    },
    /// The declarations are valid, but the resulting genesis is not.
    #[error("{0}")]
    Genesis(#[from] GenesisError),
    /// The start time is earlier than a declaration.
    #[error("--start {start} is in the past: the latest declaration was made at {declared}")]
    Past {
        /// The requested time.
        start: String,
        /// Time of the latest declaration.
        declared: String,
    },
    /// A step of a relaunch was refused.
    #[error("{0}")]
    Relaunch(RelaunchError),
}

/// All problems that prevent building a network from declarations.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
pub struct Problems(pub Vec<Problem>);
