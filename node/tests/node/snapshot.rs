//! Nodes that begin with a snapshot (`SPEC.md` D-20).

use crate::cluster::Cluster;
use std::path::Path;
use timecoin_core::store::{SnapshotError, SnapshotSummary, Trust, export_snapshot, import_snapshot};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::snapshot::HandoverError;
use timecoin_protocol::validator::Height;

/// Takes a snapshot of node 3 after some payments, and leaves the node running.
async fn snapshot(cluster: &mut Cluster, file: &Path) -> SnapshotSummary {
    for coin in 0..3 {
        let payment = cluster.payment(coin, "before the snapshot");
        let txid = payment.txid();
        cluster.submit(0, payment).await;
        cluster.committed(txid).await;
    }
    loop {
        cluster.stop(3).await;
        let summary = export_snapshot(cluster.dir(3), &cluster.genesis, file);
        cluster.restart(3).await;
        match summary {
            Ok(summary) => return summary,
            // Try again, since the next block does not close an epoch.
            Err(SnapshotError::Forged(HandoverError::Closing)) => {
                let next = cluster.node(3).view.state.load().height.next();
                cluster.reaches(3, next).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_goes_on_from_a_snapshot_and_agrees_with_the_others_d_20() {
    let mut cluster = Cluster::start(4).await;
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("chain.snapshot");
    let summary = snapshot(&mut cluster, &file).await;
    let genesis = std::sync::Arc::clone(&cluster.genesis);

    let nobody = Trust { block: None, checkpoints: &[], known: None, now_ms: u64::MAX };
    let other = Genesis { name: "another network".to_owned(), ..Genesis::clone(&genesis) };
    let unknown = import_snapshot(&home.path().join("a"), &other, &file, nobody).unwrap_err();
    assert!(unknown.to_string().contains(&format!("--block {}", summary.block.hash)), "{unknown}");
    for trust in
        [Trust { block: Some(summary.block.hash), ..nobody }, Trust { checkpoints: &[summary.block], ..nobody }]
    {
        // A snapshot of another network is refused, even if its block is trusted.
        let error = import_snapshot(&home.path().join("a"), &other, &file, trust).unwrap_err();
        assert!(matches!(error, SnapshotError::Path(_)), "{error}");
    }
    let follower = cluster
        .add_follower_in(|dir| {
            let imported = import_snapshot(dir, &genesis, &file, nobody).unwrap();
            assert_eq!(imported, summary, "the first validators vouch for it");
            let again = import_snapshot(dir, &genesis, &file, nobody).unwrap_err();
            assert!(matches!(again, SnapshotError::NotNew(_)), "{again}");
        })
        .await;
    for round in 0..2 {
        let payment = cluster.payment(10 + round, "after the snapshot");
        let txid = payment.txid();
        cluster.submit(follower, payment).await;
        let height = cluster.committed(txid).await;
        assert!(height > summary.block.height);
        assert!(cluster.node(follower).view.chain.block(Height(1)).unwrap().is_none(), "it has no older blocks");
        cluster.stop(follower).await;
        cluster.restart(follower).await;
        cluster.reaches(follower, height).await;
    }
    // Without the early blocks, a lost ledger can be restored only from the network.
    cluster.stop(follower).await;
    std::fs::remove_file(cluster.dir(follower).join("ledger.redb")).unwrap();
    cluster.restart(follower).await;
    cluster.reaches(follower, summary.block.height).await;
    assert!(cluster.node(follower).view.chain.block(Height(1)).unwrap().is_some(), "it has fetched all blocks");

    // A running node can export a snapshot too.
    let view = std::sync::Arc::clone(&cluster.node(0).view);
    let written = tokio::task::spawn_blocking(move || view.snapshots.export()).await.unwrap();
    if let Ok((file, _)) = &written {
        let dir = home.path().join("b");
        import_snapshot(&dir, &genesis, file, nobody).unwrap();
    } else {
        assert!(matches!(written, Err(SnapshotError::Forged(HandoverError::Closing))), "{written:?}");
        assert!(written.unwrap_err().to_string().starts_with("no snapshot is possible: the block closes"));
    }
    cluster.stop_all().await;
}

/// Snapshots come from untrusted sources and may be modified in transit.
#[tokio::test(flavor = "multi_thread")]
async fn no_changed_bit_of_a_snapshot_is_taken_d_20() {
    let mut cluster = Cluster::start(4).await;
    let home = tempfile::tempdir().unwrap();
    let file = home.path().join("chain.snapshot");
    let block = snapshot(&mut cluster, &file).await.block;
    cluster.stop_all().await;
    let whole = std::fs::read(&file).unwrap();
    let trust = Trust { block: Some(block.hash), checkpoints: &[], known: None, now_ms: u64::MAX };
    let import = |bytes: &[u8], genesis: &Genesis| {
        let (dir, changed) = (home.path().join("node"), home.path().join("changed"));
        std::fs::write(&changed, bytes).unwrap();
        let result = import_snapshot(&dir, genesis, &changed, trust);
        assert!(result.is_ok() || !dir.join("ledger.redb").exists(), "nothing is left of it");
        result
    };
    for at in (0..whole.len()).step_by(whole.len() / 150) {
        let mut changed = whole.clone();
        changed[at] ^= 1 << (at % 8);
        assert!(import(&changed, &cluster.genesis).is_err(), "byte {at} of {}", whole.len());
    }
    assert!(import(&whole[..whole.len() - 5], &cluster.genesis).is_err(), "the end is missing");
    import(&whole, &cluster.genesis).unwrap();
}
