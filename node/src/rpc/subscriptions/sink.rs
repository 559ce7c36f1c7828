//! The open subscriptions of a WebSocket connection, and their way into its send queue.

use crate::rpc::bounds::{SUBSCRIBER_STALL_MS_MAX, SUBSCRIPTIONS_PER_CONNECTION_MAX};
use crate::rpc::error::{RpcError, code};
use crate::rpc::table::Method;
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc::Sender;
use tokio::sync::mpsc::error::TrySendError;
use tokio_util::sync::CancellationToken;

/// The subscriptions of one connection.
pub(in crate::rpc) struct Subscriptions {
    queue: Sender<String>,
    /// Tokens that end a subscription, by method and id.
    open: Mutex<HashMap<(&'static str, u64), CancellationToken>>,
}

impl Subscriptions {
    pub(in crate::rpc) fn new(queue: Sender<String>) -> Self {
        Self { queue, open: Mutex::default() }
    }

    /// Registers a subscription. Dropping its sink frees its place.
    pub(in crate::rpc) fn open(
        &self,
        method: &Method,
        notification: &'static str,
        amount_texts: bool,
    ) -> Result<Sink, RpcError> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|_, ended| !ended.is_cancelled());
        if open.len() >= SUBSCRIPTIONS_PER_CONNECTION_MAX as usize {
            let what = "subscriptions on a connection";
            return Err(RpcError::over_limit(code::TOO_MANY_SUBSCRIPTIONS, SUBSCRIPTIONS_PER_CONNECTION_MAX, what));
        }
        // JavaScript numbers hold 53 bits.
        let (id, ended) = (rand::random::<u64>() >> 11, CancellationToken::new());
        open.insert((method.name, id), ended.clone());
        let head = format!(r#"{{"jsonrpc":"2.0","method":"{notification}","params":{{"subscription":{id},"#);
        Ok(Sink { id, head, text_schema: amount_texts.then_some(notification), queue: self.queue.clone(), ended })
    }

    /// Ends the subscription whose id is the only parameter. Returns whether it was open.
    pub(in crate::rpc) fn close(&self, method: &Method, params: Option<&str>) -> bool {
        let Ok([id]) = serde_json::from_str::<[u64; 1]>(params.unwrap_or_default()) else { return false };
        let ended = self.open.lock().unwrap_or_else(PoisonError::into_inner).remove(&(method.name, id));
        ended.filter(|ended| !ended.is_cancelled()).inspect(CancellationToken::cancel).is_some()
    }
}

/// The sending end of one subscription.
pub(in crate::rpc) struct Sink {
    id: u64,
    /// The common start of all its notifications.
    head: String,
    /// Name of the notifications' schema, if amounts are repeated as text.
    pub(super) text_schema: Option<&'static str>,
    queue: Sender<String>,
    pub(super) ended: CancellationToken,
}

impl Sink {
    pub(in crate::rpc) const fn id(&self) -> u64 {
        self.id
    }

    /// Queues a notification. Returns `false` if the client has left or stopped reading.
    pub(super) async fn notify(&self, result: &str) -> bool {
        match self.queue.try_send([&self.head, r#""result":"#, result, "}}"].concat()) {
            Err(TrySendError::Full(text)) => {
                self.queue.send_timeout(text, Duration::from_millis(SUBSCRIBER_STALL_MS_MAX)).await.is_ok()
            }
            sent => sent.is_ok(),
        }
    }

    /// Queues the last notification, which says why the subscription ended.
    pub(super) async fn fail(self, error: &RpcError) {
        self.ended.cancel();
        let _ = self.queue.send(format!(r#"{}"error":{}}}}}"#, self.head, error.to_json())).await;
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        self.ended.cancel();
    }
}
