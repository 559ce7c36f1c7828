//! Why a command failed: one line that says what was wrong and what to do, and an exit code.

use super::client::RpcFailure;
use super::timed::{DeclarationError, Problems};
use crate::config::ConfigError;
use crate::exit::Exit;
use crate::failure::Reason;
use crate::node::StartError;
use crate::store::{SnapshotError, StoreError};
use crate::wallet::{AmountError, BuildError, KeystoreError, PhraseError, PrivateFileError, RequestError};
use std::io::ErrorKind;
use std::path::PathBuf;
use timecoin_client::Error as ClientError;
use timecoin_protocol::address::AddressError;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::ReceiptError;

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The configuration.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The node did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The vote history.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A snapshot that was not written or taken.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// Declarations that make no network.
    #[error(transparent)]
    Launch(#[from] Problems),
    /// The node could not go on.
    #[error("the node stopped: {}", .0.text)]
    Stopped(Reason),
    /// A file with a secret.
    #[error(transparent)]
    File(#[from] PrivateFileError),
    /// An error of the wallet library.
    #[error(transparent)]
    Client(ClientError),
    /// The transaction.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The node that was asked.
    #[error(transparent)]
    Rpc(#[from] RpcFailure),
    /// A payment that was sent, as far as is known, and whose finality was not seen.
    #[error(
        "{txid} may still become final, so do not pay a second time: {reason}; `time-cli gettransactionfinality {txid}` says how it \
         stands"
    )]
    NotFinal {
        /// The payment.
        txid: Txid,
        /// The node's answer, or why there was none.
        reason: String,
    },
    /// The command line.
    #[error(transparent)]
    Usage(#[from] Misuse),
    /// A file without secrets.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// "read", "write", "create".
        action: &'static str,
        /// Which.
        path: PathBuf,
        /// The system's reason.
        source: std::io::Error,
    },
    /// A genesis description that cannot be written as TOML.
    #[error("the genesis description cannot be written: {0}")]
    GenesisText(#[from] toml::ser::Error),
    /// The answer that was awaited did not come in time.
    #[error("{what} did not happen within {seconds} s")]
    Timeout {
        /// What was awaited.
        what: &'static str,
        /// How long.
        seconds: u64,
    },
    /// A payment that will never be final.
    #[error("the payment {txid} was rejected: {reason}")]
    Rejected {
        /// Which.
        txid: String,
        /// Why.
        reason: String,
    },
    /// Tasks did not end in time.
    #[error("the node did not stop cleanly within {seconds} s; committed data is safe")]
    Unclean {
        /// How long.
        seconds: u64,
    },
    /// The address to ask for health does not answer.
    #[error("{url} does not answer: {source}")]
    Unreachable {
        /// Whom.
        url: String,
        /// The system's reason.
        source: std::io::Error,
    },
    /// Threads or signals cannot be had.
    #[error("system error: {0}")]
    Runtime(std::io::Error),
}

/// What is wrong with a command line beyond its grammar.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misuse {
    /// A setting without a value.
    #[error("--set takes SECTION.KEY=VALUE, not \"{0}\"")]
    Setting(String),
    /// Something that is fixed by the chain that exists already.
    #[error("{flag} is {wanted}, but the network in {} has {found}; omit the flag, or use another directory", directory.display())]
    Fixed {
        /// Which flag.
        flag: &'static str,
        /// As given.
        wanted: u64,
        /// As it is.
        found: u64,
        /// Where.
        directory: PathBuf,
    },
    /// A new recovery phrase for a network that has another one.
    #[error("--mnemonic differs from the recovery phrase of the network in {}; omit it", .0.display())]
    OtherPhrase(PathBuf),
    /// A directory for `timed init` that holds files, but nothing that is complete.
    #[error(
        "{} is not empty, and holds no complete node or network; nothing was changed: choose a new directory, or delete \
         this one if its keys are not needed",
        .0.display()
    )]
    Incomplete(PathBuf),
    /// An empty directory that `timed init` cannot replace by a complete one, such as a mount point.
    #[error("{} cannot be replaced ({reason}); name a new directory in it: {}", directory.display(), directory.join("node").display())]
    Irreplaceable {
        /// The directory.
        directory: PathBuf,
        /// The system's reason.
        reason: String,
    },
    /// A directory whose node belongs to another network than the genesis file that was given.
    #[error("{} holds a node of a different network than --genesis; choose another directory", .0.display())]
    OtherGenesis(PathBuf),
    /// A directory that is somebody else's.
    #[error("{} holds files but no network of `timed dev`; choose a new or an empty directory", .0.display())]
    Foreign(PathBuf),
    /// A key that is not there yet.
    #[error("{} does not exist; --generate creates keys", .0.display())]
    NoKey(PathBuf),
    /// A history without a key.
    #[error("this configuration names no validator key; set validator.key_file")]
    NoValidator,
    /// A declaration that nobody would accept.
    #[error("this node cannot be declared: {0}")]
    Declaration(DeclarationError),
    /// Not a host.
    #[error("--host takes an IP address or a host name, not \"{0}\"; the port comes from network.listen")]
    Host(String),
    /// Others could not know the port, or not use it.
    #[error(
        "network.listen has no TCP address with a fixed port for the IP version of --host, so others could not \
         find this node; add one, such as /ip6/::/tcp/24100"
    )]
    NoPort,
    /// A history that nobody vouches for.
    #[error(
        "nothing is created without --never-signed: with it you vouch that this key never signed anything in this \
         network, or that nothing it signed is still in play. Without it, start the node: it makes a history by itself \
         and waits for an epoch in which the key cannot have voted"
    )]
    NotVouched,
    /// Damage that only fetching repairs.
    #[error(
        "the damaged files cannot be rebuilt from the others, and nothing was changed. With --delete-blocks, blocks.redb and ledger.redb are deleted and the \
         node syncs again from its peers, with a recent snapshot unless node.archive is set; keys and the vote history stay as they are. `timed db verify` says what is damaged"
    )]
    BlocksDamaged,
    /// A health URL of another form.
    #[error("\"{0}\" is not a URL like http://127.0.0.1:24102/readyz (plain http)")]
    HealthUrl(String),
    /// The node serves no health.
    #[error("metrics are off in this configuration, so health cannot be checked; set metrics.enabled")]
    MetricsOff,
    /// The node serves no RPC.
    #[error("JSON-RPC is off in this configuration, so the node cannot be asked; set rpc.enabled")]
    RpcOff,
    /// Ports beyond the last one.
    #[error("the ports for {nodes} nodes starting at {base_port} exceed 65535; choose a lower --base-port")]
    Ports {
        /// Nodes.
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
    /// A log level that is none.
    #[error("--log-level: {0}")]
    LogLevel(crate::config::Fault),
    /// Something that the grammar of the command line cannot say.
    #[error("{0}")]
    Other(&'static str),
}

impl From<ClientError> for Failure {
    /// Keeps the variants that callers of [`account`](super::account) match on.
    fn from(error: ClientError) -> Self {
        match error {
            ClientError::Build(error) => Self::Build(error),
            ClientError::Rpc(error) => Self::Rpc(error),
            ClientError::NotFinal { txid, reason, .. } => Self::NotFinal { txid, reason },
            ClientError::Rejected { txid, reason } => Self::Rejected { txid: txid.to_string(), reason },
            other => Self::Client(other),
        }
    }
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
client_errors!(AddressError, AmountError, KeystoreError, PhraseError, ReceiptError, RequestError);

impl Failure {
    /// The exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Config(_) | Self::Launch(_) | Self::Usage(_) => Exit::Usage,
            Self::Client(error) => error.exit(),
            Self::Start(error) => exit_of_start(error),
            Self::Store(error) | Self::Snapshot(SnapshotError::Store(error)) => error.exit(),
            Self::Snapshot(_) => Exit::Usage,
            Self::File(_) => Exit::Usage,
            Self::Rpc(error) => error.exit(),
            Self::Unreachable { .. } => Exit::Unreachable,
            Self::Build(_)
            | Self::Io { .. }
            | Self::GenesisText(_)
            | Self::Timeout { .. }
            | Self::NotFinal { .. }
            | Self::Rejected { .. }
            | Self::Unclean { .. }
            | Self::Runtime(_) => Exit::Runtime,
            Self::Stopped(reason) => reason.exit,
        }
    }

    /// What to do, where the message does not say it.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Start(StartError::Listen { purpose, source, .. }) if source.kind() == ErrorKind::AddrInUse => {
                Some(format!("another program uses this port: stop it, or choose another one with {}", knob(purpose)))
            }
            Self::Start(StartError::Listen { purpose, .. }) => Some(format!("change it with {}", knob(purpose))),
            Self::Rpc(error) => error.hint(),
            Self::Client(error) => error.hint(),
            Self::Build(error) => ClientError::Build(*error).hint(),
            Self::Unreachable { .. } => Some("is the node running, and are its metrics on?".to_owned()),
            _ => super::file_advice::advice(self),
        }
    }
}

/// What changes an address that is listened on.
fn knob(purpose: &str) -> &'static str {
    match purpose {
        "RPC" => "rpc.listen (--rpc-listen; with `timed dev`: --rpc-port)",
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
        let file = crate::store::StoreFile::Journal;
        assert_eq!(exit(StoreError::Corrupt { file, reason: "z".into() }), Exit::Database);
    }
}
