//! JSON-RPC calls to several nodes.
//!
//! A client stays with one node until that fails, hangs or throttles, and then turns to the next.

mod batch;
mod checkpoint;
mod clock;
#[cfg(target_family = "wasm")]
mod finals;
mod lag;
mod sharing;

pub(crate) use batch::View;
pub(super) use batch::{Answer, Call, INFO};
pub(crate) use lag::{Backoff, LAG_WAIT};
pub(super) use sharing::waiting_params;

use crate::host::{Host, Reply, Stopwatch};
use crate::safeguard::{Safeguard, is_removed};
use crate::text::{printable, seconds};
use crate::{Cause, Error, Rejection, RpcFailure};
use futures::future::{Either, select};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::pin::pin;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

/// Timeout of a call, on top of any wait that the call requests.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Time without an answer after which a node must show that it is alive, if there is another one.
const PROBE_AFTER: Duration = Duration::from_secs(2);
/// Time allowed for showing that.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Time without an answer after which the user is told, if there is no other node.
const NOTICE_AFTER: Duration = Duration::from_secs(10);
/// First pause after a 429 without `Retry-After`. It doubles each time.
const THROTTLE_PAUSE: Duration = Duration::from_millis(250);
/// Longest time that one call waits for nodes that throttle it.
const THROTTLE_WAIT_MAX: Duration = Duration::from_secs(60);
/// Number of repeats of a request that a gateway could not pass on. Its next node may be up.
const GATEWAY_REPEATS: usize = 5;
/// Pause before each of them.
const GATEWAY_PAUSE: Duration = Duration::from_millis(20);
/// The cheapest method.
const PING: &str = "getblockcount";
/// Maximum number of characters shown of an HTTP error page.
const REASON_CHARS_MAX: usize = 300;

/// A connection to one or more nodes, and the host that carries it. Clones share it.
#[derive(Clone, Debug)]
pub struct Client {
    host: Arc<dyn Host>,
    /// The nodes' URLs, without passwords. Never empty.
    urls: Arc<[String]>,
    /// Number of times that the client has turned to the next node.
    turns: Arc<AtomicUsize>,
    /// The network's time minus this machine's, in milliseconds.
    clock_correction_ms: Arc<AtomicI64>,
    /// The request that further payments may join.
    bundle: Arc<Mutex<Weak<sharing::Bundle>>>,
    /// The payments that this client or a clone has just seen final, at any node.
    #[cfg(target_family = "wasm")]
    pub(crate) finals: Arc<finals::RecentFinals>,
    pub(crate) timeout: Duration,
    /// Whether it waits for a node that throttles it, although there are others.
    pub(crate) is_patient: bool,
    /// The checkpoint that a node must have before it gets a request.
    pub(crate) required: Option<Arc<checkpoint::Required>>,
    /// The host, if it is the operating system. Only that layer knows its type.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) system: Option<Arc<dyn std::any::Any + Send + Sync>>,
}

fn request(id: usize, method: &str, params: &Value) -> String {
    let [method, params] = [&json!(method), params].map(crate::json::text);
    format!(r#"{{"jsonrpc":"2.0","id":{id},"method":{method},"params":{params}}}"#)
}

/// Returns the result or the error in a response.
fn outcome(mut response: Value) -> Option<Result<Value, Rejection>> {
    let Some(message) = response.pointer("/error/message").and_then(Value::as_str).map(printable) else {
        return response.get_mut("result").map(Value::take).map(Ok);
    };
    let code = response.pointer("/error/code").and_then(Value::as_i64).and_then(|code| code.try_into().ok());
    let data = response.pointer_mut("/error/data").map(Value::take).unwrap_or_default();
    Some(Err(Rejection { code: code.unwrap_or_default(), message, data }))
}

impl Client {
    /// Returns a client that reaches its nodes, its storage and its clock through `host`. The URLs
    /// only name the nodes in messages.
    ///
    /// # Errors
    /// There is no node.
    pub fn with_host(host: Arc<dyn Host>, urls: Vec<String>) -> Result<Self, RpcFailure> {
        if urls.is_empty() {
            return Err(RpcFailure::Url { url: String::new(), why: "it is empty".to_owned() });
        }
        Ok(Self {
            host,
            urls: urls.into(),
            turns: Arc::default(),
            clock_correction_ms: Arc::default(),
            bundle: Arc::default(),
            #[cfg(target_family = "wasm")]
            finals: Arc::default(),
            timeout: CALL_TIMEOUT,
            is_patient: false,
            required: None,
            #[cfg(not(target_family = "wasm"))]
            system: None,
        })
    }

    pub(crate) fn host(&self) -> &dyn Host {
        &*self.host
    }

    pub(crate) fn node_count(&self) -> usize {
        self.urls.len()
    }

    /// Returns the number that selects the present node.
    pub(crate) fn turn(&self) -> usize {
        self.turns.load(Ordering::Relaxed)
    }

    /// Returns the position of the present node in the list.
    pub(crate) fn node(&self) -> usize {
        self.turn() % self.node_count()
    }

    /// Turns to the next node, unless that has happened since `turn`.
    pub(crate) fn leave(&self, turn: usize) {
        self.turns.fetch_max(turn + 1, Ordering::Relaxed);
    }

    /// Turns to the next node, and returns the URL of the one that is left.
    pub(crate) fn distrust(&self) -> String {
        self.url_at(self.turns.fetch_add(1, Ordering::Relaxed)).to_owned()
    }

    fn url_at(&self, turn: usize) -> &str {
        self.urls.get(turn % self.node_count()).map_or("", String::as_str)
    }

    /// Returns the URL of the present node.
    #[must_use]
    pub fn url(&self) -> &str {
        self.url_at(self.turn())
    }

    /// Calls a method; `params` is a list or an object.
    ///
    /// # Errors
    /// A node's refusal, or the failure of the last node if none answers.
    pub async fn call(&self, method: &str, params: Value) -> Result<Value, RpcFailure> {
        let response = self.exchange(&request(0, method, &params)).await?;
        Ok(outcome(response).ok_or_else(|| self.unreachable(self.turn(), "the answer is not JSON-RPC"))??)
    }

    /// Turns to a node that answers.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn ping(&self) -> Result<(), RpcFailure> {
        self.call(PING, json!([])).await.map(drop)
    }

    /// Calls a method and parses its answer.
    pub(super) async fn ask<T: DeserializeOwned>(&self, method: &'static str, params: Value) -> Result<T, RpcFailure> {
        Answer { method, result: Ok(self.call(method, params).await?) }.parse()
    }

    /// Asks one node after the other, until one can answer.
    ///
    /// # Errors
    /// [`Error::MissingBlocks`] only if every node has returned it.
    pub(crate) async fn at_any_node<T, F>(&self, mut ask: impl FnMut() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut other = None;
        let mut left = self.node_count();
        loop {
            let turn = self.turn();
            left -= 1;
            match ask().await {
                Err(error) => self.pass_over(error, turn, left, &mut other)?,
                answer => return answer,
            }
        }
    }

    /// Leaves a node that has failed, or returns the error of [`at_any_node`](Self::at_any_node) if no other is `left` or
    /// could help. `other` keeps an error that is not about missing blocks.
    fn pass_over(&self, error: Error, turn: usize, left: usize, other: &mut Option<Error>) -> Result<(), Error> {
        if !error.is_of_one_node() {
            return Err(error);
        }
        // A call may have passed over a node that is down, and that has the blocks.
        if self.turn() != turn && self.node_count() > 1 && matches!(error, Error::MissingBlocks { .. }) {
            other.get_or_insert_with(|| self.unreachable(turn, format!("it failed, and {error}")).into());
        }
        self.leave(turn);
        match error {
            Error::MissingBlocks { .. } if left == 0 => return Err(other.take().unwrap_or(error)),
            Error::MissingBlocks { .. } => {}
            _ if left == 0 => return Err(error),
            _ => *other = Some(error),
        }
        Ok(())
    }

    pub(crate) fn unreachable(&self, turn: usize, why: impl ToString) -> RpcFailure {
        RpcFailure::Unreachable { url: self.url_at(turn).to_owned(), why: printable(&why.to_string()) }
    }

    /// Returns the first JSON-RPC response that a node gives.
    async fn exchange(&self, request: &str) -> Result<Value, RpcFailure> {
        let watch = Stopwatch::start(self.host());
        let mut backoff = THROTTLE_PAUSE;
        loop {
            let first = self.turn();
            let last = first + self.node_count() - 1;
            let mut throttled = None;
            let mut turn = first;
            let mut repeats = 0;
            let (pause, failure) = loop {
                let reply = self.post_checked(turn, request, turn < last || throttled.is_some()).await;
                let is_bad_gateway = reply.as_ref().is_ok_and(|reply| (502..=504).contains(&reply.status));
                if is_bad_gateway && turn == last && repeats < GATEWAY_REPEATS && watch.elapsed() < self.timeout {
                    repeats += 1;
                    self.host.sleep(GATEWAY_PAUSE).await;
                    continue;
                }
                let limited = reply.as_ref().ok().filter(|reply| reply.status == 429);
                let pause = limited.map(|reply| reply.retry_after.unwrap_or_default().max(backoff));
                match (reply.and_then(|reply| self.response(turn, &reply)), pause) {
                    (Ok(response), _) => return Ok(response),
                    (Err(failure), Some(pause)) if turn == last || self.is_patient => break (pause, failure),
                    (Err(failure), None) if turn == last => break throttled.ok_or(failure)?,
                    (Err(failure), Some(pause)) => throttled = Some((pause, failure)),
                    (Err(_), None) => {}
                }
                self.leave(turn);
                turn += 1;
            };
            if !self.wait_for_points(watch, pause).await {
                return Err(failure);
            }
            if !self.is_patient {
                self.leave(last);
            }
            backoff = backoff.saturating_mul(2).min(THROTTLE_WAIT_MAX / 8);
        }
    }

    /// Pauses as a node asks. Returns `false` if that would take too long.
    async fn wait_for_points(&self, watch: Stopwatch<'_>, pause: Duration) -> bool {
        if watch.elapsed().saturating_add(pause) > THROTTLE_WAIT_MAX || is_removed(Safeguard::Throttling) {
            return false;
        }
        self.host.notify(&format!("the node limits its clients; waiting {} s", seconds(pause)));
        self.host.sleep(pause).await;
        true
    }

    /// Posts a request. A call may rightly take long, so a cheap second call shows whether a silent
    /// node hangs.
    async fn post(&self, turn: usize, body: &str, has_alternative: bool) -> Result<Reply, RpcFailure> {
        let node = turn % self.node_count();
        let reply = self.host.post(node, body.to_owned(), self.timeout);
        if !has_alternative || is_removed(Safeguard::HangingNode) {
            return match select(reply, self.host.sleep(NOTICE_AFTER)).await {
                Either::Left((reply, _)) => reply,
                Either::Right(((), reply)) => {
                    self.host.notify(&format!("still waiting for the node at {}", self.url_at(turn)));
                    reply.await
                }
            };
        }
        let hangs = pin!(async {
            loop {
                self.host.sleep(PROBE_AFTER).await;
                if let Err(failure) = self.host.post(node, request(0, PING, &json!([])), PROBE_TIMEOUT).await {
                    return failure;
                }
            }
        });
        match select(reply, hangs).await {
            Either::Left((reply, _)) => reply,
            Either::Right((failure, _)) => {
                // The failure names the cause, which may be a silent proxy and not the node.
                self.host.notify(&format!("{failure}; asking the next node"));
                Err(failure)
            }
        }
    }

    /// Returns the JSON-RPC response in an HTTP response.
    fn response(&self, turn: usize, Reply { status, body, .. }: &Reply) -> Result<Value, RpcFailure> {
        let response: Value = serde_json::from_slice(body).unwrap_or_default();
        let message = response.pointer("/error/message").and_then(Value::as_str);
        let page = || {
            let text: String = String::from_utf8_lossy(body).trim().chars().take(REASON_CHARS_MAX).collect();
            printable(&format!("{} (HTTP status {status})", message.unwrap_or(&text)))
        };
        let url = || self.url_at(turn).to_owned();
        match status {
            200 if response.is_array() || message.is_some() || response.get("result").is_some() => Ok(response),
            200 => Err(self.unreachable(turn, "the answer is not JSON-RPC")),
            401 => Err(RpcFailure::Access { url: url(), status: *status }),
            403 => Err(RpcFailure::Forbidden { url: url(), why: page() }),
            _ => Err(RpcFailure::Unusable { url: url(), why: page(), cause: Cause::Status(*status) }),
        }
    }
}
