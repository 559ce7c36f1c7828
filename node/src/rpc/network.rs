//! This node and its peers.

use super::args::Args;
use super::context::Context;
use super::error::code;
use super::table::{Access, Answer, Handler, Method, required};
use super::{pool, shape};
use serde_json::{Value, json};

/// The methods in this module.
pub const METHODS: &[Method] = &[
    Method {
        name: "getnetworkinfo",
        about: "Returns this node's version, identity and connections.",
        params: &[],
        result: "object: version, subversion, commit, network, genesis_hash, peer_id, localaddresses, networkactive, \
                 connections, connections_in, connections_out, bootstrap (list of objects: address, connected, error (why \
                 the last attempt failed; else null)), minfee, minfee_per_byte, minfee_per_new_output",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(network_info),
    },
    Method {
        name: "getpeerinfo",
        about: "Returns the connected peers.",
        params: &[],
        result: "list of objects: peer_id, address, inbound, agent, ping_us, connected_at (seconds since 1970), penalty",
        errors: &[],
        example: "[]",
        access: Access::Read,
        handler: Handler::Memory(peer_info),
    },
    Method {
        name: "setnetworkactive",
        about: "Enables or disables all peer connections. RPC stays available. A node always \
                starts with connections enabled.",
        params: &[required("state", "boolean", "true: enable; false: disable")],
        result: "boolean: the requested state; connections are closed a moment later",
        errors: &[code::METHOD_NOT_FOUND],
        example: "[false]",
        access: Access::Unsafe,
        handler: Handler::Memory(set_network_active),
    },
];

fn network_info(context: &Context, _: &Args) -> Answer {
    let view = &context.view;
    let peers = view.peers.load();
    let inbound = peers.iter().filter(|peer| peer.inbound).count();
    let listening: Vec<String> = view.listening.load().iter().map(ToString::to_string).collect();
    let mut fields = json!({
        "version": env!("CARGO_PKG_VERSION"),
        "subversion": concat!("/timed:", env!("CARGO_PKG_VERSION"), "/"),
        "commit": crate::version::commit(),
        "network": view.network(),
        "genesis_hash": view.genesis_hash,
        "peer_id": view.peer_id.to_string(),
        "localaddresses": listening,
        "networkactive": *view.network_active.borrow(),
        "connections": peers.len(),
        "connections_in": inbound,
        "connections_out": peers.len() - inbound,
        "bootstrap": &**view.bootstrap.load(),
    });
    shape::extend(&mut fields, pool::fee_minimums(context));
    Ok(fields)
}

fn set_network_active(context: &Context, args: &Args) -> Answer {
    let state: bool = args.required("state")?;
    context.view.network_active.send_replace(state);
    Ok(json!(state))
}

fn peer_info(context: &Context, _: &Args) -> Answer {
    let peers: Result<Vec<Value>, _> = context.view.peers.load().iter().map(super::context::answer).collect();
    Ok(Value::Array(peers?))
}
