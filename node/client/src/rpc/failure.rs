//! The errors of RPC calls.

use crate::exit::Exit;
use serde_json::Value;
use std::path::PathBuf;

/// An error from an RPC call.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RpcFailure {
    /// The node does not answer.
    #[error("no node answers at {url}: {why}")]
    Unreachable {
        /// URL of the node.
        url: String,
        /// The transport error.
        why: String,
    },
    /// The node counts as [unreachable](Self::Unreachable), for a cause that callers tell apart.
    #[error("no node answers at {url}: {why}")]
    Unusable {
        /// URL of the node.
        url: String,
        /// The cause, for people.
        why: String,
        /// The cause, for programs.
        cause: Cause,
    },
    /// The cookie file does not exist. A node writes it when it starts.
    #[error("there is no cookie file {}", .0.display())]
    NoCookie(PathBuf),
    /// The URL is invalid.
    #[error("\"{url}\" is not a URL like http://127.0.0.1:24101: {why}")]
    Url {
        /// The URL as given.
        url: String,
        /// The parse error.
        why: String,
    },
    /// Wrong or missing cookie.
    #[error("the node at {url} refuses access (HTTP status {status})")]
    Access {
        /// URL of the node.
        url: String,
        /// HTTP status.
        status: u16,
    },
    /// The cookie file is unreadable, or a node or proxy forbids access whatever the password.
    #[error("no access to the node at {url}: {why}")]
    Forbidden {
        /// URL of the node.
        url: String,
        /// The cause, in the node's words if it gave any.
        why: String,
    },
    /// The node returned an error.
    #[error(transparent)]
    Refused(#[from] Rejection),
    /// The answer is not what this program expects.
    #[error("the answer to {method} is not understood: {what} is missing or malformed")]
    Answer {
        /// The method called.
        method: &'static str,
        /// The unexpected field.
        what: &'static str,
    },
    /// The node lacks this method, or a part of it that the last release has.
    #[error("the node is too old for this wallet; upgrade it, or ask another one. If it is not, a gateway hides {0}")]
    Outdated(&'static str),
}

/// The cause of [`RpcFailure::Unusable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cause {
    /// The server's certificate is not accepted.
    Certificate,
    /// The port of an `https` URL does not speak TLS.
    NoTls,
    /// The environment names a proxy, which has failed too or could not be tried.
    Proxy,
    /// The server has answered with this HTTP status.
    Status(u16),
    /// The node's chain does not show the caller's checkpoint. Either of the two may be wrong.
    Checkpoint,
    /// The node has changed its network since the connection began.
    NetworkReplaced,
}

/// An error returned by the node.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
#[error("{message} (code {code})")]
pub struct Rejection {
    /// JSON-RPC error code.
    pub code: i32,
    /// The error message.
    pub message: String,
    /// `reason`, `hint` and more.
    pub data: Value,
}

impl Rejection {
    /// Returns the node's reason as a word for programs, such as `pool-full`.
    #[must_use]
    pub fn reason(&self) -> &str {
        self.data.get("reason").and_then(Value::as_str).unwrap_or_default()
    }

    /// Returns the height below which the node lacks blocks, if that may be the cause.
    pub(crate) fn missing_below(&self) -> Option<u64> {
        self.data.get("known_from").and_then(Value::as_u64).filter(|below| *below > 1)
    }

    /// Returns the last range of blocks that the node lacks between others.
    pub(crate) fn last_gap(&self) -> Option<timecoin_api::Gap> {
        crate::json::read(self.data.get("gaps")?.as_array()?.last()?)
    }
}

impl RpcFailure {
    /// Returns the exit code.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        match self {
            Self::Unreachable { .. } | Self::Unusable { .. } | Self::NoCookie(_) => Exit::Unreachable,
            Self::Url { .. } | Self::Access { .. } | Self::Forbidden { .. } => Exit::Usage,
            Self::Refused(_) | Self::Answer { .. } | Self::Outdated(_) => Exit::Runtime,
        }
    }
}
