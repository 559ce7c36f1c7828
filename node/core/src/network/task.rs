//! A swarm with only the node's behaviour, and its task.

use super::config::{NetworkConfig, NetworkError};
use super::port::Control;
use super::{Behaviour, Command, Counters, Event, Notice, PeerInfo, transport};
use arc_swap::ArcSwap;
use futures::StreamExt;
use futures::future::BoxFuture;
use libp2p::swarm::SwarmEvent;
use libp2p::{Multiaddr, PeerId, Swarm};
use prometheus_client::registry::Registry;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Time allowed for closing connections at shutdown.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(500);

/// A node that listens, and takes part in the network when it [runs](Self::run).
pub struct Network {
    /// Commands for the swarm.
    pub commands: mpsc::Sender<Command>,
    /// This node's peer id.
    pub peer_id: PeerId,
    /// The bound listening addresses.
    pub listening: Vec<Multiaddr>,
    /// Connected peers, refreshed every second.
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    /// Counters of dropped and refused messages.
    pub counters: Counters,
    swarm: Swarm<Behaviour>,
}

/// Listens on all addresses. Registers bandwidth metrics in `registry`.
///
/// # Errors
/// An address cannot be listened on, or a setting is refused by libp2p.
pub fn listen(config: NetworkConfig, registry: &mut Registry) -> BoxFuture<'_, Result<Network, NetworkError>> {
    // Boxed because the future holds the swarm, which is large.
    Box::pin(async move {
        let (mut behaviour, port) = Behaviour::new(&config)?;
        let peer_id = config.keypair.public().to_peer_id();
        let transport = transport::metered(behaviour.transport()?, registry);
        let mut swarm = Swarm::new(transport, behaviour, peer_id, transport::lazy_swarm_config());
        let listening = transport::listen(&mut swarm, &config.listen).await?;
        Ok(Network { commands: port.commands, peer_id, listening, peers: config.peers, counters: port.counters, swarm })
    })
}

impl Network {
    /// Spawns the swarm task, which reports to `events`. The callback must not block. The task ends
    /// soon after `stop` is cancelled or all command senders are dropped.
    pub fn run(self, events: impl FnMut(Event) + Send + 'static, stop: CancellationToken) -> JoinHandle<()> {
        let mut swarm = Box::new(self.swarm);
        swarm.behaviour_mut().control(Control::Attach(Box::new(events)));
        tokio::spawn(async move {
            let work =
                async { while !matches!(swarm.select_next_some().await, SwarmEvent::Behaviour(Notice::Stopped)) {} };
            stop.run_until_cancelled(work).await;
            leave(&mut swarm).await;
        })
    }
}

/// Closes all connections, so that peers learn at once that this node is gone.
async fn leave(swarm: &mut Swarm<Behaviour>) {
    swarm.behaviour_mut().control(Control::Detach);
    let closed = async {
        while swarm.connected_peers().next().is_some() {
            swarm.select_next_some().await;
        }
    };
    // An unresponsive peer may never confirm the close, and must not hold up the shutdown.
    let _ = tokio::time::timeout(LEAVE_TIMEOUT, closed).await;
}
