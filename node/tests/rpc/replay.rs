//! Rates count new blocks, and not the history that a node replays. The blocks are dated 1970 unless
//! a test says otherwise, so the node's date is far off.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, genesis};
use prometheus_client::registry::Registry;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timecoin_core::metrics::{self, Databases};
use timecoin_core::network::Counters;
use timecoin_core::view::{Outcome, ViewEvent};
use timecoin_harness::http::get;
use timecoin_protocol::engine::{Fallback, Path, Status};

const COUNTERS: [&str; 5] = [
    "timecoin_transactions_final_total{path=\"block\"}",
    "timecoin_transactions_final_by_block_total{reason=\"unseen\"}",
    "timecoin_transactions_committed_total",
    "timecoin_block_interval_seconds_sum",
    "timecoin_own_proposals_total{result=\"made\"}",
];

async fn serve(node: &Node) -> SocketAddr {
    let mut registry = Registry::default();
    let databases = Databases { files: Vec::new(), syncs: node.syncs() };
    metrics::register(&mut registry, &node.view, Counters::default(), databases);
    metrics::serve("127.0.0.1:0".parse().unwrap(), registry, Arc::clone(&node.view), node.stop.clone()).await.unwrap()
}

/// Commits a block one second after the last, with a payment that the node has not seen before.
/// Returns the counters.
async fn commit(node: &mut Node, address: SocketAddr, coin: u32) -> [u64; 5] {
    let paid = node.payment(2, &[node.coin(coin)], &[(3, COIN_UNITS - FEE_UNITS)]);
    node.commit(std::slice::from_ref(&paid));
    let outcome = Outcome::new(Status::Final(Path::Block(Fallback::Unseen)));
    node.view.publish(ViewEvent::Status { txid: paid.txid(), outcome, text: std::sync::OnceLock::new() });
    let shown = get(address, "/metrics").await.body;
    let value = |name| shown.lines().find_map(|line| line.strip_prefix(name)?.trim().parse::<f64>().ok());
    COUNTERS.map(|name| value(name).unwrap() as u64)
}

/// Regression test: a joining archive node showed 38 payments a second at a steady 10.
#[tokio::test]
async fn history_counts_for_nothing_and_new_blocks_count_despite_a_wrong_date() {
    let mut node = Node::new();
    let address = serve(&node).await;
    node.view.amend(|standing| standing.is_caught_up = false);
    assert_eq!(commit(&mut node, address, 0).await, [0; 5], "before any peer has named its height");
    node.view.amend(|standing| standing.is_caught_up = true);
    node.view.amend(|standing| standing.peers_height.0 = 2);
    assert_eq!(commit(&mut node, address, 1).await, [0; 5], "the last block of the history");
    assert_eq!(commit(&mut node, address, 2).await, [1; 5]);

    node.view.amend(|standing| standing.peers_height.0 = 9);
    assert_eq!(commit(&mut node, address, 3).await, [1, 1, 1, 1, 2], "a later absence concerns the validator");
}

#[tokio::test]
async fn peers_that_claim_to_be_ahead_do_not_hide_a_block_with_the_date_of_the_validators() {
    let mut node = Node::new();
    let address = serve(&node).await;
    node.commit(&[]);
    get(address, "/metrics").await;
    node.view.amend(|standing| standing.peers_height.0 = u64::MAX);
    // The next block lies 4 s ahead of the corrected date, so this test may take 9 s.
    let ahead_ms = timecoin_core::clock::date().millis() + 3_000 - node.view.state.load().time_ms;
    node.view.clock_ahead_ms.store(ahead_ms.cast_signed(), Ordering::Relaxed);
    assert_eq!(commit(&mut node, address, 0).await, [1, 1, 1, 1, 2]);
}

/// Regression test: a node fetched all blocks before any peer had named its height, and counted them.
#[tokio::test]
async fn history_that_arrives_before_the_height_of_the_peers_does_not_count() {
    let mut genesis = genesis();
    genesis.time_ms = timecoin_core::clock::date().millis() - 20_000;
    let mut node = Node::of(genesis);
    let address = serve(&node).await;
    node.commit(&[node.payment(2, &[node.coin(0)], &[(3, COIN_UNITS - FEE_UNITS)])]);
    while !node.view.has_new_block(timecoin_core::clock::date().millis() + 2_000) {
        node.commit(&[]);
    }
    let shown = get(address, "/metrics").await.body;
    assert!(shown.contains("timecoin_transactions_committed_total 0\n"), "{shown}");
}
