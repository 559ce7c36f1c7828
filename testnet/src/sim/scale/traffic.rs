//! Counts all messages sent and their bytes, including libp2p framing.

use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::wire::{RequestKind, Topic, Vote};

/// Length of `/timecoin/3/<genesis hash>/`, the prefix of all protocols and of all topics except
/// votes (N-1).
const NAME_PREFIX_BYTES: u64 = 77;
/// Overhead of a gossip message: three protobuf fields and lengths, a yamux header, a noise frame.
const GOSSIP_FRAME_BYTES: u64 = 10 + 12 + 18;
/// Overhead of a request or a response: multistream-select's header, the length, three yamux
/// headers (open or close, data, window), two noise frames.
const REQUEST_FRAME_BYTES: u64 = 20 + 2 + 4 + 36 + 36;
/// Size of a short bundle without its txids, if the voter is known (N-37).
const SHORT_BUNDLE_BYTES: u64 = 82;
/// Size of a request for a full bundle (N-37).
const RESEND_BYTES: u64 = 10;
/// Size of a txid.
const ID_BYTES: u64 = 32;
/// Size of an IHAVE entry (N-12), and of the list's framing without the topic.
const IHAVE_ENTRY_BYTES: u64 = 22;

/// A category of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// Payments in gossip.
    Payments,
    /// Messages with at least one Prepare or Commit vote.
    Votes,
    /// Proposals, block votes and all other votes in gossip.
    Blocks,
    /// Queries and answers of sampling.
    Sampling,
    /// Requests for missing data and status, and their responses.
    Requests,
    /// Message ids advertised to peers outside the mesh (IHAVE).
    Offers,
}

impl Kind {
    /// Returns the category of a request kind and its responses.
    pub const fn of(request: RequestKind) -> Self {
        match request {
            RequestKind::Query => Self::Sampling,
            RequestKind::Transactions
            | RequestKind::Certificates
            | RequestKind::Blocks
            | RequestKind::Status
            | RequestKind::Snapshot => Self::Requests,
        }
    }
}

impl Kind {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Payments, Self::Votes, Self::Blocks, Self::Sampling, Self::Requests, Self::Offers];

    /// Returns the category's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Payments => "payments",
            Self::Votes => "votes",
            Self::Blocks => "blocks",
            Self::Sampling => "sampling",
            Self::Requests => "requests",
            Self::Offers => "offers",
        }
    }
}

/// Messages and bytes that were sent, by all nodes together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Sum {
    /// Number of messages, counting every copy.
    pub messages: u64,
    /// Bytes, including libp2p framing but not TCP/IP headers.
    pub bytes: u64,
}

/// Traffic by category.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Traffic {
    kinds: [Sum; 6],
    /// Number of vote batches signed.
    pub vote_batches: u64,
    /// Number of votes in all batches.
    pub votes: u64,
    /// Vote bytes taken by txids.
    pub vote_id_bytes: u64,
    /// Number of vote bundles published.
    pub bundles: u64,
    /// Number of votes in all bundles.
    pub bundle_votes: u64,
    /// Number of copies of short bundles that were sent again in full.
    pub resent_bundles: u64,
}

impl Traffic {
    /// Returns the traffic of one category.
    #[must_use]
    pub fn of(&self, kind: Kind) -> Sum {
        self.kinds.get(kind as usize).copied().unwrap_or_default()
    }

    /// Returns the total traffic.
    #[must_use]
    pub fn total(&self) -> Sum {
        self.kinds.iter().fold(Sum::default(), |sum, kind| Sum {
            messages: sum.messages + kind.messages,
            bytes: sum.bytes + kind.bytes,
        })
    }

    fn add(&mut self, kind: Kind, messages: u64, bytes_each: u64) {
        if let Some(sum) = self.kinds.get_mut(kind as usize) {
            sum.messages += messages;
            sum.bytes += messages * bytes_each;
        }
    }

    /// Counts `copies` copies of a gossip message.
    pub(super) fn gossip(&mut self, kind: Kind, topic: Topic, bytes: u64, copies: u64) {
        self.add(kind, copies, bytes + GOSSIP_FRAME_BYTES + NAME_PREFIX_BYTES + topic.name().len() as u64);
    }

    /// Counts `copies` copies of a bundle. The message and its framing count as payment votes if it
    /// holds any; each vote's bytes count in its own category.
    pub(super) fn bundle(&mut self, votes: &[Vote], short: Option<&[u8]>, copies: u64) {
        let (mut batches, mut payments, mut bytes) = (0, 0, [0, 0]);
        for vote in votes {
            let encoded = encoded_len(vote) as u64;
            match vote {
                Vote::Finality(batch) => {
                    batches += 1;
                    payments += batch.votes.len() as u64;
                    bytes[0] += encoded;
                }
                _ => bytes[1] += encoded,
            }
        }
        let mut id_bytes = payments * ID_BYTES;
        if let Some(short) = short {
            bytes[0] = short.len() as u64 - 1; // the first byte stands in place of the count
            id_bytes = short.len() as u64 - SHORT_BUNDLE_BYTES;
        }
        let kind = if batches > 0 { Kind::Votes } else { Kind::Blocks };
        let count = votes.len() as u64;
        self.add(kind, copies, encoded_len(&count) as u64 + GOSSIP_FRAME_BYTES + Topic::Votes.name().len() as u64);
        for (kind, bytes) in [Kind::Votes, Kind::Blocks].into_iter().zip(bytes) {
            if let Some(sum) = self.kinds.get_mut(kind as usize) {
                sum.bytes += copies * bytes;
            }
        }
        self.vote_batches += batches;
        self.votes += payments;
        self.vote_id_bytes += copies * id_bytes;
        self.bundles += 1;
        self.bundle_votes += count;
    }

    /// Counts a request for a full bundle, and its answer.
    pub(super) fn resend(&mut self, votes: &[Vote]) {
        for bytes in [RESEND_BYTES, encoded_len(&votes) as u64] {
            self.add(Kind::Requests, 1, bytes + GOSSIP_FRAME_BYTES + Topic::Votes.name().len() as u64);
        }
        self.resent_bundles += 1;
    }

    /// Counts a request or a response.
    pub(super) fn request(&mut self, kind: Kind, bytes: u64) {
        self.add(kind, 1, bytes + REQUEST_FRAME_BYTES + NAME_PREFIX_BYTES + "requests".len() as u64);
    }

    /// Counts `offers` IHAVE messages with `ids` ids each.
    pub(super) fn offers(&mut self, topic: Topic, offers: u64, ids: u64) {
        let bytes = ids * IHAVE_ENTRY_BYTES + GOSSIP_FRAME_BYTES + NAME_PREFIX_BYTES + topic.name().len() as u64;
        self.add(Kind::Offers, offers, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use timecoin_protocol::block::{BlockPhase, BlockVote};
    use timecoin_protocol::finality::{Phase, VoteBatch};
    use timecoin_protocol::hash::{GenesisHash, Txid};
    use timecoin_protocol::keys::SecretKey;
    use timecoin_protocol::validator::{Epoch, Height, Round};

    #[test]
    fn every_copy_counts_with_its_framing_and_the_total_is_the_sum_of_the_kinds() {
        let mut traffic = Traffic::default();
        traffic.gossip(Kind::Payments, Topic::Transactions, 132, 4);
        traffic.request(Kind::Sampling, 34);
        traffic.offers(Topic::Blocks, 6, 100);
        let payment = 132 + 40 + 77 + "transactions".len() as u64;
        assert_eq!(traffic.of(Kind::Payments), Sum { messages: 4, bytes: 4 * payment });
        assert_eq!(traffic.of(Kind::Sampling), Sum { messages: 1, bytes: 34 + 98 + 77 + 8 });
        assert_eq!(traffic.of(Kind::Offers).messages, 6);
        let bytes: u64 = Kind::ALL.iter().map(|kind| traffic.of(*kind).bytes).sum();
        assert_eq!(traffic.total(), Sum { messages: 11, bytes });
    }

    #[test]
    fn a_copy_of_a_bundle_is_one_message_and_each_kind_of_vote_has_its_bytes() {
        const FRAME: u64 = 40 + 5 + 1;
        let (key, genesis) = (SecretKey::from_seed(&[1; 32]), GenesisHash([1; 32]));
        let batch = |payments: usize| {
            let txids = vec![Txid([2; 32]); payments];
            Vote::Finality(Arc::new(VoteBatch::sign(Epoch(1), Phase::Prepare.votes(&txids), &key, &genesis)))
        };
        let block = BlockVote::sign(Epoch(1), Height(1), Round(0), BlockPhase::Prevote, None, &key, &genesis);
        let votes = [batch(1), batch(2), Vote::Block(block)];
        let [one, two, other] = [0, 1, 2].map(|at| encoded_len(&votes[at]) as u64);
        let mut traffic = Traffic::default();
        traffic.bundle(&votes, None, 4);
        assert_eq!(traffic.of(Kind::Votes), Sum { messages: 4, bytes: 4 * (FRAME + one + two) });
        assert_eq!(traffic.of(Kind::Blocks), Sum { messages: 0, bytes: 4 * other });
        assert_eq!((traffic.vote_id_bytes, traffic.vote_batches, traffic.votes), (4 * 3 * 32, 2, 3));
        assert_eq!((traffic.bundles, traffic.bundle_votes), (1, 3));
        traffic.bundle(&votes[2..], None, 1);
        assert_eq!(traffic.of(Kind::Blocks), Sum { messages: 1, bytes: 5 * other + FRAME });
    }

    #[test]
    fn the_prefix_of_names_is_as_long_as_n_1_says() {
        assert_eq!(NAME_PREFIX_BYTES, "/timecoin/3//".len() as u64 + 64);
    }
}
