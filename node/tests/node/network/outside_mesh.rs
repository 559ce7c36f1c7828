//! Peers outside a mesh learn of messages by their ids (IHAVE), and request them.

use crate::network::cluster::{Node, TCP, config, join_only};
use crate::network::gossip::until_gossip_flows;
use futures::StreamExt;
use libp2p::gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, ValidationMode};
use libp2p::swarm::NetworkBehaviour;
use libp2p::{SwarmBuilder, identify, noise, tcp, yamux};
use std::collections::HashSet;
use std::ops::Range;
use timecoin_core::network::{Event, network_name};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::hash::{Domain, hash_bytes};
use timecoin_protocol::wire::Topic;

const MESSAGES: usize = 1_000;

fn message(number: usize) -> String {
    format!("message {number}")
}

/// Accepts all messages until each of `numbers` has arrived, once.
async fn receive(node: &mut Node, numbers: Range<usize>) {
    let mut missing: HashSet<Vec<u8>> = numbers.map(|number| message(number).into_bytes()).collect();
    while !missing.is_empty() {
        let gossip = |event: &Event| match event {
            Event::Gossip { id, bytes, .. } => Some((*id, bytes.clone())),
            _ => None,
        };
        let (id, bytes) = node.expect("all messages", gossip).await;
        node.report_verdict(id, Verdict::Accept).await;
        assert!(bytes.starts_with(b"probe") || missing.remove(&bytes), "a message came twice");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "in the full tier"]
async fn peers_outside_of_the_mesh_get_every_one_of_many_messages() {
    // Covers message ids (N-12).
    // With the publisher, that is more than the 12 peers of a mesh. The hub keeps 8, and advertises to 6 others.
    // Among more, it would draw lots, and one could lose in all four rounds.
    const LEAVES: usize = 13;
    // Gossip drops a message that has been queued for 3 s, so the publisher must not outrun a slow machine.
    const WINDOW: usize = 50;
    let mut hub = Node::start(config(TCP)).await;
    let publisher = join_only(TCP, &[&hub]).await;
    let mut leaves = Vec::new();
    for _ in 0..LEAVES {
        leaves.push(join_only(TCP, &[&hub]).await);
    }
    for leaf in &leaves {
        hub.expect_ready(&leaf.network).await;
    }
    until_gossip_flows(&publisher, &mut hub, Topic::Transactions).await;
    for leaf in &mut leaves {
        until_gossip_flows(&hub, leaf, Topic::Transactions).await;
    }
    for first in (0..MESSAGES).step_by(WINDOW) {
        let window = first..first + WINDOW;
        for number in window.clone() {
            publisher.publish(Topic::Transactions, &message(number)).await;
        }
        for node in std::iter::once(&mut hub).chain(&mut leaves) {
            receive(node, window.clone()).await;
        }
    }
}

/// A peer that has no mesh, and so only advertises its messages. None expires during a test.
#[derive(NetworkBehaviour)]
struct Advertiser {
    identify: identify::Behaviour,
    gossip: gossipsub::Behaviour,
}

/// Regression test: by default, gossipsub closes its stream at an IHAVE above 16 KiB (about 700 ids). The node
/// then looks connected, but hears nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_fetches_a_thousand_messages_that_are_advertised_at_once_n_11() {
    let network = network_name(&config(TCP).genesis_hash);
    let topic = IdentTopic::new(format!("{network}/{}", Topic::Transactions.name()));
    let mut settings = gossipsub::ConfigBuilder::default();
    settings.mesh_outbound_min(0).mesh_n_low(0).mesh_n(0).mesh_n_high(0).flood_publish(false);
    settings.history_length(200).history_gossip(200).forward_queue_duration(WAIT_TIMEOUT);
    settings.max_transmit_size(GOSSIP_BYTES_MAX).max_control_message_size(GOSSIP_BYTES_MAX);
    settings.validation_mode(ValidationMode::Anonymous).message_id_fn(|message| {
        let bytes = [message.topic.as_str().as_bytes(), &[0], &message.data].concat();
        MessageId::new(&hash_bytes(Domain::MessageId, &bytes)[..20])
    });
    let mut advertiser = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|keypair| Advertiser {
            identify: identify::Behaviour::new(identify::Config::new(network, keypair.public())),
            gossip: gossipsub::Behaviour::new(MessageAuthenticity::Anonymous, settings.build().unwrap()).unwrap(),
        })
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(WAIT_TIMEOUT))
        .build();
    advertiser.behaviour_mut().gossip.subscribe(&topic).unwrap();
    let mut node = Node::start(config(TCP)).await;
    // gossipsub keeps only messages that it has sent to some peer.
    let sink = Node::start(config(TCP)).await;
    let sink_id = sink.network.peer_id;
    advertiser.dial(node.address()).unwrap();
    advertiser.dial(sink.address()).unwrap();
    tokio::spawn(async move {
        while advertiser.behaviour().gossip.all_peers().filter(|(_, topics)| topics.contains(&&topic.hash())).count()
            < 2
        {
            advertiser.next().await;
        }
        advertiser.behaviour_mut().gossip.add_explicit_peer(&sink_id);
        // No heartbeat runs in between, so the next one advertises them all.
        for number in 0..MESSAGES {
            advertiser.behaviour_mut().gossip.publish(topic.clone(), message(number)).unwrap();
        }
        advertiser.for_each(|_| async {}).await;
    });
    receive(&mut node, 0..MESSAGES).await;
}
