use super::*;
use timecoin_protocol::hash::{GenesisHash, hash_of};
use timecoin_testkit::key;

fn txid(number: usize) -> Txid {
    Txid(hash_of(Domain::VoteLeaf, &(number as u64)))
}

/// Returns a txid whose first eight bytes are the same for all numbers.
fn twin(number: usize) -> Txid {
    let mut twin = txid(number);
    twin.0[..8].fill(7);
    twin
}

fn bundle(voter: usize, phase: Phase, txids: &[Txid]) -> Vec<u8> {
    let batch = VoteBatch::sign(Epoch(3), phase.votes(txids), &key(1, voter), &GenesisHash([1; 32]));
    encode(&VoteBundle { votes: vec![Vote::Finality(Arc::new(batch))] })
}

/// Returns a sender and a receiver that have exchanged Prepare votes for `txids`.
fn prepared(txids: &[Txid]) -> (ShortIds, ShortIds) {
    let (mut sender, mut receiver) = (ShortIds::default(), ShortIds::default());
    let full = bundle(0, Phase::Prepare, txids);
    assert_eq!(receiver.expand(&sender.shorten(&full).unwrap()), Some(full));
    (sender, receiver)
}

#[test]
fn the_short_form_has_the_bytes_of_n_37() {
    let (mut sender, _) = prepared(&[txid(0)]);
    let full = bundle(0, Phase::Commit, &[txid(0), Txid([9; 32])]);
    let short = sender.shorten(&full).unwrap();
    let (head, rest) = short.split_at(25);
    assert_eq!(hex::encode(head), "0000ddf3b7a14641a17d032d15c109520cb65e95e71d51f3c0");
    assert_eq!(rest, [&[9; 32], &full[full.len() - 64..]].concat());
}

#[test]
fn known_values_take_six_bytes_even_in_the_largest_batch() {
    let txids: Vec<_> = (0..VOTES_PER_BATCH_MAX).map(txid).collect();
    let (mut sender, mut receiver) = prepared(&txids);
    let full = bundle(0, Phase::Commit, &txids);
    let short = sender.shorten(&full).unwrap();
    assert_eq!(short.len(), 84 + 6 * txids.len());
    assert_eq!(receiver.expand(&short), Some(full));
}

#[test]
fn txids_made_to_share_eight_bytes_are_told_apart() {
    let (mut sender, mut receiver) = prepared(&[twin(0)]);
    receiver.learn(&bundle(1, Phase::Prepare, &(1..20).map(twin).collect::<Vec<_>>()));
    let full = bundle(0, Phase::Commit, &[twin(0)]);
    assert_eq!(receiver.expand(&sender.shorten(&full).unwrap()), Some(full));
}

#[test]
fn values_beyond_the_searched_candidates_are_sent_in_full() {
    let twins: Vec<_> = (0..2 * SHORT_ID_CANDIDATES_MAX).map(twin).collect();
    let (mut sender, mut receiver) = prepared(&twins);
    let full = bundle(0, Phase::Commit, &twins);
    assert_eq!(receiver.expand(&sender.shorten(&full).unwrap()), Some(full));
}

#[test]
fn a_mistaken_id_yields_no_bundle() {
    let (mut sender, mut receiver) = prepared(&[txid(0)]);
    let mut lookalike = txid(0);
    lookalike.0[12..].fill(0);
    receiver.learn(&bundle(1, Phase::Prepare, &[lookalike]));
    assert_eq!(receiver.expand(&sender.shorten(&bundle(0, Phase::Commit, &[txid(0)])).unwrap()), None);
}

#[test]
fn an_unknown_id_does_not_lose_the_full_values_behind_it() {
    let (mut sender, mut receiver) = prepared(&[txid(0)]);
    sender.learn(&bundle(1, Phase::Prepare, &[txid(1)]));
    assert_eq!(receiver.expand(&sender.shorten(&bundle(0, Phase::Prepare, &[txid(1), txid(2)])).unwrap()), None);
    let full = bundle(0, Phase::Commit, &[txid(2)]);
    assert_eq!(receiver.expand(&sender.shorten(&full).unwrap()), Some(full));
}

#[test]
fn no_cut_or_flipped_bit_yields_another_bundle() {
    let (mut sender, mut receiver) = prepared(&[txid(0)]);
    let full = bundle(0, Phase::Commit, &[txid(0), txid(1)]);
    let short = sender.shorten(&full).unwrap();
    for bit in 0..short.len() * 8 {
        let mut damaged = short.clone();
        damaged[bit / 8] ^= 1 << (bit % 8);
        assert!(receiver.expand(&damaged).is_none_or(|bundle| bundle == full), "bit {bit}");
        assert_eq!(receiver.expand(&short[..bit / 8]), None);
    }
}

#[test]
fn memory_is_bounded_and_a_new_generation_loses_no_bundle() {
    let (mut sender, mut receiver) = prepared(&[txid(0)]);
    receiver.learn(&bundle(1, Phase::Prepare, &(0..300).map(twin).collect::<Vec<_>>()));
    for txids in (0..3 * SHORT_IDS_MAX).map(txid).collect::<Vec<_>>().chunks(VOTES_PER_BATCH_MAX) {
        for full in [Phase::Prepare, Phase::Commit].map(|phase| bundle(0, phase, txids)) {
            assert_eq!(receiver.expand(&sender.shorten(&full).unwrap()), Some(full));
        }
        assert!(receiver.young.len() + receiver.old.len() <= 2 * SHORT_IDS_MAX);
    }
}
