//! Measures how long a new node takes to fetch a snapshot, and how much that slows other payments.
//! A validator and two more nodes serve it, all in one process:
//! `cargo bench -p timecoin-node --bench joining -- 1000000` uses a million unspent outputs.
#![allow(missing_docs, clippy::unwrap_used, clippy::print_stdout)]

use libp2p::Multiaddr;
use libp2p::identity::Keypair;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use timecoin_node::node::{Node, NodeOptions};
use timecoin_node::store::{HistoryAt, create_history};
use timecoin_node::view::ViewEvent;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::decode;
use timecoin_protocol::engine::Status;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{Domain, hash_bytes};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};
use timecoin_protocol::validator::Epoch;
use timecoin_protocol::wire::{SnapshotPiece, SnapshotRequest};
use timecoin_testkit::{bond, coin, devnet, spend};
use tokio_util::sync::CancellationToken;

const COIN: u64 = 1_000_000;
/// Coins that the payments spend.
const COINS: usize = 20_000;
/// Outputs per payment that fills the ledger.
const FILLING_OUTPUTS: u32 = 250;
/// Input amount of each filling payment, in units.
const FILLING_COIN: u64 = 2 * FILLING_OUTPUTS as u64 * COIN;
/// Time between two payments.
const PAYMENT_INTERVAL: Duration = Duration::from_millis(20);
const GRACE: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() {
    let outputs = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(1_000_000);
    let (validator, user) = (SecretKey::from_seed(&[1; 32]), SecretKey::from_seed(&[2; 32]));
    let genesis = Arc::new(genesis(outputs, &validator, &user));
    let dirs: Vec<TempDir> = (0..4).map(|_| tempfile::tempdir().unwrap()).collect();
    let history = dirs.first().unwrap().path().join("validator.history");
    create_history(&HistoryAt { path: history, key: validator.public() }).unwrap();

    let mut peers: Vec<Node> = Vec::new();
    for (dir, key) in dirs.iter().take(3).zip([Some(validator), None, None]) {
        let entrance = peers.first().map(|node| node.addresses.clone()).unwrap_or_default();
        peers.push(start(&genesis, dir.path(), key, entrance).await);
    }
    let payer = Payer { node: peers.first().unwrap(), genesis: &genesis, key: &user };
    payer.fill(outputs).await;
    let filled = payer.node.view.state.load().epoch;
    println!("waiting for a snapshot of {outputs} unspent outputs");
    for peer in &peers {
        while peer.view.snapshots.answer(SnapshotRequest::Latest).is_none_or(|offer| epoch_of(&offer) <= filled) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    let calm = payer.pay(0, &CancellationToken::new(), 300).await;

    let entrance = peers.iter().flat_map(|node| node.addresses.clone()).collect();
    let begin = Instant::now();
    let newcomer = start(&genesis, dirs.last().unwrap().path(), None, entrance).await;
    let (started, fetched) = (begin.elapsed(), CancellationToken::new());
    let joins = async {
        newcomer.snapshot_fetched().await;
        fetched.cancel();
        begin.elapsed()
    };
    let (here, busy) = tokio::join!(joins, payer.pay(300, &fetched, COINS - 300));
    assert!(newcomer.stop(GRACE).await);
    let entrance = peers.iter().flat_map(|node| node.addresses.clone()).collect();
    let newcomer = start(&genesis, dirs.last().unwrap().path(), None, entrance).await;
    while !newcomer.view.synced.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    println!(
        "started after {started:.1?} (a ledger of genesis), the snapshot is here after {here:.1?}, level after {:.1?}",
        begin.elapsed()
    );
    println!("payments are final after {calm:.1?} without it, {busy:.1?} meanwhile (medians)");
}

fn epoch_of(offer: &[u8]) -> Epoch {
    match decode(offer, offer.len()).unwrap() {
        SnapshotPiece::Handover(handover) => handover.block.block.header.epoch,
        SnapshotPiece::Outputs(_) => Epoch(0),
    }
}

/// Returns a one-validator network whose user can fund the payments and `outputs` outputs.
fn genesis(outputs: u32, validator: &SecretKey, user: &SecretKey) -> Genesis {
    let fillings = usize::try_from(outputs / FILLING_OUTPUTS).unwrap();
    let others = std::iter::repeat_n(coin(&user.public(), FILLING_COIN), fillings);
    let coins = std::iter::repeat_n(coin(&user.public(), COIN), COINS);
    let bond = bond(validator.public(), BOND_UNITS_MIN);
    // Take snapshots as often as a slow disk can sustain.
    let mut genesis =
        devnet("joining", 10 + u64::from(outputs / 200_000), std::iter::once(bond).chain(coins).chain(others));
    genesis.params.block_interval_ms = 500;
    genesis
}

async fn start(
    genesis: &Arc<Genesis>,
    dir: &Path,
    validator_key: Option<SecretKey>,
    bootstrap: Vec<Multiaddr>,
) -> Node {
    let options = NodeOptions {
        validator_key,
        history_file: dir.join("validator.history"),
        bootstrap,
        ..NodeOptions::local(Arc::clone(genesis), dir.join("data"), Keypair::generate_ed25519())
    };
    Box::pin(Node::start(options)).await.unwrap()
}

/// Sends a stream of payments.
struct Payer<'a> {
    node: &'a Node,
    genesis: &'a Genesis,
    key: &'a SecretKey,
}

impl Payer<'_> {
    /// Creates `outputs` outputs with distinct owners.
    async fn fill(&self, outputs: u32) {
        let mut subscription = self.node.view.subscribe();
        let coins: Vec<OutPoint> = self.genesis.utxos().skip(1 + COINS).map(|(outpoint, _)| outpoint).collect();
        for (number, outpoint) in (0..outputs).step_by(usize::try_from(FILLING_OUTPUTS).unwrap()).zip(coins) {
            let output = |number: u32| {
                let owner = Owner(*hash_bytes(Domain::Txid, &number.to_le_bytes()).first_chunk().unwrap());
                Output { amount: Amount(COIN), lock: Lock::Address(owner) }
            };
            let to: Vec<Output> = (number..number + FILLING_OUTPUTS).map(output).collect();
            let payment = spend([(outpoint, FILLING_COIN)], to, "", &[self.key], &self.node.view.genesis_hash);
            self.node.view.submit(payment, false).await.unwrap();
            while self.node.view.pool.len() > 1_000 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        while !self.node.view.pool.is_empty() {
            let _ = subscription.recv().await;
        }
    }

    /// Sends up to `count` payments until stopped. Returns their median finality time.
    async fn pay(&self, first: usize, stop: &CancellationToken, count: usize) -> Duration {
        let coins: Vec<OutPoint> =
            self.genesis.utxos().skip(1 + first).take(count).map(|(outpoint, _)| outpoint).collect();
        let mut subscription = self.node.view.subscribe();
        let mut times = Vec::new();
        for outpoint in coins {
            if stop.is_cancelled() {
                break;
            }
            let to = coin(&self.key.public(), COIN - 10_000);
            let payment = spend([(outpoint, COIN)], [to], "", &[self.key], &self.node.view.genesis_hash);
            let (txid, begin) = (payment.txid(), Instant::now());
            self.node.view.submit(payment, false).await.unwrap();
            while !matches!(subscription.recv().await, Ok(ViewEvent::Status { txid: of, outcome, .. }) if of == txid && matches!(outcome.status, Status::Final(_)))
            {
            }
            times.push(begin.elapsed());
            tokio::time::sleep(PAYMENT_INTERVAL).await;
        }
        times.sort_unstable();
        times.get(times.len() / 2).copied().unwrap_or_default()
    }
}
