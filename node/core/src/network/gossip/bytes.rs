//! Counts the gossip that arrives. Gossipsub drops duplicates without an event, but transforms each copy first.

use libp2p::gossipsub::{DataTransform, IdentityTransform, Message, RawMessage, TopicHash};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::registry::{Registry, Unit};
use std::io;
use timecoin_protocol::wire::Topic;

type ByTopic = Family<[(&'static str, &'static str); 1], Counter>;

/// The topics that use the mesh.
const TOPICS: [Topic; 3] = [Topic::Transactions, Topic::Blocks, Topic::Masternodes];

/// The bytes of received messages. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct GossipBytes {
    all: ByTopic,
    new: ByTopic,
}

impl GossipBytes {
    pub(crate) fn register(&self, registry: &mut Registry) {
        for (name, about, family) in [
            ("gossip_received", "Gossip besides votes that arrived, including duplicates", &self.all),
            ("gossip_new", "Gossip besides votes that arrived for the first time", &self.new),
        ] {
            TOPICS.into_iter().for_each(|topic| count(family, topic, 0));
            registry.register_with_unit(name, about, Unit::Bytes, family.clone());
        }
    }

    pub(super) fn count_new(&self, topic: Topic, bytes: usize) {
        count(&self.new, topic, bytes);
    }
}

fn count(family: &ByTopic, topic: Topic, bytes: usize) {
    family.get_or_create(&[("topic", topic.name())]).inc_by(bytes as u64);
}

impl DataTransform for GossipBytes {
    fn inbound_transform(&self, message: RawMessage) -> io::Result<Message> {
        if let Some(topic) = TOPICS.into_iter().find(|topic| message.topic.as_str().ends_with(topic.name())) {
            count(&self.all, topic, message.data.len());
        }
        IdentityTransform.inbound_transform(message)
    }

    fn outbound_transform(&self, _: &TopicHash, data: Vec<u8>) -> io::Result<Vec<u8>> {
        Ok(data)
    }
}
