//! A node whose stages are wired as in `node/start.rs`, and run one after the other.

use super::client::Client;
use super::meter::{Meter, Stage};
use crate::bounds::CALLS_MAX;
use crate::clock::Clock;
use crate::config::RpcConfig;
use crate::driver::blocks::BlockServer;
use crate::driver::consensus::Consensus;
use crate::driver::effects::{Callers, EffectHandler};
use crate::driver::event_loop::{EventLoop, Links};
use crate::driver::inbox::Inbox;
use crate::driver::intake::Intake;
use crate::driver::publisher::{Note, Publisher};
use crate::driver::stages::{Execution, PENDING_TURNS_MAX, PendingTurns, Writer};
use crate::driver::{self, EXECUTOR_TRANSACTIONS_MIN, Outbox, Rebroadcast, RecoveryQuota, ViewWriter};
use crate::masternodes::Directory;
use crate::network::{Command, Event, GossipId, InboundId, Load, OutboundId};
use crate::rpc::{self, Calls};
use crate::store::{HistoryAt, Opened, Store, create_history};
use crate::sync::SnapshotRequests;
use crate::verify::lanes::{Portion, Taken};
use crate::verify::seen::SeenVotes;
use crate::verify::{self, DriverInput, VerifierOutputs};
use crate::view::{Call, MasternodeEntry, View};
use libp2p::PeerId;
use libp2p::identity::Keypair;
use std::cell::RefCell;
use std::sync::{Arc, mpsc};
use std::time::Instant;
use timecoin_protocol::engine::{Config, Engine, Executed, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::Topic;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{Notify, mpsc as channel, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// Capacity of the queue of commands for the network. It is emptied in each tick.
const COMMANDS_MAX: usize = 1_024;
/// Number of payments in one subscription.
const SUBSCRIBED_MAX: usize = 256;

/// The parts of a node that its stages share.
pub(crate) struct Parts {
    pub intake: Arc<Intake>,
    verifier: VerifierOutputs,
    home: tempfile::TempDir,
}

/// The parts of a node that have one owner.
pub(crate) struct Owned {
    consensus: Consensus,
    calls: channel::Receiver<Call>,
    commands: channel::Receiver<Command>,
}

impl Parts {
    pub fn open(genesis: &Arc<Genesis>, key: Option<&SecretKey>) -> (Self, Owned) {
        let home = tempfile::tempdir().unwrap();
        let public = key.map(SecretKey::public);
        let history = public.map(|key| HistoryAt { path: home.path().join("history"), key });
        history.iter().for_each(|history| create_history(history).unwrap());
        let Opened { journal, ledger, reader, state, last_commit, records, past } =
            Store::open_with(&home.path().join("data"), genesis, history.as_ref()).unwrap();
        let (calls_sender, calls) = channel::channel(CALLS_MAX);
        let node_key = public.map(|key| Keypair::ed25519_from_bytes(key.0).unwrap());
        let peer = node_key.map_or_else(PeerId::random, |key| key.public().to_peer_id());
        let now = crate::clock::date();
        let view = View::new(Arc::clone(genesis), public, peer, state.clone(), reader, now, calls_sender);
        let view = Arc::new(view);
        let config =
            Config { genesis: Arc::clone(genesis), key: key.cloned(), tuning: Tuning::default(), past, seed: [1; 32] };
        let consensus = Consensus::restore(Engine::new(config, state, last_commit, ledger), journal, records).unwrap();
        let (to_network, commands) = channel::channel(COMMANDS_MAX);
        let verifier = VerifierOutputs {
            view: Arc::clone(&view),
            signatures: Default::default(),
            votes: Arc::new(SeenVotes::new(Instant::now())),
            passed_on: Default::default(),
            announcements: channel::channel(1).0,
            commands: to_network.clone(),
        };
        let intake = Intake {
            jobs: verify::queue(),
            driver: driver::queue(),
            peers: Arc::default(),
            directory: Arc::new(Directory::new(Arc::clone(&view))),
            blocks: BlockServer::new(Arc::clone(&view), to_network.clone(), TaskTracker::new()),
            snapshots: Arc::new(SnapshotRequests::new(to_network.clone())),
            listeners: RecoveryQuota::default(),
            arrivals: watch::channel(()).0,
            commands: to_network,
            view,
        };
        (Self { intake: Arc::new(intake), verifier, home }, Owned { consensus, calls, commands })
    }

    /// Makes the other nodes known as connected validators.
    pub fn connect(&self, all: &[Self]) {
        for other in all.iter().filter(|other| other.home.path() != self.home.path()).map(|other| &other.intake.view) {
            let entry = MasternodeEntry { peer: other.peer_id, addresses: Vec::new(), announced_ms: 0 };
            self.intake.view.masternodes.insert(other.validator.unwrap(), entry);
            self.intake.event(Event::PeerReady(other.peer_id));
        }
    }

    fn inbox(&self) -> Inbox<'_> {
        Inbox { queue: &self.intake.driver, verifier: &self.verifier }
    }

    /// Does the work of the verifiers' threads, and of the one that prepares a turn.
    fn verified(&self) -> Vec<DriverInput> {
        let all = Portion { urgent: usize::MAX, urgent_bytes: usize::MAX, bulk_bytes: usize::MAX, takers: 1 };
        let checked = RefCell::new(self.inbox().take(Some(Instant::now())).unwrap());
        if let Taken::Items(jobs) = self.intake.jobs.take(&[all], Some(Instant::now())) {
            self.verifier.check(jobs, &|_, input, _| checked.borrow_mut().push(input));
        }
        self.inbox().verified(checked.into_inner())
    }
}

/// A running node, with its client.
pub(crate) struct Node<'a> {
    parts: &'a Parts,
    event_loop: EventLoop<'a>,
    links: Links,
    pending: mpsc::Receiver<PendingTurns<Note>>,
    executions: mpsc::Receiver<Execution>,
    executed: mpsc::Sender<Result<Executed, Unavailable>>,
    writer: Writer,
    publisher: Publisher,
    pub commands: channel::Receiver<Command>,
    /// The runtime of the RPC server. It runs only within [`Self::serve`].
    runtime: Runtime,
    is_idle: Arc<Notify>,
    pub client: Client,
    /// Number of gossiped messages that this node has received.
    gossiped: u64,
}

impl<'a> Node<'a> {
    pub fn start(parts: &'a Parts, Owned { consensus, calls, commands }: Owned) -> Self {
        let Intake { view, peers, directory, driver, .. } = &*parts.intake;
        let handler = EffectHandler {
            commands: parts.intake.commands.clone(),
            peers: Arc::clone(peers),
            directory: Arc::clone(directory),
            readers: ViewWriter::new(Arc::clone(view)),
            view: Arc::clone(view),
            votes: Arc::clone(&parts.verifier.votes),
            callers: Callers::default(),
            outbox: Outbox::default(),
            rebroadcast: Rebroadcast::default(),
        };
        let (decider, mut writer) = consensus.into_stages();
        let mut event_loop = EventLoop::new(decider, parts.inbox(), view, &handler, Clock::start());
        let mut publisher = Publisher::new(handler, Arc::clone(driver), Clock::start(), event_loop.summary.clone());
        publisher.write(&mut writer, event_loop.start().unwrap()).unwrap();
        event_loop.decider.engine.delegate_blocks(EXECUTOR_TRANSACTIONS_MIN);
        let (to_writer, pending) = mpsc::sync_channel(PENDING_TURNS_MAX);
        let (to_executor, executions) = mpsc::sync_channel(1);
        let (executed, results) = mpsc::channel();
        let (orders, batches) = (mpsc::channel().0, mpsc::channel().1);
        let links = Links { pending: to_writer, orders, batches, executions: to_executor, executed: results };

        let is_idle = Arc::new(Notify::new());
        let on_idle = Arc::clone(&is_idle);
        let runtime =
            Builder::new_current_thread().on_thread_park(move || on_idle.notify_waiters()).enable_all().build();
        let runtime = runtime.unwrap();
        runtime.spawn(Arc::clone(&parts.intake).take_calls(calls, CancellationToken::new()));
        let options = RpcConfig::new(([127, 0, 0, 1], 0).into());
        let server =
            runtime.block_on(rpc::serve(options, None, Arc::clone(view), Calls::default(), CancellationToken::new()));
        let client = Client::connect(server.unwrap().address);
        let gossiped = 0;
        Self {
            parts,
            event_loop,
            links,
            pending,
            executions,
            executed,
            writer,
            publisher,
            commands,
            runtime,
            is_idle,
            client,
            gossiped,
        }
    }

    /// Runs the RPC server until it has nothing to do.
    fn serve(&self) {
        // The runtime looks at its sockets only when it becomes idle, so their tasks run in the second round.
        (0..2).for_each(|_| self.runtime.block_on(self.is_idle.notified()));
    }

    pub fn subscribe<'p>(&mut self, payments: impl Iterator<Item = &'p Transaction>) {
        while !self.client.read() {
            self.serve(); // until the handshake is answered
        }
        for txids in payments.map(Transaction::txid).collect::<Vec<_>>().chunks(SUBSCRIBED_MAX) {
            self.client.subscribe(txids);
            // A subscription begins with a read on another thread.
            while !self.client.read() {
                self.serve();
            }
        }
    }

    /// Takes everything that has arrived through all stages.
    pub fn turn(&mut self, meter: &Meter) {
        meter.measure(Stage::Receive, || self.serve());
        let inputs = meter.measure(Stage::Verify, || self.parts.verified());
        meter.measure(Stage::Decide, || self.event_loop.turn(inputs, &self.links)).unwrap();
        if let Ok(execution) = self.executions.try_recv() {
            self.executed.send(meter.measure(Stage::Execute, || execution.run())).unwrap();
        }
        if let Ok(pending) = self.pending.try_recv() {
            let (effects, notes) =
                meter.measure(Stage::Write, || self.publisher.persist(&mut self.writer, pending)).unwrap();
            meter.measure(Stage::Publish, || self.publisher.release(effects, notes)).unwrap();
        } else {
            meter.measure(Stage::Publish, || self.publisher.perform(Vec::new()));
        }
        loop {
            meter.measure(Stage::Notify, || self.serve());
            if !self.client.read() {
                break;
            }
        }
    }

    pub fn checkpoint(&self, meter: &Meter) {
        meter.measure(Stage::Checkpoint, || self.event_loop.decider.engine.ledger().checkpoint()).unwrap();
    }

    pub fn view(&self) -> &View {
        &self.parts.intake.view
    }

    pub fn peer(&self) -> PeerId {
        self.view().peer_id
    }

    pub fn receive(&self, event: Event, meter: &Meter) {
        let _runtime = self.runtime.enter();
        meter.measure(Stage::Receive, || self.parts.intake.event(event));
    }
}

/// Delivers the messages that the nodes have sent in this tick, each directly and once.
pub(super) fn exchange(nodes: &mut [Node<'_>], meter: &Meter) {
    let count = nodes.len() as u64;
    for sender in 0..nodes.len() {
        let peer = nodes[sender].peer();
        while let Ok(command) = nodes[sender].commands.try_recv() {
            match command {
                Command::Publish(topic, bytes) => {
                    for node in nodes.iter_mut().filter(|node| node.peer() != peer) {
                        node.gossiped += 1;
                        let (id, bytes) = (GossipId(node.gossiped), bytes.clone());
                        let event = match topic {
                            Topic::Votes => {
                                Event::Votes { peer, bytes, room: Load::default().try_acquire(0, 0).unwrap() }
                            }
                            _ => Event::Gossip { id, peer, topic, bytes },
                        };
                        node.receive(event, meter);
                    }
                }
                Command::Request { id, peer: asked, kind, body } => {
                    // The id carries the sender, so that the response finds its way back.
                    let id = InboundId(id.0 * count + sender as u64);
                    let node = nodes.iter().find(|node| node.peer() == asked).unwrap();
                    node.receive(Event::Request { id, peer, kind, body }, meter);
                }
                Command::Respond(InboundId(id), body) => {
                    let response = Event::Response { id: OutboundId(id / count), peer, body };
                    nodes[(id % count) as usize].receive(response, meter);
                }
                Command::Verdict(..) => {}
                command => panic!("an honest network has no {command:?}"),
            }
        }
    }
}
