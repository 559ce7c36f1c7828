//! Test nodes on OS-assigned loopback ports, with helpers that wait for their events.

use arc_swap::ArcSwap;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol as Part;
use libp2p::{Multiaddr, PeerId};
use prometheus_client::registry::Registry;
use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use timecoin_core::network::{
    Command, Counters, Event, GossipId, NetworkConfig, NetworkError, PeerInfo, RelayNeeds, listen,
};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::wire::Topic;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub const TCP: &str = "/ip4/127.0.0.1/tcp/0";
pub const QUIC: &str = "/ip4/127.0.0.1/udp/0/quic-v1";

/// Returns the settings of a node of the test network that listens on `listen`.
pub fn config(listen: &str) -> NetworkConfig {
    timecoin_core::platform::allow_many_files(); // as `timed` does; a Mac begins with 256
    let mut config = NetworkConfig::new(GenesisHash([7; 32]), Keypair::generate_ed25519());
    config.listen = vec![listen.parse().unwrap()];
    config
}

/// The handles of a running network task.
pub struct Running {
    pub commands: mpsc::Sender<Command>,
    pub events: mpsc::UnboundedReceiver<Event>,
    pub peer_id: PeerId,
    pub listening: Vec<Multiaddr>,
    pub peers: Arc<ArcSwap<Vec<PeerInfo>>>,
    pub counters: Counters,
    pub task: JoinHandle<()>,
}

/// A running node and its unconsumed events.
pub struct Node {
    pub network: Running,
    pub relay_needs: Arc<RelayNeeds>,
    pub validators: Arc<ArcSwap<HashSet<PeerId>>>,
    pub metrics: Registry,
    stop: CancellationToken,
    unasked: VecDeque<Event>,
}

impl Node {
    pub async fn try_start(config: NetworkConfig) -> Result<Self, NetworkError> {
        let (mut metrics, stop) = (Registry::default(), CancellationToken::new());
        let (relay_needs, validators) = (Arc::clone(&config.relay_needs), Arc::clone(&config.validators));
        let network = listen(config, &mut metrics).await?;
        let (sender, events) = mpsc::unbounded_channel();
        let (commands, peer_id, listening) = (network.commands.clone(), network.peer_id, network.listening.clone());
        let (peers, counters) = (Arc::clone(&network.peers), network.counters.clone());
        let task = network.run(move |event| drop(sender.send(event)), stop.clone());
        let network = Running { commands, events, peer_id, listening, peers, counters, task };
        Ok(Self { network, relay_needs, validators, metrics, stop, unasked: VecDeque::new() })
    }

    pub async fn start(config: NetworkConfig) -> Self {
        Self::try_start(config).await.unwrap()
    }

    /// Starts a node on the addresses of one that just stopped, whose QUIC socket may linger
    /// briefly.
    pub async fn start_again(config: NetworkConfig) -> Self {
        let attempts = async {
            let mut tick = tokio::time::interval(Duration::from_millis(10));
            loop {
                tick.tick().await;
                if let Ok(node) = Self::try_start(config.clone()).await {
                    return node;
                }
            }
        };
        tokio::time::timeout(WAIT_TIMEOUT, attempts).await.expect("the address is free again")
    }

    /// Stops the node.
    pub async fn stop(self) {
        self.stop.cancel();
        tokio::time::timeout(WAIT_TIMEOUT, self.network.task).await.expect("the swarm ends").unwrap();
    }

    /// Returns the node's dialable address.
    pub fn address(&self) -> Multiaddr {
        self.network.listening[0].clone().with(Part::P2p(self.network.peer_id))
    }

    pub async fn tell(&self, command: Command) {
        let sent = tokio::time::timeout(WAIT_TIMEOUT, self.network.commands.send(command)).await;
        sent.expect("the swarm takes commands").unwrap();
    }

    pub async fn publish(&self, topic: Topic, text: &str) {
        self.tell(Command::Publish(topic, text.as_bytes().to_vec())).await;
    }

    /// Waits for and removes the first event that `pick` matches. Other events stay queued.
    pub async fn expect<T>(&mut self, what: &str, pick: impl Fn(&Event) -> Option<T>) -> T {
        if let Some((index, found)) = self.unasked.iter().enumerate().find_map(|(at, event)| Some((at, pick(event)?))) {
            self.unasked.remove(index);
            return found;
        }
        let search = async {
            loop {
                let event = self.network.events.recv().await.expect("the swarm task runs");
                match pick(&event) {
                    Some(found) => return found,
                    None => self.unasked.push_back(event),
                }
            }
        };
        let found = tokio::time::timeout(WAIT_TIMEOUT, search).await;
        found.unwrap_or_else(|_| panic!("no {what} within {WAIT_TIMEOUT:?}; instead: {:?}", self.unasked))
    }

    /// Collects the events received so far, without waiting.
    pub fn take_all(&mut self) {
        while let Ok(event) = self.network.events.try_recv() {
            self.unasked.push_back(event);
        }
    }

    /// Returns whether `pick` matches an unconsumed event.
    pub fn has_seen(&self, pick: impl Fn(&Event) -> bool) -> bool {
        self.unasked.iter().any(pick)
    }

    pub async fn expect_ready(&mut self, peer: &Running) {
        let peer = peer.peer_id;
        self.expect("PeerReady", |event| matches!(event, Event::PeerReady(who) if *who == peer).then_some(())).await;
    }

    pub async fn expect_gone(&mut self, peer: &Running) {
        let peer = peer.peer_id;
        self.expect("PeerGone", |event| matches!(event, Event::PeerGone(who) if *who == peer).then_some(())).await;
    }

    /// Waits for a gossiped text.
    pub async fn expect_gossip(&mut self, text: &str) -> GossipId {
        self.expect(text, |event| match event {
            Event::Gossip { id, bytes, .. } if bytes == text.as_bytes() => Some(*id),
            _ => None,
        })
        .await
    }

    pub async fn report_verdict(&self, id: GossipId, verdict: Verdict) {
        self.tell(Command::Verdict(id, verdict)).await;
    }
}

/// Starts a node that joins through `others`.
pub async fn join(listen: &str, others: &[&Node]) -> Node {
    let mut settings = config(listen);
    settings.bootstrap = others.iter().map(|node| node.address()).collect();
    Node::start(settings).await
}

/// Like [`join`], but connects only to `others`.
pub async fn join_only(listen: &str, others: &[&Node]) -> Node {
    let mut settings = config(listen);
    settings.bootstrap = others.iter().map(|node| node.address()).collect();
    settings.discovery = false;
    Node::start(settings).await
}

/// Returns two nodes that know each other.
pub async fn pair(listen: &str) -> (Node, Node) {
    let mut one = Node::start(config(listen)).await;
    let mut two = join(listen, &[&one]).await;
    one.expect_ready(&two.network).await;
    two.expect_ready(&one.network).await;
    (one, two)
}
