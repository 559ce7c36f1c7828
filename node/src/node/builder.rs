//! The options of a node, in a form that later versions can extend.

use super::files::Purpose;
use super::wiring::Wiring;
use super::{Node, NodeOptions, StartError, self_test, start};
use crate::config::{
    ConfigError, Description, Effective, Fault, GenesisFile, PeerPolicy, Problem, Profile, PublicRpcConfig, Retention,
    RpcAccess, RpcConfig, WatchedValidator, WebConfig, implied_ipv6, parse, peer_policy, profile, retention,
    rpc_access,
};
use crate::rpc::{Credentials, Pages, Passwords, PublicOptions, RpcOptions};
use crate::wallet::{PrivateFileError, create_key, read_key, read_private};
use crate::web::WebOptions;
use libp2p::Multiaddr;
use libp2p::identity::Keypair;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use timecoin_protocol::keys::SecretKey;
use zeroize::Zeroizing;

/// An error from configuring or starting a node with a [`NodeBuilder`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The configuration or the genesis file is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A key file cannot be read or created.
    #[error(transparent)]
    Key(#[from] PrivateFileError),
    /// A part of the node did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// This machine computes hashes or signatures wrongly.
    #[error("{0}")]
    SelfTest(String),
}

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
pub struct NodeBuilder {
    pub(super) options: NodeOptions,
    pub(super) watched: Arc<Vec<WatchedValidator>>,
    /// The limit on old blocks, if it takes the place of `options.keep_epochs`.
    pub(super) retention: Option<Retention>,
    pub(super) profile: Option<Profile>,
    pub(super) passwords: Passwords,
    pub(super) public_rpc: Option<PublicOptions>,
    pub(super) keeps_other_peers: bool,
    pub(super) optional_listen: Vec<Multiaddr>,
    pub(super) peers: PeerPolicy,
    /// The bootstrap peers of the genesis file. Unlike those of the configuration, they are public.
    pub(super) public_peers: Vec<Multiaddr>,
    pub(super) faucet: Option<String>,
    pub(super) wallet: Option<String>,
    /// The files from which the options were read.
    pub(super) sources: Vec<(PathBuf, Purpose)>,
}

impl Node {
    /// Returns a builder with `options`, and with defaults for everything else.
    pub fn builder(options: NodeOptions) -> NodeBuilder {
        NodeBuilder {
            options,
            watched: Arc::default(),
            retention: None,
            profile: None,
            passwords: Passwords::default(),
            public_rpc: None,
            keeps_other_peers: false,
            optional_listen: Vec::new(),
            peers: PeerPolicy::default(),
            public_peers: Vec::new(),
            faucet: None,
            wallet: None,
            sources: Vec::new(),
        }
    }
}

impl NodeBuilder {
    /// Returns a builder for the node that `timed` would run with a configuration. Reads the
    /// genesis file and the keys, and creates the node key if it is missing.
    ///
    /// # Errors
    /// The configuration, the genesis file or a key file is unusable.
    pub fn from_config(effective: &Effective) -> Result<Self, NodeError> {
        Self::from_description(effective, Description::read(&parse(effective)?.genesis)?)
    }

    /// Like [`from_config`](Self::from_config), but ignores `node.genesis` and joins `network`.
    ///
    /// # Errors
    /// The configuration or a key file is unusable.
    pub fn from_config_on(effective: &Effective, network: GenesisFile) -> Result<Self, NodeError> {
        Self::from_description(effective, network.into())
    }

    pub(crate) fn from_description(effective: &Effective, description: Description) -> Result<Self, NodeError> {
        let Description { file: network, faucet, wallet } = description;
        let config = parse(effective)?;
        let optional_listen = implied_ipv6(&config);
        let RpcAccess { credentials_file, public } = rpc_access(effective);
        let fixed = credentials_file.as_ref().map(|file| read_credentials(effective, file)).transpose()?;
        if let Some(warning) = credentials_file.as_deref().and_then(credentials_warning) {
            tracing::warn!("{warning}");
        }
        let options = NodeOptions {
            genesis: Arc::new(network.genesis),
            data_dir: config.data_dir,
            validator_key: config.validator_key_file.as_deref().map(read_key).transpose()?,
            history_file: config.history_file.unwrap_or_default(),
            node_key: node_key(&config.node_key_file)?,
            listen: config.listen,
            bootstrap: [config.bootstrap, network.bootstrap.clone()].concat(),
            external: config.external,
            checkpoints: [config.checkpoints, network.checkpoints].concat(),
            archive: config.archive,
            keep_epochs: config.keep_epochs,
            rpc: config.rpc.map(rpc_options),
            metrics: config.metrics,
            web: config.web.map(|WebConfig { listen, allowed_hosts }| WebOptions { listen, allowed_hosts }),
            tuning: config.tuning,
        };
        let sources = [
            (config.validator_key_file, Purpose::ValidatorKey),
            (Some(config.node_key_file), Purpose::NodeKey),
            (Some(config.genesis), Purpose::Genesis),
            (effective.file.clone(), Purpose::Configuration),
        ];
        let builder = Self {
            sources: sources.into_iter().filter_map(|(path, purpose)| Some((path?, purpose))).collect(),
            optional_listen,
            peers: peer_policy(effective),
            retention: retention(effective),
            profile: if options.validator_key.is_some() { profile(effective) } else { None },
            public_peers: network.bootstrap,
            faucet,
            wallet,
            passwords: Passwords { fixed, are_optional: false },
            public_rpc: public.map(public_options),
            ..Node::builder(options)
        };
        Ok(builder.watch(config.watch))
    }

    /// Sets the validators that the metrics report on by name (`metrics.watch`).
    pub fn watch(self, validators: Vec<WatchedValidator>) -> Self {
        Self { watched: Arc::new(validators), ..self }
    }

    /// Serves wallets on a public endpoint, without a password (`rpc.public_listen`).
    pub fn public_rpc(self, options: PublicOptions) -> Self {
        Self { public_rpc: Some(options), ..self }
    }

    /// Keeps peers of other networks connected, for the other behaviours of a program's swarm. They
    /// count towards the limit on peers, and are the first to go.
    pub fn keep_other_peers(self) -> Self {
        Self { keeps_other_peers: true, ..self }
    }

    /// Returns the key behind the node's peer id.
    #[must_use]
    pub const fn keypair(&self) -> &Keypair {
        &self.options.node_key
    }

    /// Copies the ports of `node`, so that the next start listens on the same ones.
    pub fn listen_as(mut self, node: &Node) -> Self {
        self.options.listen_as(node);
        if let (Some(public), Some(address)) = (&mut self.public_rpc, node.public_rpc) {
            public.listen = address;
        }
        self
    }

    /// Serves RPC without a password on any address, with only the public methods for other machines. For `timed dev`.
    pub(crate) fn open_rpc(self) -> Self {
        Self { passwords: Passwords { are_optional: true, ..self.passwords }, ..self }
    }

    /// Starts a node, and returns once it listens on all configured addresses.
    ///
    /// # Errors
    /// [`NodeError`]; whatever was started is stopped again.
    pub async fn start(&self) -> Result<Node, NodeError> {
        start::blocking(self_test::run).await.map_err(NodeError::SelfTest)?;
        Ok(self.clone().launch().await?)
    }

    /// Starts a node, with the error type of [`Node::start`].
    pub(crate) async fn launch(self) -> Result<Node, StartError> {
        let wiring = Wiring::new(&self);
        Box::pin(start::start(self, wiring, None)).await
    }
}

fn rpc_options(config: RpcConfig) -> RpcOptions {
    let RpcConfig { listen, cookie, unsafe_methods, allowed_hosts, allowed_origins, origins_may_send } = config;
    let pages = Pages { origins: allowed_origins, may_send: origins_may_send };
    RpcOptions { listen, cookie, unsafe_methods, allowed_hosts, pages }
}

fn public_options(PublicRpcConfig { listen, proxies, points_per_second }: PublicRpcConfig) -> PublicOptions {
    PublicOptions { listen, points_per_second, proxies }
}

/// Reads the file of `rpc.credentials_file`.
pub(crate) fn read_credentials(effective: &Effective, file: &Path) -> Result<Credentials, ConfigError> {
    Credentials::read(file).map_err(|error| {
        let key = "rpc.credentials_file";
        let why = Fault::Path { text: file.display().to_string(), why: error.to_string() };
        ConfigError::Problems(vec![Problem::Unusable { origin: effective.origin(key), key, why }])
    })
}

/// Returns a warning if other users can read the passwords. Releases have accepted such a file, so it
/// is not refused.
pub(crate) fn credentials_warning(file: &Path) -> Option<String> {
    // A pipe can be read only once.
    let error = file.is_file().then(|| read_private(file))?.err()?;
    Some(format!("rpc.credentials_file is accepted, but is not private: {error}"))
}

/// Reads the node key, creating it if needed. This is safe because it holds no money and no vote.
fn node_key(file: &Path) -> Result<Keypair, NodeError> {
    let key = match read_key(file) {
        Err(PrivateFileError::Missing(_)) => {
            let key = random_key();
            create_key(file, &key)?;
            key
        }
        result => result?,
    };
    Ok(keypair(&key)?)
}

/// Returns a new secret key.
pub(crate) fn random_key() -> SecretKey {
    SecretKey::from_seed(&Zeroizing::new(rand::random::<[u8; 32]>()))
}

/// Returns the libp2p identity of a node key.
pub(crate) fn keypair(key: &SecretKey) -> Result<Keypair, StartError> {
    Keypair::ed25519_from_bytes(key.seed()).map_err(|error| StartError::Network(error.to_string()))
}
