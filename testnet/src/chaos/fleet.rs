//! The nodes of a run: processes that are killed, paused, cut off and brought back.

use super::faults::{Fault, Kind};
use super::report::Tally;
use crate::cluster::{Cluster, ClusterOptions, NodeProcess, STOP_GRACE, node_arguments};
use crate::failure::Failure;
use crate::rpc::{CallError, NodeClient};
use futures::future::join_all;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::process::Command;
use tokio::sync::watch;

/// Time allowed for a restored node to catch up.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
/// Polling interval during recovery.
const RECOVERY_PERIOD: Duration = Duration::from_millis(20);
/// Time limit for the next block of a network that has a quorum.
const BLOCK_TIMEOUT: Duration = Duration::from_secs(60);
/// Timeout of a height query. A paused node never answers.
const HEIGHT_TIMEOUT: Duration = Duration::from_secs(2);

/// The current RPC client of each node, or `None` while it is down.
pub type Doors = Arc<Vec<watch::Sender<Option<Arc<NodeClient>>>>>;

/// All nodes of a run. Dropping it kills them.
#[derive(Debug)]
pub struct Fleet {
    ships: Vec<Ship>,
    doors: Doors,
}

/// One node.
#[derive(Debug)]
struct Ship {
    index: usize,
    process: NodeProcess,
    options: ClusterOptions,
    /// The last known listening addresses of each node.
    addresses: Arc<Mutex<Vec<Vec<String>>>>,
    /// Held by a starting node until it has reported its addresses.
    starting: Arc<tokio::sync::Mutex<()>>,
    doors: Doors,
}

impl Fleet {
    /// Takes over the nodes of a cluster that was started with `options`.
    ///
    /// # Errors
    /// A node does not answer.
    pub async fn new(cluster: Cluster, options: &ClusterOptions) -> Result<Self, Failure> {
        let (processes, endpoints) = cluster.into_nodes();
        let doors: Doors = Arc::new(processes.iter().map(|_| watch::Sender::new(None)).collect());
        for (door, socket) in doors.iter().zip(endpoints.sockets()) {
            door.send_replace(Some(Arc::new(NodeClient::connect(socket).await?)));
        }
        let addresses = Arc::new(Mutex::new(endpoints.nodes.into_iter().map(|node| node.addresses).collect()));
        let starting = Arc::default();
        let ship = |(index, process)| Ship {
            index,
            process,
            options: options.clone(),
            addresses: Arc::clone(&addresses),
            starting: Arc::clone(&starting),
            doors: Arc::clone(&doors),
        };
        Ok(Self { ships: processes.into_iter().enumerate().map(ship).collect(), doors })
    }

    /// Returns the nodes' RPC clients.
    pub fn doors(&self) -> Doors {
        Arc::clone(&self.doors)
    }

    /// Returns the paths of the nodes' logs.
    pub fn logs(&self) -> Vec<PathBuf> {
        self.ships.iter().map(|ship| ship.process.log().to_owned()).collect()
    }

    /// Injects simultaneous faults, and waits until all nodes are back and in sync.
    ///
    /// # Errors
    /// A node does not recover, or exits unexpectedly.
    pub(crate) async fn suffer(&mut self, faults: &[Fault], tally: &Tally) -> Result<(), Failure> {
        let work = self.ships.iter_mut().filter_map(|ship| {
            let fault = faults.iter().find(|fault| fault.node == ship.index)?;
            Some(ship.suffer(*fault, tally))
        });
        for outcome in join_all(work).await {
            outcome?;
        }
        self.ships.iter_mut().try_for_each(|ship| ship.process.check_running())
    }

    /// Returns the greatest height that any node reports.
    pub async fn height(&self) -> u64 {
        greatest_height(&self.doors).await
    }

    /// Waits for the next block and returns the time that it took. `what` names it in the error.
    pub async fn next_block(&self, what: &'static str) -> Result<Duration, Failure> {
        let begin = Instant::now();
        let height = self.height().await;
        while self.height().await <= height {
            if begin.elapsed() > BLOCK_TIMEOUT {
                return Err(Failure::Timeout { what, seconds: BLOCK_TIMEOUT.as_secs() });
            }
            tokio::time::sleep(RECOVERY_PERIOD).await;
        }
        Ok(begin.elapsed())
    }

    /// Returns a connection to one of the nodes.
    pub fn client(&self) -> Result<Arc<NodeClient>, Failure> {
        clients(&self.doors)?.pop().ok_or(Failure::Timeout { what: "a node", seconds: 0 })
    }

    /// Returns the current epoch.
    pub async fn epoch(&self) -> Result<u64, Failure> {
        #[derive(serde::Deserialize)]
        struct Info {
            epoch: u64,
        }
        Ok(self.client()?.call::<Info>("getblockchaininfo", json!([])).await?.epoch)
    }

    /// Returns the listening addresses of all nodes.
    pub fn addresses(&self) -> Vec<String> {
        let shared = self.ships.first().map(|ship| ship.addresses.lock().unwrap_or_else(PoisonError::into_inner));
        shared.map(|addresses| addresses.concat()).unwrap_or_default()
    }

    /// Restarts a node with the program and settings of `options`, and waits until it has caught
    /// up.
    pub async fn install(&mut self, node: usize, options: &ClusterOptions) -> Result<(), Failure> {
        self.install_after(node, options, || {}).await
    }

    /// Installs as [`install`](Self::install) does, and calls `prepare` while the node is stopped.
    pub async fn install_after(
        &mut self,
        node: usize,
        options: &ClusterOptions,
        prepare: impl FnOnce(),
    ) -> Result<(), Failure> {
        if let Some(ship) = self.ships.get_mut(node) {
            ship.options = options.clone();
        }
        self.restart(node, |_| prepare()).await?;
        match self.ships.get_mut(node) {
            Some(ship) => ship.level().await,
            None => Ok(()),
        }
    }

    /// Installs on all nodes independently, as their operators would. `turn` ends when a node may stop, and returns
    /// the time for which it then stays off.
    pub async fn install_each(
        &mut self,
        options: &ClusterOptions,
        turn: impl AsyncFn(usize) -> Duration,
    ) -> Result<(), Failure> {
        let work = self.ships.iter_mut().map(async |ship| {
            let away = turn(ship.index).await;
            ship.stop().await?;
            tokio::time::sleep(away).await;
            ship.options = options.clone();
            ship.start(|_| {}).await?;
            ship.level().await
        });
        join_all(work).await.into_iter().collect()
    }

    /// Stops a node cleanly and starts it again with a command that `adjust` has changed.
    pub async fn restart(&mut self, node: usize, adjust: impl FnOnce(&mut Command)) -> Result<(), Failure> {
        let Some(ship) = self.ships.get_mut(node) else { return Ok(()) };
        ship.stop().await?;
        ship.start(adjust).await
    }

    /// Stops `nodes` cleanly, lets `change` edit the directory of each, and starts them again.
    pub(super) async fn restart_together(
        &mut self,
        nodes: &[usize],
        change: impl Fn(&Path) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut ships: Vec<&mut Ship> = self.ships.iter_mut().filter(|ship| nodes.contains(&ship.index)).collect();
        for ship in &mut ships {
            ship.stop().await?;
            change(&ship.process.directory)?;
        }
        for ship in ships {
            ship.start(|_| {}).await?;
        }
        Ok(())
    }

    /// Stops all nodes. Returns whether they all stopped cleanly.
    pub async fn stop(mut self) -> bool {
        let ends = self.ships.iter_mut().map(|ship| ship.process.stop(STOP_GRACE));
        join_all(ends).await.into_iter().all(|clean| clean)
    }
}

/// Returns a connection with each node.
///
/// # Errors
/// A node is down.
pub(crate) fn clients(doors: &Doors) -> Result<Vec<Arc<NodeClient>>, Failure> {
    let client = |door: &watch::Sender<Option<Arc<NodeClient>>>| door.borrow().clone();
    let all: Option<Vec<_>> = doors.iter().map(client).collect();
    all.ok_or(Failure::Timeout { what: "every node up", seconds: 0 })
}

/// Returns the greatest height that any node reports, or 0 if none answers.
pub async fn greatest_height(doors: &Doors) -> u64 {
    let clients: Vec<_> = doors.iter().filter_map(|door| door.borrow().clone()).collect();
    let ask = clients.iter().map(|client| async {
        let height = client.call::<u64>("getblockcount", json!([]));
        tokio::time::timeout(HEIGHT_TIMEOUT, height).await.ok()?.ok()
    });
    join_all(ask).await.into_iter().flatten().max().unwrap_or_default()
}

impl Ship {
    async fn suffer(&mut self, fault: Fault, tally: &Tally) -> Result<(), Failure> {
        let away = Duration::from_millis(fault.away_ms);
        let struck = Instant::now();
        let returned = match fault.kind {
            Kind::Kill { again_ms } => {
                self.kill(tally).await?;
                tokio::time::sleep(away).await;
                if let Some(again_ms) = again_ms {
                    self.process = self.spawn(|_| {})?;
                    tokio::time::sleep(Duration::from_millis(again_ms)).await;
                    self.kill(tally).await?;
                    tally.again();
                }
                let returned = Instant::now();
                self.start(|_| {}).await?;
                returned
            }
            Kind::Pause => {
                if !self.process.pause() {
                    return Err(self.process.not_ready("cannot be paused", Duration::ZERO));
                }
                tally.pause();
                tokio::time::sleep(away).await;
                let returned = Instant::now();
                if !self.process.resume() {
                    return Err(self.process.not_ready("cannot resume after a pause", Duration::ZERO));
                }
                returned
            }
            Kind::CutOff => {
                self.set_network_active(false).await?;
                tally.cut_off();
                tokio::time::sleep(away).await;
                let returned = Instant::now();
                self.set_network_active(true).await?;
                returned
            }
        };
        self.level().await?;
        tally.recovered(fault.kind, struck.elapsed(), returned.elapsed());
        Ok(())
    }

    async fn stop(&mut self) -> Result<(), Failure> {
        self.process.check_running()?;
        self.open_door(None);
        match self.process.stop(STOP_GRACE).await {
            true => Ok(()),
            false => Err(self.process.not_ready("has not stopped cleanly", STOP_GRACE)),
        }
    }

    async fn kill(&mut self, tally: &Tally) -> Result<(), Failure> {
        self.open_door(None);
        self.process.kill().await?;
        tally.kill();
        Ok(())
    }

    fn spawn(&self, adjust: impl FnOnce(&mut Command)) -> Result<NodeProcess, Failure> {
        let directory = &self.process.directory;
        let others: Vec<String> = {
            let all = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
            let others = all.iter().enumerate().filter(|(index, _)| *index != self.index);
            others.flat_map(|(_, addresses)| addresses.iter().cloned()).collect()
        };
        let arguments = node_arguments(&self.options, directory, &others);
        NodeProcess::spawn_with(self.process.number, directory, &self.options.program, &arguments, adjust)
    }

    /// Starts the node. Ports change on every start, so nodes start one at a time and learn the new
    /// addresses of earlier ones. With only stale addresses, a node could stay isolated forever.
    async fn start(&mut self, adjust: impl FnOnce(&mut Command)) -> Result<(), Failure> {
        let _turn = Arc::clone(&self.starting).lock_owned().await;
        self.process = self.spawn(adjust)?;
        let said = self.process.announced().await?;
        if let Some(own) = self.addresses.lock().unwrap_or_else(PoisonError::into_inner).get_mut(self.index) {
            *own = said.peers;
        }
        let rpc = said.rpc.ok_or_else(|| self.process.not_ready("has no RPC", Duration::ZERO))?;
        let client = NodeClient::connect(&rpc.replacen("http", "ws", 1)).await?;
        self.open_door(Some(Arc::new(client)));
        Ok(())
    }

    fn open_door(&self, client: Option<Arc<NodeClient>>) {
        if let Some(door) = self.doors.get(self.index) {
            door.send_replace(client);
        }
    }

    fn client(&self) -> Result<Arc<NodeClient>, Failure> {
        let client = self.doors.get(self.index).and_then(|door| door.borrow().clone());
        client.ok_or_else(|| self.process.not_ready("cannot be asked", Duration::ZERO))
    }

    async fn set_network_active(&self, state: bool) -> Result<(), Failure> {
        Ok(self.client()?.call::<bool>("setnetworkactive", json!([state])).await.map(drop)?)
    }

    /// Waits until this node has a peer (unless it is the only node) and all blocks that existed
    /// when it came back.
    async fn level(&self) -> Result<(), Failure> {
        let target = greatest_height(&self.doors).await;
        let others = self.doors.len().saturating_sub(1).min(1);
        let client = self.client()?;
        let level = async {
            loop {
                let peers: Vec<Value> = client.call("getpeerinfo", json!([])).await?;
                if client.call::<u64>("getblockcount", json!([])).await? >= target && peers.len() >= others {
                    return Ok::<(), CallError>(());
                }
                tokio::time::sleep(RECOVERY_PERIOD).await;
            }
        };
        match tokio::time::timeout(RECOVERY_TIMEOUT, level).await {
            Ok(outcome) => Ok(outcome?),
            Err(_) => Err(self.process.not_ready("is back, but has not caught up", RECOVERY_TIMEOUT)),
        }
    }
}
