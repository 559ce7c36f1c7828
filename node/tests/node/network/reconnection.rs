//! A node that returns while its peer still holds the dead connection (`SPEC.md` N-38).

use crate::network::cluster::{Node, TCP, config};
use libp2p::multiaddr::Protocol;
use std::time::Duration;
use timecoin_protocol::wire::Topic;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

/// Forwards one connection to `port` until `cut`. Then it drops all bytes, as a lost line does.
async fn line(listener: TcpListener, port: u16, cut: CancellationToken) {
    let (mut near, _) = listener.accept().await.unwrap();
    let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    cut.run_until_cancelled(tokio::io::copy_bidirectional(&mut near, &mut far)).await;
    let _ = tokio::io::copy(&mut far, &mut tokio::io::sink()).await;
}

/// Regression test: after a kill or a new address, a node stayed mute until it was restarted.
#[tokio::test(flavor = "multi_thread")]
async fn gossip_heals_in_both_directions_n_38() {
    let mut peer = Node::start(config(TCP)).await;
    let Some(Protocol::Tcp(port)) = peer.address().iter().nth(1) else { panic!("not TCP") };
    let (listener, cut) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), CancellationToken::new());
    let mut settings = config(TCP);
    let entrance = Protocol::Tcp(listener.local_addr().unwrap().port());
    settings.bootstrap = vec![peer.address().replace(1, |_| Some(entrance)).unwrap()];
    tokio::spawn(line(listener, port, cut.clone()));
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
    let is_gossip = |event: &_| matches!(event, timecoin_node::network::Event::Gossip { .. }).then_some(());
    tokio::select! {
        () = repeat => {}
        () = peer.expect("gossip of the node", is_gossip) => {}
    }
}
