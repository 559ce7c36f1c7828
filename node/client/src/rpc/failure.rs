//! The errors of RPC calls, with advice for the user.

use crate::exit::Exit;
use crate::text::printable;
use serde_json::Value;
use std::path::PathBuf;

/// An error from an RPC call.
#[derive(Debug, thiserror::Error)]
pub enum RpcFailure {
    /// The node does not answer.
    #[error("no node answers at {url}: {why}")]
    Unreachable {
        /// URL of the node.
        url: String,
        /// The transport error.
        why: String,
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
    /// The node lacks a call or a field that the last release has.
    #[error("the node is too old for this wallet; upgrade it, or ask another one")]
    Outdated,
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
            Self::Unreachable { .. } | Self::NoCookie(_) => Exit::Unreachable,
            Self::Url { .. } | Self::Access { .. } | Self::Forbidden { .. } => Exit::Usage,
            Self::Refused(_) | Self::Answer { .. } | Self::Outdated => Exit::Runtime,
        }
    }

    /// Returns advice for the user, if there is any.
    #[must_use]
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Unreachable { why, .. } => Some(transport_hint(why).to_owned()),
            Self::NoCookie(_) => {
                Some("a node writes it when it starts: is it running, with this data directory?".to_owned())
            }
            Self::Access { .. } => Some(
                "give the node's cookie file with --cookie DATA_DIR/rpc.cookie; it changes at each start. A node \
                 reads its rpc.credentials_file only when it starts"
                    .to_owned(),
            ),
            Self::Refused(rejection) => rejection.data.get("hint").and_then(Value::as_str).map(printable),
            Self::Url { .. } | Self::Forbidden { .. } | Self::Answer { .. } | Self::Outdated => None,
        }
    }
}

/// Returns advice if a node has failed at the user's checkpoint. Either of the two may be wrong.
pub(crate) fn checkpoint_hint(why: &str) -> Option<&'static str> {
    why.contains("the checkpoint").then_some(
        "check --trust or TIME_CLI_TRUST, and the node's warnings in `time-cli getblockchaininfo`; or ask another node \
         with --rpc",
    )
}

/// Returns the advice for a transport error. The released [`RpcFailure`] holds only its text.
fn transport_hint(why: &str) -> &'static str {
    if why.to_ascii_lowercase().contains("certificate") {
        "check the host name; for a certificate of a private authority, name its root in SSL_CERT_FILE"
    } else if let Some(hint) = checkpoint_hint(why) {
        hint
    } else if why.contains("corrupt message") {
        "this port does not speak TLS; try http://"
    } else if why.contains("(HTTP status 429)") {
        "the node limits its clients; try again later, or use another node"
    } else if ["(HTTP status 3", "(HTTP status 404", "(HTTP status 405"].iter().any(|status| why.contains(status)) {
        "this URL serves no JSON-RPC; check its port and its path, such as /rpc"
    } else if cfg!(not(target_family = "wasm")) && why.contains("the proxy ") {
        "if the node needs a proxy, check https_proxy, http_proxy or all_proxy; if not, check that the node is running"
    } else {
        "is the node running, and is this its rpc.listen or rpc.public_listen?"
    }
}
