//! Bundles votes into one message (`SPEC.md` N-36).

use timecoin_protocol::bounds::VOTES_BUNDLE_BYTES_TARGET;
use timecoin_protocol::codec::append;

/// Encoded votes waiting to be sent. A bundle is sent as soon as it reaches
/// [`VOTES_BUNDLE_BYTES_TARGET`].
#[derive(Debug, Default)]
pub struct Bundle {
    votes: Vec<Vec<u8>>,
    bytes: usize,
}

impl Bundle {
    /// Adds an encoded vote. Returns the message if it is full now.
    pub fn add(&mut self, vote: Vec<u8>) -> Option<Vec<u8>> {
        self.bytes = self.bytes.saturating_add(vote.len());
        self.votes.push(vote);
        if self.bytes >= VOTES_BUNDLE_BYTES_TARGET { self.take() } else { None }
    }

    /// Returns whether the bundle is empty.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.votes.is_empty()
    }

    /// Returns the encoded `VoteBundle` and starts a new one. Returns `None` if it is empty.
    pub fn take(&mut self) -> Option<Vec<u8>> {
        if self.is_empty() {
            return None;
        }
        // Build the encoded list by hand, because the votes are already encoded. A list is its number of items, which
        // takes up to nine bytes, followed by the items.
        let mut message = Vec::with_capacity(self.bytes.saturating_add(9));
        append(&(self.votes.len() as u64), &mut message);
        self.votes.drain(..).for_each(|vote| message.extend(vote));
        self.bytes = 0;
        Some(message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
    use timecoin_protocol::codec::{decode, encode};
    use timecoin_protocol::finality::{Phase, VoteBatch};
    use timecoin_protocol::hash::{GenesisHash, Txid};
    use timecoin_protocol::keys::SecretKey;
    use timecoin_protocol::validator::Epoch;
    use timecoin_protocol::wire::{Vote, VoteBundle};

    fn vote(epoch: u64, txids: u8) -> Vote {
        let txids: Vec<_> = (0..txids).map(|number| Txid([number; 32])).collect();
        let key = SecretKey::from_seed(&[1; 32]);
        Vote::Finality(Arc::new(VoteBatch::sign(
            Epoch(epoch),
            Phase::Prepare.votes(&txids),
            &key,
            &GenesisHash([0; 32]),
        )))
    }

    fn unpack(message: &[u8]) -> Vec<Vote> {
        decode::<VoteBundle>(message, GOSSIP_BYTES_MAX).unwrap().votes
    }

    #[test]
    fn votes_leave_together_and_once_n_36() {
        let mut bundle = Bundle::default();
        assert_eq!(bundle.take(), None);
        for epoch in [1, 2] {
            assert_eq!(bundle.add(encode(&vote(epoch, 1))), None);
        }
        assert_eq!(unpack(&bundle.take().unwrap()), [vote(1, 1), vote(2, 1)]);
        assert!(bundle.is_empty() && bundle.take().is_none());
    }

    #[test]
    fn a_full_bundle_leaves_at_once_n_36() {
        let mut bundle = Bundle::default();
        let many = vote(1, 200);
        let fill = VOTES_BUNDLE_BYTES_TARGET.div_ceil(encode(&many).len());
        assert_eq!(bundle.add(encode(&vote(1, 1))), None);
        let full: Vec<_> = (0..fill).filter_map(|_| bundle.add(encode(&many))).collect();
        assert_eq!(full.iter().map(|message| unpack(message).len()).collect::<Vec<_>>(), [fill + 1]);
        assert!(bundle.is_empty());
    }
}
