//! The open subscriptions of a WebSocket connection, and their way into its send queue.

use super::message::error_text;
use crate::mutex::lock;
use crate::query::{RpcError, code};
use crate::rpc::bounds::{RESPONSE_BYTES_PER_POINT, SUBSCRIBER_STALL_MS_MAX, SUBSCRIPTIONS_PER_CONNECTION_MAX};
use crate::rpc::limits::{Client, Lease};
use crate::rpc::method::Method;
use crate::rpc::methods::define::cost;
use serde_json::Value;
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::TrySendError;
use tokio_util::sync::CancellationToken;

/// The parts of the limits that a message holds until it is sent.
#[derive(Default)]
pub(super) struct Held {
    /// The request's permit on its WebSocket connection.
    pub(super) permit: Option<OwnedSemaphorePermit>,
    pub(super) memory: Vec<Lease>,
}

/// A message in a send queue.
pub(super) type Queued = (String, Held);

/// The subscriptions of one connection.
pub(super) struct Subscriptions {
    queue: Sender<Queued>,
    /// Tokens that end a subscription, by method and id.
    open: Mutex<HashMap<(&'static str, u64), CancellationToken>>,
}

impl Subscriptions {
    pub(super) fn new(queue: Sender<Queued>) -> Self {
        Self { queue, open: Mutex::default() }
    }

    /// Registers a subscription. Dropping its sink frees its place.
    pub(super) fn open(
        &self,
        method: &Method,
        notification: &'static str,
        amount_texts: bool,
        client: &Client,
        params_bytes: usize,
    ) -> Result<Sink, RpcError> {
        let mut open = lock(&self.open);
        open.retain(|_, ended| !ended.is_cancelled());
        if open.len() >= SUBSCRIPTIONS_PER_CONNECTION_MAX as usize {
            let what = "subscriptions on a connection";
            return Err(RpcError::over_limit(code::TOO_MANY_SUBSCRIPTIONS, SUBSCRIPTIONS_PER_CONNECTION_MAX, what));
        }
        // JavaScript numbers hold 53 bits.
        let id = rand::random::<u64>() >> 11;
        let ended = CancellationToken::new();
        open.insert((method.name, id), ended.clone());
        let head = format!(r#"{{"jsonrpc":"2.0","method":"{notification}","params":{{"subscription":{id},"#);
        Ok(Sink {
            id,
            head,
            text_schema: amount_texts.then_some(notification),
            queue: self.queue.clone(),
            ended,
            client: client.clone(),
            _memory: client.hold_request(params_bytes),
        })
    }

    /// Ends the subscription whose id is the only parameter, by position or under any name. Returns whether it was open.
    pub(super) fn close(&self, method: &Method, params: Option<&str>) -> bool {
        let Some(id) = params.and_then(only_id) else { return false };
        let ended = lock(&self.open).remove(&(method.name, id));
        ended.filter(|ended| !ended.is_cancelled()).inspect(CancellationToken::cancel).is_some()
    }
}

/// Returns the only parameter as an id. Some clients send it as text.
fn only_id(params: &str) -> Option<u64> {
    let values: Vec<Value> = match serde_json::from_str(params).ok()? {
        Value::Array(values) => values,
        Value::Object(named) => named.into_values().collect(),
        _ => return None,
    };
    let [id] = values.as_slice() else { return None };
    id.as_u64().or_else(|| id.as_str()?.parse().ok())
}

/// The sending end of one subscription.
pub(super) struct Sink {
    id: u64,
    /// The common start of all its notifications.
    head: String,
    /// Name of the notifications' schema, if amounts are repeated as text.
    pub(super) text_schema: Option<&'static str>,
    queue: Sender<Queued>,
    pub(super) ended: CancellationToken,
    pub(super) client: Client,
    _memory: Option<Lease>,
}

impl Sink {
    pub(super) const fn id(&self) -> u64 {
        self.id
    }

    /// Queues a notification. Returns `false` if the client has left or stopped reading.
    pub(super) async fn notify(&self, result: &str) -> bool {
        self.client.pay_when_able(cost::MEMORY as usize + result.len() / RESPONSE_BYTES_PER_POINT).await;
        match self.queue.try_send(self.queued([&self.head, r#""result":"#, result, "}}"].concat())) {
            Err(TrySendError::Full(queued)) => {
                self.queue.send_timeout(queued, Duration::from_millis(SUBSCRIBER_STALL_MS_MAX)).await.is_ok()
            }
            sent => sent.is_ok(),
        }
    }

    /// Queues the last notification, which says why the subscription ended.
    pub(super) async fn fail(self, error: &RpcError) {
        self.ended.cancel();
        let _ = self.queue.send(self.queued(format!(r#"{}"error":{}}}}}"#, self.head, error_text(error)))).await;
    }

    fn queued(&self, text: String) -> Queued {
        let memory = Vec::from_iter(self.client.hold_response(text.len()));
        (text, Held { permit: None, memory })
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}
