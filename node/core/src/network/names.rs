//! Names of protocols and topics: version and genesis hash are in each of them (N-1), so nodes of
//! different networks share neither gossip nor requests.

use libp2p::gossipsub::{IdentTopic, TopicHash};
use libp2p::{PeerId, StreamProtocol};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::wire::{PROTOCOL_VERSION, Topic};

/// Name that a node lists in identify if it takes part in gossip, and so reads notes and tells its state (N-46).
pub(super) const LINK_STATE: StreamProtocol = StreamProtocol::new("/timecoin/link-state/1");
/// Protocol for the network's description. It lacks the genesis hash, which a newcomer does not know (N-44).
pub(super) const DESCRIPTION: StreamProtocol = StreamProtocol::new("/timecoin/description/1");

/// Prefix of relay topics, followed by the relay's peer id.
const RELAY_PREFIX: &str = "votes/";

/// Returns the network name, which is identify's `protocol_version` (N-10) and the prefix of all
/// protocol and topic names (N-1).
#[must_use]
pub fn network_name(genesis: &GenesisHash) -> String {
    format!("/timecoin/{PROTOCOL_VERSION}/{genesis}")
}

/// Returns a gossipsub topic (N-1). The votes topic omits the network name to keep its many
/// messages small; its gossipsub protocol name has it instead.
#[must_use]
pub(super) fn topic_name(genesis: &GenesisHash, topic: Topic) -> IdentTopic {
    match topic {
        Topic::Votes => IdentTopic::new(topic.name()),
        _ => IdentTopic::new(format!("{}/{}", network_name(genesis), topic.name())),
    }
}

/// Returns the start of the protocol names of the gossipsub of votes, given the network's name.
pub(super) fn votes_protocol_prefix(network: &str) -> String {
    format!("{network}/votes")
}

/// Returns the topic on which a node relays votes (N-36).
pub(super) fn relay_topic(relay: &PeerId) -> IdentTopic {
    IdentTopic::new(format!("{RELAY_PREFIX}{relay}"))
}

/// Returns whether a topic is a relay topic.
pub(super) fn is_relay_topic(topic: &TopicHash) -> bool {
    topic.as_str().starts_with(RELAY_PREFIX)
}

/// Returns the name of a stream protocol of this network (N-1).
fn stream_protocol(genesis: &GenesisHash, name: &str) -> StreamProtocol {
    let full = format!("{}/{name}", network_name(genesis));
    // The fallback is never used: libp2p only demands a leading slash, which the network name has.
    StreamProtocol::try_from_owned(full).unwrap_or(StreamProtocol::new("/timecoin/unnamed"))
}

/// Returns the name of the protocol of requests and responses (N-1).
pub(super) fn request_protocol(genesis: &GenesisHash) -> StreamProtocol {
    stream_protocol(genesis, "requests")
}

/// Returns the name of the Kademlia protocol (N-1).
pub(super) fn kademlia_protocol(genesis: &GenesisHash) -> StreamProtocol {
    stream_protocol(genesis, "kad")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_carry_version_and_genesis_hash() {
        let genesis = GenesisHash([0xab; 32]);
        let hex = "ab".repeat(32);
        assert_eq!(topic_name(&genesis, Topic::Blocks).hash().as_str(), format!("/timecoin/3/{hex}/blocks"));
        assert_eq!(request_protocol(&genesis).as_ref(), format!("/timecoin/3/{hex}/requests"));
        assert_eq!(kademlia_protocol(&genesis).as_ref(), format!("/timecoin/3/{hex}/kad"));
    }

    #[test]
    fn topics_of_the_gossip_of_votes_are_short_n_36() {
        let votes = topic_name(&GenesisHash([0xab; 32]), Topic::Votes).hash();
        assert_eq!(votes.as_str(), "votes");
        let peer = PeerId::random();
        let relay = relay_topic(&peer).hash();
        assert_eq!(relay.as_str(), format!("votes/{peer}"));
        assert!(is_relay_topic(&relay) && !is_relay_topic(&votes));
    }
}
