//! A node's configuration, together with the content of the files that it names.

use super::files::Purpose;
use super::wiring::Wiring;
use super::{Node, StartError, start};
use crate::config::{ConfigError, Effective, Fault, GenesisFile, NodeConfig, Problem, parse};
use crate::rpc::Credentials;
use crate::store::HistoryAt;
use libp2p::Multiaddr;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use timecoin_common::files::{PrivateFileError, create_key, read_key, read_private};
use timecoin_protocol::genesis::Genesis;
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
}

/// All options of a node. One builder can start the node again after it has stopped.
#[derive(Clone, Debug)]
#[must_use]
pub struct NodeBuilder {
    /// The settings. The files that they name have been read, so other names have no effect any more.
    pub config: NodeConfig,
    /// The network.
    pub genesis: Arc<Genesis>,
    pub(super) node_key: Keypair,
    /// The validator key and the file of its vote history.
    pub(super) validator: Option<(SecretKey, PathBuf)>,
    pub(super) credentials: Option<Credentials>,
    pub(super) keeps_other_peers: bool,
    /// The bootstrap peers of the genesis file. Unlike those of the configuration, they are public.
    pub(super) public_peers: Vec<Multiaddr>,
    pub(super) faucet: Option<String>,
    pub(super) wallet: Option<String>,
    /// The files that were read.
    pub(super) sources: Vec<(PathBuf, Purpose)>,
}

impl NodeBuilder {
    /// Returns a builder for the node that `timed` would run with a configuration. Reads the
    /// genesis file and the keys, and creates the node key if it is missing.
    ///
    /// # Errors
    /// The configuration, the genesis file or a key file is unusable.
    pub fn from_config(effective: &Effective) -> Result<Self, NodeError> {
        Self::from_config_on(effective, GenesisFile::read(&parse(effective)?.genesis)?)
    }

    /// Like [`from_config`](Self::from_config), but ignores `node.genesis` and joins `network`.
    pub fn from_config_on(effective: &Effective, network: GenesisFile) -> Result<Self, NodeError> {
        let mut config = parse(effective)?;
        config.bootstrap.extend(network.bootstrap.iter().cloned());
        config.checkpoints.extend(network.checkpoints);
        let credentials_file = config.rpc.as_ref().and_then(|rpc| rpc.credentials_file.as_deref());
        let credentials = credentials_file.map(|file| read_credentials(effective, file)).transpose()?;
        if let Some(warning) = credentials_file.and_then(credentials_warning) {
            tracing::warn!("{warning}");
        }
        let validator_key = config.validator_key_file.as_deref().map(read_key).transpose()?;
        let sources = [
            (config.validator_key_file.as_ref(), Purpose::ValidatorKey),
            (Some(&config.node_key_file), Purpose::NodeKey),
            (Some(&config.genesis), Purpose::Genesis),
            (effective.file.as_ref(), Purpose::Configuration),
        ];
        Ok(Self {
            genesis: Arc::new(network.genesis),
            node_key: node_key(&config.node_key_file)?,
            validator: validator_key.zip(config.history_file.clone()),
            credentials,
            keeps_other_peers: false,
            public_peers: network.bootstrap,
            faucet: network.faucet,
            wallet: network.wallet,
            sources: sources.into_iter().filter_map(|(path, purpose)| Some((path?.clone(), purpose))).collect(),
            config,
        })
    }

    /// Returns a builder for a follower on a free port of this machine, without servers. It reads no file.
    pub fn local(genesis: Arc<Genesis>, data_dir: PathBuf, node_key: Keypair) -> Self {
        let listen = vec![Multiaddr::from(Ipv4Addr::LOCALHOST).with(Protocol::Tcp(0))];
        Self {
            config: NodeConfig { data_dir, listen, rpc: None, metrics: None, web: None, ..NodeConfig::default() },
            genesis,
            node_key,
            validator: None,
            credentials: None,
            keeps_other_peers: false,
            public_peers: Vec::new(),
            faucet: None,
            wallet: None,
            sources: Vec::new(),
        }
    }

    /// Lets the node vote with `key`, whose vote history is in `history_file`.
    pub fn validator(self, key: SecretKey, history_file: PathBuf) -> Self {
        Self { validator: Some((key, history_file)), ..self }
    }

    pub(super) fn validator_key(&self) -> Option<&SecretKey> {
        self.validator.as_ref().map(|(key, _)| key)
    }

    pub(super) fn history(&self) -> Option<HistoryAt> {
        self.validator.as_ref().map(|(key, path)| HistoryAt { path: path.clone(), key: key.public() })
    }

    /// Keeps peers of other networks connected, for the other behaviours of a program's swarm. They
    /// count towards the limit on peers, and are the first to go.
    pub fn keep_other_peers(self) -> Self {
        Self { keeps_other_peers: true, ..self }
    }

    /// Returns the key behind the node's peer id.
    #[must_use]
    pub const fn keypair(&self) -> &Keypair {
        &self.node_key
    }

    /// Copies the ports of `node`, so that the next start listens on the same ones.
    pub fn listen_as(&mut self, node: &Node) {
        let config = &mut self.config;
        if config.listen.iter().flatten().any(|part| matches!(part, Protocol::Tcp(0) | Protocol::Udp(0))) {
            config.listen = Vec::clone(&node.view.listening.load());
        }
        let servers = [
            config.rpc.as_mut().map(|rpc| &mut rpc.listen).zip(node.rpc),
            config.public_rpc.as_mut().map(|public| &mut public.listen).zip(node.public_rpc),
            config.metrics.as_mut().zip(node.metrics),
            config.web.as_mut().map(|web| &mut web.listen).zip(node.web),
        ];
        servers.into_iter().flatten().for_each(|(listen, bound)| *listen = bound);
    }

    /// Starts a node, and returns once it listens on all configured addresses.
    ///
    /// # Errors
    /// [`NodeError`]; whatever was started is stopped again.
    pub async fn start(&self) -> Result<Node, NodeError> {
        Ok(start::start(self.clone(), Wiring::new(self), None).await?)
    }
}

/// Reads the file of `rpc.credentials_file`.
pub fn read_credentials(effective: &Effective, file: &Path) -> Result<Credentials, ConfigError> {
    Credentials::read(file).map_err(|error| {
        let key = "rpc.credentials_file";
        let why = Fault::Path { text: file.display().to_string(), why: error.to_string() };
        ConfigError::Problems(vec![Problem::Unusable { origin: effective.origin(key), key, why }])
    })
}

/// Returns a warning if other users can read the passwords. Releases have accepted such a file, so it
/// is not refused.
pub fn credentials_warning(file: &Path) -> Option<String> {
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
pub fn random_key() -> SecretKey {
    SecretKey::from_seed(&Zeroizing::new(rand::random::<[u8; 32]>()))
}

/// Returns the libp2p identity of a node key.
pub fn keypair(key: &SecretKey) -> Result<Keypair, StartError> {
    Keypair::ed25519_from_bytes(key.seed()).map_err(|error| StartError::Network(error.to_string()))
}
