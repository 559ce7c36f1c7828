//! Asks again for things that one node knows, and the next does not know yet.
//!
//! Behind a gateway, any two calls may reach different nodes, even two calls of one batch. Healthy nodes are a few
//! seconds apart, so "unknown" is no reason to fail until it has lasted that long.

use super::{Answer, Call, Client};
use crate::host::{Host, Stopwatch};
use crate::rpc::blocks::HEADERS;
use crate::rpc::{Presence, Refusal, RpcFailure};
use crate::safeguard::{Safeguard, is_removed};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::time::Duration;

/// Time for which a call is repeated while nodes lack its subject.
pub(crate) const LAG_WAIT: Duration = Duration::from_secs(5);
/// First pause. It is short, since the next call may reach a better node.
const PAUSE_FIRST: Duration = Duration::from_millis(10);
/// Longest pause.
const PAUSE_MAX: Duration = Duration::from_millis(320);

/// Exponential backoff that ends after [`LAG_WAIT`].
pub(crate) struct Backoff<'a> {
    host: &'a dyn Host,
    /// The time since the first failure.
    watch: Option<Stopwatch<'a>>,
    pause: Duration,
}

impl<'a> Backoff<'a> {
    pub(crate) const fn new(host: &'a dyn Host) -> Self {
        Self { host, watch: None, pause: PAUSE_FIRST }
    }

    /// Pauses before the next try. Returns `false` if the time is up.
    pub(crate) async fn pause(&mut self) -> bool {
        if self.watch.get_or_insert(Stopwatch::start(self.host)).elapsed() >= LAG_WAIT
            || is_removed(Safeguard::AskAgain)
        {
            return false;
        }
        self.host.sleep(self.pause).await;
        self.pause = self.pause.saturating_mul(2).min(PAUSE_MAX);
        true
    }
}

impl Answer {
    /// Returns whether a node would answer so if it lacked the transaction or the height of the call.
    pub(super) fn may_lag(&self) -> bool {
        match &self.result {
            Ok(headers) => self.method == HEADERS && headers.as_array().is_some_and(Vec::is_empty),
            Err(why) => why.refusal() == Refusal::NotFound,
        }
    }
}

impl Client {
    /// Calls a method about a transaction or a height that should exist, and parses its answer.
    pub(in crate::rpc) async fn ask_expecting<T: DeserializeOwned>(
        &self,
        method: &'static str,
        params: Value,
    ) -> Result<T, RpcFailure> {
        self.answer_expecting(method, params).await?.parse()
    }

    pub(in crate::rpc) async fn answer_expecting(
        &self,
        method: &'static str,
        params: Value,
    ) -> Result<Answer, RpcFailure> {
        self.answer_about(method, params, Presence::Expected).await
    }

    /// Calls a method, and repeats it while nodes lack a subject that is expected.
    pub(in crate::rpc) async fn answer_about(
        &self,
        method: &'static str,
        params: Value,
        presence: Presence,
    ) -> Result<Answer, RpcFailure> {
        let mut backoff = Backoff::new(self.host());
        loop {
            let result = match self.call(method, params.clone()).await {
                Err(RpcFailure::Refused(rejection)) => Err(rejection),
                result => Ok(result?),
            };
            let answer = Answer { method, result };
            if presence == Presence::Possible || !answer.may_lag() || !backoff.pause().await {
                return Ok(answer);
            }
        }
    }

    /// Repeats those calls of a batch whose `answers` may come from a node that lags.
    pub(in crate::rpc) async fn repeat_unknown(
        &self,
        calls: &[Call],
        answers: &mut [Answer],
    ) -> Result<(), RpcFailure> {
        let mut backoff = Backoff::new(self.host());
        loop {
            let unknown = calls.iter().cloned().zip(&mut *answers).filter(|(_, answer)| answer.may_lag());
            let (calls, places): (Vec<Call>, Vec<&mut Answer>) = unknown.unzip();
            if calls.is_empty() || !backoff.pause().await {
                return Ok(());
            }
            for (place, answer) in places.into_iter().zip(self.batch(calls).await?.1) {
                *place = answer;
            }
        }
    }
}
