//! The state that a node shares with its behaviour. In another program's swarm, it outlives a restart.

use super::NodeBuilder;
use crate::config::{GenesisFile, implied_ipv6};
use crate::network::{NetworkConfig, PeerProfiles, SwarmHandles, split_peer};
use crate::view::{Invitation, View};
use libp2p::PeerId;
use std::collections::HashSet;
use std::sync::{Arc, OnceLock};
use timecoin_protocol::genesis::Genesis;
use tokio::sync::watch;

#[derive(Clone, Debug)]
pub(super) struct Wiring {
    pub(super) config: NetworkConfig,
    invitation: Invitation,
    /// The sender of `config.active`.
    active: watch::Sender<bool>,
}

impl Wiring {
    pub(super) fn new(builder: &NodeBuilder) -> Self {
        let NodeBuilder { config: options, genesis, node_key, .. } = builder;
        for address in &options.external {
            if let Some(reason) = crate::network::why_undialable(address) {
                tracing::warn!(%address, reason, "an address in network.external is ignored; write the address and port at which others reach this node, or remove it");
            }
        }
        let mut reserved: HashSet<PeerId> =
            options.reserved.iter().filter_map(|address| split_peer(address.clone()).1).collect();
        if reserved.remove(&node_key.public().to_peer_id()) {
            tracing::warn!(
                "network.reserved has this node's own peer id, which is ignored; write the ids of the other nodes"
            );
        }
        let description = description(builder, &reserved);
        let active = watch::Sender::new(true);
        let others = if options.is_reserved_only { &[] } else { options.bootstrap.as_slice() };
        let profile = builder.validator.as_ref().and(options.profile.clone());
        let config = NetworkConfig {
            listen: options.listen.clone(),
            optional_listen: implied_ipv6(options),
            bootstrap: options.reserved.iter().chain(others).cloned().collect(),
            external: options.external.clone(),
            discovery: !options.is_reserved_only,
            peers_max: options.peers_max,
            active: active.subscribe(),
            description: description.encode().into(),
            keeps_other_peers: builder.keeps_other_peers,
            reserved,
            is_reserved_only: options.is_reserved_only,
            block_interval: std::time::Duration::from_millis(genesis.params.block_interval_ms),
            handles: SwarmHandles { profiles: PeerProfiles::new(profile), ..SwarmHandles::default() },
            ..NetworkConfig::new(genesis.hash(), node_key.clone())
        };
        config.peer_rules.set_own(genesis, options.tuning.rules_max);
        let wallet = description.wallet.clone().map(OnceLock::from).unwrap_or_default();
        let invitation = Invitation { command: description.join_command(), faucet: description.faucet, wallet };
        Self { config, invitation, active }
    }

    /// Returns a new view with the shared state in place of its own.
    pub(super) fn connect(&self, mut view: View) -> View {
        view.peers = Arc::clone(&self.config.peers);
        view.bootstrap = Arc::clone(&self.config.bootstrap_state);
        view.relay_needs = Arc::clone(&self.config.relay_needs);
        view.peer_rules = Arc::clone(&self.config.peer_rules);
        view.peer_id_in_use = Arc::clone(&self.config.is_id_in_use);
        view.swarm = self.config.handles.clone();
        view.invitation = self.invitation.clone();
        view.network_active = self.active.clone();
        view
    }
}

/// Returns the description for newcomers. The addresses of reserved peers are not passed on (N-41).
fn description(builder: &NodeBuilder, reserved: &HashSet<PeerId>) -> GenesisFile {
    let mut bootstrap = builder.public_peers.clone();
    bootstrap.retain(|address| split_peer(address.clone()).1.is_none_or(|peer| !reserved.contains(&peer)));
    let file = GenesisFile::new(Genesis::clone(&builder.genesis));
    GenesisFile { bootstrap, faucet: builder.faucet.clone(), wallet: builder.wallet.clone(), ..file }
}
