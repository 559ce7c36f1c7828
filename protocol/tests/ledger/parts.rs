//! Tests of verifying a UTXO set part by part, from untrusted peers (`SPEC.md` H-4).

use crate::ledger::support::{COINS, Chain, pay, utxo_set_of};
use timecoin_protocol::hash::{Domain, Hash, Txid, hash_of};
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// The entries of one part, as a peer sends them.
type Entries = Vec<(OutPoint, Utxo)>;
/// A named way to corrupt a part.
type Change = (&'static str, fn(&mut Entries));

/// Returns a chain whose outputs are in many parts.
fn chain() -> Chain {
    let mut chain = Chain::new();
    chain.grow(&(0..COINS).map(|n| chain.payment(n, n + 1)).collect::<Vec<_>>());
    chain
}

/// Returns the whole set as an honest peer sends it.
fn snapshot(chain: &Chain) -> Vec<Entries> {
    let part = |first| chain.utxos.iter().filter(move |(outpoint, _)| outpoint.txid.0[0] == first);
    (0..=u8::MAX).map(|first| part(first).map(|(outpoint, utxo)| (*outpoint, *utxo)).collect()).collect()
}

/// Returns the invalid parts, checking each only against its own hash, as a fetching node
/// does (H-4).
fn wrong_parts(hashes: &[Hash; 256], snapshot: &[Entries]) -> Vec<usize> {
    let is_right = |first: usize| {
        let entries = &snapshot[first];
        entries.is_sorted_by(|(left, _), (right, _)| left < right)
            && entries.iter().all(|(outpoint, _)| usize::from(outpoint.txid.0[0]) == first)
            && utxo_set_of(entries.iter().copied()).parts()[first] == hashes[first]
    };
    (0..256).filter(|first| !is_right(*first)).collect()
}

/// Covers the UTXO set hash (H-4) and block execution (B-7).
#[test]
fn a_header_commits_to_the_hash_of_each_part() {
    let mut chain = chain();
    let (block, delta) = chain.build(&[]);
    chain.advance(&delta);
    let hashes = chain.state.utxo_set.parts();
    assert_eq!(hash_of(Domain::UtxoSet, &hashes), block.header.utxo_set.0);
    assert_eq!(wrong_parts(&hashes, &snapshot(&chain)), [0; 0]);
    for first in 0..256 {
        let mut changed = hashes;
        changed[first].0[31] ^= 1;
        assert_ne!(hash_of(Domain::UtxoSet, &changed), block.header.utxo_set.0);
    }
}

/// Covers the UTXO set hash (H-4).
#[test]
fn a_wrong_output_is_found_by_the_hash_of_its_part_and_the_other_parts_are_right() {
    let chain = chain();
    let (hashes, honest) = (chain.state.utxo_set.parts(), snapshot(&chain));
    let in_use: Vec<_> = (0..256).filter(|first| !honest[*first].is_empty()).collect();
    assert!(in_use.len() > 5 && in_use.len() < 256);
    let foreign = Utxo { output: pay(0, 1_000_000), height: 1, coinbase: false };
    let changes: [Change; 4] = [
        ("an amount is changed", |entries| entries[0].1.output.amount.0 += 1),
        ("an output is missing", |entries| _ = entries.remove(0)),
        ("an output has another owner", |entries| entries[0].1.output.lock = pay(99, 1).lock),
        ("an output is there twice", |entries| entries.push(entries[0])),
    ];
    for first in in_use {
        for (what, change) in changes {
            let mut sent = honest.clone();
            change(&mut sent[first]);
            assert_eq!(wrong_parts(&hashes, &sent), [first], "{what}");
        }
    }
    for first in 0..=u8::MAX {
        let mut sent = honest.clone();
        let mut txid = Txid([0xff; 32]);
        txid.0[0] = first;
        sent[usize::from(first)].push((OutPoint { txid, index: 0 }, foreign));
        assert_eq!(wrong_parts(&hashes, &sent), [usize::from(first)], "an output was added");
    }
}

/// The sums are modulo 2^16, so only the order check reveals these copies (H-4).
#[test]
fn copies_that_add_nothing_to_the_sums_are_found_by_their_order() {
    let chain = chain();
    let (hashes, mut sent) = (chain.state.utxo_set.parts(), snapshot(&chain));
    let first = chain.genesis.hash().0[0];
    let entry = sent[usize::from(first)][0];
    sent[usize::from(first)].extend(std::iter::repeat_n(entry, 1 << 16));
    let received = utxo_set_of(sent[usize::from(first)].iter().copied());
    assert_eq!(received.parts()[usize::from(first)], hashes[usize::from(first)]);
    assert_eq!(wrong_parts(&hashes, &sent), [usize::from(first)]);
}
