//! This node and its peers.

use super::define::{cost, methods};
use super::pool::minimum_fees;
use crate::network::{PeerInfo, Position};
use crate::query::{RpcError, code};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, required};
use timecoin_api::{NetworkInfo, Peer};

methods![
    Method {
        name: "getnetworkinfo",
        about: "Returns this node's version, identity and connections.",
        params: &[],
        result: "the version, identity and connections",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(network_info),
    },
    Method {
        name: "getwalletpage",
        about: "Returns the wallet page that the node's genesis file names. The genesis hash does not cover it.",
        params: &[],
        result: "its URL, or null",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(wallet_page),
    },
    Method {
        name: "getpeerinfo",
        about: "Returns the connected peers.",
        params: &[],
        result: "a list of peers",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: None,
        about_money: false,
        handler: Memory(peer_info),
    },
    Method {
        name: "setnetworkactive",
        about: "Enables or disables all peer connections. RPC stays available. A node always \
                starts with connections enabled.",
        params: &[required("state", "boolean", "true: enable; false: disable")],
        result: "the requested state; connections are closed a moment later",
        errors: &[code::METHOD_NOT_FOUND],
        example: "[false]",
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Memory(set_network_active),
    },
];

fn wallet_page(context: &Context, _: &Args) -> Result<Option<String>, RpcError> {
    Ok(context.view.invitation.wallet.get().cloned())
}

fn network_info(context: &Context, _: &Args) -> Result<NetworkInfo, RpcError> {
    let view = &context.view;
    let peers = view.peers.load();
    let inbound = peers.iter().filter(|peer| peer.inbound).count();
    let mut info = NetworkInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        subversion: concat!("/timed:", env!("CARGO_PKG_VERSION"), "/").to_owned(),
        commit: crate::version::commit().to_owned(),
        network: view.network(),
        genesis_hash: view.genesis_hash,
        peer_id: view.peer_id.to_string(),
        localaddresses: Vec::new(),
        networkactive: *view.network_active.borrow(),
        connections: peers.len(),
        connections_in: inbound,
        connections_out: peers.len() - inbound,
        bootstrap: Vec::new(),
        fees: minimum_fees(context),
    };
    if !context.is_public() {
        info.localaddresses.extend(view.listening.load().iter().map(ToString::to_string));
        info.bootstrap.extend(view.bootstrap.load().iter().cloned());
    }
    Ok(info)
}

fn set_network_active(context: &Context, args: &Args) -> Result<bool, RpcError> {
    let state: bool = args.required("state")?;
    context.view.network_active.send_replace(state);
    Ok(state)
}

fn peer_info(context: &Context, _: &Args) -> Result<Vec<Peer>, RpcError> {
    let position = context.view.swarm.position.load();
    Ok(context.view.peers.load().iter().map(|info| peer(info.clone(), &position)).collect())
}

fn peer(info: PeerInfo, position: &Position) -> Peer {
    let PeerInfo { peer_id, address, inbound, agent, ping_us, connected_at, penalty } = info;
    let id = peer_id.parse().ok();
    let relay = id.is_some_and(|id| position.upstreams.contains(&id));
    let hops = id.and_then(|id| position.hops.get(&id).copied());
    Peer { peer_id, address, inbound, agent, ping_us, connected_at, penalty, relay, hops }
}
