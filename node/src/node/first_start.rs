//! Checks before the first start, which binds the data directory and the vote history to a network.
//! A start that is refused here has written to neither.

use super::{NodeBuilder, StartError, trust};
use crate::network::check_free;
use crate::store::{HistoryAt, StoreError, check_history, is_unused};
use std::net::TcpListener;
use timecoin_protocol::ledger::genesis_state;

/// Fails with the error that the start would meet later. In another program's swarm, the ports for
/// peers may be bound already.
pub(super) fn check(builder: &NodeBuilder, has_own_swarm: bool, now_ms: u64) -> Result<(), StartError> {
    let options = &builder.options;
    if !is_unused(&options.data_dir) {
        return Ok(());
    }
    let state = genesis_state(&options.genesis).map_err(StoreError::Genesis)?;
    if let Some(key) = &options.validator_key {
        check_history(&HistoryAt { path: options.history_file.clone(), key: key.public() }, options.genesis.hash())?;
    }
    trust::check(None, &state, &options.genesis, &options.checkpoints, now_ms)?;
    if has_own_swarm {
        check_free(&options.listen)?;
    }
    let servers = [
        ("metrics", options.metrics),
        ("public RPC", builder.public_rpc.as_ref().map(|public| public.listen)),
        ("RPC", options.rpc.as_ref().map(|rpc| rpc.listen)),
        ("the block explorer", options.web.as_ref().map(|web| web.listen)),
    ];
    for (purpose, address) in servers {
        let Some(address) = address.filter(|address| address.port() != 0) else { continue };
        TcpListener::bind(address).map_err(|source| StartError::Listen {
            address: address.to_string(),
            purpose,
            source,
        })?;
    }
    Ok(())
}
