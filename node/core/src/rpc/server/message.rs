//! The JSON-RPC envelope: parses requests and formats responses.
//!
//! A request without `"jsonrpc": "2.0"` is answered in the shape of version 1, as bitcoind does.
//! Ids are echoed verbatim, so large numbers are not rounded.

use crate::query::{RpcError, code};
use crate::rpc::method::Answer;
use axum::http::StatusCode;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::value::RawValue;

/// A request body. The members of a batch are not parsed yet.
pub(super) enum Message<'a> {
    Single(Result<Request<'a>, RpcError>),
    Batch(Vec<&'a RawValue>),
}

impl<'a> Message<'a> {
    pub(super) fn parse(body: &'a [u8]) -> Result<Self, RpcError> {
        let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body).trim_ascii_start();
        // The usual body is read once. Only a faulty one needs a second pass, to tell bad JSON from a bad request.
        if let Some(Ok(request)) =
            str::from_utf8(body).ok().filter(|text| text.starts_with('{')).map(serde_json::from_str)
        {
            return Ok(Self::Single(Ok(request)));
        }
        let parsed = if body.starts_with(b"[") {
            serde_json::from_slice(body).map(Self::Batch)
        } else {
            serde_json::from_slice(body).map(|single| Self::Single(Request::parse(single)))
        };
        parsed.map_err(|error| malformed(code::PARSE, format!("the body is not JSON: {error}")))
    }
}

#[derive(Deserialize)]
pub(super) struct Request<'a> {
    #[serde(borrow)]
    jsonrpc: Option<&'a RawValue>,
    #[serde(default, borrow, deserialize_with = "present")]
    id: Option<&'a RawValue>,
    method: Option<Value>,
    #[serde(borrow)]
    params: Option<&'a RawValue>,
}

/// Distinguishes `"id": null` from a missing id.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    Deserialize::deserialize(deserializer).map(Some)
}

impl<'a> Request<'a> {
    pub(super) fn parse(member: &'a RawValue) -> Result<Self, RpcError> {
        // Serde would also read the fields from a list.
        if !member.get().starts_with('{') {
            return Err(not_a_request("expected an object"));
        }
        serde_json::from_str(member.get()).map_err(|error| not_a_request(&error.to_string()))
    }

    pub(super) fn method(&self) -> Result<&str, RpcError> {
        self.method.as_ref().and_then(Value::as_str).ok_or_else(|| not_a_request("`method` must be a text"))
    }

    pub(super) fn params(&self) -> Option<&'a str> {
        self.params.map(RawValue::get)
    }

    /// Returns whether the client expects no response.
    pub(super) fn is_notification(&self) -> bool {
        self.id.is_none() && !self.is_legacy() && self.method().is_ok()
    }

    fn is_legacy(&self) -> bool {
        self.jsonrpc.is_none_or(|version| version.get() != r#""2.0""#)
    }

    pub(super) fn respond(&self, answer: &Answer) -> Response {
        let id = self.id.map_or("null", RawValue::get);
        let text = match (self.is_legacy(), answer.as_ref().map_err(error_text)) {
            (false, Ok(result)) => format!(r#"{{"jsonrpc":"2.0","id":{id},"result":{result}}}"#),
            (false, Err(error)) => format!(r#"{{"jsonrpc":"2.0","id":{id},"error":{error}}}"#),
            (true, Ok(result)) => format!(r#"{{"result":{result},"error":null,"id":{id}}}"#),
            (true, Err(error)) => format!(r#"{{"result":null,"error":{error},"id":{id}}}"#),
        };
        let error = answer.as_ref().err();
        let status = match (error.map(|error| error.code), self.is_legacy()) {
            (Some(code::RATE_LIMITED), _) => StatusCode::TOO_MANY_REQUESTS,
            (None, _) | (_, false) => StatusCode::OK,
            (Some(code::INVALID_REQUEST), true) => StatusCode::BAD_REQUEST,
            (Some(code::METHOD_NOT_FOUND), true) => StatusCode::NOT_FOUND,
            (Some(_), true) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        let retry_after = error.and_then(|error| error.data.get("retry_after")?.as_u64());
        Response { status, retry_after, text }
    }
}

/// A serialized response, with its status over HTTP.
pub(super) struct Response {
    pub(super) status: StatusCode,
    /// Seconds after which a client that was over its rate can call again.
    pub(super) retry_after: Option<u64>,
    pub(super) text: String,
}

impl Response {
    /// Creates the response to a message whose id is unknown.
    pub(super) fn failure(status: StatusCode, error: &RpcError) -> Self {
        Self {
            status,
            retry_after: None,
            text: format!(r#"{{"jsonrpc":"2.0","id":null,"error":{}}}"#, error_text(error)),
        }
    }
}

/// Returns an error as JSON.
pub(super) fn error_text(error: &RpcError) -> String {
    serde_json::json!(error.to_api()).to_string()
}

pub(super) fn not_a_request(problem: &str) -> RpcError {
    malformed(code::INVALID_REQUEST, format!("not a JSON-RPC request: {problem}"))
}

fn malformed(code: i32, message: String) -> RpcError {
    RpcError::new(code, message, "malformed-request", r#"send {"jsonrpc": "2.0", "id": 1, "method": "help"}"#)
}
