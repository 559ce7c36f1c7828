//! Decodes messages and checks their limits, but not their signatures (`SPEC.md` W-2, N-2).

use timecoin_protocol::block::Proposal;
use timecoin_protocol::bounds::{
    EVIDENCE_BYTES_MAX, GOSSIP_BYTES_MAX, GOSSIP_TRANSACTIONS_MAX, SEAL_TXIDS_MAX, TRANSACTION_BYTES_MAX,
    VOTES_BUNDLE_BYTES_TARGET, VOTES_PER_BATCH_MAX,
};
use timecoin_protocol::codec::{decode, encoded_len};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::{Announcement, Topic, TransactionBatch, Vote, VoteBundle};

/// Largest encoded vote, in bytes: a full seal with its header.
const VOTE_BYTES_MAX: usize = SEAL_TXIDS_MAX * 32 + 256;
/// Largest encoded announcement, in bytes.
const ANNOUNCEMENT_BYTES_MAX: usize = 2 * 1024;

const _: () = assert!(VOTES_PER_BATCH_MAX <= SEAL_TXIDS_MAX && EVIDENCE_BYTES_MAX < VOTE_BYTES_MAX);
const _: () = assert!(VOTES_BUNDLE_BYTES_TARGET + VOTE_BYTES_MAX + 16 <= GOSSIP_BYTES_MAX, "a bundle fits a message");

/// A message that does not decode as expected. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// A decoded gossip message.
#[derive(Debug)]
pub enum Gossiped {
    Transactions(Vec<Transaction>),
    Proposal(Box<Proposal>),
    Announcement(Announcement),
}

fn ensure(holds: bool) -> Result<(), Malformed> {
    if holds { Ok(()) } else { Err(Malformed) }
}

fn transactions_fit(transactions: &[Transaction]) -> bool {
    transactions.iter().all(|transaction| transaction.encoded_len() <= TRANSACTION_BYTES_MAX)
}

fn vote_fits(vote: &Vote) -> bool {
    match vote {
        Vote::Finality(batch) => batch.has_valid_form(),
        Vote::Seal(seal) => seal.has_valid_form(),
        Vote::Evidence(evidence) => evidence.check().is_ok(),
        Vote::Block(_) => true,
    }
}

/// Decodes a bundle of votes (W-2) and checks its bounds (N-2, N-36).
pub fn votes(bytes: &[u8]) -> Result<Vec<Vote>, Malformed> {
    let VoteBundle { votes } = decode(bytes, GOSSIP_BYTES_MAX).map_err(|_| Malformed)?;
    let (_, but_last) = votes.split_last().ok_or(Malformed)?;
    ensure(but_last.iter().map(encoded_len).sum::<usize>() < VOTES_BUNDLE_BYTES_TARGET)?;
    ensure(votes.iter().all(vote_fits))?;
    Ok(votes)
}

/// Decodes a gossip message other than votes (W-2) and checks its limits (N-2).
pub fn gossip(topic: Topic, bytes: &[u8]) -> Result<Gossiped, Malformed> {
    match topic {
        Topic::Transactions => {
            let TransactionBatch { transactions, .. } = decode(bytes, GOSSIP_BYTES_MAX).map_err(|_| Malformed)?;
            ensure((1..=GOSSIP_TRANSACTIONS_MAX).contains(&transactions.len()))?;
            ensure(transactions_fit(&transactions))?;
            Ok(Gossiped::Transactions(transactions))
        }
        Topic::Votes => Err(Malformed), // votes are decoded separately
        Topic::Blocks => {
            let proposal: Proposal = decode(bytes, GOSSIP_BYTES_MAX).map_err(|_| Malformed)?;
            ensure(proposal.is_well_formed())?;
            Ok(Gossiped::Proposal(Box::new(proposal)))
        }
        Topic::Masternodes => {
            let announcement: Announcement = decode(bytes, ANNOUNCEMENT_BYTES_MAX).map_err(|_| Malformed)?;
            ensure(announcement.has_valid_size())?;
            Ok(Gossiped::Announcement(announcement))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use timecoin_protocol::codec::encode;
    use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
    use timecoin_protocol::hash::{GenesisHash, Txid};
    use timecoin_protocol::keys::SecretKey;
    use timecoin_protocol::transaction::TransactionBody;
    use timecoin_protocol::validator::Epoch;
    use timecoin_protocol::wire::{RequestKind, Response};

    fn empty_batch_of_votes() -> Vote {
        let key = SecretKey::from_seed(&[1; 32]);
        let batch = VoteBatch::sign(Epoch(0), Phase::Prepare.votes(&[]), &key, &GenesisHash([0; 32]));
        Vote::Finality(Arc::new(batch))
    }

    fn bundle(vote: Vote) -> Vec<u8> {
        encode(&VoteBundle { votes: vec![vote] })
    }

    #[test]
    fn a_bundle_of_no_votes_is_malformed_n_36() {
        assert_eq!(votes(&encode(&VoteBundle { votes: Vec::new() })).unwrap_err(), Malformed);
    }

    /// Otherwise a 1 MB message could force ten thousand signature checks.
    #[test]
    fn a_bundle_that_is_full_before_its_last_vote_is_malformed_n_36() {
        let key = SecretKey::from_seed(&[1; 32]);
        let txid = |number: u16| Txid(std::array::from_fn(|at| number.to_be_bytes()[at % 2]));
        let large = Vote::Seal(Seal::sign(Epoch(0), (0..4_096).map(txid).collect(), &key, &GenesisHash([0; 32])));
        assert!(encoded_len(&large) > VOTES_BUNDLE_BYTES_TARGET);
        let small = Vote::Seal(Seal::sign(Epoch(0), Vec::new(), &key, &GenesisHash([0; 32])));
        let decoded = |all: Vec<Vote>| votes(&encode(&VoteBundle { votes: all }));
        assert!(decoded(vec![small.clone(), large.clone()]).is_ok());
        assert_eq!(decoded(vec![large, small.clone()]).unwrap_err(), Malformed);
        let fit = VOTES_BUNDLE_BYTES_TARGET.div_ceil(encoded_len(&small));
        assert!(decoded(vec![small.clone(); fit]).is_ok());
        assert_eq!(decoded(vec![small; fit + 1]).unwrap_err(), Malformed);
    }

    #[test]
    fn gossip_of_no_transactions_is_malformed() {
        let empty = encode(&TransactionBatch { transactions: Vec::new(), repeat: 0 });
        assert_eq!(gossip(Topic::Transactions, &empty).unwrap_err(), Malformed);
    }

    #[test]
    fn a_vote_batch_without_votes_is_malformed_wherever_it_comes_from() {
        assert_eq!(votes(&bundle(empty_batch_of_votes())).unwrap_err(), Malformed);
        let Vote::Finality(batch) = empty_batch_of_votes() else { unreachable!() };
        let response = encode(&Response::Certificates(vec![batch]));
        assert!(Response::decode(RequestKind::Certificates, &response).is_err());
    }

    #[test]
    fn a_seal_whose_list_is_not_sorted_is_malformed_e_4() {
        let txids = vec![Txid([1; 32]), Txid([2; 32])];
        let mut seal = Seal::sign(Epoch(0), txids, &SecretKey::from_seed(&[1; 32]), &GenesisHash([0; 32]));
        assert!(votes(&bundle(Vote::Seal(seal.clone()))).is_ok());
        seal.txids.reverse();
        assert_eq!(votes(&bundle(Vote::Seal(seal))).unwrap_err(), Malformed);
    }

    #[test]
    fn a_transaction_above_its_size_is_malformed() {
        let body = TransactionBody {
            inputs: Vec::new(),
            outputs: Vec::new(),
            memo: vec![0; TRANSACTION_BYTES_MAX],
            signers: Vec::new(),
        };
        let batch = TransactionBatch { transactions: vec![Transaction::new(body, Vec::new())], repeat: 0 };
        assert_eq!(gossip(Topic::Transactions, &encode(&batch)).unwrap_err(), Malformed);
    }

    #[test]
    fn bytes_after_the_end_are_malformed() {
        let mut bytes = encode(&Response::Blocks(Vec::new()));
        assert!(Response::decode(RequestKind::Blocks, &bytes).is_ok());
        bytes.push(0);
        assert!(Response::decode(RequestKind::Blocks, &bytes).is_err());
    }
}
