//! Answers a client's messages, over HTTP and WebSocket alike.

use super::message::{Message, Request, Response, not_a_request};
use super::sink::{Held, Subscriptions};
use super::subscriber::Subscriber;
use crate::config::nearest_of;
use crate::query::{RpcError, code};
use crate::rpc::bounds::{PARAMETER_BYTES_PER_POINT, SUMMED_BYTES_PER_POINT};
use crate::rpc::context::{Audience, Context};
use crate::rpc::limits::Client;
use crate::rpc::method::{Access, Answer, Args, Handler, Method};
use crate::rpc::methods::define::cost;
use crate::rpc::methods::subscriptions::{ended_by, needs_websocket};
use crate::rpc::schema::CURRENT;
use crate::rpc::table::{self, SCHEMAS};
use crate::status::health::why_not_current;
use axum::http::StatusCode;
use serde_json::Value;
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Duration of a call after which the node checks once more that it is current.
const CURRENT_CHECK_AGE_MAX: Duration = Duration::from_millis(100);

/// An admitted client.
pub(super) struct Caller {
    pub(super) context: Arc<Context>,
    pub(super) client: Client,
    /// Whether amounts are repeated as text.
    pub(super) amount_texts: bool,
    /// Set on WebSocket connections.
    pub(super) subscriptions: Option<Subscriptions>,
}

/// The state of one message, from its arrival until its response is queued.
#[derive(Default)]
pub(super) struct Exchange {
    pub(super) held: Held,
    /// New subscriptions. They must run only after the response is queued.
    pub(super) opened: Vec<Subscriber>,
}

impl Caller {
    /// Answers a message, unless it holds only notifications.
    pub(super) async fn answer(&self, body: &[u8], exchange: &mut Exchange) -> Option<Response> {
        match Message::parse(body) {
            Ok(Message::Single(request)) => self.single(request, exchange).await,
            Ok(Message::Batch(requests)) => {
                // Boxed, since each call's task would otherwise have room for it.
                let response = Box::pin(self.batch(&requests, exchange)).await;
                response.unwrap_or_else(|error| {
                    exchange.opened.clear();
                    Some(Response::failure(StatusCode::OK, &error))
                })
            }
            Err(error) => Some(Response::failure(StatusCode::BAD_REQUEST, &error)),
        }
    }

    async fn batch(&self, requests: &[&RawValue], exchange: &mut Exchange) -> Result<Option<Response>, RpcError> {
        let limits = &self.client.limits;
        if requests.is_empty() {
            return Err(not_a_request("the batch is empty"));
        }
        if requests.len() > limits.batch_requests {
            return Err(RpcError::over_limit(code::BATCH_TOO_LONG, limits.batch_requests, "requests in a batch"));
        }
        let mut batch = Response { status: StatusCode::TOO_MANY_REQUESTS, retry_after: None, text: String::new() };
        for request in requests {
            let Some(response) = self.single(Request::parse(request), exchange).await else { continue };
            if response.status != StatusCode::TOO_MANY_REQUESTS {
                batch.status = StatusCode::OK;
            }
            batch.retry_after = batch.retry_after.max(response.retry_after);
            batch.text.push(if batch.text.is_empty() { '[' } else { ',' });
            batch.text.push_str(&response.text);
            if batch.text.len() > limits.response_bytes {
                return Err(self.too_large(code::BATCH_RESPONSE_TOO_LARGE));
            }
        }
        Ok((!batch.text.is_empty()).then(|| Response { text: batch.text + "]", ..batch }))
    }

    async fn single(&self, request: Result<Request<'_>, RpcError>, exchange: &mut Exchange) -> Option<Response> {
        let request = match request {
            Ok(request) => request,
            Err(error) => return Some(Response::failure(StatusCode::BAD_REQUEST, &error)),
        };
        let opened_before = exchange.opened.len();
        let mut response = request.respond(&self.route(&request, exchange).await);
        self.client.charge_response(response.text.len());
        if request.is_notification() {
            // A subscription is dropped: the client would never learn its id.
            exchange.opened.truncate(opened_before);
            return None;
        }
        if response.text.len() > self.client.limits.response_bytes {
            response = request.respond(&Err(self.too_large(code::RESPONSE_TOO_LARGE)));
        }
        response.text.shrink_to_fit();
        exchange.held.memory.extend(self.client.hold_response(response.text.len()));
        Some(response)
    }

    async fn route(&self, request: &Request<'_>, exchange: &mut Exchange) -> Answer {
        let name = request.method()?;
        if let Some(subscriptions) = &self.subscriptions
            && let Some(method) = ended_by(name)
        {
            self.client.pay(cost::MEMORY as usize).await?;
            return Ok(subscriptions.close(method, request.params()).into());
        }
        let Some(method) = table::method(name) else {
            self.client.pay(cost::MEMORY as usize).await?;
            return Err(unknown(name, self.context.is_public()));
        };
        let started = Instant::now();
        // Checked first: a node that catches up during the call has read old data.
        let is_current = method.about_money.then(|| why_not_current(&self.context.view).is_none());
        let answer = self.call(method, request.params(), exchange).await;
        let mut answer = answer.map_err(|error| error.naming_blocks(&self.context.view.chain));
        if let Some(is_current) = is_current {
            // A call may wait for minutes, in which the node can lose its peers.
            let has_waited = started.elapsed() >= CURRENT_CHECK_AGE_MAX;
            answer = marked(answer, is_current && (!has_waited || why_not_current(&self.context.view).is_none()));
        }
        if self.amount_texts
            && let Ok(result) = &mut answer
        {
            SCHEMAS.add_amount_texts(name, result);
        }
        self.context.calls.note(method.name, answer.as_ref().err(), started.elapsed());
        answer
    }

    async fn call(&self, method: &'static Method, params: Option<&str>, exchange: &mut Exchange) -> Answer {
        self.check_access(method)?;
        let params_bytes = params.map_or(0, str::len);
        let bytes_per_point =
            if method.name == "sumbalances" { SUMMED_BYTES_PER_POINT } else { PARAMETER_BYTES_PER_POINT };
        self.client.pay(method.public.unwrap_or_default() as usize + params_bytes / bytes_per_point).await?;
        tracing::debug!(method = method.name, "called over RPC");
        let context = &self.context;
        match method.handler {
            Handler::Memory(answer) => answer(context, &Args::parse(method, params)?),
            Handler::Storage(answer) => {
                // Parsed parameters can be much larger than their text, so they do not wait in the queue.
                let params = params.map(str::to_owned);
                context.blocking(move |context| answer(context, &Args::parse(method, params.as_deref())?)).await
            }
            Handler::Waiting(answer) => {
                exchange.held.permit.take_if(|_| method.is_waiting);
                answer(Arc::clone(context), Args::parse(method, params)?).await
            }
            Handler::Subscription { notification, topic, .. } => {
                let subscriptions = self.subscriptions.as_ref().ok_or_else(|| needs_websocket(method.name))?;
                let sink = subscriptions.open(method, notification, self.amount_texts, &self.client, params_bytes)?;
                let id = sink.id();
                let args = Args::parse(method, params)?;
                // Boxed, since this large future would otherwise be part of every call's.
                exchange.opened.push(Box::pin(Subscriber::new(topic, &args, sink, Arc::clone(context))).await?);
                Ok(id.into())
            }
        }
    }

    fn check_access(&self, method: &Method) -> Result<(), RpcError> {
        let (problem, reason, hint) = match (self.context.audience, method.access) {
            (Audience::Public, _) if method.public.is_none() => {
                return Err(RpcError::not_public(
                    method.name,
                    "call it on a node of your own; `help` lists the public methods",
                ));
            }
            (Audience::Pages { may_send: false }, Access::Send) => {
                ("closed to web pages", "closed-to-pages", "the operator can allow it with rpc.origins_may_send")
            }
            (Audience::Pages { .. }, Access::Operator | Access::Unsafe) => {
                ("closed to web pages", "closed-to-pages", "call it from a program that has the node's cookie file")
            }
            (_, Access::Unsafe) if !self.context.unsafe_methods => (
                "an unsafe method, and this node does not allow them over RPC",
                "unsafe-method",
                "the operator can allow it with rpc.unsafe_methods",
            ),
            _ => return Ok(()),
        };
        Err(RpcError::new(code::METHOD_NOT_FOUND, format!("{} is {problem}", method.name), reason, hint))
    }

    fn too_large(&self, code: i32) -> RpcError {
        RpcError::over_limit(code, self.client.limits.response_bytes, "bytes in a response")
    }
}

/// Adds the field [`CURRENT`] to an error, to an object, or to each object in a list.
fn marked(answer: Answer, is_current: bool) -> Answer {
    let mut result = answer.map_err(|error| error.with(CURRENT, is_current))?;
    let items = match &mut result {
        Value::Array(items) => items.as_mut_slice(),
        single => std::slice::from_mut(single),
    };
    for fields in items.iter_mut().filter_map(Value::as_object_mut) {
        fields.insert(CURRENT.to_owned(), is_current.into());
    }
    Ok(result)
}

/// Methods of Bitcoin that have another name here.
const RENAMED: [(&str, &str); 5] = [
    ("addnode", "addpeer"),
    ("disconnectnode", "droppeer"),
    ("setban", "banpeer"),
    ("logging", "setloglevel"),
    ("sendtoaddress", "sendandwait"),
];

fn unknown(name: &str, is_public: bool) -> RpcError {
    let name = RENAMED.iter().find(|(bitcoin, _)| *bitcoin == name).map_or(name, |(_, own)| own);
    let offered = table::methods().filter(|method| !is_public || method.public.is_some());
    let hint = match nearest_of(name, offered.map(|method| method.name)) {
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
            unknown("getblokcount", false).data["hint"],
            "did you mean getblockcount? `help` (`time-cli rpc help`) lists all methods"
        );
        assert_eq!(
            unknown("GetBlockCnt", false).data["hint"],
            "did you mean getblockcount? `help` (`time-cli rpc help`) lists all methods"
        );
        assert_eq!(unknown("xyzzy", false).data["hint"], "`help` (`time-cli rpc help`) lists all methods");
    }

    #[test]
    fn a_suggestion_knows_bitcoins_names_and_offers_the_public_only_what_it_may_call() {
        assert!(unknown("setban", false).data["hint"].to_string().contains("did you mean banpeer?"));
        assert!(!unknown("getpeerinf", true).data["hint"].to_string().contains("getpeerinfo"));
    }
}
