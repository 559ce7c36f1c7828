//! A node in the swarm of another program. `examples/embedded.rs` shows one.

use super::wiring::Wiring;
use super::{Node, NodeBuilder, NodeError, StartError, start};
use crate::failure::Reason;
use crate::network::{Behaviour, Command, Control, Port};
use crate::view::{View, ViewEvent};
use futures::future::OptionFuture;
use libp2p::{Multiaddr, PeerId};
use std::sync::{Arc, Weak};
use std::time::Duration;
use timecoin_common::exit::Exit;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Time allowed for the node to stop and release its files.
const STOP_GRACE: Duration = Duration::from_secs(30);

/// An event of a node in another program's swarm.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum NodeEvent {
    /// A payment or a block.
    News(ViewEvent),
    /// The number of events that were lost because the caller was too slow.
    Missed(u64),
    /// The node has failed, and does not start again.
    Failed(Reason),
}

/// Controls a node in another program's swarm. Dropping it stops the node.
#[derive(Debug)]
pub struct NodeHandle {
    port: Port,
    view: watch::Receiver<Weak<View>>,
    subscription: Option<Receiver<ViewEvent>>,
    /// The events of each start, and at last the failure.
    starts: mpsc::UnboundedReceiver<Result<Receiver<ViewEvent>, Reason>>,
    supervisor: JoinHandle<bool>,
    stop: DropGuard,
}

impl NodeBuilder {
    /// Starts a node for a swarm of the caller, and returns its behaviour and its handle.
    pub async fn embed(&self) -> Result<(Behaviour, NodeHandle), NodeError> {
        let wiring = Wiring::new(self);
        let (mut behaviour, port) = Behaviour::new(&wiring.config).map_err(StartError::from)?;
        behaviour.listen_on(&self.config.listen).map_err(StartError::from)?;
        let (views, view) = watch::channel(Weak::new());
        let (start_sender, starts) = mpsc::unbounded_channel();
        let mut supervisor =
            Supervisor { builder: self.clone(), wiring, port: port.clone(), views, starts: start_sender };
        let node = supervisor.start().await?;
        let stop = CancellationToken::new();
        // The caller may dial before it first polls the swarm.
        behaviour.follow_controls();
        let supervisor = tokio::spawn(Box::pin(supervisor.run(node, stop.clone())));
        Ok((behaviour, NodeHandle { port, view, subscription: None, starts, supervisor, stop: stop.drop_guard() }))
    }
}

impl NodeHandle {
    /// Returns the node's state, or `None` during a restart and after a stop. Drop it soon: it
    /// keeps the files open, which a restart needs.
    #[must_use]
    pub fn view(&self) -> Option<Arc<View>> {
        self.view.borrow().upgrade()
    }

    /// Returns the next event, also across a restart, or `None` once the node has stopped. It can
    /// be cancelled without losing one.
    pub async fn next_event(&mut self) -> Option<NodeEvent> {
        loop {
            let received = OptionFuture::from(self.subscription.as_mut().map(Receiver::recv));
            tokio::select! {
                biased;
                Some(received) = received => match received {
                    Ok(event) => return Some(NodeEvent::News(event)),
                    Err(RecvError::Lagged(missed)) => return Some(NodeEvent::Missed(missed)),
                    Err(RecvError::Closed) => self.subscription = None,
                },
                // A caller that holds a view keeps the old events from ending.
                start = self.starts.recv() => match start? {
                    Ok(subscription) => self.subscription = Some(subscription),
                    Err(reason) => return Some(NodeEvent::Failed(reason)),
                },
            }
        }
    }

    /// Connects to a node of this network, unless it is connected or banned.
    pub async fn add_peer(&self, peer: PeerId, addresses: Vec<Multiaddr>) {
        self.command(Command::Dial(peer, addresses)).await;
    }

    /// Disconnects a peer. It may connect again, and is dialled again if the node needs it.
    pub fn drop_peer(&self, peer: PeerId) {
        self.port.control(Control::Drop(peer));
    }

    /// Disconnects a peer, and refuses it for the whole swarm until it is unbanned.
    pub async fn ban_peer(&self, peer: PeerId) {
        self.command(Command::Ban(peer)).await;
    }

    /// Lifts a ban, and clears the peer's penalties.
    pub async fn unban_peer(&self, peer: PeerId) {
        self.command(Command::Unban(peer)).await;
    }

    /// Stops the node. Returns whether it ended cleanly and has released its files.
    pub async fn stop(self) -> bool {
        drop(self.stop);
        self.supervisor.await.unwrap_or(false)
    }

    async fn command(&self, command: Command) {
        // An error means that the behaviour is gone, and with it all peers.
        let _ = self.port.commands.send(command).await;
    }
}

/// Restarts the node when it has fetched a snapshot (D-21).
struct Supervisor {
    builder: NodeBuilder,
    wiring: Wiring,
    port: Port,
    views: watch::Sender<Weak<View>>,
    starts: mpsc::UnboundedSender<Result<Receiver<ViewEvent>, Reason>>,
}

impl Supervisor {
    async fn start(&mut self) -> Result<Node, StartError> {
        let node = start::start(self.builder.clone(), self.wiring.clone(), Some(self.port.clone())).await?;
        self.builder.listen_as(&node);
        self.views.send_replace(Arc::downgrade(&node.view));
        let _ = self.starts.send(Ok(node.view.subscribe()));
        Ok(node)
    }

    /// Runs until the node stops for good. Returns whether it stopped cleanly.
    async fn run(mut self, mut node: Node, stop: CancellationToken) -> bool {
        let failure = loop {
            let failure = tokio::select! {
                () = stop.cancelled() => return self.stop(node).await,
                () = node.stop_requested() => return self.stop(node).await,
                reason = node.failed() => Some(reason),
                () = node.snapshot_fetched() => None,
            };
            let is_clean = self.stop(node).await;
            let text = match failure {
                Some(reason) => break reason,
                None if !is_clean => "its files are still open; drop every `View`".to_owned(),
                None => match self.start().await {
                    Ok(started) => {
                        node = started;
                        continue;
                    }
                    Err(error) => error.to_string(),
                },
            };
            break Reason { text: format!("the node cannot restart from its snapshot: {text}"), exit: Exit::Runtime };
        };
        let _ = self.starts.send(Err(failure));
        false
    }

    async fn stop(&self, node: Node) -> bool {
        self.views.send_replace(Weak::new());
        node.stop(STOP_GRACE).await
    }
}
