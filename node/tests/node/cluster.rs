//! A few whole nodes in one process, on loopback and temporary directories.

use libp2p::Multiaddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::node::{Node, NodeBuilder, NodeError, StartError};
use timecoin_core::store::{HistoryAt, StoreError, create_history};
use timecoin_core::view::Outcome;
use timecoin_harness::{WAIT_TIMEOUT, await_room_for_cluster, within};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Status, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;
use timecoin_testkit::{bond, coin, devnet, spend};

/// Value of each of the user's coins, in units.
pub const COIN: u64 = 1_000_000;

/// The user's one large output, enough for a bond that outweighs four validators.
pub const FORTUNE: u64 = 5 * BOND_UNITS_MIN;
/// Coins that the user has from genesis.
const COINS: usize = 64;

/// A network of validators with equal bonds and one user with coins.
pub struct Cluster {
    pub genesis: Arc<Genesis>,
    pub user: SecretKey,
    /// Settings of the nodes that start from now on.
    pub tuning: Tuning,
    validators: usize,
    /// Number of additional nodes with a validator key but no genesis bond.
    newcomers: usize,
    /// A node that shares another node's validator key.
    twin: Option<(usize, usize)>,
    dirs: Vec<TempDir>,
    /// Directories of the vote histories.
    keys: Vec<TempDir>,
    nodes: Vec<Option<Node>>,
}

pub fn validator_key(index: usize) -> SecretKey {
    SecretKey::from_seed(&[u8::try_from(index + 1).unwrap(); 32])
}

fn node_key(index: usize) -> libp2p::identity::Keypair {
    libp2p::identity::Keypair::ed25519_from_bytes([u8::try_from(index + 101).unwrap(); 32]).unwrap()
}

fn genesis(validators: usize, user: &SecretKey, epoch_blocks: u64, block_interval_ms: u64) -> Genesis {
    let bonds = (0..validators).map(|index| bond(validator_key(index).public(), BOND_UNITS_MIN));
    let coins = std::iter::repeat_n(COIN, COINS).chain([FORTUNE]).map(|units| coin(&user.public(), units));
    let mut genesis = devnet("cluster", epoch_blocks, bonds.chain(coins));
    genesis.params.block_interval_ms = block_interval_ms;
    genesis
}

impl Cluster {
    /// Starts `validators` validators; all but the first join through the first.
    pub async fn start(validators: usize) -> Self {
        Self::start_with_epochs(validators, 60).await
    }

    /// Starts a cluster with the given epoch length.
    pub async fn start_with_epochs(validators: usize, epoch_blocks: u64) -> Self {
        Self::start_with_pace(validators, epoch_blocks, 500).await
    }

    /// Starts a cluster with the given epoch length and block interval.
    pub async fn start_with_pace(validators: usize, epoch_blocks: u64, block_interval_ms: u64) -> Self {
        await_room_for_cluster();
        timecoin_core::platform::allow_many_files(); // as `timed` does; a Mac begins with 256
        let user = SecretKey::from_seed(&[200; 32]);
        let mut cluster = Self {
            genesis: Arc::new(genesis(validators, &user, epoch_blocks, block_interval_ms)),
            user,
            tuning: Tuning::default(),
            validators,
            newcomers: 0,
            twin: None,
            dirs: Vec::new(),
            keys: Vec::new(),
            nodes: Vec::new(),
        };
        for index in 0..validators {
            cluster.add(index).await;
        }
        cluster
    }

    /// Starts a follower and returns its index.
    pub async fn add_follower(&mut self) -> usize {
        let index = self.nodes.len();
        self.add(index).await;
        index
    }

    /// Starts a follower in a directory set up by `prepare`, and returns its index.
    pub async fn add_follower_in(&mut self, prepare: impl FnOnce(&Path)) -> usize {
        let dir = TempDir::new().unwrap();
        prepare(dir.path());
        self.dirs.push(dir);
        self.keys.push(TempDir::new().unwrap());
        self.nodes.push(None);
        let index = self.nodes.len() - 1;
        self.restart(index).await;
        index
    }

    /// Starts a node with an unbonded validator key, and returns its index. Call it before adding
    /// followers.
    pub async fn add_newcomer(&mut self) -> usize {
        self.newcomers += 1;
        self.add_follower().await
    }

    /// Starts a second node with the validator key of node `of`, like an operator who wants a
    /// standby.
    pub async fn add_twin(&mut self, of: usize) -> usize {
        self.twin = Some((self.nodes.len(), of));
        self.add_follower().await
    }

    /// Returns the outpoint of the user's large output.
    pub fn fortune(&self) -> OutPoint {
        self.genesis.utxos().nth(self.validators + COINS).unwrap().0
    }

    async fn add(&mut self, index: usize) {
        self.dirs.push(TempDir::new().unwrap());
        self.keys.push(TempDir::new().unwrap());
        self.nodes.push(None);
        if let Some(key) = self.validator_key_of(index) {
            self.create_history(index, &key);
        }
        self.restart(index).await;
    }

    /// Returns the addresses of a running node.
    fn entrance(&self) -> Vec<Multiaddr> {
        self.nodes.iter().flatten().next().map(|node| node.addresses.clone()).unwrap_or_default()
    }

    fn validator_key_of(&self, index: usize) -> Option<SecretKey> {
        match self.twin {
            Some((twin, of)) if twin == index => Some(validator_key(of)),
            _ => (index < self.validators + self.newcomers).then(|| validator_key(index)),
        }
    }

    fn builder(&self, index: usize, bootstrap: Vec<Multiaddr>) -> NodeBuilder {
        let mut builder = NodeBuilder::local(Arc::clone(&self.genesis), self.dir(index).to_owned(), node_key(index));
        builder.config.bootstrap = bootstrap;
        builder.config.tuning = self.tuning.clone();
        match self.validator_key_of(index) {
            Some(key) => builder.validator(key, self.history_file(index)),
            None => builder,
        }
    }

    pub fn history_file(&self, index: usize) -> PathBuf {
        self.keys[index].path().join("validator.key.history")
    }

    /// Creates a complete vote history for a validator key.
    fn create_history(&self, index: usize, key: &SecretKey) {
        let at = HistoryAt { path: self.history_file(index), key: key.public() };
        create_history(&at).unwrap();
    }

    pub fn dir(&self, index: usize) -> &Path {
        self.dirs[index].path()
    }

    pub fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().unwrap()
    }

    /// Returns the indices of the running nodes.
    pub fn running(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some()).collect()
    }

    /// Restarts a node, waiting until its directory is unlocked.
    pub async fn restart(&mut self, index: usize) {
        self.restart_through(index, self.entrance()).await;
    }

    /// Restarts a node without bootstrap peers, so that it must use its known peers file.
    pub async fn restart_on_its_own(&mut self, index: usize) {
        self.restart_through(index, Vec::new()).await;
    }

    async fn restart_through(&mut self, index: usize, bootstrap: Vec<Multiaddr>) {
        let builder = self.builder(index, bootstrap);
        let node = within("the directory to be free", async || match builder.start().await {
            Ok(node) => Some(node),
            Err(NodeError::Start(StartError::Store(StoreError::InUse { .. } | StoreError::HistoryInUse { .. }))) => {
                None
            }
            Err(error) => panic!("node {index}: {error}"),
        })
        .await;
        self.nodes[index] = Some(node);
    }

    /// Starts a node that was stopped, with checkpoints.
    pub async fn start_with_checkpoints(&self, index: usize, checkpoints: Vec<Checkpoint>) -> Result<Node, NodeError> {
        let mut builder = self.builder(index, Vec::new());
        builder.config.checkpoints = checkpoints;
        builder.start().await
    }

    /// Submits a payment to a node, which must accept it.
    pub async fn submit(&self, index: usize, payment: Transaction) {
        let admitted = tokio::time::timeout(WAIT_TIMEOUT, self.node(index).view.submit(payment, false)).await;
        admitted.unwrap_or_else(|_| panic!("no answer from node {index} within {WAIT_TIMEOUT:?}")).unwrap();
    }

    pub async fn stop(&mut self, index: usize) {
        let node = self.nodes[index].take().unwrap();
        assert!(node.stop(WAIT_TIMEOUT).await, "node {index} did not end in time");
    }

    /// Drops a node without a clean stop.
    pub fn drop_node(&mut self, index: usize) {
        drop(self.nodes[index].take().unwrap());
    }

    pub async fn stop_all(&mut self) {
        for index in self.running() {
            self.stop(index).await;
        }
    }

    /// Returns a payment from the user's coin `coin`. `note` makes it unique.
    pub fn payment(&self, coin: usize, note: &str) -> Transaction {
        let (input, _) = self.genesis.utxos().nth(self.validators + coin).unwrap();
        self.pay(input, COIN, note)
    }

    /// Returns a payment of `units`, minus the fee, back to the user.
    pub fn pay(&self, input: OutPoint, units: u64, note: &str) -> Transaction {
        let output = coin(&self.user.public(), units - 2_000);
        spend([(input, units)], [output], note, &[&self.user], &self.genesis.hash())
    }

    /// Returns a payment that spends the output of `parent`.
    pub fn child(&self, parent: &Transaction) -> Transaction {
        self.pay(OutPoint { txid: parent.txid(), index: 0 }, parent.body.outputs[0].amount.units(), "")
    }

    /// Waits until the status of `txid` satisfies `holds` on every running node.
    pub async fn everywhere(&self, txid: Txid, what: &str, holds: impl Fn(&Status) -> bool) {
        for index in self.running() {
            let node = self.node(index);
            within(&format!("{txid} to be {what} on node {index}"), async || {
                outcome(node, txid).await.filter(|outcome| holds(&outcome.status)).map(|_| ())
            })
            .await;
        }
    }

    /// Waits until all running nodes have `txid` in the same block, and returns its height.
    pub async fn committed(&self, txid: Txid) -> Height {
        self.everywhere(txid, "committed", |status| matches!(status, Status::Committed(_))).await;
        let mut places = Vec::new();
        for index in self.running() {
            let height = match outcome(self.node(index), txid).await.unwrap().status {
                Status::Committed(height) => height,
                other => panic!("node {index}: {other:?} after it was committed"),
            };
            places.push((height, self.node(index).view.chain.block(height).unwrap().unwrap().block.header.hash()));
        }
        assert!(places.windows(2).all(|pair| pair[0] == pair[1]), "committed in different blocks: {places:?}");
        places[0].0
    }

    /// Waits until a node has at least `height` blocks.
    pub async fn reaches(&self, index: usize, height: Height) {
        let node = self.node(index);
        within(&format!("node {index} to reach {height}"), async || {
            (node.view.state.load().height >= height).then_some(())
        })
        .await;
    }

    /// Waits until all running validators know each other's addresses and have a gossip mesh.
    pub async fn connected(&self) {
        let running = self.running();
        for index in &running {
            let node = self.node(*index);
            within(&format!("node {index} to be connected"), async || {
                (node.view.peers.load().len() + 1 >= running.len()).then_some(())
            })
            .await;
        }
    }
}

/// Returns a transaction's status on a node, reading storage on a blocking thread.
pub async fn outcome(node: &Node, txid: Txid) -> Option<Outcome> {
    let view = Arc::clone(&node.view);
    tokio::task::spawn_blocking(move || view.outcome(&txid)).await.unwrap()
}
