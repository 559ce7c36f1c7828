//! Measures how fast an empty node fetches blocks from four near or distant peers, compared with
//! the cost of the signatures alone. Runs in one process: `cargo bench -p timecoin-node --bench
//! catching_up -- 400 500` uses 400 blocks of 500 payments.
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout)]

use libp2p::Multiaddr;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use timecoin_node::node::{Node, NodeOptions};
use timecoin_node::store::Store;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Journal, Ledger, MemoryLedger, Record};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{NoCache, SecretKey, verify_all};
use timecoin_protocol::ledger::{BlockDelta, BlockParts, build_block};
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Height, Round};
use timecoin_testkit::{Network, bond, coin, devnet, genesis_output, key, spend};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};

const VALIDATORS: usize = 20;
const PEERS: usize = 4;
const COIN: u64 = 1_000_000_000;
const FEE: u64 = 10_000;
const ROUND_TRIPS_MS: [u64; 2] = [0, 100];
const GRACE: Duration = Duration::from_secs(60);

type Decided = (Arc<CommittedBlock>, Arc<BlockDelta>);

#[tokio::main]
async fn main() {
    let mut numbers = std::env::args().filter_map(|argument| argument.parse::<u32>().ok());
    let (blocks, in_each) = (numbers.next().unwrap_or(400), numbers.next().unwrap_or(500));
    let network = network(in_each as usize);
    let chain = chain(&network, blocks, in_each as usize);
    let dirs: Vec<TempDir> = (0..PEERS).map(|_| tempfile::tempdir().unwrap()).collect();
    dirs.iter().for_each(|dir| store(&network.genesis, dir.path(), &chain));
    let payments = f64::from(blocks) * f64::from(in_each);
    if payments > 0.0 {
        println!("signatures alone, on all cores: {:.0} payments/s", payments / check(&network, chain).as_secs_f64());
    }
    for round_trip_ms in ROUND_TRIPS_MS {
        let (blocks, took) = catch_up(&network, &dirs, blocks, round_trip_ms).await;
        let blocks_per_s = f64::from(blocks) / took.as_secs_f64();
        let payments_per_s = blocks_per_s * f64::from(in_each);
        println!("{round_trip_ms} ms away: {blocks_per_s:.0} blocks/s, {payments_per_s:.0} payments/s");
    }
}

/// Returns a network in which one user has a coin for each payment of a block.
fn network(payments: usize) -> Network {
    let validators: Vec<SecretKey> = (0..VALIDATORS).map(|number| key(1, number)).collect();
    let bonds = validators.iter().map(|key| bond(key.public(), BOND_UNITS_MIN));
    let coins = std::iter::repeat_n(coin(&key(2, 0).public(), COIN), payments);
    Network::new(devnet("catching up", 1_000_000, bonds.chain(coins)), validators.clone())
}

/// Builds a chain in which each payment spends one from the previous block.
fn chain(network: &Network, blocks: u32, payments: usize) -> Vec<Decided> {
    let (user, params) = (key(2, 0), &network.genesis.params);
    let (mut state, mut ledger) = (network.state.clone(), MemoryLedger::new(network.genesis.utxos()));
    let mut coins: Vec<OutPoint> = (0..payments).map(|n| genesis_output(&network.hash, VALIDATORS + n)).collect();
    let (mut units, mut parent_commit, mut chain) = (COIN, None, Vec::new());
    for _ in 0..blocks {
        let pay = |input: &OutPoint| {
            spend([(*input, units)], [coin(&user.public(), units - FEE)], "", &[&user], &network.hash)
        };
        let transactions: Vec<Arc<Transaction>> = coins.iter().map(pay).map(Arc::new).collect();
        let parts = BlockParts { parent_commit, transactions: &transactions, seals: &[], evidence: &[] };
        let proposer = network.validators.first().unwrap().public();
        let (block, delta) = build_block(&state, params, &ledger, 0, proposer, parts).unwrap();
        assert_eq!(block.transactions.len(), payments);
        let commit = commit(network, block.header.height, &block);
        coins = delta.txids.iter().map(|txid| OutPoint { txid: *txid, index: 0 }).collect();
        units -= FEE;
        let delta = Arc::new(delta);
        ledger.push(&delta);
        state = delta.state.clone();
        parent_commit = Some(commit.clone());
        chain.push((Arc::new(CommittedBlock { block, commit }), delta));
    }
    chain
}

fn commit(network: &Network, height: Height, block: &timecoin_protocol::block::Block) -> Commit {
    let (epoch, hash) = (block.header.epoch, block.header.hash());
    let precommit = |(validator, key): (u16, &SecretKey)| CommitSignature {
        validator,
        signature: BlockVote::sign(epoch, height, Round(0), BlockPhase::Precommit, Some(hash), key, &network.hash)
            .signature,
    };
    let quorum = VALIDATORS * 2 / 3 + 1;
    Commit {
        height,
        round: Round(0),
        block: hash,
        signatures: (0..).zip(&network.validators).take(quorum).map(precommit).collect(),
    }
}

fn store(genesis: &Genesis, dir: &Path, chain: &[Decided]) {
    let mut opened = Store::open(&dir.join("data"), genesis).unwrap();
    for blocks in chain.chunks(32) {
        let records: Vec<_> = blocks.iter().map(|(block, _)| Record::Block(Arc::clone(block))).collect();
        opened.journal.append(&records).unwrap();
        blocks.iter().for_each(|(_, delta)| opened.ledger.push(delta));
        opened.ledger.publish().unwrap();
    }
    opened.ledger.checkpoint().unwrap();
}

/// Returns the time to verify all payment signatures on all cores.
fn check(network: &Network, chain: Vec<Decided>) -> Duration {
    let cores = std::thread::available_parallelism().unwrap().get();
    let begin = Instant::now();
    std::thread::scope(|scope| {
        for blocks in chain.chunks(chain.len().div_ceil(cores)) {
            scope.spawn(move || {
                for (block, _) in blocks {
                    let verified = verify_all(vec![vec![Arc::clone(block)]], &network.hash, &NoCache, &mut rand::rng());
                    assert!(verified.iter().all(Option::is_some));
                }
            });
        }
    });
    begin.elapsed()
}

/// Returns how many blocks a new node gets after the first ones, and how long that takes.
async fn catch_up(network: &Network, dirs: &[TempDir], blocks: u32, round_trip_ms: u64) -> (u32, Duration) {
    let (mut peers, mut bootstrap) = (Vec::new(), Vec::new());
    for dir in dirs {
        let line = Line::new(Duration::from_millis(round_trip_ms) / 2).await;
        let mut options = options(network, dir.path());
        options.external = vec![line.address.clone()];
        let node_key = options.node_key.public().to_peer_id();
        let node = Box::pin(Node::start(options)).await.unwrap();
        line.leads_to.send_replace(node.view.listening.load().first().and_then(socket));
        bootstrap.push(line.address.with(Protocol::P2p(node_key)));
        peers.push(node);
    }
    let dir = tempfile::tempdir().unwrap();
    let newcomer = NodeOptions { bootstrap, ..options(network, dir.path()) };
    let newcomer = Box::pin(Node::start(newcomer)).await.unwrap();
    while newcomer.view.state.load().height == Height(0) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let (first, begin) = (newcomer.view.state.load().height.0, Instant::now());
    while newcomer.view.state.load().height.0 < u64::from(blocks) {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    let took = begin.elapsed();
    assert!(newcomer.stop(GRACE).await);
    for peer in peers {
        assert!(peer.stop(GRACE).await);
    }
    (blocks - u32::try_from(first).unwrap(), took)
}

fn options(network: &Network, dir: &Path) -> NodeOptions {
    let local = NodeOptions::local(Arc::clone(&network.genesis), dir.join("data"), Keypair::generate_ed25519());
    NodeOptions { archive: true, ..local }
}

fn socket(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    match (parts.next()?, parts.next()?) {
        (Protocol::Ip4(ip), Protocol::Tcp(port)) => Some((ip, port).into()),
        _ => None,
    }
}

/// A proxy that delays a node's traffic.
struct Line {
    address: Multiaddr,
    leads_to: watch::Sender<Option<SocketAddr>>,
}

impl Line {
    async fn new(delay: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (leads_to, mut target) = watch::channel(None);
        tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let Ok(target) = target.wait_for(Option::is_some).await.map(|target| target.unwrap()) else { return };
                let Ok(far) = TcpStream::connect(target).await else { continue };
                near.set_nodelay(true).unwrap();
                far.set_nodelay(true).unwrap();
                let ((from_near, to_near), (from_far, to_far)) = (near.into_split(), far.into_split());
                carry(from_near, to_far, delay);
                carry(from_far, to_near, delay);
            }
        });
        Self { address: Multiaddr::from(std::net::Ipv4Addr::LOCALHOST).with(Protocol::Tcp(port)), leads_to }
    }
}

fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (sender, mut receiver) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let bytes: Vec<u8> = buffer.iter().take(count).copied().collect();
            if sender.send((tokio::time::Instant::now() + delay, bytes)).is_err() {
                return;
            }
        }
    });
    tokio::spawn(async move {
        while let Some((at, bytes)) = receiver.recv().await {
            tokio::time::sleep_until(at).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    });
}
