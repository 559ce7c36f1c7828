//! The operator's changes to a running node: peers, bans and the log filter.

use super::define::methods;
use crate::config::log_filter::{self, LogFilterError};
use crate::config::peer_address;
use crate::network::PeerError;
use crate::query::{RpcError, code};
use crate::rpc::context::Context;
use crate::rpc::method::{Access, Args, Param, optional, required};
use libp2p::PeerId;
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_api::{Ban, LogFilterChange, PeerAdded, PeerBanned, PeerDropped, PeerUnbanned};

/// Default duration of a ban, in seconds.
const BAN_SECONDS: u64 = 86_400;
/// Maximum duration of a ban, in seconds.
const BAN_SECONDS_MAX: u64 = 365 * 86_400;
/// Maximum length of a pasted address, in bytes. An error message repeats the address.
const ADDRESS_TEXT_BYTES_MAX: usize = 1_024;

const ADDRESS_HINT: &str = "the other node prints its address in the `peers` line of its banner";
const PEER_ID: Param = required("peer_id", "string", "the peer's id");
const PEER_ERRORS: &[i32] = &[code::MISC, code::INVALID_PARAMETER, code::METHOD_NOT_FOUND];

methods![
    Method {
        name: "addpeer",
        about: "Dials a peer, and redials it like a bootstrap peer until `droppeer` or a restart. It does \
                not wait for the connection; `bootstrap` in `getnetworkinfo` shows that, or why the dial failed.",
        params: &[required("address", "string", "a multiaddr that ends in `/p2p/ID`, or `ID@HOST:PORT`")],
        result: "the peer that is now dialled",
        errors: PEER_ERRORS,
        example: r#"["/ip4/192.0.2.1/tcp/24100/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"]"#,
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Async(add_peer),
    },
    Method {
        name: "droppeer",
        about: "Disconnects a peer, and forgets the addresses that `addpeer` gave for it. The peer may \
                connect again, and the node redials configured peers and validators.",
        params: &[PEER_ID],
        result: "the peer's state before the call",
        errors: PEER_ERRORS,
        example: r#"["12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"]"#,
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Async(drop_peer),
    },
    Method {
        name: "banpeer",
        about: "Disconnects a peer and refuses it in both directions, even a bootstrap peer, a reserved \
                peer or a validator. It replaces an earlier ban. A restart lifts all bans.",
        params: &[PEER_ID, optional("seconds", "integer", "duration, 1 to 31536000; default 86400 (one day)")],
        result: "the ban, and the peer's state before it",
        errors: PEER_ERRORS,
        example: r#"["12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN", 3600]"#,
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Async(ban_peer),
    },
    Method {
        name: "unbanpeer",
        about: "Lifts a peer's ban, also an automatic one, and clears its penalties.",
        params: &[PEER_ID],
        result: "whether there was a ban",
        errors: PEER_ERRORS,
        example: r#"["12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"]"#,
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Async(unban_peer),
    },
    Method {
        name: "listbanned",
        about: "Returns the operator's bans and the automatic ones.",
        params: &[],
        result: "a list of bans",
        errors: &[code::MISC],
        example: "[]",
        access: Access::Operator,
        public: None,
        about_money: false,
        handler: Async(list_banned),
    },
    Method {
        name: "setloglevel",
        about: "Replaces the log filter of the whole process until a restart. It fails in a node that \
                another program embeds, since that program owns the log.",
        params: &[required(
            "filter",
            "string",
            "a level, optionally followed by levels for modules, as in `log.level`"
        )],
        result: "the new filter and the previous one",
        errors: &[code::MISC, code::INVALID_PARAMETER],
        example: r#"["info,timecoin_node::network=debug"]"#,
        access: Access::Operator,
        public: None,
        about_money: false,
        handler: Memory(set_log_level),
    },
];

async fn add_peer(context: Arc<Context>, args: Args) -> Result<PeerAdded, RpcError> {
    let text: String = args.required("address")?;
    if text.len() > ADDRESS_TEXT_BYTES_MAX {
        return Err(RpcError::out_of_range("address", &format!("at most {ADDRESS_TEXT_BYTES_MAX} bytes")));
    }
    let address = peer_address(&text)
        .map_err(|fault| RpcError::new(code::INVALID_PARAMETER, fault.to_string(), "bad-peer-address", ADDRESS_HINT))?;
    let before = context.view.swarm.peer_control.add(address.clone()).await.map_err(peer_error)?;
    Ok(PeerAdded { peer_id: before.peer.to_string(), address: address.to_string(), was_connected: before.is_connected })
}

async fn drop_peer(context: Arc<Context>, args: Args) -> Result<PeerDropped, RpcError> {
    let before = context.view.swarm.peer_control.remove(peer_id(&args)?).await.map_err(peer_error)?;
    Ok(PeerDropped { was_connected: before.is_connected, was_added: before.is_added, configured: before.is_configured })
}

async fn ban_peer(context: Arc<Context>, args: Args) -> Result<PeerBanned, RpcError> {
    let peer = peer_id(&args)?;
    let seconds = args.optional("seconds")?.unwrap_or(BAN_SECONDS);
    if !(1..=BAN_SECONDS_MAX).contains(&seconds) {
        return Err(RpcError::out_of_range("seconds", &format!("1 to {BAN_SECONDS_MAX}")));
    }
    let before = context.view.swarm.peer_control.ban(peer, Duration::from_secs(seconds)).await.map_err(peer_error)?;
    Ok(PeerBanned { seconds, was_connected: before.is_connected, was_banned: before.is_banned })
}

async fn unban_peer(context: Arc<Context>, args: Args) -> Result<PeerUnbanned, RpcError> {
    let before = context.view.swarm.peer_control.unban(peer_id(&args)?).await.map_err(peer_error)?;
    Ok(PeerUnbanned { was_banned: before.is_banned })
}

async fn list_banned(context: Arc<Context>, _: Args) -> Result<Vec<Ban>, RpcError> {
    let bans = context.view.swarm.peer_control.bans().await.map_err(peer_error)?;
    let now = Instant::now();
    let listed = bans.into_iter().map(|(peer, ban)| Ban {
        peer_id: peer.to_string(),
        automatic: ban.is_automatic,
        seconds_left: ban.until.map(|until| until.saturating_duration_since(now).as_secs()),
    });
    Ok(listed.collect())
}

fn set_log_level(_: &Context, args: &Args) -> Result<LogFilterChange, RpcError> {
    let filter: String = args.required("filter")?;
    let previous = log_filter::set(&filter).map_err(log_error)?;
    Ok(LogFilterChange { filter, previous })
}

fn peer_id(args: &Args) -> Result<PeerId, RpcError> {
    args.required::<String>("peer_id")?.trim().parse().map_err(|_| {
        let message = "parameter `peer_id` is not a peer id; a whole one has 52 characters and starts with 12D3KooW";
        RpcError::new(code::INVALID_PARAMETER, message, "bad-peer-id", "`getpeerinfo` and `listbanned` show peer ids")
    })
}

fn peer_error(error: PeerError) -> RpcError {
    let (code, reason, hint) = match error {
        PeerError::NoNetwork => (code::MISC, "no-network", "the node may be stopping"),
        PeerError::Busy => (code::MISC, "busy", "try again"),
        PeerError::Timeout => (code::MISC, "no-answer", "the call can safely be repeated"),
        PeerError::OwnId => (code::INVALID_PARAMETER, "own-peer-id", "name the other node"),
        PeerError::Undialable(_) => (code::INVALID_PARAMETER, "bad-peer-address", ADDRESS_HINT),
        PeerError::Banned => (code::MISC, "peer-banned", "lift the ban with `unbanpeer` first"),
        PeerError::NotReserved => (code::MISC, "peer-not-reserved", "add it to network.reserved, and restart"),
        PeerError::TooManyAddresses => (code::MISC, "too-many-added-peers", "remove some with `droppeer`"),
        PeerError::TooManyBans => (code::MISC, "too-many-bans", "lift some with `unbanpeer`"),
    };
    RpcError::new(code, error.to_string(), reason, hint)
}

fn log_error(error: LogFilterError) -> RpcError {
    let (code, reason, hint) = match error {
        LogFilterError::Invalid(_) | LogFilterError::TooLong | LogFilterError::NoDefault => {
            (code::INVALID_PARAMETER, "bad-log-filter", "the previous filter stays in force")
        }
        LogFilterError::NotOwned => (code::MISC, "log-not-owned", "change the filter in that program"),
        LogFilterError::Reload(_) => return RpcError::internal(error.to_string()),
    };
    RpcError::new(code, error.to_string(), reason, hint)
}
