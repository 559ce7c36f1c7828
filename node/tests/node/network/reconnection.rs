//! A node that returns while its peer still holds the dead connection (`SPEC.md` N-38).

use crate::network::cluster::{Node, TCP, config};
use libp2p::multiaddr::Protocol;
use std::time::Duration;
use timecoin_harness::{Fate, link};
use timecoin_protocol::wire::Topic;
use tokio_util::sync::CancellationToken;

/// Regression test: after a kill or a new address, a node stayed mute until it was restarted.
#[tokio::test(flavor = "multi_thread")]
async fn gossip_heals_in_both_directions_n_38() {
    let mut peer = Node::start(config(TCP)).await;
    let Some(Protocol::Tcp(port)) = peer.address().iter().nth(1) else { panic!("not TCP") };
    let cut = CancellationToken::new();
    let seen = cut.clone();
    let fate = move || if seen.is_cancelled() { Fate::Lost } else { Fate::Delayed(Duration::ZERO) };
    let entrance = Protocol::Tcp(link(([127, 0, 0, 1], port).into(), move |_| fate()).port());
    let mut settings = config(TCP);
    settings.bootstrap = vec![peer.address().replace(1, |_| Some(entrance)).unwrap()];
    let first = Node::start(settings.clone()).await;
    peer.expect_ready(&first.network).await;
    cut.cancel();
    first.stop().await;

    settings.bootstrap = vec![peer.address()];
    let mut second = Node::start(settings).await;
    peer.expect_gone(&second.network).await;
    peer.expect_ready(&second.network).await;
    peer.publish(Topic::Blocks, "to the node").await;
    second.expect_gossip("to the node").await;
    // The peer's subscriptions may still be on their way.
    let repeat = async {
        for attempt in 0.. {
            second.publish(Topic::Blocks, &format!("from the node {attempt}")).await;
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let is_gossip = |event: &_| matches!(event, timecoin_core::network::Event::Gossip { .. }).then_some(());
    tokio::select! {
        () = repeat => {}
        () = peer.expect("gossip of the node", is_gossip) => {}
    }
}
