//! Answers a client's messages, over HTTP and WebSocket alike.

use super::args::Args;
use super::bounds::{BATCH_REQUESTS_MAX, RESPONSE_BYTES_MAX};
use super::context::Context;
use super::error::{RpcError, code};
use super::http::FromPage;
use super::message::{Message, Request, Response, not_a_request};
use super::schema::add_amount_texts;
use super::subscriptions::{Subscriber, Subscriptions};
use super::table::{self, Access, Answer, Handler, Method};
use crate::config::nearest_of;
use axum::http::StatusCode;
use serde_json::json;
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::Instant;

/// An admitted client.
pub(super) struct Caller {
    pub(super) context: Arc<Context>,
    /// Set if the client is a web page of another origin.
    pub(super) page: Option<FromPage>,
    /// Whether amounts are repeated as text.
    pub(super) amount_texts: bool,
    /// Set on WebSocket connections.
    pub(super) subscriptions: Option<Subscriptions>,
}

impl Caller {
    /// Answers a message, unless it holds only notifications. New subscriptions are added to
    /// `opened`; they must run only after the response is queued.
    pub(super) async fn answer(&self, body: &[u8], opened: &mut Vec<Subscriber>) -> Option<Response> {
        match Message::parse(body) {
            Ok(Message::Single(request)) => self.single(request, opened).await,
            Ok(Message::Batch(requests)) => {
                let response = self.batch(&requests, opened).await;
                response.unwrap_or_else(|error| {
                    opened.clear();
                    Some(Response::failure(StatusCode::OK, &error))
                })
            }
            Err(error) => Some(Response::failure(StatusCode::BAD_REQUEST, &error)),
        }
    }

    async fn batch(&self, requests: &[&RawValue], opened: &mut Vec<Subscriber>) -> Result<Option<Response>, RpcError> {
        if requests.is_empty() {
            return Err(not_a_request("the batch is empty"));
        }
        if requests.len() > BATCH_REQUESTS_MAX as usize {
            return Err(RpcError::over_limit(code::BATCH_TOO_LONG, BATCH_REQUESTS_MAX, "requests in a batch"));
        }
        let mut text = String::new();
        for request in requests {
            let Some(response) = self.single(request, opened).await else { continue };
            text.push(if text.is_empty() { '[' } else { ',' });
            text.push_str(&response.text);
            if text.len() > RESPONSE_BYTES_MAX as usize {
                return Err(too_large(code::BATCH_RESPONSE_TOO_LARGE));
            }
        }
        Ok((!text.is_empty()).then(|| Response { status: StatusCode::OK, text: text + "]" }))
    }

    async fn single(&self, request: &RawValue, opened: &mut Vec<Subscriber>) -> Option<Response> {
        let request = match Request::parse(request) {
            Ok(request) => request,
            Err(error) => return Some(Response::failure(StatusCode::BAD_REQUEST, &error)),
        };
        if request.is_notification() {
            // A subscription is dropped: the client would never learn its id.
            let _ = self.route(&request, &mut Vec::new()).await;
            return None;
        }
        let response = request.respond(&self.route(&request, opened).await);
        if response.text.len() > RESPONSE_BYTES_MAX as usize {
            return Some(request.respond(&Err(too_large(code::RESPONSE_TOO_LARGE))));
        }
        Some(response)
    }

    async fn route(&self, request: &Request<'_>, opened: &mut Vec<Subscriber>) -> Answer {
        let name = request.method()?;
        let is_ended = |method: &&Method| matches!(method.handler, Handler::Subscription { unsubscribe, .. } if unsubscribe == name);
        let Some(method) = table::method(name) else {
            let method = table::methods().find(is_ended).ok_or_else(|| unknown(name))?;
            return Ok(json!(self.subscriptions(name)?.close(method, request.params())));
        };
        let started = Instant::now();
        let answer = self.call(method, request.params(), opened).await;
        let mut answer = answer.map_err(|error| error.naming_gaps(|| self.context.view.chain.gaps()));
        if self.amount_texts
            && let Ok(result) = &mut answer
        {
            add_amount_texts(name, result);
        }
        self.context.calls.note(method, &answer, started.elapsed());
        answer
    }

    async fn call(&self, method: &'static Method, params: Option<&str>, opened: &mut Vec<Subscriber>) -> Answer {
        self.check_access(method)?;
        tracing::debug!(method = method.name, "called over RPC");
        let (args, context) = (Args::parse(method, params), &self.context);
        match method.handler {
            Handler::Memory(answer) => answer(context, &args?),
            Handler::Storage(answer) => context.blocking(move |context| answer(context, &args?)).await,
            Handler::Waiting(answer) => answer(Arc::clone(context), args?).await,
            Handler::Subscription { notification, topic, .. } => {
                let sink = self.subscriptions(method.name)?.open(method, notification, self.amount_texts)?;
                let id = sink.id();
                opened.push(Subscriber::new(topic, &args?, sink, Arc::clone(context)).await?);
                Ok(json!(id))
            }
        }
    }

    fn check_access(&self, method: &Method) -> Result<(), RpcError> {
        let (problem, reason, hint) = match (method.access, self.page) {
            (Access::Send, Some(FromPage { may_send: false })) => {
                ("closed to web pages", "closed-to-pages", "the operator can allow it with rpc.origins_may_send")
            }
            (Access::Operator | Access::Unsafe, Some(_)) => {
                ("closed to web pages", "closed-to-pages", "call it from a program that has the node's cookie file")
            }
            (Access::Unsafe, None) if !self.context.unsafe_methods => (
                "an unsafe method, and this node does not allow them over RPC",
                "unsafe-method",
                "the operator can allow it with rpc.unsafe_methods",
            ),
            (Access::Read | Access::Send, _) | (Access::Operator | Access::Unsafe, None) => return Ok(()),
        };
        Err(RpcError::new(code::METHOD_NOT_FOUND, format!("{} is {problem}", method.name), reason, hint))
    }

    fn subscriptions(&self, name: &str) -> Result<&Subscriptions, RpcError> {
        self.subscriptions.as_ref().ok_or_else(|| {
            let hint = "connect by WebSocket to the same address, such as ws://127.0.0.1:<port>";
            RpcError::new(
                code::METHOD_NOT_FOUND,
                format!("{name} needs a WebSocket connection"),
                "websocket-only",
                hint,
            )
        })
    }
}

fn too_large(code: i32) -> RpcError {
    RpcError::over_limit(code, RESPONSE_BYTES_MAX, "bytes in a response")
}

fn unknown(name: &str) -> RpcError {
    let hint = match nearest_of(name, table::methods().map(|method| method.name)) {
        Some(best) => format!("did you mean {best}? `help` (`time-cli rpc help`) lists all methods"),
        None => "`help` (`time-cli rpc help`) lists all methods".to_owned(),
    };
    RpcError::new(code::METHOD_NOT_FOUND, "Method not found", "unknown-method", &hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_a_typing_mistake_gets_a_suggestion() {
        assert_eq!(
            unknown("getblokcount").data["hint"],
            "did you mean getblockcount? `help` (`time-cli rpc help`) lists all methods"
        );
        assert_eq!(
            unknown("GetBlockCnt").data["hint"],
            "did you mean getblockcount? `help` (`time-cli rpc help`) lists all methods"
        );
        assert_eq!(unknown("xyzzy").data["hint"], "`help` (`time-cli rpc help`) lists all methods");
    }
}
