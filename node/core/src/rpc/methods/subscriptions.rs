//! The methods that open and end subscriptions, and the events that their parameters select.

use super::define::{cost, methods};
use crate::query::{RpcError, code};
use crate::rpc::context::Context;
use crate::rpc::events::{Filter, Topic};
use crate::rpc::method::{Access, Args, Handler, Method, Param, optional, required};
use crate::rpc::params::describe;
use serde_json::Value;
use timecoin_protocol::hash::Txid;

/// The start height parameter, which lets a client replay what it missed.
const FROM: Param = optional(
    "from",
    "integer",
    "start height, at most that of the next block: replays stored blocks in order, and the final payments \
     that are in no block, then continues without gaps. By default only new events are sent",
);
const SUBSCRIPTION: Param = required("subscription", "integer|string", "the subscription id");

methods![
    Method {
        name: "subscribeblocks",
        about: "Subscribes to new blocks (WebSocket only; unsubscribeblocks ends it).",
        params: &[FROM],
        result: "the subscription id. Notifications `block` follow",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Subscription(Topic::Blocks),
    },
    Method {
        name: "subscribefinality",
        about: "Subscribes to changes of transaction status (WebSocket only; unsubscribefinality \
                ends it).",
        params: &[
            optional("txids", "array", "the transactions to report (default: all; required on the public endpoint)"),
            optional("receipts", "boolean", "true: include the receipt of each final payment (default false)"),
            FROM,
        ],
        result: "the subscription id. Notifications `finality` follow",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Subscription(Topic::Finality),
    },
    Method {
        name: "subscribeaddress",
        about: "Subscribes to transactions that pay to or spend from an address. Each is reported \
                when it enters the pool, changes status or is committed (WebSocket only; \
                unsubscribeaddress ends it).",
        params: &[required("address", "string", "the address"), FROM],
        result: "the subscription id. Notifications `address` follow. With `from`, each new block also sends one that has only `next`",
        errors: &[code::NOT_FOUND],
        example: r#"["dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3"]"#,
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Subscription(Topic::Address),
    },
    Method {
        name: "unsubscribeblocks",
        about: "Ends a subscription of subscribeblocks (WebSocket only).",
        params: &[SUBSCRIPTION],
        result: "whether it was open on this connection",
        errors: &[],
        example: "[1]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(unsubscribe),
    },
    Method {
        name: "unsubscribefinality",
        about: "Ends a subscription of subscribefinality (WebSocket only).",
        params: &[SUBSCRIPTION],
        result: "whether it was open on this connection",
        errors: &[],
        example: "[1]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(unsubscribe),
    },
    Method {
        name: "unsubscribeaddress",
        about: "Ends a subscription of subscribeaddress (WebSocket only).",
        params: &[SUBSCRIPTION],
        result: "whether it was open on this connection",
        errors: &[],
        example: "[1]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(unsubscribe),
    },
];

/// Returns the method whose subscriptions the method `name` ends.
pub(crate) fn ended_by(name: &str) -> Option<&'static Method> {
    METHODS
        .iter()
        .find(|method| matches!(method.handler, Handler::Subscription { unsubscribe, .. } if unsubscribe == name))
}

/// Answers over HTTP. A WebSocket connection ends its subscriptions itself.
fn unsubscribe(_: &Context, args: &Args) -> Result<bool, RpcError> {
    Err(needs_websocket(args.method().name))
}

pub(crate) fn needs_websocket(method: &str) -> RpcError {
    let hint = "connect by WebSocket to the same URL, with ws:// for http:// and wss:// for https://";
    RpcError::new(code::METHOD_NOT_FOUND, format!("{method} needs a WebSocket connection"), "websocket-only", hint)
}

/// Returns the filter that a request asks for.
pub fn filter(topic: Topic, args: &Args, context: &Context) -> Result<Filter, RpcError> {
    Ok(match topic {
        Topic::Blocks => Filter::Blocks,
        Topic::Finality => {
            let wanted =
                args.optional::<Vec<Value>>("txids")?.map(|list| list.iter().map(txid).collect()).transpose()?;
            if wanted.is_none() && context.is_public() {
                return Err(RpcError::not_public("a subscription to all payments", "name the payments in `txids`"));
            }
            Filter::Finality { wanted, receipts: args.optional("receipts")?.unwrap_or(false) }
        }
        Topic::Address => Filter::Address(context.owner(&args.required::<String>("address")?)?),
    })
}

fn txid(value: &Value) -> Result<Txid, RpcError> {
    let parsed = value.as_str().and_then(|text| text.parse().ok());
    parsed.ok_or_else(|| RpcError::bad_parameter("txids", "a list of txids", &describe(value)))
}
