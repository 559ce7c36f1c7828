//! The settings of libp2p's relay (`SPEC.md` N-39).

use crate::bounds::VALIDATOR_PEERS_MAX;
use crate::network::config::NetworkConfig;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::behaviour::ExternalAddrConfirmed;
use libp2p::swarm::{FromSwarm, NetworkBehaviour};
use libp2p::{Multiaddr, PeerId};
use libp2p_relay::{Behaviour, Config, RateLimiter, Status};
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Maximum number of circuits through one relay.
const CIRCUITS_MAX: usize = 256;
/// Number of a validator's circuits through one relay above which it can open no more.
const CIRCUITS_PER_PEER_MAX: usize = 64;
/// Lifetime of reservations and circuits. In practice they end with their connections.
const LIFETIME: Duration = Duration::from_secs(365 * 24 * 3_600);
/// Number of circuits that a validator may ask for at once.
const REQUESTS_BURST: NonZeroU32 = NonZeroU32::new(128).unwrap();
/// Time in which a validator earns one more request.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);

/// Sets up a relay that serves only the nodes of validators.
pub(super) fn server(config: &NetworkConfig, is_enabled: bool) -> Behaviour {
    let only_validators = || -> Vec<Box<dyn RateLimiter>> {
        let validators = Arc::clone(&config.validators);
        vec![Box::new(move |peer: PeerId, _: &Multiaddr, _: Instant| validators.load().contains(&peer))]
    };
    let settings = Config {
        max_reservations: VALIDATOR_PEERS_MAX,
        max_reservations_per_peer: 1,
        reservation_duration: LIFETIME,
        reservation_rate_limiters: only_validators(),
        max_circuits: CIRCUITS_MAX,
        max_circuits_per_peer: CIRCUITS_PER_PEER_MAX,
        max_circuit_duration: LIFETIME,
        max_circuit_bytes: 0, // libp2p takes 0 as no limit
        circuit_src_rate_limiters: only_validators(),
    };
    let own = config.keypair.public().to_peer_id();
    let mut server = Behaviour::new(own, settings.circuit_src_per_peer(REQUESTS_BURST, REQUEST_INTERVAL));
    // Enable or disable the relay now, before there are connections. libp2p would send a later change to the handler of
    // every connection, and panic on connections that themselves run through a relay.
    server.set_status(Some(if is_enabled { Status::Enable } else { Status::Disable }));
    // libp2p's clients reject a reservation that names no address of the relay, so supply a placeholder. Validators
    // ignore it, and use the address at which they know the relay.
    let addr = &Multiaddr::from(Protocol::P2p(own));
    server.on_swarm_event(FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed { addr }));
    server
}
