//! A payment that one node dropped can still become final; the loser of a conflict cannot.

use crate::cluster::{COIN, Cluster};
use crate::explain::server_of;
use serde_json::json;
use timecoin_client::Client;
use timecoin_harness::within;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Refusal, Status};
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{coin, spend};
use tokio_util::sync::CancellationToken;

/// Returns a spend of the user's coin `number` that pays `fee`.
fn paying(cluster: &Cluster, number: usize, fee: u64) -> Transaction {
    let input = cluster.payment(number, "").body.inputs[0].outpoint;
    spend([(input, COIN)], [coin(&cluster.user.public(), COIN - fee)], "", &[&cluster.user], &cluster.genesis.hash())
}

async fn submit(client: &Client, payment: &Transaction) {
    client.call("sendrawtransaction", json!([hex::encode(encode(payment))])).await.unwrap();
}

/// Follows both remedies of the hint: sending it again, and replacing it.
#[tokio::test(flavor = "multi_thread")]
async fn an_evicted_payment_has_not_failed_and_can_be_sent_again_or_replaced_p_5() {
    let mut cluster = Cluster::start(1).await;
    cluster.stop(0).await;
    cluster.tuning.pool_transactions_max = 1;
    let follower = cluster.add_follower().await;
    let stop = CancellationToken::new();
    let server = server_of(cluster.node(follower), &stop).await;
    let client = Client::new(&format!("http://{}", server.address), None).unwrap();
    let [resent, replaced, dear] = [0, 1, 2].map(|number| paying(&cluster, number, 2_000 << number));
    for payment in [&resent, &replaced, &dear] {
        submit(&client, payment).await;
    }
    for txid in [resent.txid(), replaced.txid()] {
        let told = client.call("waittransactionfinality", json!([txid])).await.unwrap();
        assert_eq!((&told["reason"], &told["never_final"]), (&json!("evicted"), &json!(false)));
    }
    cluster.restart(0).await;
    cluster.committed(dear.txid()).await;
    for payment in [resent, paying(&cluster, 1, 16_000)] {
        submit(&client, &payment).await;
        assert_eq!(client.call("waittransactionfinality", json!([payment.txid()])).await.unwrap()["final"], true);
    }
    let refused = cluster.node(follower).view.submit(replaced, false).await;
    assert!(matches!(refused, Err(timecoin_core::view::SubmitError::Refused(Refusal::SpentByFinal { .. }))));
    stop.cancel();
    server.ended().await;
    cluster.stop_all().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_loser_of_a_conflict_and_its_descendants_can_never_be_final() {
    let mut cluster = Cluster::start(1).await;
    let winner = cluster.payment(0, "winner");
    cluster.submit(0, winner.clone()).await;
    cluster.committed(winner.txid()).await;
    cluster.stop(0).await;
    let follower = cluster.add_follower().await;
    let loser = cluster.payment(0, "loser");
    let child = cluster.child(&loser);
    let family = [loser, child.clone(), cluster.child(&child)];
    for payment in &family {
        cluster.submit(follower, payment.clone()).await;
    }
    let stop = CancellationToken::new();
    let server = server_of(cluster.node(follower), &stop).await;
    let client = Client::new(&format!("http://{}", server.address), None).unwrap();
    cluster.restart(0).await;
    for txid in family.iter().map(Transaction::txid) {
        let is_rejected =
            || matches!(cluster.node(follower).view.outcome(&txid)?.status, Status::Rejected(_)).then_some(());
        within("a rejection", async || is_rejected()).await;
        assert_eq!(client.call("waittransactionfinality", json!([txid])).await.unwrap()["never_final"], true);
    }
    stop.cancel();
    server.ended().await;
    cluster.stop_all().await;
}
