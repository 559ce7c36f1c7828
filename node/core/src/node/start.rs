//! Assembles and starts the components of a node.

use super::files::{FileMonitor, Purpose};
use super::wiring::Wiring;
use super::workers::Workers;
use super::{Node, NodeBuilder, Running, StartError, disk, first_start, self_test, trust};
use crate::bounds::{ANNOUNCEMENTS_PENDING_MAX, CALLS_MAX};
use crate::clock::Clock;
use crate::driver::blocks::BlockServer;
use crate::driver::consensus::{Consensus, TurnError};
use crate::driver::effects::{Callers, EffectHandler};
use crate::driver::intake::Intake;
use crate::driver::tags::PeerTags;
use crate::driver::{self, Driver, DriverError, Outbox, Rebroadcast, RecoveryQuota, ViewWriter};
use crate::failure::Failure;
use crate::masternodes::{Directory, DiscoveryEvents, ValidatorDiscovery};
use crate::metrics::{self, Databases};
use crate::network::{self, Control, Counters, Network, Port};
use crate::platform::anchored;
use crate::rpc::{self, Calls};
use crate::store::{
    ChainReader, LongWork, Opened, Store, StoreError, StoreFile, SyncTimes, disks_of, remove_unfinished, suspect_ledger,
};
use crate::sync::SnapshotRequests;
use crate::sync::fetch::{BLOCKLESS_MAX, Fetcher};
use crate::sync::keep::keep;
use crate::sync::repair::BlockRepairer;
use crate::verify::cache::CheckedSignatures;
use crate::verify::seen::SeenVotes;
use crate::verify::{self, VerifierOutputs, Verifiers};
use crate::view::{Call, View};
use futures::future::BoxFuture;
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use prometheus_client::registry::Registry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::engine::{Config, Engine, Past, Time};
use timecoin_protocol::keys::SecretKey;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Time limit for stopping a node whose servers did not start.
const UNDO_GRACE: Duration = Duration::from_secs(10);

/// State shared by all components.
struct Core {
    builder: NodeBuilder,
    clock: Clock,
    failure: Failure,
    view: Arc<View>,
    directory: Arc<Directory>,
    peers: Arc<PeerTags>,
    running: Running,
    /// Cancelled when a snapshot was fetched.
    fetched: CancellationToken,
}

/// The swarm that a node runs in.
enum Host {
    Own(Box<Network>),
    /// The swarm of another program, with the node's behaviour in it.
    Other(Port),
}

/// Starts a node, with a swarm of its own unless `port` leads to a behaviour that has `wiring`. If a
/// part does not start, dropping `Running` ends those that did.
///
/// The future is boxed here. The body of an `async fn` is compiled where it is awaited, so each program and each test
/// would otherwise compile the node's tasks again.
#[inline(never)]
pub(super) fn start(
    builder: NodeBuilder,
    wiring: Wiring,
    port: Option<Port>,
) -> BoxFuture<'static, Result<Node, StartError>> {
    Box::pin(assemble(builder, wiring, port))
}

async fn assemble(builder: NodeBuilder, wiring: Wiring, port: Option<Port>) -> Result<Node, StartError> {
    blocking(self_test::run).await.map_err(StartError::SelfTest)?;
    let clock = Clock::start();
    let has_own_swarm = port.is_none();
    let check = move || first_start::check(&builder, has_own_swarm, clock.now().millis()).map(|()| builder);
    let mut builder = blocking(check).await?;
    // The directory from which the node was started may move.
    for path in builder.validator.iter_mut().map(|(_, history_file)| history_file).chain([&mut builder.config.data_dir])
    {
        if path.iter().any(|part| part == "..") {
            *path = anchored(path);
        }
    }
    let mut sources = std::mem::take(&mut builder.sources);
    let config_file = sources.iter().find(|(_, purpose)| *purpose == Purpose::Configuration);
    let config_file = config_file.map(|(path, _)| path.canonicalize().unwrap_or_default());
    let identity = metrics::identity(builder.node_key.public().to_peer_id(), &config_file.clone().unwrap_or_default());
    let (consensus, chain) = tokio::select! {
        opened = open(&builder, clock.now()) => opened?,
        never = metrics::serve_starting(builder.config.metrics, identity) => match never {},
    };
    let (calls_sender, calls) = mpsc::channel(CALLS_MAX);
    let view = Arc::new(wiring.connect(View::new(
        Arc::clone(&builder.genesis),
        builder.validator_key().map(SecretKey::public),
        builder.node_key.public().to_peer_id(),
        consensus.engine().chain_state().clone(),
        chain,
        clock.now(),
        calls_sender,
    )));
    if let Some(path) = config_file {
        view.config_file.get_or_init(|| path);
    }
    view.watched.store(Arc::new(builder.config.watch.clone()));
    view.catch_up.is_archive.store(builder.config.archive, Ordering::Relaxed);
    if let Some(crate::config::Retention::Bytes(bytes)) = builder.config.retention {
        view.disks.prune_bytes.get_or_init(|| bytes);
    }
    view.amend(|standing| standing.participation = Arc::new(consensus.engine().participation()));
    let mut core = Core {
        directory: Arc::new(Directory::sharing(Arc::clone(&view), Arc::clone(&wiring.config.validators))),
        peers: Arc::default(),
        failure: Failure::default(),
        running: Running {
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            jobs: verify::queue(),
            inputs: driver::queue(),
            verifiers: None,
            driver: None,
            swarm: Workers::for_peers().map_err(StartError::Thread)?,
            clients: None,
            public: None,
        },
        fetched: CancellationToken::new(),
        builder,
        clock,
        view,
    };
    let (host, mut registry) = match port {
        Some(port) => (Host::Other(port), Registry::default()),
        None => core.running.swarm.run(listen(wiring)).await?,
    };
    let (listening, counters) = match &host {
        Host::Own(network) => (network.listening.clone(), network.counters.clone()),
        Host::Other(port) => (Vec::new(), port.counters.clone()),
    };
    let addresses = named(&listening, core.view.peer_id);
    core.view.listening.store(Arc::new(listening));
    let databases = databases(&core.builder, consensus.syncs());
    let has_clients = core.builder.config.rpc.is_some() || core.builder.config.web.is_some();
    core.running.clients = has_clients.then(Workers::for_clients).transpose().map_err(StartError::Thread)?;
    core.running.public =
        core.builder.config.public_rpc.is_some().then(Workers::for_public).transpose().map_err(StartError::Thread)?;
    core.start_consensus(consensus, host, calls)?;
    let stop_requests = core.running.stop.child_token();
    let calls = Calls::registered(&mut registry);
    let servers = async {
        let metrics = core.serve_metrics(registry, counters, databases).await?;
        // Until then, a payment that was final before a crash would be unknown to clients.
        driver::first_turn(&core.running.inputs).await;
        let public_rpc = core.serve_public(calls.clone()).await?;
        let Some(clients) = &core.running.clients else { return Ok((metrics, public_rpc, None, None)) };
        let rpc = core.serve_rpc(clients, calls, stop_requests.clone()).await?;
        Ok((metrics, public_rpc, rpc, core.serve_web(clients).await?))
    };
    let servers = servers.await;
    sources.extend(core.builder.config.rpc.as_ref().and_then(|rpc| Some((rpc.cookie.clone()?, Purpose::Cookie))));
    let view = Arc::clone(&core.view);
    let monitor = blocking(move || FileMonitor::new(view, sources)).await;
    core.spawn("the file monitor", monitor.run(core.running.stop.clone()));
    let (metrics, public_rpc, rpc, web) = servers.as_ref().copied().unwrap_or_default();
    let Core { view, failure, fetched, running, directory, .. } = core;
    let node = Node { view, addresses, rpc, public_rpc, metrics, web, failure, stop_requests, fetched, running };
    if let Err(error) = servers {
        // Remove the cookie and release the files, so that the caller can try other ports.
        drop(directory);
        node.stop(UNDO_GRACE).await;
        return Err(error);
    }
    Ok(node)
}

/// Starts a swarm with only the node's behaviour. Returns it with its metrics.
async fn listen(Wiring { config, .. }: Wiring) -> Result<(Host, Registry), StartError> {
    let mut registry = Registry::default();
    let network = network::listen(config, &mut registry).await?;
    Ok((Host::Own(Box::new(network)), registry))
}

/// Opens storage and restores consensus on a blocking thread.
async fn open(builder: &NodeBuilder, now: Time) -> Result<(Consensus, Arc<ChainReader>), StartError> {
    let history = builder.history();
    let retention = builder.config.retention;
    let mut config = Config {
        genesis: Arc::clone(&builder.genesis),
        key: builder.validator_key().cloned(),
        tuning: builder.config.tuning.clone(),
        past: Past::default(),
        seed: rand::random(),
    };
    let dir = builder.config.data_dir.clone();
    let checkpoints = builder.config.checkpoints.clone();
    let written_paths = written_paths(builder);
    blocking(move || {
        disk::check(&written_paths).or_else(|_| {
            remove_unfinished(&dir)?;
            disk::prune_full(&dir, &config.genesis, retention);
            disk::check(&written_paths)
        })?;
        let Opened { journal, ledger, reader, state, last_commit, records, past } =
            Store::open_with(&dir, &config.genesis, history.as_ref())?;
        config.past = past;
        let genesis = Arc::clone(&config.genesis);
        let mut engine = Engine::new(config, state, last_commit, ledger);
        engine.set_checkpoints(checkpoints.clone());
        // Tests keep a devnet for years, and a halted one costs nothing.
        if genesis.network == NetworkKind::Devnet {
            engine.relax_dates();
        }
        let _work = LongWork::begin("applying the last blocks");
        let consensus = Consensus::restore(engine, journal, records)?;
        trust::check(Some(&reader), consensus.engine().chain_state(), &genesis, &checkpoints, now.millis())?;
        Ok((consensus, reader))
    })
    .await
}

/// Runs `work` on a blocking thread, and passes its panic on.
pub(super) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

/// Returns the paths that a node writes to.
fn written_paths(builder: &NodeBuilder) -> Vec<disk::WrittenPath> {
    let history = builder.history().map(|at| disk::WrittenPath::History(at.path));
    disks_of(&builder.config.data_dir).into_iter().map(disk::WrittenPath::Data).chain(history).collect()
}

/// Returns the databases of a node: a validator's journal is its vote history, beside its key.
fn databases(builder: &NodeBuilder, syncs: Arc<SyncTimes>) -> Databases {
    let file = |file: StoreFile| builder.config.data_dir.join(file.name());
    let journal = builder.history().map_or_else(|| file(StoreFile::Journal), |at| at.path);
    let files = vec![("blocks", file(StoreFile::Blocks)), ("ledger", file(StoreFile::Ledger)), ("journal", journal)];
    Databases { files, syncs }
}

/// Appends the peer id to each listening address.
fn named(listening: &[Multiaddr], peer: PeerId) -> Vec<Multiaddr> {
    let name = |address: &Multiaddr| match address.iter().last() {
        Some(Protocol::P2p(_)) => address.clone(),
        _ => address.clone().with(Protocol::P2p(peer)),
    };
    listening.iter().map(name).collect()
}

impl Core {
    fn start_consensus(
        &mut self,
        consensus: Consensus,
        host: Host,
        calls: mpsc::Receiver<Call>,
    ) -> Result<(), StartError> {
        let commands = match &host {
            Host::Own(network) => network.commands.clone(),
            Host::Other(port) => port.commands.clone(),
        };
        let (announcement_sender, announcements) = mpsc::channel(ANNOUNCEMENTS_PENDING_MAX);
        let (arrival_sender, arrivals) = watch::channel(());
        let votes = Arc::new(SeenVotes::new(Instant::now()));
        let outputs = Arc::new(VerifierOutputs {
            view: Arc::clone(&self.view),
            signatures: CheckedSignatures::default(),
            votes: Arc::clone(&votes),
            announcements: announcement_sender,
            passed_on: Default::default(),
            commands: commands.clone(),
        });
        let jobs = Arc::clone(&self.running.jobs);
        let verifiers = Verifiers::start(jobs, &outputs, &self.running.inputs, &self.failure);
        self.running.verifiers = Some(verifiers.map_err(StartError::Thread)?);
        self.start_driver(consensus, outputs, commands.clone(), votes)?;
        let snapshots = Arc::new(SnapshotRequests::new(commands.clone()));
        let intake = Arc::new(Intake {
            view: Arc::clone(&self.view),
            jobs: Arc::clone(&self.running.jobs),
            driver: Arc::clone(&self.running.inputs),
            commands: commands.clone(),
            peers: Arc::clone(&self.peers),
            directory: Arc::clone(&self.directory),
            blocks: BlockServer::new(Arc::clone(&self.view), commands.clone(), self.running.tasks.clone()),
            snapshots: Arc::clone(&snapshots),
            listeners: RecoveryQuota::default(),
            arrivals: arrival_sender,
        });
        self.start_snapshots(snapshots, commands.clone());
        for path in written_paths(&self.builder) {
            let watch = disk::watch(
                path,
                self.builder.config.retention,
                Arc::clone(&self.view),
                self.failure.clone(),
                self.running.stop.clone(),
            );
            self.spawn("the disk monitor", watch);
        }
        let discovery = ValidatorDiscovery::new(
            Arc::clone(&self.directory),
            commands,
            self.clock,
            self.builder.validator_key().cloned(),
            self.builder.config.external.clone(),
            &self.builder.config.data_dir,
        );
        let stop = self.running.stop.clone();
        self.start_network(host, &intake);
        self.spawn("the directory", discovery.run(DiscoveryEvents { announcements, arrivals }, stop.clone()));
        // On the callers' own threads, a call wakes only the driver.
        let _runtime = self.running.clients.as_ref().map(Workers::enter);
        self.spawn("the intake", intake.take_calls(calls, stop));
        Ok(())
    }

    fn start_network(&self, host: Host, intake: &Arc<Intake>) {
        let stop = self.running.stop.clone();
        match host {
            Host::Own(network) => {
                let intake = Arc::clone(intake);
                let runtime = self.running.swarm.enter();
                let task = network.run(move |event| intake.event(event), stop.clone());
                drop(runtime);
                self.spawn("the network", swarm_ended(task, stop, self.failure.clone()));
            }
            Host::Other(port) => {
                // A swarm that is no longer polled must not keep the node's files open.
                let intake = Arc::downgrade(intake);
                let sink = move |event| _ = intake.upgrade().map(|intake| intake.event(event));
                port.control(Control::Attach(Box::new(sink)));
                self.spawn("the network", async move {
                    stop.cancelled().await;
                    port.control(Control::Detach);
                });
            }
        }
    }

    /// Starts the tasks that write and fetch snapshots, and fetch damaged blocks.
    fn start_snapshots(&self, requests: Arc<SnapshotRequests>, commands: mpsc::Sender<network::Command>) {
        let stop = self.running.stop.clone();
        self.spawn("the snapshot writer", keep(Arc::clone(&self.view), self.builder.config.retention, stop.clone()));
        let repairer = BlockRepairer { directory: Arc::clone(&self.directory), requests: Arc::clone(&requests) };
        self.spawn("the block repairer", repairer.run(stop.clone()));
        if self.builder.config.archive {
            return;
        }
        self.view.prefers_snapshot.store(self.view.chain.is_new(), Ordering::Relaxed);
        let fetcher = Fetcher {
            directory: Arc::clone(&self.directory),
            requests,
            commands,
            checkpoints: self.builder.config.checkpoints.clone(),
            clock: self.clock,
            blockless_max: BLOCKLESS_MAX,
            fetched: self.fetched.clone(),
        };
        self.spawn("the snapshot fetcher", Arc::new(fetcher).run(stop));
    }

    fn start_driver(
        &mut self,
        consensus: Consensus,
        verifier: Arc<VerifierOutputs>,
        commands: mpsc::Sender<network::Command>,
        votes: Arc<SeenVotes>,
    ) -> Result<(), StartError> {
        let handler = EffectHandler {
            commands,
            peers: Arc::clone(&self.peers),
            directory: Arc::clone(&self.directory),
            readers: ViewWriter::new(Arc::clone(&self.view)),
            view: Arc::clone(&self.view),
            votes,
            callers: Callers::default(),
            outbox: Outbox::default(),
            rebroadcast: Rebroadcast::default(),
        };
        let driver = Driver::new(consensus, Arc::clone(&self.running.inputs), verifier, handler, self.clock);
        let failure = self.failure.clone();
        let inputs = Arc::clone(&self.running.inputs);
        let dir = self.builder.config.data_dir.clone();
        let work = move || {
            failure.watch_thread("the driver", || {
                if let Err(error) = driver.run() {
                    if error.is_ledger_damage() {
                        suspect_ledger(&dir);
                    }
                    match error {
                        DriverError::Turn(TurnError::Store(error @ StoreError::Lost { .. })) => {
                            failure.report_loss(error.to_string())
                        }
                        error => failure.report_as(error.exit(), error.to_string()),
                    }
                }
            });
            // The driver is gone, so unblock everything that waits on its queue.
            inputs.close();
        };
        let thread = std::thread::Builder::new().name("driver".to_owned()).spawn(work).map_err(StartError::Thread)?;
        self.running.driver = Some(thread);
        Ok(())
    }

    fn spawn(&self, part: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.running.tasks.spawn(self.failure.clone().watch_task(part, work));
    }

    async fn serve_metrics(
        &self,
        mut registry: Registry,
        counters: Counters,
        databases: Databases,
    ) -> Result<Option<SocketAddr>, StartError> {
        let Some(listen) = self.builder.config.metrics else { return Ok(None) };
        metrics::register(&mut registry, &self.view, counters, databases);
        let view = Arc::clone(&self.view);
        let stop = self.running.stop.child_token();
        let address = metrics::serve(listen, registry, view, stop).await;
        let failed = |source| StartError::Listen { address: listen.to_string(), purpose: "metrics", source };
        address.map(Some).map_err(failed)
    }

    async fn serve_rpc(
        &self,
        clients: &Workers,
        calls: Calls,
        stop: CancellationToken,
    ) -> Result<Option<SocketAddr>, StartError> {
        let Some(options) = self.builder.config.rpc.clone() else { return Ok(None) };
        let listen = options.listen;
        let view = Arc::clone(&self.view);
        let server = clients.run(rpc::serve(options, self.builder.credentials.clone(), view, calls, stop)).await;
        let failed = |source| StartError::Listen { address: listen.to_string(), purpose: "RPC", source };
        let server = server.map_err(failed)?;
        let address = server.address;
        // Tracked, so that a clean stop waits until the cookie file is gone.
        self.running.tasks.spawn(server.ended());
        Ok(Some(address))
    }

    async fn serve_public(&self, calls: Calls) -> Result<Option<SocketAddr>, StartError> {
        let Some((options, workers)) = self.builder.config.public_rpc.clone().zip(self.running.public.as_ref()) else {
            return Ok(None);
        };
        let listen = options.listen;
        let stop = self.running.stop.child_token();
        let server = workers.run(rpc::serve_public(options, Arc::clone(&self.view), calls, stop)).await;
        let failed = |source| StartError::Listen { address: listen.to_string(), purpose: "public RPC", source };
        // Not tracked: a stranger that does not read must not delay the stop.
        Ok(Some(server.map_err(failed)?.address))
    }

    async fn serve_web(&self, clients: &Workers) -> Result<Option<SocketAddr>, StartError> {
        let Some(options) = self.builder.config.web.clone() else { return Ok(None) };
        let listen = options.listen;
        let stop = self.running.stop.child_token();
        let server = clients.run(crate::web::serve(options, Arc::clone(&self.view), stop)).await;
        let failed = |source| StartError::Listen { address: listen.to_string(), purpose: "the block explorer", source };
        server.map(Some).map_err(failed)
    }
}

/// Waits for the swarm task, and reports a failure if it ends unexpectedly.
async fn swarm_ended(task: tokio::task::JoinHandle<()>, stop: CancellationToken, failure: Failure) {
    match task.await {
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        _ if stop.is_cancelled() => {}
        _ => failure.report("the network task ended unexpectedly".to_owned()),
    }
}
