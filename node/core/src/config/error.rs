//! Configuration errors and their messages.

use super::addresses::{syntax_hint, transport_hint};
use crate::bounds::EPOCHS_KEPT_MIN;
use std::fmt;
use std::path::PathBuf;
use timecoin_protocol::trust::CheckpointError;

/// The source of a value. Later variants override earlier ones.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(tag = "from", rename_all = "lowercase")]
pub enum Origin {
    /// Built in.
    Default,
    /// A line of the configuration file.
    File {
        /// The file.
        path: PathBuf,
        /// Line number, starting at 1.
        line: usize,
    },
    /// An environment variable.
    Environment {
        /// Its name.
        variable: String,
    },
    /// A flag of the command line.
    Flag {
        /// The flag as typed.
        flag: String,
    },
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Environment { variable } => write!(f, "environment variable {variable}"),
            Self::Flag { flag } => write!(f, "flag {flag}"),
        }
    }
}

/// A single configuration problem.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// No such key.
    #[error("{origin}: unknown key {key}{}", did_you_mean(*.near))]
    UnknownKey {
        /// Source of the setting.
        origin: Origin,
        /// The key as written.
        key: String,
        /// The most similar known key.
        near: Option<&'static str>,
    },
    /// The value is of the wrong kind.
    #[error("{origin}: {key} must be {expected}, not {found}")]
    WrongKind {
        /// Source of the setting.
        origin: Origin,
        /// The key.
        key: &'static str,
        /// The expected kind of value.
        expected: &'static str,
        /// The value found.
        found: String,
    },
    /// The number is out of bounds.
    #[error("{origin}: {key} must be from {min} to {max}, not {found}")]
    OutOfRange {
        /// Source of the setting.
        origin: Origin,
        /// The key.
        key: &'static str,
        /// Minimum value.
        min: u64,
        /// Maximum value.
        max: u64,
        /// The value found.
        found: u64,
    },
    /// The value cannot be used.
    #[error("{origin}: {key}: {why}")]
    Unusable {
        /// Source of the setting.
        origin: Origin,
        /// The key.
        key: &'static str,
        /// The reason.
        why: Fault,
    },
}

fn did_you_mean(near: Option<&str>) -> String {
    near.map_or_else(String::new, |near| format!("; did you mean {near}?"))
}

/// The reason a well-typed value is unusable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// Not a multiaddr.
    #[error("\"{0}\" is not a multiaddr{hint}", hint = syntax_hint(.0))]
    Multiaddr(String),
    /// A multiaddr that nodes cannot use.
    #[error("\"{0}\" is neither TCP (/ip4/…/tcp/…) nor QUIC (/ip4/…/udp/…/quic-v1){hint}", hint = transport_hint(.0))]
    Transport(String),
    /// A bootstrap address without a peer id.
    #[error("\"{0}\" must end with the peer's id: …/p2p/12D3KooW…, or be written as 12D3KooW…@HOST:PORT")]
    PeerId(String),
    /// Not a checkpoint.
    #[error("\"{text}\": {why}")]
    Checkpoint {
        /// The text as given.
        text: String,
        /// The parse error.
        why: CheckpointError,
    },
    /// Not an address with a port.
    #[error("\"{0}\" is not an IP address with a port, like 127.0.0.1:24101")]
    SocketAddress(String),
    /// Nothing to listen on.
    #[error("is empty: a node needs at least one address to listen on")]
    NothingToListenOn,
    /// Open to the network without authentication.
    #[error("{0} is not a loopback address, so rpc.cookie_file must not be empty")]
    OpenRpc(std::net::SocketAddr),
    /// Not an origin of a web page.
    #[error(
        "\"{0}\" is not the origin of a web page, like https://wallet.example (lower case, no path); rpc.public_listen serves all origins"
    )]
    WebOrigin(String),
    /// Not a bare host name.
    #[error("\"{0}\" is not a host name like node.example.org; list each name, without scheme, port, path or *")]
    HostName(String),
    /// Two servers of this node on one port.
    #[error("{address} overlaps with an address of {other}; give each its own port")]
    SamePort {
        /// The second address.
        address: std::net::SocketAddr,
        /// The key of the first address.
        other: &'static str,
    },
    /// Not a watched validator.
    #[error("\"{0}\" is not NAME=KEY, with a name of 1 to 64 characters and a validator key of 64 hexadecimal digits")]
    Watched(String),
    /// A name or key that occurs twice in a list.
    #[error("the name or key of \"{0}\" is listed twice")]
    Repeated(String),
    /// A path that cannot be meant as written.
    #[error("{text:?}: {why}")]
    Path {
        /// The path as written.
        text: String,
        /// The reason.
        why: String,
    },
    /// A file name is needed.
    #[error("must not be empty")]
    Empty,
    /// Pruning would remove blocks that other nodes need.
    #[error("{0} is too few: other nodes need the last {EPOCHS_KEPT_MIN} epochs to join; 0 keeps all blocks")]
    TooFewEpochs(u64),
    /// Archive mode is combined with pruning.
    #[error("node.archive asks for all blocks: set it to false, or this to 0, which keeps all")]
    RemovesArchive,
    /// The vote history has the same path as the key.
    #[error("is the file of the validator key; the vote history needs one of its own")]
    KeyFile,
    /// Not a log filter.
    #[error("\"{0}\" is not a log level (error, warn, info, debug, trace) or filter like info,libp2p=warn")]
    LogLevel(String),
    /// Not a log format.
    #[error("\"{0}\" must be text or json")]
    LogFormat(String),
}

/// An error from loading the configuration.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// The file is not TOML.
    #[error("{}:{line}: not valid TOML: {message}", path.display())]
    Syntax {
        /// The file.
        path: PathBuf,
        /// Line number, starting at 1.
        line: usize,
        /// The parser's message.
        message: String,
    },
    /// Keys or values are wrong; all of them are listed.
    #[error("{}", lines(.0))]
    Problems(Vec<Problem>),
    /// No public network has this name.
    #[error("there is no public network \"{name}\": {}", advice(.known))]
    UnknownNetwork {
        /// The name that was asked for.
        name: String,
        /// Names of the public networks.
        known: Vec<String>,
    },
    /// The genesis file is missing.
    #[error(
        "the genesis file {} does not exist; get it from the network's operators and set node.genesis \
         (or --genesis), fetch it with `timed run --fetch-genesis --bootstrap MULTIADDR`, or start a local network with `timed dev`",
        .0.display()
    )]
    NoGenesis(PathBuf),
    /// The genesis file cannot be read.
    #[error("cannot read the genesis file {}: {source}", path.display())]
    GenesisUnreadable {
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// The genesis file is not a genesis description.
    #[error("{} is not a genesis file: {message}", path.display())]
    GenesisMalformed {
        /// The file.
        path: PathBuf,
        /// The parser's message.
        message: String,
    },
}

fn advice(known: &[String]) -> String {
    let other = "join a network with the genesis file that its operators publish (--genesis FILE)";
    if known.is_empty() {
        return format!(
            "no network is public yet; {other}, launch one with other operators (`timed genesis --help`), or start \
             one on this machine with `timed dev`"
        );
    }
    format!("this program knows {}; {other}", known.join(", "))
}

fn lines(problems: &[Problem]) -> String {
    let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
    texts.join("\n")
}
