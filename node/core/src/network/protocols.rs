//! libp2p's behaviours that a node uses, combined into one.
//!
//! The types in it are `pub` because they appear in the handler type of the public behaviour. They
//! cannot be named outside this crate.

use super::circuits;
use super::config::{NetworkConfig, NetworkError};
use super::description::{Descriptions, descriptions};
use super::gossip::{Channel, Gossipsub, gossipsub};
use super::identify::Identify;
use super::kademlia::Kademlia;
use super::on_demand::OnDemand;
use super::peers::Gate;
use super::requests::{RequestResponse, request_response};
use crate::bounds::{PING_INTERVAL_MS, PING_TIMEOUT_MS};
use libp2p::ping;
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p_allow_block_list as block_list;
use std::time::Duration;

/// The node's protocols. Limits and bans come first, so that refused connections cost the others
/// nothing.
#[derive(NetworkBehaviour)]
pub struct Protocols {
    pub(super) gate: Gate,
    pub(super) blocked: block_list::Behaviour<block_list::BlockedPeers>,
    pub(super) gossip: Gossipsub,
    pub(super) votes: Gossipsub,
    pub(super) requests: RequestResponse,
    pub(super) background: OnDemand<BackgroundProtocols>,
}

/// The protocols that are idle most of the time. Each ping also polls the others.
#[derive(NetworkBehaviour)]
pub struct BackgroundProtocols {
    pub(super) kademlia: Kademlia,
    pub(super) identify: Identify,
    pub(super) ping: ping::Behaviour,
    pub(super) descriptions: Descriptions,
    pub(super) relay_server: circuits::Server,
    /// Enabled once its half of the transport exists.
    pub(super) relay_client: Toggle<libp2p_relay::client::Behaviour>,
}

impl Protocols {
    /// Sets up the protocols from `config`, with a closed gate.
    pub(super) fn new(config: &NetworkConfig) -> Result<Self, NetworkError> {
        let background = BackgroundProtocols {
            kademlia: Kademlia::new(config),
            identify: Identify::new(config),
            ping: ping::Behaviour::new(
                ping::Config::new()
                    .with_interval(Duration::from_millis(PING_INTERVAL_MS))
                    .with_timeout(Duration::from_millis(PING_TIMEOUT_MS)),
            ),
            descriptions: descriptions(),
            relay_server: circuits::Server::new(config, !config.is_reserved_only),
            relay_client: None.into(),
        };
        Ok(Self {
            gate: Gate::new(false),
            blocked: block_list::Behaviour::default(),
            gossip: gossipsub(config, Channel::Main, config.handles.gossip_bytes.clone())?,
            votes: gossipsub(config, Channel::Votes, config.handles.gossip_bytes.clone())?,
            requests: request_response(config, config.handles.profiles.protocol()),
            background: OnDemand::new(background),
        })
    }
}
