//! Tests of checkpoints (T-2) and fork detection (T-4) in whole nodes.

use crate::cluster::Cluster;
use timecoin_common::exit::Exit;
use timecoin_core::node::{NodeError, StartError};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_protocol::hash::BlockHash;
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;

/// A network's only validator runs twice, on machines that cannot reach each other.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_meets_another_history_stops_and_says_what_to_do_t_4() {
    let mut cluster = Cluster::start(1).await;
    cluster.reaches(0, Height(1)).await;
    cluster.stop(0).await;
    let twin = cluster.add_twin(0).await;
    cluster.reaches(twin, Height(1)).await;
    cluster.restart(0).await;
    let first = async {
        tokio::select! {
            reason = cluster.node(0).failed() => reason,
            reason = cluster.node(twin).failed() => reason,
        }
    };
    let reason = tokio::time::timeout(WAIT_TIMEOUT, first).await.unwrap();
    assert_eq!(reason.exit, Exit::Usage, "another start does not help");
    for part in ["there are two histories: block ", "network.checkpoints", "never the vote history"] {
        assert!(reason.text.contains(part), "{}", reason.text);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_a_chain_that_contradicts_a_checkpoint_t_2() {
    let mut cluster = Cluster::start(1).await;
    cluster.reaches(0, Height(2)).await;
    let right = Checkpoint::of(&cluster.node(0).view.state.load());
    cluster.stop(0).await;
    let wrong = Checkpoint { hash: BlockHash([1; 32]), ..right };
    let error = cluster.start_with_checkpoints(0, vec![right, wrong]).await.unwrap_err();
    assert!(
        matches!(error, NodeError::Start(StartError::OtherHistory { checkpoint, found }) if checkpoint == wrong && found == right.hash)
    );
    let text = error.to_string();
    assert!(text.contains("network.checkpoints") && text.contains("delete the data directory"), "{text}");
    let ahead = Checkpoint { height: Height(1_000_000), ..wrong };
    let node = cluster.start_with_checkpoints(0, vec![right, ahead]).await.unwrap();
    assert!(node.stop(WAIT_TIMEOUT).await);
}
