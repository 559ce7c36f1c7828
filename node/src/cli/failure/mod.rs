//! Command errors. Each has an exit code, and a one-line message that says what went wrong and what
//! to do.

pub(super) mod file_advice;
pub(super) mod launch;

use launch::{DeclarationError, Problems};
use std::io::ErrorKind;
use std::path::PathBuf;
use timecoin_client::wallet::{BuildError, KeystoreError, PhraseError};
use timecoin_client::{Error as ClientError, RpcFailure};
use timecoin_common::amount::AmountError;
use timecoin_common::exit::Exit;
use timecoin_common::files::PrivateFileError;
use timecoin_common::request::RequestError;
use timecoin_core::config::ConfigError;
use timecoin_core::failure::Reason;
use timecoin_core::node::{NodeError, StartError};
use timecoin_core::store::{SnapshotError, StoreError};
use timecoin_protocol::address::AddressError;
use timecoin_protocol::receipt::ReceiptError;

/// The `url` of [`Failure::Unreachable`] if no bootstrap peer answers.
pub(super) const NETWORK: &str = "the network";

/// An error from a command.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The storage or the vote history failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A snapshot could not be exported or imported.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The declarations do not form a valid network.
    #[error(transparent)]
    Launch(#[from] Problems),
    /// The node had to stop.
    #[error("the node stopped: {}", .0.text)]
    Stopped(Reason),
    /// A secret file could not be used.
    #[error(transparent)]
    File(#[from] PrivateFileError),
    /// An error of the wallet library.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// Incorrect use of the command line.
    #[error(transparent)]
    Usage(#[from] Misuse),
    /// An I/O error on a file without secrets.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The failed operation: "read", "write" or "create".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// A genesis description that cannot be written as TOML.
    #[error("the genesis description cannot be written: {0}")]
    GenesisText(#[from] toml::ser::Error),
    /// A wait timed out.
    #[error("{what} did not happen within {seconds} s")]
    Timeout {
        /// Description of the awaited event.
        what: &'static str,
        /// The timeout, in seconds.
        seconds: u64,
    },
    /// Tasks did not end in time.
    #[error("the node did not stop cleanly within {seconds} s; committed data is safe")]
    Unclean {
        /// The timeout, in seconds.
        seconds: u64,
    },
    /// The health endpoint, or every bootstrap peer, does not answer.
    #[error("{url} does not answer: {source}")]
    Unreachable {
        /// URL of the endpoint.
        url: String,
        /// The OS error.
        source: std::io::Error,
    },
    /// Threads or signal handlers could not be set up.
    #[error("system error: {0}")]
    Runtime(std::io::Error),
}

impl From<NodeError> for Failure {
    fn from(error: NodeError) -> Self {
        match error {
            NodeError::Config(error) => error.into(),
            NodeError::Key(error) => error.into(),
            NodeError::Start(error) => error.into(),
            other => Self::Runtime(std::io::Error::other(other)),
        }
    }
}

/// A usage error that the argument parser cannot detect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misuse {
    /// A setting without a value.
    #[error("--set takes SECTION.KEY=VALUE, not \"{0}\"")]
    Setting(String),
    /// A flag contradicts the existing chain.
    #[error("{flag} is {wanted}, but the network in {} has {found}; omit the flag, or use another directory", directory.display())]
    Fixed {
        /// The flag.
        flag: &'static str,
        /// The requested value.
        wanted: u64,
        /// The chain's value.
        found: u64,
        /// The chain's directory.
        directory: PathBuf,
    },
    /// The recovery phrase differs from that of the existing network.
    #[error("--mnemonic differs from the recovery phrase of the network in {}; omit it", .0.display())]
    OtherPhrase(PathBuf),
    /// The directory's node does not belong to the network of the given genesis file.
    #[error("{} holds a node of a different network; choose another directory, or follow \"A testnet is reset\" in RECOVERY.md", .0.display())]
    OtherGenesis(PathBuf),
    /// The directory contains unrelated files.
    #[error("{} holds files but no network of `timed dev`; choose a new or an empty directory", .0.display())]
    Foreign(PathBuf),
    /// The key file does not exist.
    #[error("{} does not exist; --generate creates keys", .0.display())]
    NoKey(PathBuf),
    /// A vote history command was used without a validator key.
    #[error("this configuration names no validator key; set validator.key_file")]
    NoValidator,
    /// Invalid declaration.
    #[error("this node cannot be declared: {0}")]
    Declaration(DeclarationError),
    /// Invalid host name or address.
    #[error("--host takes an IP address or a host name, not \"{0}\"; the port comes from network.listen")]
    Host(String),
    /// There is no fixed port that other nodes could dial.
    #[error(
        "network.listen has no TCP address with a fixed port for the IP version of --host, so others could not \
         find this node; add one, such as /ip6/::/tcp/24100"
    )]
    NoPort,
    /// A new vote history was requested without `--never-signed`.
    #[error(
        "nothing is created without --never-signed: with it you vouch that this key never signed anything in this \
         network, or that none of its signatures still counts. Otherwise start the node: it creates a history and \
         waits for an epoch in which the key cannot have voted"
    )]
    NotVouched,
    /// The damage can be repaired only by fetching the chain again.
    #[error(
        "the damaged files cannot be rebuilt from the others, and nothing was deleted. Bring back missing files or restore a \
         backup if you can. With --delete-blocks, the ledger and all blocks are deleted and the \
         node syncs again from its peers, with a recent snapshot unless node.archive is set; keys and the vote history stay as they are. `timed db verify` says what is damaged"
    )]
    BlocksDamaged,
    /// A malformed health URL.
    #[error("\"{0}\" is not a URL like http://127.0.0.1:24102/readyz (plain http)")]
    HealthUrl(String),
    /// The node's metrics and health server is disabled.
    #[error("metrics are off in this configuration, so health cannot be checked; set metrics.enabled")]
    MetricsOff,
    /// The node's RPC server is disabled.
    #[error("JSON-RPC is off in this configuration, so the node cannot be asked; set rpc.enabled")]
    RpcOff,
    /// The nodes would need ports above 65535.
    #[error("the ports for {nodes} nodes starting at {base_port} exceed 65535; choose a lower --base-port")]
    Ports {
        /// Number of nodes.
        nodes: usize,
        /// First port.
        base_port: u16,
    },
    /// A file that exists and differs from the one to write.
    #[error(
        "{} already exists with different content; move it away first, or name another \
         file with --output",
        .0.display()
    )]
    OtherContent(PathBuf),
    /// Invalid log level.
    #[error("--log-level: {0}")]
    LogLevel(timecoin_core::config::Fault),
    /// Any other usage error.
    #[error("{0}")]
    Other(&'static str),
    /// Any other usage error, with names or figures.
    #[error("{0}")]
    Input(String),
}

macro_rules! client_errors {
    ($($source:ty),*) => {$(
        impl From<$source> for Failure {
            fn from(error: $source) -> Self {
                Self::Client(error.into())
            }
        }
    )*};
}
client_errors!(
    AddressError,
    AmountError,
    BuildError,
    KeystoreError,
    PhraseError,
    ReceiptError,
    RequestError,
    RpcFailure
);

impl Failure {
    pub(super) const fn input(text: String) -> Self {
        Self::Usage(Misuse::Input(text))
    }

    /// Returns the exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Config(_) | Self::Launch(_) | Self::Usage(_) => Exit::Usage,
            Self::Client(error) => error.exit(),
            Self::Start(error) => exit_of_start(error),
            Self::Store(error) | Self::Snapshot(SnapshotError::Store(error)) => error.exit(),
            Self::Snapshot(_) => Exit::Usage,
            Self::File(_) => Exit::Usage,
            Self::Unreachable { .. } => Exit::Unreachable,
            Self::Io { .. } | Self::GenesisText(_) | Self::Timeout { .. } | Self::Unclean { .. } | Self::Runtime(_) => {
                Exit::Runtime
            }
            Self::Stopped(reason) => reason.exit,
        }
    }

    /// Returns advice for the user, unless the message already has it.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Start(StartError::Listen { purpose, source, .. }) if source.kind() == ErrorKind::AddrInUse => {
                Some(format!("another program uses this port: stop it, or choose another one with {}", knob(purpose)))
            }
            Self::Start(StartError::Listen { purpose, .. }) => Some(format!("change it with {}", knob(purpose))),
            Self::Client(error) => error.hint(),
            Self::Unreachable { url, .. } if url != NETWORK => {
                Some("is the node running, and are its metrics on?".to_owned())
            }
            _ => file_advice::advice(self),
        }
    }
}

/// Returns the setting that changes a listening address.
fn knob(purpose: &str) -> &'static str {
    match purpose {
        "RPC" => "rpc.listen (--rpc-listen; with `timed dev`: --rpc-port)",
        "the faucet" => "--listen",
        "public RPC" => "rpc.public_listen (with `timed dev`: --public-port)",
        "metrics" => "metrics.listen (--metrics-listen; with `timed dev`: --metrics-port)",
        "the block explorer" => "web.listen (--web-listen; with `timed dev`: --web-port), or --no-web",
        _ => "network.listen (--listen)",
    }
}

fn exit_of_start(error: &StartError) -> Exit {
    match error {
        StartError::Store(error) => error.exit(),
        StartError::Listen { source, .. } if source.kind() == ErrorKind::AddrInUse => Exit::InUse,
        StartError::Listen { .. }
        | StartError::Genesis(_)
        | StartError::SelfTest(_)
        | StartError::OtherHistory { .. }
        | StartError::Outdated { .. } => Exit::Usage,
        StartError::Restore(_) => Exit::Database,
        StartError::Network(_) | StartError::Thread(_) => Exit::Runtime,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_use(purpose: &'static str) -> Failure {
        let source = std::io::Error::from(ErrorKind::AddrInUse);
        Failure::Start(StartError::Listen { address: "127.0.0.1:24101".into(), purpose, source })
    }

    #[test]
    fn a_port_in_use_has_its_exit_code_and_names_what_changes_it() {
        assert_eq!(in_use("RPC").exit(), Exit::InUse);
        let flags = [
            ("RPC", "--rpc-listen"),
            ("metrics", "--metrics-listen"),
            ("the block explorer", "--web-listen"),
            ("peers", "--listen"),
        ];
        for (purpose, flag) in flags {
            assert!(in_use(purpose).hint().unwrap().contains(flag), "{purpose}");
        }
    }

    #[test]
    fn storage_errors_have_exit_codes_of_their_own() {
        let dir = PathBuf::from("x");
        let exit = |error: StoreError| Failure::Start(StartError::Store(error)).exit();
        assert_eq!(exit(StoreError::InUse { dir: dir.clone() }), Exit::InUse);
        assert_eq!(exit(StoreError::Foreign { dir, found: "y".into() }), Exit::Usage);
        let file = timecoin_core::store::StoreFile::Journal;
        assert_eq!(exit(StoreError::Corrupt { file, reason: "z".into() }), Exit::Database);
    }
}
