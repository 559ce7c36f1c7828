//! Helpful errors for calls that reach no method: unknown names, and subscriptions over HTTP.

use super::error::{RpcError, code};
use super::http::FromPage;
use super::table::{self, Access, Handler, Method};
use crate::config::nearest_of;
use futures::future::{Either, ready};
use jsonrpsee::Extensions;
use jsonrpsee::MethodResponse;
use jsonrpsee::core::middleware::{Batch, BatchEntry, BatchEntryErr, Notification};
use jsonrpsee::server::middleware::rpc::RpcServiceT;
use jsonrpsee::types::{ErrorObjectOwned, Request};

/// Marks a request that came by HTTP, where there are no subscriptions.
#[derive(Clone, Copy, Debug)]
pub struct OverHttp;

/// Middleware that intercepts calls that cannot be dispatched.
#[derive(Clone, Debug)]
pub struct Explain<S>(pub S);

/// Returns the error for a call that cannot be dispatched.
fn objection(request: &Request<'_>) -> Option<RpcError> {
    let name = request.method.as_ref();
    let over_http = request.extensions.get::<OverHttp>().is_some();
    for method in table::methods() {
        match &method.handler {
            Handler::Subscription { unsubscribe, .. } if method.name == name || *unsubscribe == name => {
                return over_http.then(|| websocket_only(name));
            }
            _ if method.name == name => return closed_to_pages(method, &request.extensions),
            _ => {}
        }
    }
    Some(unknown(name))
}

/// Returns an error if the caller is a web page and the method is closed to it.
fn closed_to_pages(method: &Method, extensions: &Extensions) -> Option<RpcError> {
    let FromPage { may_send } = *extensions.get()?;
    let (is_open, hint) = match method.access {
        Access::Read => (true, ""),
        Access::Send => (may_send, "the operator can allow it with rpc.origins_may_send"),
        Access::Operator | Access::Unsafe => (false, "it takes the password of the node"),
    };
    let error = || {
        RpcError::new(
            code::METHOD_NOT_FOUND,
            format!("{} is closed to web pages", method.name),
            "closed-to-pages",
            hint,
        )
    };
    (!is_open).then(error)
}

fn websocket_only(name: &str) -> RpcError {
    let hint = "connect by WebSocket to the same address, such as ws://127.0.0.1:<port>";
    RpcError::new(code::METHOD_NOT_FOUND, format!("{name} needs a WebSocket connection"), "websocket-only", hint)
}

fn unknown(name: &str) -> RpcError {
    let hint = match nearest_of(name, table::methods().map(|method| method.name)) {
        Some(best) => format!("did you mean {best}? `help` (`time-cli rpc help`) lists all methods"),
        None => "`help` (`time-cli rpc help`) lists all methods".to_owned(),
    };
    RpcError::new(code::METHOD_NOT_FOUND, "Method not found", "unknown-method", &hint)
}

impl<S> RpcServiceT for Explain<S>
where
    S: RpcServiceT<MethodResponse = MethodResponse>,
{
    type MethodResponse = MethodResponse;
    type NotificationResponse = S::NotificationResponse;
    type BatchResponse = S::BatchResponse;

    fn call<'a>(&self, request: Request<'a>) -> impl Future<Output = MethodResponse> + Send + 'a {
        match objection(&request) {
            None => Either::Left(self.0.call(request)),
            Some(error) => {
                Either::Right(ready(MethodResponse::error(request.id.into_owned(), ErrorObjectOwned::from(error))))
            }
        }
    }

    fn batch<'a>(&self, requests: Batch<'a>) -> impl Future<Output = S::BatchResponse> + Send + 'a {
        let explained = requests.into_iter().map(|entry| match entry {
            Ok(BatchEntry::Call(request)) => match objection(&request) {
                None => Ok(BatchEntry::Call(request)),
                Some(error) => Err(BatchEntryErr::new(request.id, ErrorObjectOwned::from(error))),
            },
            other => other,
        });
        self.0.batch(Batch::from(explained.collect::<Vec<_>>()))
    }

    fn notification<'a>(
        &self,
        notification: Notification<'a>,
    ) -> impl Future<Output = S::NotificationResponse> + Send + 'a {
        self.0.notification(notification)
    }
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
