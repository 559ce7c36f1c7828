//! The channels between a node and its behaviour.

use super::{Command, Counters, Event};
use libp2p::PeerId;
use tokio::sync::mpsc;

/// A non-blocking callback for events.
pub(crate) type Sink = Box<dyn FnMut(Event) + Send>;

/// An instruction for the behaviour that is no [`Command`].
pub(crate) enum Control {
    /// Connect to peers, and report events to a node that has started.
    Attach(Sink),
    /// Disconnect all peers, since the node has stopped.
    Detach,
    /// Disconnect a peer, and forget its addresses unless it is a bootstrap peer.
    Drop(PeerId),
}

/// The node's ends of the channels.
#[derive(Clone, Debug)]
pub(crate) struct Port {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) controls: mpsc::UnboundedSender<Control>,
    pub(crate) counters: Counters,
}

impl Port {
    /// Sends an instruction. It has no effect once the behaviour is dropped.
    pub(crate) fn control(&self, control: Control) {
        let _ = self.controls.send(control);
    }
}
