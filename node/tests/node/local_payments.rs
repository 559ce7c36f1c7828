//! An accepted payment that no peer has heard of outlives a restart (`SPEC.md` P-7).

use crate::cluster::{COIN, Cluster};
use std::fs;
use std::path::PathBuf;
use timecoin_harness::within;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Path, Status};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::Height;

fn file(cluster: &Cluster, index: usize) -> PathBuf {
    cluster.dir(index).join("local.payments")
}

/// Regression test: the validator kept the payment and its own vote, but sent neither again.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_validator_sends_again_what_it_voted_for() {
    // No further block comes, so the validator cannot simply propose the payment.
    let mut cluster = Cluster::start_with_pace(2, 60, 600_000).await;
    cluster.reaches(0, Height(1)).await;
    cluster.reaches(1, Height(1)).await;
    cluster.stop(1).await;
    let payment = cluster.payment(0, "");
    cluster.submit(0, payment.clone()).await;
    within("a vote", async || (cluster.node(0).view.payment_votes.total() > 0).then_some(())).await;
    cluster.stop(0).await;
    fs::remove_file(file(&cluster, 0)).unwrap(); // a crash leaves only the journal
    cluster.restart(0).await;
    cluster.restart(1).await;
    cluster.everywhere(payment.txid(), "final", |status| *status == Status::Final(Path::Votes)).await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_keeps_what_it_could_not_vote_for_yet() {
    let mut cluster = Cluster::start(2).await;
    cluster.reaches(0, Height(1)).await;
    cluster.stop_all().await;
    // Without a quorum to ask, it signs nothing (D-18).
    cluster.restart(0).await;
    let payment = cluster.payment(0, "");
    cluster.submit(0, payment.clone()).await;
    assert_eq!(cluster.node(0).view.payment_votes.total(), 0);
    cluster.stop(0).await;
    cluster.restart(0).await;
    cluster.restart(1).await;
    cluster.committed(payment.txid()).await;
    cluster.stop_all().await;
}

/// Regression test: a follower forgot the payments that it had accepted.
#[tokio::test(flavor = "multi_thread")]
async fn a_follower_keeps_its_users_payments_across_clean_stops_until_they_are_final() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    let follower = cluster.add_follower().await;
    let parent = cluster.payment(0, "");
    let child = cluster.child(&parent);
    cluster.submit(follower, parent).await;
    cluster.submit(follower, child.clone()).await;
    for _ in 0..2 {
        cluster.stop(follower).await;
        cluster.restart(follower).await;
    }
    cluster.restart(0).await;
    cluster.committed(child.txid()).await;
    cluster.stop_all().await;
    assert!(!file(&cluster, follower).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_foreign_file_costs_only_its_own_payments() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    let follower = cluster.add_follower().await;
    cluster.stop(follower).await;
    let (good, other) = (cluster.payment(0, ""), cluster.payment(1, ""));
    let foreign = Transaction::sign(other.body.clone(), &[&cluster.user], &GenesisHash([9; 32]));
    let overdrawn = cluster.pay(other.body.inputs[0].outpoint, 2 * COIN, "");
    let entry =
        |payment: &Transaction| [(payment.encoded_len() as u32).to_le_bytes().to_vec(), encode(payment)].concat();
    let contents = [
        (Vec::new(), 0),
        (vec![0; 4_096], 0),
        (b"this is no file of a node".to_vec(), 0),
        ([entry(&good), entry(&other)[..50].to_vec()].concat(), 1),
        ([&foreign, &overdrawn, &good, &good].map(entry).concat(), 1),
    ];
    let path = file(&cluster, follower);
    let mut restored = async || {
        cluster.restart(follower).await;
        // Regression test: a node served clients before they could see its restored payments.
        let txids = Vec::from_iter(cluster.node(follower).view.payments().pool().map(|entry| entry.admitted.txid));
        cluster.stop(follower).await;
        txids
    };
    for (content, kept) in contents {
        fs::write(&path, content).unwrap();
        assert_eq!(restored().await, [good.txid()][..kept]);
    }
    fs::remove_file(&path).unwrap();
    fs::create_dir(&path).unwrap();
    assert_eq!(restored().await, []);
}
