//! gossipsub setup: message ids, topics and peer scoring. A node runs two instances: one for votes,
//! which travel one hop to all peers (N-36), and one for everything else.

use super::GossipBytes;
use crate::network::config::{NetworkConfig, NetworkError};
use crate::network::names::{is_relay_topic, network_name, topic_name, votes_protocol_prefix};
use libp2p::PeerId;
use libp2p::gossipsub::{
    self, Behaviour, ConfigBuilder, MaxCountSubscriptionFilter, Message, MessageAuthenticity, MessageId,
    PeerScoreParams, PeerScoreThresholds, PublishError, TopicHash, TopicScoreParams, TopicSubscriptionFilter,
    ValidationMode, score_parameter_decay,
};
use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
use timecoin_protocol::hash::{Domain, DomainHasher, GenesisHash};
use timecoin_protocol::wire::Topic;

/// Maximum number of vote messages queued for one peer. Beyond this, the peer loses votes and must
/// request them.
const VOTES_UNREAD_MAX: usize = 256;

/// gossipsub restricted to this network's topics.
pub(in crate::network) type Gossipsub = Behaviour<GossipBytes, MaxCountSubscriptionFilter<KnownTopics>>;

/// Maximum number of subscriptions tracked per peer: the network's topics and those of its relays.
const PEER_TOPICS_MAX: usize = 16;

/// A subscription filter that ignores unknown topics.
#[derive(Clone, Debug)]
pub struct KnownTopics {
    topics: HashSet<TopicHash>,
}

impl TopicSubscriptionFilter for KnownTopics {
    fn can_subscribe(&mut self, topic: &TopicHash) -> bool {
        self.topics.contains(topic) || is_relay_topic(topic)
    }
}

/// Length of a message id, in bytes (N-12).
const MESSAGE_ID_BYTES: usize = 20;
/// Headroom above the largest message, in bytes. gossipsub applies its limit to the whole read
/// buffer, so a large message read together with the next would otherwise break the stream.
const TRANSMIT_SLACK_BYTES: usize = 16 * 1024;
/// Maximum size of a control message, in bytes. One IHAVE may name 5,000 messages. With the default
/// of 16 KiB, about 700 close the stream, and the sender never reopens it.
const CONTROL_BYTES_MAX: usize = 256 * 1024;
const HEARTBEAT: Duration = Duration::from_millis(700);
/// Heartbeat interval for votes, which have no mesh to maintain.
const VOTES_HEARTBEAT: Duration = Duration::from_secs(5);
/// Number of heartbeats for which a message is kept. This bounds the time for its verdict (N-13).
const HISTORY_HEARTBEATS: usize = 10;
/// Number of heartbeats for which a message is advertised outside the mesh.
const GOSSIP_HEARTBEATS: usize = 4;
/// Time for which message ids are remembered, to suppress duplicates.
const DUPLICATES: Duration = Duration::from_secs(30);

/// Highest score that a peer can earn.
const TOPIC_SCORE_MAX: f64 = 60.0;
/// Score below which ids are neither advertised to a peer nor taken from it.
const GOSSIP_SCORE_MIN: f64 = -100.0;

/// Returns the application's part of a peer's score (N-15). A score is gossipsub's only means to keep a peer out of the
/// mesh and spare it the lists of ids, while messages still pass in both directions.
pub(in crate::network) fn application_score(penalty: u32, shares_mesh: bool) -> f64 {
    let base = if shares_mesh { 0.0 } else { GOSSIP_SCORE_MIN - TOPIC_SCORE_MAX - 1.0 };
    base - f64::from(penalty)
}

/// Returns the id of a message (N-12): the first 20 bytes of the hash of topic, a zero byte, and
/// content.
fn message_id(message: &Message) -> MessageId {
    let mut id = [0; MESSAGE_ID_BYTES];
    DomainHasher::new(Domain::MessageId)
        .update(message.topic.as_str().as_bytes())
        .update(&[0])
        .update(&message.data)
        .fill(&mut id);
    MessageId::new(&id)
}

/// Returns a generator of unique, content-independent ids for vote messages (N-36).
///
/// A relayed bundle may be identical to the received one, so gossipsub would drop it under a
/// content-based id. The ids never leave this node, and start at a random value so that peers
/// cannot request bundles by guessing.
fn fresh_ids() -> impl Fn(&Message) -> MessageId + Send + Sync + 'static {
    let next = AtomicU64::new(rand::random());
    move |_| MessageId::new(&next.fetch_add(1, Ordering::Relaxed).to_le_bytes())
}

/// One of the two gossipsub instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::network) enum Channel {
    /// Everything but votes.
    Main,
    /// Votes, in bundles.
    Votes,
}

impl Channel {
    const fn has(self, topic: Topic) -> bool {
        matches!(topic, Topic::Votes) == matches!(self, Self::Votes)
    }
}

/// Returns the gossipsub settings. Those visible to peers are protocol rules (N-11).
fn config(genesis: &GenesisHash, channel: Channel) -> Result<gossipsub::Config, NetworkError> {
    let mut config = ConfigBuilder::default();
    if channel == Channel::Votes {
        config.protocol_id_prefix(votes_protocol_prefix(&network_name(genesis))).message_id_fn(fresh_ids());
        // Votes travel one hop, to recipients that `publish_to` chooses. So turn off the mesh and the IHAVE messages.
        config.mesh_outbound_min(0).mesh_n_low(0).mesh_n(0).mesh_n_high(0).gossip_lazy(0);
        config.idontwant_message_size_threshold(usize::MAX).connection_handler_queue_len(VOTES_UNREAD_MAX);
        // Vote messages have unique ids and are never requested by id, so gossipsub's caches can be minimal.
        config
            .heartbeat_interval(VOTES_HEARTBEAT)
            .history_length(1)
            .history_gossip(1)
            .duplicate_cache_time(Duration::from_secs(1));
    } else {
        // Keep 6 to 12 peers in the mesh. gossipsub adds peers only when there are fewer than 6, so the mesh is sure to
        // hold all other nodes only in a network of up to seven. With a hundred, a message takes two or three hops.
        config.mesh_outbound_min(3).mesh_n_low(6).mesh_n(8).mesh_n_high(12);
        // Send IHAVE to exactly six peers outside the mesh. `gossip_factor(0.0)` below keeps gossipsub from raising
        // that to a quarter of all peers, where the lists of ids would outweigh the messages (N-13).
        config.gossip_lazy(6).message_id_fn(message_id).idontwant_message_size_threshold(4 * 1024);
        config
            .heartbeat_interval(HEARTBEAT)
            .history_length(HISTORY_HEARTBEATS)
            .history_gossip(GOSSIP_HEARTBEATS)
            .duplicate_cache_time(DUPLICATES);
    }
    config
        .flood_publish(false)
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .max_transmit_size(GOSSIP_BYTES_MAX + TRANSMIT_SLACK_BYTES)
        .max_control_message_size(CONTROL_BYTES_MAX)
        .heartbeat_initial_delay(Duration::from_millis(50))
        .gossip_factor(0.0)
        .prune_backoff(Duration::from_secs(20))
        .unsubscribe_backoff(Duration::from_secs(5))
        .graft_flood_threshold(Duration::from_secs(5))
        .forward_queue_duration(Duration::from_secs(3))
        .build()
        .map_err(|error| NetworkError::Setup(error.to_string()))
}

/// Returns a topic's score parameters (N-15). Invalid messages count quadratically, for ten
/// minutes. Low delivery rates do not count, since the network may be quiet.
fn topic_score() -> TopicScoreParams {
    TopicScoreParams {
        topic_weight: 1.0,
        time_in_mesh_weight: 0.01,
        time_in_mesh_quantum: Duration::from_secs(1),
        time_in_mesh_cap: 1_000.0,
        first_message_deliveries_weight: 0.05,
        first_message_deliveries_decay: score_parameter_decay(Duration::from_secs(60)),
        first_message_deliveries_cap: 200.0,
        mesh_message_deliveries_weight: 0.0,
        mesh_failure_penalty_weight: 0.0,
        invalid_message_deliveries_weight: -20.0,
        invalid_message_deliveries_decay: score_parameter_decay(Duration::from_secs(600)),
        ..TopicScoreParams::default()
    }
}

fn score(topics: &[TopicHash]) -> PeerScoreParams {
    PeerScoreParams {
        topics: topics.iter().map(|topic| (topic.clone(), topic_score())).collect(),
        topic_score_cap: TOPIC_SCORE_MAX,
        app_specific_weight: 1.0,
        // Do not penalize peers that share an IP address, since all nodes of a test network often do.
        ip_colocation_factor_weight: 0.0,
        // gossipsub penalizes a peer that announces a message by IHAVE and then does not deliver it in time. Honest
        // peers do that now and then when they are busy, so tolerate some cases, and forget them quickly.
        behaviour_penalty_weight: -0.5,
        behaviour_penalty_threshold: 20.0,
        behaviour_penalty_decay: score_parameter_decay(Duration::from_secs(10)),
        slow_peer_weight: -0.05,
        slow_peer_threshold: 50.0,
        retain_score: Duration::from_secs(600),
        ..PeerScoreParams::default()
    }
}

fn thresholds() -> PeerScoreThresholds {
    PeerScoreThresholds {
        gossip_threshold: GOSSIP_SCORE_MIN,
        publish_threshold: -200.0,
        graylist_threshold: -400.0,
        accept_px_threshold: 1_000.0,
        opportunistic_graft_threshold: 1.0,
    }
}

/// Sends a message to the mesh and to the subscribers that pass `is_recipient`, as explicit peers.
/// [`Channel::Votes`] has no mesh.
pub(super) fn publish_to(
    gossip: &mut Gossipsub,
    topic: &TopicHash,
    message: Vec<u8>,
    is_recipient: impl Fn(&PeerId) -> bool,
) -> Result<MessageId, PublishError> {
    with_recipients(gossip, is_recipient, |gossip| gossip.publish(topic.clone(), message))
}

/// Publishes or forwards with `send`, to the mesh and to the subscribers that pass `is_recipient`.
pub(super) fn with_recipients<R>(
    gossip: &mut Gossipsub,
    is_recipient: impl Fn(&PeerId) -> bool,
    send: impl FnOnce(&mut Gossipsub) -> R,
) -> R {
    let recipients: Vec<PeerId> = gossip.peer_protocol().map(|(peer, _)| *peer).filter(is_recipient).collect();
    recipients.iter().for_each(|peer| gossip.add_explicit_peer(peer));
    let result = send(gossip);
    recipients.iter().for_each(|peer| gossip.remove_explicit_peer(peer));
    result
}

/// Returns gossipsub, subscribed to all topics of a channel.
pub(in crate::network) fn gossipsub(
    node: &NetworkConfig,
    channel: Channel,
    bytes: GossipBytes,
) -> Result<Gossipsub, NetworkError> {
    let genesis = &node.genesis_hash;
    let topics = Topic::ALL.into_iter().filter(|topic| channel.has(*topic));
    let topics: Vec<_> = topics.map(|topic| topic_name(genesis, topic)).collect();
    let hashes: Vec<TopicHash> = topics.iter().map(libp2p::gossipsub::Topic::hash).collect();
    let filter = MaxCountSubscriptionFilter {
        filter: KnownTopics { topics: hashes.iter().cloned().collect() },
        max_subscribed_topics: PEER_TOPICS_MAX,
        max_subscriptions_per_request: PEER_TOPICS_MAX,
    };
    let setup = |error: &str| NetworkError::Setup(error.to_owned());
    let config = config(genesis, channel)?;
    let mut gossip =
        Gossipsub::new_with_subscription_filter_and_transform(MessageAuthenticity::Anonymous, config, filter, bytes)
            .map_err(setup)?;
    if channel == Channel::Main {
        gossip.with_peer_score(score(&hashes), thresholds()).map_err(NetworkError::Setup)?;
    }
    for topic in &topics {
        gossip.subscribe(topic).map_err(|error| NetworkError::Setup(error.to_string()))?;
    }
    Ok(gossip)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(topic: &str, data: &[u8]) -> Message {
        Message { source: None, data: data.to_vec(), sequence_number: None, topic: TopicHash::from_raw(topic) }
    }

    fn node() -> NetworkConfig {
        NetworkConfig::new(GenesisHash([1; 32]), libp2p::identity::Keypair::generate_ed25519())
    }

    #[test]
    fn a_message_id_is_20_bytes_of_the_hash_of_topic_zero_and_content() {
        let hash = timecoin_protocol::hash::hash_bytes(Domain::MessageId, b"topic\0content");
        assert_eq!(message_id(&message("topic", b"content")).0, hash[..20]);
    }

    #[test]
    fn topic_and_content_do_not_run_into_each_other() {
        assert_ne!(message_id(&message("a", b"bc")), message_id(&message("ab", b"c")));
    }

    #[test]
    fn every_message_of_votes_has_an_id_of_its_own_n_36() {
        let config = config(&GenesisHash([1; 32]), Channel::Votes).unwrap();
        let bundle = message("votes", b"the same");
        assert_ne!(config.message_id(&bundle), config.message_id(&bundle));
    }

    #[test]
    fn all_settings_are_accepted_by_gossipsub() {
        for channel in [Channel::Main, Channel::Votes] {
            assert!(gossipsub(&node(), channel, GossipBytes::default()).is_ok());
        }
    }

    /// Checks the weights that N-15 states.
    #[test]
    fn a_rejected_message_weighs_and_a_quiet_or_crowded_address_does_not() {
        let topic = topic_score();
        assert!(topic.invalid_message_deliveries_weight < 0.0);
        assert!(topic.mesh_message_deliveries_weight == 0.0 && topic.mesh_failure_penalty_weight == 0.0);
        assert!(score(&[]).ip_colocation_factor_weight == 0.0);
        assert!(score(&[]).validate().is_ok() && thresholds().validate().is_ok() && topic.validate().is_ok());
    }

    #[test]
    fn every_topic_is_of_one_channel_and_votes_are_offered_to_nobody_n_36() {
        let channels = [Channel::Main, Channel::Votes];
        for topic in Topic::ALL {
            assert_eq!(channels.iter().filter(|channel| channel.has(topic)).count(), 1);
        }
        let offers = channels.map(|channel| config(&GenesisHash([1; 32]), channel).unwrap().gossip_lazy());
        assert_eq!(offers, [6, 0]);
    }

    #[test]
    fn an_ihave_of_the_most_messages_fits_a_control_message() {
        // An entry is an id with two bytes of protobuf framing. An IHAVE above the limit would close the stream (N-11).
        let config = config(&GenesisHash([1; 32]), Channel::Main).unwrap();
        let entry = MESSAGE_ID_BYTES + 2;
        assert!(config.max_control_messages_sent() * entry + 256 < config.max_control_message_size());
        assert!(config.max_control_message_size() < config.max_transmit_size());
    }
}
