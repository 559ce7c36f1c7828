//! The documented way to start a node.

use crate::config::Effective;
use crate::network::Behaviour;
use crate::node::{Node, NodeError, NodeHandle};
use libp2p::identity::Keypair;

/// All options of a node. One builder can start the node again after it has stopped.
///
/// ```no_run
/// use timecoin_node::config::{Sources, load};
/// use timecoin_node::node::{NodeBuilder, NodeError};
///
/// # async fn run() -> Result<(), NodeError> {
/// let sources = Sources { file: Some("my-node/config.toml".into()), ..Sources::default() };
/// let node = NodeBuilder::from_config(&load(&sources)?)?.start().await?;
/// println!("listening on {:?}", node.addresses);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct NodeBuilder(timecoin_core::node::NodeBuilder);

impl NodeBuilder {
    /// Returns a builder for the node that `timed` would run with a configuration. Reads the
    /// genesis file and the keys, and creates the node key if it is missing.
    ///
    /// # Errors
    /// The configuration, the genesis file or a key file is unusable.
    pub fn from_config(effective: &Effective) -> Result<Self, NodeError> {
        crate::wallet_pages::hand_to_core();
        timecoin_core::node::NodeBuilder::from_config(effective).map(Self)
    }

    /// Keeps peers of other networks connected, for the other behaviours of a program's swarm. They
    /// count towards the limit on peers, and are the first to go.
    pub fn keep_other_peers(self) -> Self {
        Self(self.0.keep_other_peers())
    }

    /// Returns the key behind the node's peer id.
    #[must_use]
    pub const fn keypair(&self) -> &Keypair {
        self.0.keypair()
    }

    /// Starts a node in a swarm of its own, and returns once it listens on all configured addresses.
    ///
    /// # Errors
    /// [`NodeError`]; whatever was started is stopped again.
    pub async fn start(&self) -> Result<Node, NodeError> {
        self.0.start().await
    }

    /// Starts a node for a swarm of the caller, and returns its behaviour and its handle.
    ///
    /// The swarm needs the node's [`keypair`](Self::keypair), and should have the behaviour's
    /// [`transport`](Behaviour::transport) and [`swarm_config`](crate::network::swarm_config).
    /// The behaviour makes it listen on `network.listen`. After fetching a snapshot, the node
    /// restarts by itself, and closes all connections of the swarm once.
    ///
    /// # Errors
    /// [`NodeError`]; whatever was started is stopped again.
    pub async fn embed(&self) -> Result<(Behaviour, NodeHandle), NodeError> {
        self.0.embed().await
    }
}
