//! Nodes that join with a snapshot from their peers (`SPEC.md` D-21).

use crate::cluster::Cluster;
use crate::support::{Fixture, fixture, fixture_of};
use libp2p::PeerId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use timecoin_core::clock::Clock;
use timecoin_core::driver::tags::request;
use timecoin_core::masternodes::Directory;
use timecoin_core::network::Command;
use timecoin_core::store::{KeptSnapshots, Store};
use timecoin_core::sync::SnapshotRequests;
use timecoin_core::sync::fetch::{BLOCKLESS_MAX, Fetcher};
use timecoin_harness::within;
use timecoin_protocol::bounds::REQUEST_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::engine::Signing;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{RequestKind, SnapshotPiece, SnapshotRequest};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Returns a network with short epochs whose nodes have made a snapshot.
async fn cluster() -> Cluster {
    let cluster = Cluster::start_with_epochs(4, 2).await;
    for coin in 0..20 {
        let payment = cluster.payment(coin, "before the snapshot");
        cluster.submit(0, payment).await;
    }
    for index in 0..4 {
        let snapshots = &cluster.node(index).view.snapshots;
        within("a snapshot", async || snapshots.answer(SnapshotRequest::Latest)).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_node_goes_on_from_a_snapshot_of_its_peers_d_21() {
    let mut cluster = cluster().await;
    let follower = cluster.add_follower().await;
    let fetched = tokio::time::timeout(timecoin_harness::WAIT_TIMEOUT, cluster.node(follower).snapshot_fetched());
    fetched.await.expect("a snapshot is fetched");
    cluster.stop(follower).await;
    cluster.restart(follower).await;
    assert!(cluster.node(follower).view.state.load().height.0 >= KeptSnapshots::distance(&cluster.genesis));
    let chain = &cluster.node(follower).view.chain;
    assert!(
        chain.block(Height(chain.first_block().0 - 1)).unwrap().is_none(),
        "it lacks the block before the snapshot"
    );
    assert!(chain.first_block().0 >= KeptSnapshots::distance(&cluster.genesis));

    let payment = cluster.payment(30, "after the snapshot");
    let txid = payment.txid();
    cluster.submit(follower, payment).await;
    cluster.committed(txid).await;
    // The new node makes snapshots too, and others can join through it.
    let snapshots = &cluster.node(follower).view.snapshots;
    within("a snapshot of its own", async || snapshots.answer(SnapshotRequest::Latest)).await;
    cluster.stop_all().await;
}

/// Regression test: a snapshot made the blocks newer than the vote history, which disabled signing.
/// With a third of the weight affected, no epoch could have ended.
#[tokio::test(flavor = "multi_thread")]
async fn a_validator_that_was_off_goes_on_from_a_snapshot_and_votes_d_21() {
    let mut cluster = Cluster::start_with_epochs(4, 2).await;
    let payment = cluster.payment(0, "it votes for this one");
    let txid = payment.txid();
    cluster.submit(3, payment).await;
    cluster.committed(txid).await;
    let height = cluster.node(3).view.state.load().height;
    cluster.stop(3).await;
    // Add one block, since the node may have received another before it stopped.
    cluster.reaches(0, Height(height.0 + KeptSnapshots::distance(&cluster.genesis) + 1)).await;

    // With stored blocks it would first wait a minute for more.
    std::fs::remove_dir_all(cluster.dir(3)).unwrap();
    cluster.restart(3).await;
    let fetched = tokio::time::timeout(timecoin_harness::WAIT_TIMEOUT, cluster.node(3).snapshot_fetched());
    fetched.await.expect("a snapshot is fetched");
    cluster.stop(3).await;
    cluster.restart(3).await;
    let view = &cluster.node(3).view;
    within("it votes", async || match view.standing.load().gauges.signing {
        Signing::Enabled => Some(()),
        Signing::Disabled(_) => panic!("its history has every vote"),
        _ => None,
    })
    .await;
    cluster.stop_all().await;
}

/// Regression test: a node kept requesting a block that all its peers had pruned.
#[tokio::test]
async fn a_node_that_gets_no_blocks_asks_for_a_snapshot_whatever_blocks_it_has_d_21() {
    let Fixture { view, _dir, .. } = fixture();
    let height = Height(KeptSnapshots::distance(&view.genesis));
    view.state.store(Arc::new(ChainState { height, ..ChainState::clone(&view.state.load()) }));
    let blockless_max = Duration::from_secs(2);
    let (fetcher, mut sent) = far_behind(&view, blockless_max);
    let begin = Instant::now();
    let stop = CancellationToken::new();
    let running = tokio::spawn(Arc::new(fetcher).run(stop.clone()));
    let Some(Command::Request { kind: RequestKind::Snapshot, .. }) = sent.recv().await else { panic!("no request") };
    assert!(begin.elapsed() >= blockless_max, "a block may still come");
    assert!(!view.prefers_snapshot.load(Ordering::Relaxed), "it goes on asking for blocks");
    stop.cancel();
    running.await.unwrap();
}

/// Returns the fetcher of a node whose one peer claims the greatest height, and its commands.
pub fn far_behind(
    view: &Arc<timecoin_core::view::View>,
    blockless_max: Duration,
) -> (Fetcher, mpsc::Receiver<Command>) {
    view.amend(|standing| standing.peers_height.0 = u64::MAX);
    let (commands, sent) = mpsc::channel(64);
    let directory = Arc::new(Directory::new(Arc::clone(view)));
    directory.peer_ready(PeerId::random());
    let fetcher = Fetcher {
        directory,
        requests: Arc::new(SnapshotRequests::new(commands.clone())),
        commands,
        checkpoints: Vec::new(),
        clock: Clock::start(),
        blockless_max,
        fetched: CancellationToken::new(),
    };
    (fetcher, sent)
}

/// Peers that claimed a long chain and never sent its snapshot kept a new node idle for a minute.
#[tokio::test]
async fn an_unproven_height_does_not_keep_a_new_node_from_asking_for_blocks_d_21() {
    let Fixture { view, _dir, .. } = fixture();
    let (fetcher, mut sent) = far_behind(&view, BLOCKLESS_MAX);
    tokio::spawn(Arc::new(fetcher).run(CancellationToken::new()));
    assert!(matches!(sent.recv().await, Some(Command::Request { kind: RequestKind::Snapshot, .. })));
    assert!(view.prefers_snapshot.load(Ordering::Relaxed));
    within("requests for blocks", async || (!view.prefers_snapshot.load(Ordering::Relaxed)).then_some(())).await;
}

/// A node kept asking for a snapshot that its peers had deleted, for a minute at each attempt.
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_that_peers_have_replaced_is_abandoned_at_once_d_21() {
    let mut cluster = cluster().await;
    let served = Arc::clone(&cluster.node(0).view);
    let newcomer = fixture_of(Arc::clone(&cluster.genesis));
    let (fetcher, mut sent) = far_behind(&newcomer.view, BLOCKLESS_MAX);
    let (requests, fetched) = (Arc::clone(&fetcher.requests), fetcher.fetched.clone());
    tokio::spawn(Arc::new(fetcher).run(CancellationToken::new()));
    let mut refusals = 0;
    while let Some(Some(Command::Request { id, body, .. })) = fetched.run_until_cancelled(sent.recv()).await {
        let asked: SnapshotRequest = decode(&body, REQUEST_BYTES_MAX).unwrap();
        if refusals == 0 && !matches!(asked, SnapshotRequest::Latest) {
            within("its deletion", async || served.snapshots.answer(asked).is_none().then_some(())).await;
        }
        match served.snapshots.answer(asked) {
            Some(answer) => requests.answered(request(id).0, answer),
            None => {
                refusals += 1;
                assert!(refusals < 5, "it keeps asking for a deleted snapshot");
                requests.failed(request(id).0);
            }
        }
    }
    assert!(fetched.is_cancelled() && refusals > 0);
    drop(served);
    cluster.stop_all().await;
}

/// The behaviour of a serving peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conduct {
    Honest,
    /// Inflates every output slightly.
    Lying,
    Silent,
}

#[tokio::test(flavor = "multi_thread")]
async fn peers_that_lie_or_are_silent_cost_only_their_own_share_d_21() {
    let mut cluster = cluster().await;
    let newcomer = fixture_of(Arc::clone(&cluster.genesis));
    let (commands, mut sent) = mpsc::channel(64);
    let requests = Arc::new(SnapshotRequests::new(commands.clone()));
    let directory = Arc::new(Directory::new(Arc::clone(&newcomer.view)));
    let conducts = [Conduct::Honest, Conduct::Lying, Conduct::Silent].map(|conduct| (PeerId::random(), conduct));
    conducts.iter().for_each(|(peer, _)| directory.peer_ready(*peer));
    newcomer.view.amend(|standing| standing.peers_height.0 = u64::MAX);

    let fetched = CancellationToken::new();
    let fetcher = Fetcher {
        directory,
        requests: Arc::clone(&requests),
        commands,
        checkpoints: Vec::new(),
        clock: Clock::start(),
        blockless_max: BLOCKLESS_MAX,
        fetched: fetched.clone(),
    };
    let running = tokio::spawn(Arc::new(fetcher).run(CancellationToken::new()));
    let (mut penalized, mut lies) = (Vec::new(), 0);
    // Otherwise the honest peer could complete the snapshot while the lie is still being checked.
    let mut held_back = Vec::new();
    while let Some(Some(command)) = fetched.run_until_cancelled(sent.recv()).await {
        match command {
            Command::Request { id, peer, body, .. } => {
                let (_, conduct) = conducts.iter().find(|(each, _)| *each == peer).unwrap();
                let asked: SnapshotRequest = decode(&body, REQUEST_BYTES_MAX).unwrap();
                let mut answer = cluster.node(0).view.snapshots.answer(asked).unwrap();
                match (decode(&answer, answer.len()).unwrap(), conduct) {
                    // The network layer times out an unanswered request.
                    (SnapshotPiece::Handover(_), Conduct::Silent) => requests.failed(request(id).0),
                    (_, Conduct::Silent) => {}
                    (SnapshotPiece::Outputs(mut outputs), Conduct::Lying) if !outputs.is_empty() => {
                        outputs.iter_mut().for_each(|(_, utxo)| utxo.output.amount.0 += 1);
                        lies += 1;
                        answer = encode(&SnapshotPiece::Outputs(outputs));
                        requests.answered(request(id).0, answer);
                    }
                    (SnapshotPiece::Outputs(_), Conduct::Honest) if penalized.is_empty() => {
                        held_back.push((id, answer))
                    }
                    _ => requests.answered(request(id).0, answer),
                }
            }
            Command::Penalize(peer, _) => {
                penalized.push(peer);
                held_back.drain(..).for_each(|(id, answer)| requests.answered(request(id).0, answer));
            }
            other => panic!("{other:?}"),
        }
    }
    running.await.unwrap();
    assert_eq!((penalized, lies), (vec![conducts[1].0], 1), "it is not asked again after its first lie");

    let Fixture { view, _dir: dir, .. } = newcomer;
    drop(view); // it holds the directory lock
    let genesis = Arc::clone(&cluster.genesis);
    let opened = Store::open(dir.path(), &genesis).unwrap();
    let block = cluster.node(0).view.chain.block(opened.state.height).unwrap().unwrap();
    assert_eq!(opened.state.utxo_set.commitment(), block.block.header.utxo_set);
    assert!(opened.state.height.0 >= KeptSnapshots::distance(&genesis));
    cluster.stop_all().await;
}
