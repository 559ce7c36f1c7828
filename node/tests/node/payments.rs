//! Four validators in one process finalize and commit the same payments.

use crate::cluster::{Cluster, outcome};
use timecoin_harness::within;
use timecoin_protocol::engine::{RejectReason, Status};

#[tokio::test(flavor = "multi_thread")]
async fn payments_become_final_on_all_nodes_and_are_committed_in_the_same_block() {
    let mut cluster = Cluster::start(4).await;
    let mut txids = Vec::new();
    for coin in 0..8 {
        let payment = cluster.payment(coin, "pay");
        txids.push(payment.txid());
        cluster.submit(coin % 4, payment).await;
    }
    for txid in &txids {
        cluster.everywhere(*txid, "final", |status| matches!(status, Status::Final(_) | Status::Committed(_))).await;
    }
    for txid in txids {
        cluster.committed(txid).await;
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_a_double_spend_at_two_nodes_one_at_most_becomes_final_and_the_same_everywhere() {
    let mut cluster = Cluster::start(4).await;
    cluster.connected().await;
    let pair = [cluster.payment(0, "to you"), cluster.payment(0, "to me")];
    let txids = [pair[0].txid(), pair[1].txid()];
    let [left, right] = pair;
    let (first, second) = (cluster.node(0).view.clone(), cluster.node(1).view.clone());
    let both = async { tokio::join!(first.submit(left, false), second.submit(right, false)) };
    let (left, right) = tokio::time::timeout(timecoin_harness::WAIT_TIMEOUT, both).await.expect("both nodes answer");
    drop((first, second));
    assert!(left.is_ok() || right.is_ok(), "{left:?} {right:?}");
    let winner = within("one of them to be committed", async || {
        let mut committed = Vec::new();
        for txid in txids {
            let outcome = outcome(cluster.node(0), txid).await;
            if outcome.is_some_and(|outcome| matches!(outcome.status, Status::Committed(_))) {
                committed.push(txid);
            }
        }
        assert!(committed.len() < 2, "both are in blocks");
        committed.pop()
    })
    .await;
    cluster.committed(winner).await;
    let loser = txids.into_iter().find(|txid| *txid != winner).unwrap();
    for index in cluster.running() {
        let outcome = outcome(cluster.node(index), loser).await;
        let status = outcome.map(|outcome| outcome.status);
        assert!(
            matches!(&status, None | Some(Status::Rejected(RejectReason::Conflict(_)))),
            "node {index} says of the loser: {status:?}"
        );
    }
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn votes_that_arrive_after_their_quorum_are_still_counted() {
    let mut cluster = Cluster::start_with_pace(4, 60, 600_000).await;
    cluster.connected().await;
    for index in cluster.running() {
        cluster.reaches(index, timecoin_protocol::validator::Height(1)).await;
    }
    let mut txids = Vec::new();
    for coin in 0..8 {
        let payment = cluster.payment(coin, "pay");
        txids.push(payment.txid());
        cluster.submit(coin % 4, payment).await;
        cluster.everywhere(txids[coin], "final", |status| matches!(status, Status::Final(_))).await;
    }
    // All others joined through node 0, so it hears each of their votes.
    within("node 0 to count every vote", async || {
        let mut counted = 0;
        for txid in &txids {
            let support = cluster.node(0).view.support(*txid).await?;
            counted += (support.prepared.len() + support.committed.len()) as u64;
        }
        let cast: u64 = (0..4).map(|index| cluster.node(index).view.payment_votes.total()).sum();
        (counted == cast).then_some(())
    })
    .await;
    cluster.stop_all().await;
}
