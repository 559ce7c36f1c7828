//! Several calls in one round trip.

use super::{Client, THROTTLE_PAUSE, outcome, request};
use crate::host::Stopwatch;
use crate::rpc::{ChainInfo, Refusal};
use crate::{Error, Rejection, RpcFailure};
use futures::future::try_join4;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Maximum number of calls in one request, besides `getblockchaininfo`. Public endpoints take 100.
const BATCH_CALLS_MAX: usize = 99;
/// Maximum size of the calls in one request, in bytes. Public endpoints take 40 KiB.
pub(super) const BATCH_BYTES_MAX: usize = 39 * 1024;
/// Maximum number of requests in flight.
const REQUESTS_MAX: usize = 4;
/// The method that describes a node's chain.
pub(in crate::rpc) const INFO: &str = "getblockchaininfo";

/// A method with its parameters.
pub(in crate::rpc) type Call = (&'static str, Value);

/// A node's answer to one call.
#[derive(Debug)]
pub(in crate::rpc) struct Answer {
    pub(super) method: &'static str,
    pub(super) result: Result<Value, Rejection>,
}

impl Answer {
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.result.as_ref().err().map(Rejection::refusal)
    }

    /// Fails if the node lacks the method or a parameter. The caller must have checked the parameters' values.
    pub(crate) fn of_present_node(self) -> Result<Self, RpcFailure> {
        match self.refusal() {
            Some(Refusal::UnknownMethod | Refusal::BadParameter) => Err(RpcFailure::Outdated(self.method)),
            _ => Ok(self),
        }
    }

    /// Returns one field of the result, if it is there and well-formed.
    pub(crate) fn field<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        crate::json::read(self.result.as_ref().ok()?.get(name)?)
    }

    /// Returns the only field of the result that is needed.
    pub(crate) fn into_field<T: DeserializeOwned>(self, name: &'static str) -> Result<T, RpcFailure> {
        self.result?.get(name).and_then(crate::json::read).ok_or(RpcFailure::Answer { method: self.method, what: name })
    }

    pub(crate) fn parse<T: DeserializeOwned>(self) -> Result<T, RpcFailure> {
        crate::json::read(&self.result?).ok_or(RpcFailure::Answer { method: self.method, what: "a field" })
    }
}

/// The state of the nodes, read just before some answers. A gateway may have taken those from other nodes, so they
/// need not be complete up to its tip.
#[derive(Clone, Debug)]
pub(crate) struct View {
    /// The node with the lowest tip.
    pub(crate) url: String,
    /// Its description, with the highest `first_block` of all.
    pub(crate) info: ChainInfo,
}

impl View {
    /// Parses the answer to `getblockchaininfo`. A node that is not current counts as catching up.
    fn of(url: &str, answer: Value) -> Result<Self, RpcFailure> {
        let answer = Answer { method: INFO, result: Ok(answer) };
        let is_current: Option<bool> = answer.field("current");
        let mut info: ChainInfo = answer.parse()?;
        info.initialblockdownload |= !is_current.ok_or(RpcFailure::Outdated(INFO))?;
        Ok(Self { url: url.to_owned(), info })
    }

    /// Returns the error for an answer that needs later blocks.
    pub(crate) fn behind(&self) -> Error {
        Error::Behind { url: self.url.clone(), height: self.info.blocks.0, time_ms: self.info.time_ms }
    }

    pub(crate) fn merge(self, other: Self) -> Self {
        let first_block = self.info.first_block.max(other.info.first_block);
        let initialblockdownload = self.info.initialblockdownload || other.info.initialblockdownload;
        let Self { url, info } = if other.info.blocks < self.info.blocks { other } else { self };
        Self { url, info: ChainInfo { first_block, initialblockdownload, ..info } }
    }
}

impl Client {
    /// Makes calls in as few round trips as possible. Returns their answers in order.
    pub(in crate::rpc) async fn batch(&self, calls: Vec<Call>) -> Result<(View, Vec<Answer>), RpcFailure> {
        let mut parts: Vec<Vec<(&'static str, String)>> = vec![Vec::new()];
        let mut bytes = 0;
        for (method, params) in calls {
            let id = parts.last().map_or(0, Vec::len) + 1;
            let mut text = request(id, method, &params);
            bytes += text.len() + 1;
            if id > BATCH_CALLS_MAX || bytes > BATCH_BYTES_MAX && id > 1 {
                text = request(1, method, &params);
                bytes = text.len() + 1;
                parts.push(Vec::new());
            }
            parts.last_mut().into_iter().for_each(|part| part.push((method, std::mem::take(&mut text))));
        }
        let mut views = Vec::new();
        let mut answers = Vec::new();
        for group in parts.chunks(REQUESTS_MAX) {
            let ask = |at: usize| async move {
                match group.get(at) {
                    Some(part) => Box::pin(self.ask_part(part)).await,
                    None => Ok(Default::default()),
                }
            };
            let results: [_; REQUESTS_MAX] = try_join4(ask(0), ask(1), ask(2), ask(3)).await?.into();
            for (view, more) in results {
                views.extend(view);
                answers.extend(more);
            }
        }
        let mut view =
            views.into_iter().reduce(View::merge).ok_or(RpcFailure::Answer { method: INFO, what: "a field" })?;
        view.info.initialblockdownload |= answers.iter().any(|answer| answer.field("current") == Some(false));
        Ok((view, answers))
    }

    /// Makes calls whose ids count from 1. Repeats them from the first that is over the node's rate.
    async fn ask_part(&self, calls: &[(&'static str, String)]) -> Result<(Vec<View>, Vec<Answer>), RpcFailure> {
        let watch = Stopwatch::start(self.host());
        let mut views = Vec::new();
        let mut answers = Vec::new();
        let info = request(0, INFO, &json!([]));
        loop {
            let left = calls.get(answers.len()..).unwrap_or_default();
            let mut requests = vec![(0, info.as_str())];
            requests.extend((answers.len() + 1..).zip(left).map(|(id, (_, text))| (id, text.as_str())));
            let sent_ms = self.host().now_ms();
            let results = self.results(&requests).await?;
            if let Some(node_ms) = results.first().and_then(|info| info.as_ref().ok()?.get("now_ms")?.as_u64()) {
                self.note_node_time(sent_ms, node_ms);
            }
            let mut limited = None;
            for (at, result) in results.into_iter().enumerate() {
                if let Err(rejection) = &result
                    && let Refusal::RateLimited { retry_after } = rejection.refusal()
                {
                    limited = Some((rejection.clone(), retry_after));
                    break;
                }
                match at.checked_sub(1).and_then(|at| left.get(at)) {
                    Some((method, _)) => answers.push(Answer { method, result }),
                    None => views.push(View::of(self.url(), result?)?),
                }
            }
            let Some((rejection, retry_after)) = limited else { return Ok((views, answers)) };
            if !self.wait_for_points(watch, retry_after.max(THROTTLE_PAUSE)).await {
                return Err(rejection.into());
            }
        }
    }

    /// Returns the results of requests with their ids, in order.
    async fn results(&self, requests: &[(usize, &str)]) -> Result<Vec<Result<Value, Rejection>>, RpcFailure> {
        let malformed = || self.unreachable(self.turn(), "the answer is not JSON-RPC");
        let texts: Vec<&str> = requests.iter().map(|(_, text)| *text).collect();
        if texts.len() > 1
            && let Value::Array(mut responses) = self.exchange(&format!("[{}]", texts.join(","))).await?
        {
            let take = |(id, _): &(usize, &str)| {
                let at = responses.iter().position(|response| response.get("id") == Some(&json!(id)))?;
                outcome(responses.remove(at))
            };
            return requests.iter().map(take).collect::<Option<_>>().ok_or_else(malformed);
        }
        // Some gateways take no batches, and an answer may be too large for one.
        let mut results = Vec::new();
        for text in texts {
            results.push(outcome(self.exchange(text).await?).ok_or_else(malformed)?);
        }
        Ok(results)
    }
}
