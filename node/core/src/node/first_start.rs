//! Checks before a start opens its files. The first start binds the data directory and the vote history to a network,
//! and one that is refused here has written to neither.

use super::{NodeBuilder, StartError, trust};
use crate::network::check_free;
use crate::store::{HistoryAt, StoreError, check_history, is_unused};
use libp2p::multiaddr::Protocol;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::Path;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::trust::Checkpoint;

/// Fails with the error that the start would meet later. In another program's swarm, the ports for
/// peers may be bound already.
pub(super) fn check(builder: &NodeBuilder, has_own_swarm: bool, now_ms: u64) -> Result<(), StartError> {
    let options = &builder.config;
    if !is_unused(&options.data_dir) {
        return check_addresses(builder, has_own_swarm);
    }
    check_files(&options.data_dir, builder.history().as_ref(), &builder.genesis, &options.checkpoints, now_ms)?;
    check_addresses(builder, has_own_swarm)?;
    if has_own_swarm {
        check_free(&options.listen)?;
    }
    for (purpose, address) in servers(builder).filter(|(_, address)| address.port() != 0) {
        TcpListener::bind(address).map_err(|source| StartError::Listen {
            address: address.to_string(),
            purpose,
            source,
        })?;
    }
    Ok(())
}

/// Fails if a start would refuse the genesis or the vote history. Changes nothing, and works while the node runs.
pub fn check_files(
    data_dir: &Path,
    history: Option<&HistoryAt>,
    genesis: &Genesis,
    checkpoints: &[Checkpoint],
    now_ms: u64,
) -> Result<(), StartError> {
    let state = genesis_state(genesis).map_err(StoreError::Genesis)?;
    if let Some(history) = history {
        check_history(history, genesis.hash())?;
    }
    if is_unused(data_dir) {
        trust::check(None, &state, genesis, checkpoints, now_ms)?;
    }
    Ok(())
}

/// Fails if this machine lacks a listening address. A caller that waits for it repeats the start, which must
/// therefore fail before it opens the databases and votes.
fn check_addresses(builder: &NodeBuilder, has_own_swarm: bool) -> Result<(), StartError> {
    let listen = if has_own_swarm { builder.config.listen.as_slice() } else { &[] };
    let peers = listen.iter().filter_map(|address| {
        let ip: IpAddr = match address.iter().next()? {
            Protocol::Ip4(ip) => ip.into(),
            Protocol::Ip6(ip) => ip.into(),
            _ => return None,
        };
        Some(("peers", address.to_string(), SocketAddr::new(ip, 0)))
    });
    let servers = servers(builder).map(|(purpose, address)| (purpose, address.to_string(), address));
    for (purpose, address, mut probe) in peers.chain(servers) {
        // The port may be taken by this very node, which the lock of its directory reports better.
        probe.set_port(0);
        if let Err(source) = TcpListener::bind(probe)
            && source.kind() == ErrorKind::AddrNotAvailable
        {
            return Err(StartError::Listen { address, purpose, source });
        }
    }
    Ok(())
}

/// Returns the purpose and the address of each server that is enabled.
fn servers(builder: &NodeBuilder) -> impl Iterator<Item = (&'static str, SocketAddr)> {
    let options = &builder.config;
    let servers = [
        ("metrics", options.metrics),
        ("public RPC", options.public_rpc.as_ref().map(|public| public.listen)),
        ("RPC", options.rpc.as_ref().map(|rpc| rpc.listen)),
        ("the block explorer", options.web.as_ref().map(|web| web.listen)),
    ];
    servers.into_iter().filter_map(|(purpose, address)| Some((purpose, address?)))
}
