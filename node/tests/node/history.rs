//! Validators that lose their data or vote history stop signing until it is safe again
//! (`SPEC.md` D-15, D-16).

use crate::cluster::Cluster;
use std::collections::BTreeSet;
use timecoin_harness::within;
use timecoin_protocol::engine::{Cause, Signing, Suspension};
use timecoin_protocol::validator::{Epoch, Height};

/// Blocks per epoch, which takes a few seconds.
const EPOCH_BLOCKS: u64 = 6;

fn signing(cluster: &Cluster, index: usize) -> Signing {
    cluster.node(index).view.standing.load().gauges.signing
}

async fn suspension(cluster: &Cluster, index: usize) -> Suspension {
    within("the validator to be silent", async || match signing(cluster, index) {
        Signing::Disabled(suspension) => Some(suspension),
        _ => None,
    })
    .await
}

async fn speaks(cluster: &Cluster, index: usize) -> Epoch {
    within("the validator to sign again", async || {
        (signing(cluster, index) == Signing::Enabled).then(|| cluster.node(index).view.state.load().epoch)
    })
    .await
}

/// Returns the heights from `from` on whose commit has the precommit of validator `index`.
fn signed(cluster: &Cluster, index: usize, from: Height) -> BTreeSet<Height> {
    let view = &cluster.node(0).view;
    let key = crate::cluster::validator_key(index).public();
    let own = view.state.load().validators.index_of(&key).unwrap();
    let last = view.state.load().height;
    let has_signed = |height: &Height| {
        let block = view.chain.block(*height).unwrap().unwrap();
        block.commit.signatures.iter().any(|entry| entry.validator == own)
    };
    (from.0..=last.0).map(Height).filter(has_signed).collect()
}

/// Waits for a commit from height `from` on with the precommit of validator `index`. Commits stop
/// at the first quorum, so the slowest validator may be missing from many in a row.
async fn signs(cluster: &Cluster, index: usize, from: Height) -> BTreeSet<Height> {
    within("a commit with the validator's precommit", async || {
        Some(signed(cluster, index, from)).filter(|signed| !signed.is_empty())
    })
    .await
}

/// Regression test: the network halted for good, even with the old directories back.
#[tokio::test(flavor = "multi_thread")]
async fn half_of_the_validators_lose_their_data_and_sign_again_in_the_same_epoch_d_16() {
    let mut cluster = Cluster::start_with_epochs(4, 10_000).await;
    for index in 0..4 {
        cluster.reaches(index, Height(3)).await;
    }
    for index in [2, 3] {
        cluster.stop(index).await;
        std::fs::remove_dir_all(cluster.dir(index)).unwrap();
    }
    let last = cluster.node(0).view.state.load().height;
    for index in [2, 3] {
        cluster.restart(index).await;
    }
    for index in [2, 3] {
        assert_eq!(speaks(&cluster, index).await, Epoch(0));
        signs(&cluster, index, Height(last.0 + 2)).await;
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_whose_history_is_lost_waits_for_an_epoch_that_began_afterwards_d_15_d_16() {
    let mut cluster = Cluster::start_with_epochs(4, EPOCH_BLOCKS).await;
    cluster.reaches(3, Height(2)).await;
    cluster.stop(3).await;
    let last = cluster.node(0).view.state.load().height;
    std::fs::remove_file(cluster.history_file(3)).unwrap();

    cluster.restart(3).await;
    let suspension = suspension(&cluster, 3).await;
    assert_eq!(suspension.cause, Cause::Missing);
    // A restart neither shortens nor extends the suspension.
    cluster.stop(3).await;
    cluster.restart(3).await;
    assert_eq!(self::suspension(&cluster, 3).await, suspension);
    let epoch = speaks(&cluster, 3).await;
    assert!(epoch > suspension.after_epoch);
    let signed = signs(&cluster, 3, Height(last.0 + 2)).await;
    let dated = |height: &Height| cluster.node(0).view.chain.block(*height).unwrap().unwrap().block.header.time_ms;
    assert!(signed.iter().all(|height| dated(height) > suspension.after_ms), "it did not vote before");
    cluster.stop_all().await;
}
