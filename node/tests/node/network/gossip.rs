//! Gossip among several nodes.

use crate::network::cluster::{Node, TCP, config, join, join_only, pair};
use std::sync::Arc;
use std::time::Duration;
use timecoin_core::bounds::RELAY_TAKERS_MAX;
use timecoin_core::network::{Command, Event, GossipId};
use timecoin_harness::within;
use timecoin_protocol::block::{Closing, CompactBlock, Header, Proposal};
use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::Verdict;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Hash, MerkleRoot, Txid};
use timecoin_protocol::transaction::TransactionBody;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::Topic;

/// Publishes messages at `from` until one reaches `to`.
pub async fn until_gossip_flows(from: &Node, to: &mut Node, topic: Topic) {
    let mut tick = tokio::time::interval(Duration::from_millis(50));
    let publish = async {
        for count in 0_u64.. {
            tick.tick().await;
            from.publish(topic, &format!("probe {count} from {}", from.network.peer_id)).await;
        }
    };
    let receive = to.expect("probe", |event| {
        matches!(event, Event::Gossip { bytes, .. } | Event::Votes { bytes, .. } if bytes.starts_with(b"probe"))
            .then_some(())
    });
    tokio::select! {
        () = publish => {}
        () = receive => {}
    }
}

#[tokio::test]
async fn two_nodes_gossip_on_every_topic() {
    // Covers topic names (N-1) and gossip limits (N-11).
    let (one, mut two) = pair(TCP).await;
    for topic in Topic::ALL {
        until_gossip_flows(&one, &mut two, topic).await;
        one.publish(topic, topic.name()).await;
        let arrived = two
            .expect("message", |event| match event {
                Event::Gossip { topic, bytes, .. } if !bytes.starts_with(b"probe") => Some((*topic, bytes.clone())),
                Event::Votes { bytes, .. } if !bytes.starts_with(b"probe") => Some((Topic::Votes, bytes.clone())),
                _ => None,
            })
            .await;
        assert_eq!(arrived, (topic, topic.name().as_bytes().to_vec()));
    }
}

#[tokio::test]
async fn four_nodes_that_know_one_address_find_one_another_and_get_each_message_once() {
    // Covers forwarding only after a verdict (N-13) and dialling and discovery (N-18).
    let mut nodes = vec![Node::start(config(TCP)).await];
    for _ in 0..3 {
        let node = join(TCP, &[&nodes[0]]).await;
        nodes.push(node);
    }
    for at in 0..nodes.len() {
        for other in (0..nodes.len()).filter(|other| *other != at) {
            let peer = nodes[other].network.peer_id;
            let is_peer = |event: &Event| matches!(event, Event::PeerReady(who) if *who == peer).then_some(());
            nodes[at].expect("PeerReady of each other node", is_peer).await;
        }
    }
    let (publisher, rest) = nodes.split_first_mut().unwrap();
    for node in rest.iter_mut() {
        until_gossip_flows(publisher, node, Topic::Transactions).await;
    }
    for text in ["once", "marker"] {
        publisher.publish(Topic::Transactions, text).await;
        for node in rest.iter_mut() {
            let id = node.expect_gossip(text).await;
            node.report_verdict(id, Verdict::Accept).await;
        }
    }
    for node in rest.iter() {
        assert!(!node.has_seen(|event| matches!(event, Event::Gossip { bytes, .. } if bytes == b"once")));
    }
}

#[tokio::test]
async fn only_accepted_messages_are_forwarded() {
    // Covers forwarding only after a verdict (N-13).
    let mut middle = Node::start(config(TCP)).await;
    let left = join_only(TCP, &[&middle]).await;
    let mut right = join_only(TCP, &[&middle]).await;
    until_gossip_flows(&left, &mut middle, Topic::Transactions).await;
    until_gossip_flows(&middle, &mut right, Topic::Transactions).await;
    for (text, verdict) in [("ignored", Verdict::Ignore), ("rejected", Verdict::Reject), ("accepted", Verdict::Accept)]
    {
        left.publish(Topic::Transactions, text).await;
        let id = middle.expect_gossip(text).await;
        middle.report_verdict(id, verdict).await;
    }
    right.expect_gossip("accepted").await;
    for text in ["ignored", "rejected"] {
        let arrived = |event: &Event| matches!(event, Event::Gossip { bytes, .. } if bytes == text.as_bytes());
        assert!(!right.has_seen(arrived), "{text} was forwarded");
    }
}

/// Returns a matcher for a vote event.
fn votes(wanted: &[u8]) -> impl Fn(&Event) -> Option<()> {
    move |event| matches!(event, Event::Votes { bytes, .. } if bytes == wanted).then_some(())
}

#[tokio::test]
async fn votes_go_one_hop_and_further_only_to_a_peer_that_wants_them_n_36() {
    let mut middle = Node::start(config(TCP)).await;
    let left = join_only(TCP, &[&middle]).await;
    let mut right = join_only(TCP, &[&middle]).await;
    until_gossip_flows(&left, &mut middle, Topic::Votes).await;
    until_gossip_flows(&middle, &mut right, Topic::Votes).await;
    left.publish(Topic::Votes, "from the left").await;
    middle.expect("votes", votes(b"from the left")).await;
    let needs = middle.relay_needs.clone();
    assert!(!needs.has_takers());

    // Regression test: with content-based ids, gossipsub dropped a relayed bundle that was
    // identical to the received one.
    right.relay_needs.set_own(true);
    within("wanted by a peer", async || needs.has_takers().then_some(())).await;
    for _ in 0..2 {
        middle.tell(Command::Relay(vec![b"one".to_vec(), b"two".to_vec()])).await;
        right.expect("both votes in one message", votes(&[encode(&2_u64), b"onetwo".to_vec()].concat())).await;
    }
    assert!(!right.has_seen(|event| votes(b"from the left")(event).is_some()), "nobody passed it on");

    right.relay_needs.set_own(false);
    within("no longer wanted", async || (!needs.has_takers()).then_some(())).await;
}

/// Returns an encoded proposal. The network layer does not judge its content.
fn proposal(height: u64, round: u32, txids: Vec<Txid>) -> Vec<u8> {
    let (key, zero) = (timecoin_testkit::key(1, 0), Hash([0; 32]));
    let header = Header {
        parent: BlockHash([0; 32]),
        height: Height(height),
        epoch: Epoch(0),
        time_ms: 0,
        proposer: key.public(),
        transactions_root: MerkleRoot([0; 32]),
        utxo_set: zero,
        next_validators: zero,
        state: zero,
        parent_commit: zero,
        closing: zero,
    };
    let coinbase = TransactionBody { inputs: vec![], outputs: vec![], memo: vec![], signers: vec![] };
    let block = CompactBlock { header, parent_commit: None, coinbase, txids, closing: Closing::default() };
    encode(&Proposal::sign(Round(round), None, block, &key, &GenesisHash([7; 32])))
}

fn gossip(wanted: &[u8]) -> impl Fn(&Event) -> Option<GossipId> {
    move |event| match event {
        Event::Gossip { id, bytes, .. } if bytes == wanted => Some(*id),
        _ => None,
    }
}

/// Regression test (N-42): copies of empty proposals were almost half the traffic of an idle node.
#[tokio::test]
async fn an_empty_proposal_of_round_0_is_forwarded_only_if_a_peer_misses_a_validator_n_42() {
    let mut middle = join_only(TCP, &[]).await;
    let mut proposer = join_only(TCP, &[&middle]).await;
    let mut right = join_only(TCP, &[&middle]).await;
    proposer.expect_ready(&middle.network).await;
    middle.expect_ready(&proposer.network).await;
    middle.expect_ready(&right.network).await;
    until_gossip_flows(&proposer, &mut middle, Topic::Blocks).await;
    until_gossip_flows(&middle, &mut right, Topic::Blocks).await;
    middle.validators.store(Arc::new([proposer.network.peer_id].into()));
    let needs = middle.relay_needs.clone();
    let mut accept = async |message: &[u8]| {
        proposer.tell(Command::Publish(Topic::Blocks, message.to_vec())).await;
        let id = middle.expect("proposal", gossip(message)).await;
        middle.report_verdict(id, Verdict::Accept).await;
    };
    let empty = proposal(1, 0, vec![]);
    accept(&empty).await;
    for other in [proposal(1, 1, vec![]), proposal(2, 0, vec![Txid([1; 32])])] {
        accept(&other).await;
        right.expect("a forwarded proposal", gossip(&other)).await;
    }
    assert!(!right.has_seen(|event| gossip(&empty)(event).is_some()));

    right.relay_needs.set_own(true);
    within("wanted by a peer", async || needs.has_takers().then_some(())).await;
    let needed = proposal(3, 0, vec![]);
    accept(&needed).await;
    right.expect("the empty proposal", gossip(&needed)).await;
}

/// Regression test: strangers could take all places of a relay.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "in the full tier"]
async fn a_relay_that_is_full_of_strangers_still_serves_a_validator_n_36() {
    let relay = Node::start(config(TCP)).await;
    let relaying = async {
        let mut tick = tokio::time::interval(Duration::from_millis(200));
        loop {
            tick.tick().await;
            relay.tell(Command::Relay(vec![b"vote".to_vec()])).await;
        }
    };
    let bundle = |event: &Event| matches!(event, Event::Votes { .. }).then_some(());
    let subscribing = async {
        let mut strangers = Vec::new();
        for _ in 0..RELAY_TAKERS_MAX {
            let mut stranger = join_only(TCP, &[&relay]).await;
            stranger.relay_needs.set_own(true);
            stranger.expect_ready(&relay.network).await;
            strangers.push(stranger);
        }
        for stranger in &mut strangers {
            stranger.expect("votes for a stranger", bundle).await;
        }
        let mut validator = join_only(TCP, &[&relay]).await;
        relay.validators.store(Arc::new([validator.network.peer_id].into()));
        validator.relay_needs.set_own(true);
        validator.expect("votes for the validator", bundle).await;
    };
    tokio::select! {
        () = relaying => {}
        () = subscribing => {}
    }
}

#[tokio::test]
async fn the_largest_messages_pass_one_after_the_other_and_larger_ones_are_not_sent() {
    // Regression test (N-11): gossipsub applies its limit to the whole read buffer, so consecutive
    // large messages broke the stream.
    let (one, mut two) = pair(TCP).await;
    until_gossip_flows(&one, &mut two, Topic::Blocks).await;
    one.tell(Command::Publish(Topic::Blocks, vec![0; GOSSIP_BYTES_MAX + 1])).await;
    for fill in 1..=8 {
        one.tell(Command::Publish(Topic::Blocks, vec![fill; GOSSIP_BYTES_MAX])).await;
    }
    one.publish(Topic::Blocks, "and a small one").await;
    for fill in 1..=8 {
        two.expect("large message", |event| match event {
            Event::Gossip { bytes, .. } if bytes.len() == GOSSIP_BYTES_MAX && bytes[0] == fill => Some(()),
            _ => None,
        })
        .await;
    }
    two.expect_gossip("and a small one").await;
    assert!(!two.has_seen(|event| matches!(event, Event::Gossip { bytes, .. } if bytes.len() > GOSSIP_BYTES_MAX)));
}
