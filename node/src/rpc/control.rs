//! The server itself: help, description, uptime, stop.

use super::args::Args;
use super::context::Context;
use super::error::{RpcError, code};
use super::table::{self, Access, Answer, Handler, Method, optional};
use serde_json::json;

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "help",
        about: "Returns the list of methods, or the full description of one.",
        params: &[optional("method", "string", "method name")],
        result: "text",
        errors: &[code::NOT_FOUND],
        example: r#"["getblock"]"#,
        access: Access::Read,
        handler: Handler::Memory(help),
    },
    Method {
        name: "rpc.discover",
        about: "Returns an OpenRPC description of all methods, with JSON Schemas of results and \
                notifications.",
        params: &[],
        result: "object: openrpc, info, methods, components",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(discover),
    },
    Method {
        name: "uptime",
        about: "Returns the node's uptime in seconds.",
        params: &[],
        result: "integer",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(uptime),
    },
    Method {
        name: "stop",
        about: "Stops the node after it finishes the work in progress.",
        params: &[],
        result: "text",
        errors: &[code::METHOD_NOT_FOUND],
        example: "[]",
        access: Access::Unsafe,
        handler: Handler::Memory(stop),
    },
];

/// Returns a short description of an error code.
#[must_use]
pub const fn code_meaning(code: i32) -> &'static str {
    match code {
        code::MISC => "the call cannot be completed now",
        code::NOT_FOUND => "an address is invalid, or the requested item does not exist",
        code::INVALID_PARAMETER => "a parameter is out of range",
        code::DESERIALIZATION => "bytes cannot be decoded",
        code::VERIFY => "a transaction spends an unknown output",
        code::VERIFY_REJECTED => "a transaction is refused by the rules or by the pool",
        code::ALREADY_IN_CHAIN => "a transaction is in a block already",
        code::IN_WARMUP => "the node is starting, catching up or stopping",
        code::METHOD_NOT_FOUND => "no such method, or it is not allowed",
        code::INVALID_PARAMS => "a parameter is missing, unknown or of the wrong type",
        _ => "the node failed",
    }
}

fn help(_: &Context, args: &Args) -> Answer {
    let Some(name) = args.optional::<String>("method")? else { return Ok(json!(table::overview())) };
    let hint = "`help` without a parameter lists all methods";
    table::method(&name).map(|method| json!(method.help())).ok_or_else(|| RpcError::not_found("method", hint))
}

fn discover(_: &Context, _: &Args) -> Answer {
    Ok(table::discover())
}

fn uptime(context: &Context, _: &Args) -> Answer {
    Ok(json!(context.view.uptime_ms() / 1_000))
}

fn stop(context: &Context, _: &Args) -> Answer {
    tracing::info!("asked over RPC to stop");
    context.stop.cancel();
    Ok(json!("timed stopping"))
}
