//! Command errors, with their messages and exit codes.

use crate::rpc::CallError;
use std::io;
use std::path::PathBuf;
use timecoin_client::wallet::PhraseError;
use timecoin_common::exit::Exit;
use timecoin_common::files::PrivateFileError;

/// The command line, or a file that it names, is wrong: trying again does not help.
#[derive(Debug, thiserror::Error)]
pub enum Misuse {
    /// The node executable was not found.
    #[error("there is no timed at {}; build it with `cargo build --package timecoin-node`, or name it with --timed", .0.display())]
    NoNodeProgram(PathBuf),
    /// An endpoints file that cannot be read.
    #[error("{} is not an endpoints file of `testnet up` or `timed dev`: {reason}", file.display())]
    Endpoints {
        /// The file.
        file: PathBuf,
        /// The reason.
        reason: String,
    },
    /// The directory for a run with faults holds a network.
    #[error("{} holds a network, whose data the faults would destroy; name a new directory, or omit --dir", .0.display())]
    Occupied(PathBuf),
    /// The directory holds a network of a different size.
    #[error("{} holds a network of {found} nodes, not {wanted}; use --nodes {found} or another directory", directory.display())]
    OtherSize {
        /// The directory.
        directory: PathBuf,
        /// Number of nodes found.
        found: usize,
        /// Number of nodes requested.
        wanted: usize,
    },
    /// More payments than one run may have.
    #[error("{wanted} payments are too many for one run; at most {most} are signed ahead: lower --rate or --seconds")]
    TooManyPayments {
        /// Rate times seconds.
        wanted: u64,
        /// The limit.
        most: usize,
    },
    /// A share is not between 0 and 1.
    #[error("--double-spends and --chains are shares from 0 to 1")]
    Shares,
    /// The rate is out of range.
    #[error("--rate is a number above 0 and at most {0}")]
    Rate(u32),
}

/// An error from a command.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// A usage error.
    #[error(transparent)]
    Usage(#[from] Misuse),
    /// A node exited unexpectedly.
    #[error("node {number} exited unexpectedly ({status}); the last lines of {}:\n{tail}", log.display())]
    NodeExited {
        /// Node number, starting at 1.
        number: usize,
        /// Its exit status.
        status: String,
        /// Its log.
        log: PathBuf,
        /// The last lines of the log.
        tail: String,
    },
    /// A node runs but does not become ready.
    #[error("node {number} {what} for {seconds} s; the last lines of {}:\n{tail}", log.display())]
    NodeNotReady {
        /// Node number, starting at 1.
        number: usize,
        /// The unmet condition.
        what: &'static str,
        /// The timeout, in seconds.
        seconds: u64,
        /// Its log.
        log: PathBuf,
        /// The last lines of the log.
        tail: String,
    },
    /// `timed init` failed.
    #[error("`timed init` failed ({status}): {message}")]
    Init {
        /// Its exit status.
        status: String,
        /// Its error message.
        message: String,
    },
    /// A file or a process could not be used.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The failed operation.
        action: &'static str,
        /// The file or program.
        path: PathBuf,
        /// The reason.
        source: io::Error,
    },
    /// A file with secrets could not be used.
    #[error(transparent)]
    PrivateFile(#[from] PrivateFileError),
    /// The network's recovery phrase is invalid.
    #[error("the network's recovery phrase: {0}")]
    Phrase(#[from] PhraseError),
    /// The OS refused a resource that this process needs.
    #[error("operating system error: {0}")]
    Runtime(io::Error),
    /// The funded accounts cannot pay for the run.
    #[error(
        "the funded accounts have {found} coins that can pay for this run, {needed} are needed: start a new network"
    )]
    Funds {
        /// Coins found.
        found: usize,
        /// Coins needed.
        needed: usize,
    },
    /// A node belongs to another network than the endpoints file.
    #[error("the node at {url} belongs to another network ({genesis_hash}); is the endpoints file an old one?")]
    OtherNetwork {
        /// URL of the node.
        url: String,
        /// Its network.
        genesis_hash: String,
    },
    /// A wait timed out.
    #[error("{what} did not happen within {seconds} s")]
    Timeout {
        /// Description of the awaited event.
        what: &'static str,
        /// The timeout, in seconds.
        seconds: u64,
    },
    /// The program was interrupted before it had a result.
    #[error("interrupted before the end; nothing was measured")]
    Interrupted,
    /// An error from the RPC client or wallet of `time-cli`.
    #[error(transparent)]
    Wallet(#[from] timecoin_client::Error),
    /// A call failed.
    #[error(transparent)]
    Call(#[from] CallError),
}

impl Failure {
    /// Returns the exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Usage(_) => Exit::Usage,
            Self::Wallet(error) => error.exit(),
            Self::Call(CallError::Unreachable { .. }) => Exit::Unreachable,
            _ => Exit::Runtime,
        }
    }

    /// Returns a function that adds the operation and path to an I/O error.
    pub fn io(action: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { action, path, source }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_command_line_a_silent_node_and_a_failed_run_have_exit_codes_of_their_own() {
        let unreachable = CallError::Unreachable { url: "ws://127.0.0.1:1".into(), why: "refused".into() };
        assert_eq!(Failure::from(Misuse::Shares).exit().code(), 2);
        assert_eq!(Failure::from(unreachable).exit().code(), 5);
        assert_eq!(Failure::Timeout { what: "peace", seconds: 1 }.exit().code(), 1);
    }
}
