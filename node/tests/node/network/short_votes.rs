//! Short vote bundles between real swarms (N-37).

use crate::network::cluster::{Node, TCP, join_only, pair};
use libp2p::PeerId;
use std::sync::Arc;
use timecoin_core::network::{Command, Event};
use timecoin_protocol::codec::encode;
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::validator::Epoch;
use timecoin_protocol::wire::{Topic, Vote, VoteBundle};

/// Size of the txids in each bundle of these tests.
const TXID_BYTES: u64 = 256 * 32;

/// Makes `others` validators for `node`, in a set that is large enough for short ids.
fn knows(node: &Node, others: &[&Node]) {
    let absent = (0..20).map(|_| PeerId::random());
    node.validators.store(Arc::new(others.iter().map(|other| other.network.peer_id).chain(absent).collect()));
}

fn bytes_received(node: &Node) -> u64 {
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &node.metrics).unwrap();
    let inbound = text.lines().filter(|line| line.contains("Inbound"));
    inbound.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
}

/// Publishes votes for the same txids, waits until `to` has the exact bundle, and returns the bytes
/// that it received meanwhile.
async fn send(from: &Node, to: &mut Node, epoch: u64) -> u64 {
    let votes = (0..=255).map(|byte| (Phase::Commit, Txid([byte; 32]))).collect();
    let batch = VoteBatch::sign(Epoch(epoch), votes, &timecoin_testkit::key(1, 0), &GenesisHash([7; 32]));
    let (bundle, before) = (encode(&VoteBundle { votes: vec![Vote::Finality(Arc::new(batch))] }), bytes_received(to));
    from.tell(Command::Publish(Topic::Votes, bundle.clone())).await;
    to.expect("votes", |event| matches!(event, Event::Votes { bytes, .. } if *bytes == bundle).then_some(())).await;
    bytes_received(to) - before
}

#[tokio::test]
async fn validators_get_short_bundles_and_other_peers_full_ones() {
    let (mut sender, mut validator) = pair(TCP).await;
    let mut follower = join_only(TCP, &[&sender]).await;
    sender.expect_ready(&follower.network).await;
    knows(&sender, &[&validator]);
    knows(&validator, &[&sender]);
    knows(&follower, &[&sender]);
    assert!(send(&sender, &mut validator, 0).await > TXID_BYTES);
    assert!(send(&sender, &mut validator, 1).await < TXID_BYTES / 2);
    send(&sender, &mut follower, 2).await;
    assert!(send(&sender, &mut follower, 3).await > TXID_BYTES);
}

#[tokio::test]
async fn a_validator_that_missed_the_txids_requests_the_bundle_and_learns_them() {
    let (mut sender, mut first) = pair(TCP).await;
    knows(&sender, &[]);
    send(&sender, &mut first, 0).await;
    let mut late = join_only(TCP, &[&sender]).await;
    sender.expect_ready(&late.network).await;
    late.expect_ready(&sender.network).await;
    knows(&sender, &[&late]);
    knows(&late, &[&sender]);
    assert!(send(&sender, &mut late, 1).await > TXID_BYTES + 256 * 6, "both forms arrive");
    assert!(send(&sender, &mut late, 2).await < TXID_BYTES / 2);
}

#[tokio::test]
async fn a_node_that_does_not_know_the_sender_as_a_validator_loses_no_votes() {
    let (sender, mut behind) = pair(TCP).await;
    knows(&sender, &[&behind]);
    for epoch in 0..10 {
        assert!(send(&sender, &mut behind, epoch).await > TXID_BYTES);
    }
}
