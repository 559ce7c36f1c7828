//! A JSON-RPC client that multiplexes calls over one WebSocket.

use jsonrpsee::core::JsonRawValue;
use jsonrpsee::core::client::{ClientT, Error as ClientError, Subscription, SubscriptionClientT};
use jsonrpsee::core::traits::ToRpcParams;
use jsonrpsee::ws_client::WsClient;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::time::Duration;
use timecoin_api::StatusName;
use timecoin_client::{Client, RpcFailure};
use timecoin_protocol::hash::Txid;

/// Longest that a call waits on purpose.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// Maximum number of calls in flight per connection. Further ones wait.
pub(crate) const CALLS_IN_FLIGHT_MAX: usize = 4_096;

/// An error from an RPC call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The node does not answer.
    #[error("no node answers at {url}: {why}")]
    Unreachable {
        /// URL of the node.
        url: String,
        /// The transport error.
        why: String,
    },
    /// The node returned an error.
    #[error("{message} ({reason})")]
    Refused {
        /// Human-readable message.
        message: String,
        /// Machine-readable reason.
        reason: String,
    },
    /// A malformed response.
    #[error("the answer to {method} is not understood: {why}")]
    Answer {
        /// The method called.
        method: &'static str,
        /// The parse error.
        why: String,
    },
}

impl From<RpcFailure> for CallError {
    fn from(failure: RpcFailure) -> Self {
        match failure {
            RpcFailure::Unreachable { url, why }
            | RpcFailure::Unusable { url, why, .. }
            | RpcFailure::Url { url, why } => Self::Unreachable { url, why },
            RpcFailure::Answer { method, what } => Self::Answer { method, why: format!("{what} is malformed") },
            RpcFailure::Refused(no) if no.reason().is_empty() => {
                Self::Refused { reason: format!("code {}", no.code), message: no.message }
            }
            RpcFailure::Refused(no) => Self::Refused { reason: no.reason().to_owned(), message: no.message },
            other => Self::Refused { message: other.to_string(), reason: "access".to_owned() },
        }
    }
}

impl CallError {
    /// Returns the reason as a slug.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Unreachable { .. } => "unreachable",
            Self::Refused { reason, .. } => reason,
            Self::Answer { .. } => "not-understood",
        }
    }
}

/// Parameters that are serialized already.
#[derive(Clone, Debug)]
pub struct Params(Box<JsonRawValue>);

impl Params {
    /// Parameters from a JSON value: a list or an object.
    ///
    /// # Errors
    /// Never for a [`Value`]; the type is that of the serializer.
    pub fn new(value: &Value) -> Result<Self, serde_json::Error> {
        Self::from_text(value.to_string())
    }

    /// Parameters from JSON text.
    ///
    /// # Errors
    /// The text is not JSON.
    pub(crate) fn from_text(text: String) -> Result<Self, serde_json::Error> {
        JsonRawValue::from_string(text).map(Self)
    }

    /// Returns parameters with one list, which has the items of all `parts`. Each part must be a list with items.
    pub(crate) fn list_of<'a>(parts: impl Iterator<Item = &'a Self>) -> Result<Self, serde_json::Error> {
        let items: Vec<_> = parts.map(|part| part.0.get().trim_start_matches('[').trim_end_matches(']')).collect();
        Self::from_text(format!("[[{}]]", items.join(",")))
    }
}

impl ToRpcParams for Params {
    fn to_rpc_params(self) -> Result<Option<Box<JsonRawValue>>, serde_json::Error> {
        Ok(Some(self.0))
    }
}

/// A connection to a node.
#[derive(Debug)]
pub struct NodeClient {
    url: String,
    node: Client,
    client: WsClient,
}

impl NodeClient {
    /// Connects to `url`, which begins with `ws://`.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn connect(url: &str) -> Result<Self, CallError> {
        let node = Client::with_nodes([(url, None)], WAIT_MAX)?;
        // No pings: tests pause nodes and expect the connection to survive.
        Ok(Self { url: url.to_owned(), client: node.socket(None).await?, node })
    }

    /// Returns the wallet library's connection to the same node.
    pub(crate) const fn node(&self) -> &Client {
        &self.node
    }

    /// Returns the node's URL.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Calls a method.
    ///
    /// # Errors
    /// [`CallError`]
    pub async fn call<R: DeserializeOwned>(&self, method: &'static str, params: Value) -> Result<R, CallError> {
        let params = Params::new(&params).map_err(|error| CallError::Answer { method, why: error.to_string() })?;
        self.call_prepared(method, params).await
    }

    /// Calls a method with parameters that are serialized already.
    ///
    /// # Errors
    /// [`CallError`]
    pub(crate) async fn call_prepared<R: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Params,
    ) -> Result<R, CallError> {
        self.client.request(method, params).await.map_err(|error| self.failure(method, error))
    }

    /// Calls a method. Returns its result, or the `data` of an error that says "unknown" or "not yet".
    pub(crate) async fn result_or_denial(&self, method: &'static str, params: Value) -> Result<Value, CallError> {
        let params = Params::new(&params).map_err(|error| CallError::Answer { method, why: error.to_string() })?;
        self.client.request(method, params).await.or_else(|error| match self.node.failure(error) {
            RpcFailure::Refused(no) if no.reason().starts_with("unknown-") || no.reason() == "timeout" => Ok(no.data),
            failure => Err(failure.into()),
        })
    }

    /// Subscribes to status changes of these transactions, at this node.
    ///
    /// # Errors
    /// [`CallError`]
    pub(crate) async fn subscribe_finality(&self, txids: &[Txid]) -> Result<Subscription<Standing>, CallError> {
        self.subscribe_finality_with(json!([txids])).await
    }

    /// Calls `subscribefinality` with all its parameters.
    pub(crate) async fn subscribe_finality_with(&self, params: Value) -> Result<Subscription<Standing>, CallError> {
        const METHOD: &str = "subscribefinality";
        let params =
            Params::new(&params).map_err(|error| CallError::Answer { method: METHOD, why: error.to_string() })?;
        let subscribed = self.client.subscribe(METHOD, params, "unsubscribefinality").await;
        subscribed.map_err(|error| self.failure(METHOD, error))
    }

    fn failure(&self, method: &'static str, error: ClientError) -> CallError {
        match error {
            ClientError::ParseError(error) => CallError::Answer { method, why: error.to_string() },
            other => self.node.failure(other).into(),
        }
    }
}

/// A transaction's status, as returned by notifications and `gettransactionfinality`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Standing {
    /// The transaction.
    pub txid: Txid,
    /// Its status.
    pub status: StatusName,
    /// The reason for a rejection.
    #[serde(default)]
    pub reason: Option<String>,
}

/// The fields of `getblockchaininfo` that this crate uses.
#[derive(Clone, Debug, Deserialize)]
pub struct ChainInfo {
    /// Height of the last block.
    pub blocks: u64,
    /// Hash that names the network.
    pub genesis_hash: String,
}

/// The fields of `getmempoolinfo` that this crate uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct PoolInfo {
    /// Transactions in the pool.
    pub size: u64,
    /// Final transactions in the pool.
    #[serde(rename = "final")]
    pub finished: u64,
    /// Minimum fee rate for a payment sent now, in units per byte.
    pub minfee_per_byte: u64,
}

/// The fields of `getblock` (verbosity 1) that this crate uses.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct BlockInfo {
    /// Hash of the block.
    pub hash: String,
    /// Its height.
    pub height: u64,
    /// Commitment to the unspent outputs.
    pub utxo_set: String,
    /// Its size, in bytes.
    pub size: u64,
    /// Its transactions, the coinbase first.
    pub tx: Vec<Txid>,
}
