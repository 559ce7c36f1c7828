//! Tests of the order in which records and blocks are replayed (`SPEC.md` D-2…D-5).

use crate::store::support::Chain;
use std::path::Path;
use timecoin_core::store::{Opened, Store, StoreError};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::validator::{Epoch, Height, Round};

fn open(dir: &Path) -> Opened {
    Store::open(dir, &crate::store::support::genesis()).unwrap()
}

fn round(number: u32) -> Record {
    Record::Round(Height(9), Round(number))
}

fn block(chain: &mut Chain) -> Record {
    Record::Block(chain.grow(2, 1).block)
}

/// Covers atomic turns (D-2) and replay (D-5).
#[test]
fn records_and_blocks_come_back_in_the_order_of_their_turns() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let (first, second) = (block(&mut chain), block(&mut chain));
    let turns =
        [vec![round(1), round(2)], vec![round(3), first.clone(), round(4)], vec![second.clone()], vec![round(5)]];
    let mut opened = open(dir.path());
    for turn in &turns {
        opened.journal.append(turn).unwrap();
    }
    drop(opened);
    assert_eq!(open(dir.path()).records, turns.concat());
}

/// Blocks up to the checkpoint are not replayed, but their records are (D-5).
#[test]
fn only_blocks_above_the_checkpoint_come_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let mut opened = open(dir.path());
    let first = chain.grow(2, 1);
    opened.ledger.push(&first.delta);
    opened.journal.append(&[round(1), Record::Block(first.block), round(2)]).unwrap();
    opened.ledger.publish().unwrap();
    opened.ledger.checkpoint().unwrap();
    let second = block(&mut chain);
    opened.journal.append(&[second.clone(), round(3)]).unwrap();
    drop(opened);

    let opened = open(dir.path());
    assert_eq!(opened.records, [round(1), round(2), second, round(3)]);
    assert_eq!(opened.state, first.delta.state);
}

/// Blocks from before a compaction are replayed before the log (D-4, D-5).
#[test]
fn compaction_keeps_live_records_after_all_earlier_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let (first, second) = (block(&mut chain), block(&mut chain));
    let mut opened = open(dir.path());
    opened.journal.append(&[round(1), first.clone(), round(2)]).unwrap();
    opened.journal.compact(&[round(7)]).unwrap();
    drop(opened);
    let mut opened = open(dir.path());
    assert_eq!(opened.records, [first.clone(), round(7)]);

    opened.journal.append(&[round(8), second.clone()]).unwrap();
    drop(opened);
    let mut opened = open(dir.path());
    assert_eq!(opened.records, [first.clone(), round(7), round(8), second.clone()]);

    opened.journal.compact(&[]).unwrap();
    drop(opened);
    assert_eq!(open(dir.path()).records, [first, second]);
}

/// Covers atomic turns (D-2).
#[test]
fn a_turn_of_many_megabytes_comes_back_whole() {
    let records: Vec<Record> = (0..=255).map(votes).collect();
    assert!(timecoin_protocol::codec::encode(&records).len() > 32 * 1024 * 1024, "more than one decode takes");
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).journal.append(&records).unwrap();
    assert!(open(dir.path()).records == records);
}

/// Returns a vote batch of the maximum size.
fn votes(number: u8) -> Record {
    let votes = vec![(Phase::Prepare, Txid([number; 32])); 4_096];
    let (voter, signature) = (PublicKey([number; 32]), Signature([number; 64]));
    Record::Votes(VoteBatch { epoch: Epoch(1), voter, votes, signature }.into())
}

/// Page size, to which entries are aligned.
const PAGE: usize = 4_096;

/// Writes three turns, and corrupts one byte in the entry of `turn`.
fn damaged(turn: usize) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut opened = open(dir.path());
    (0..3).for_each(|number| opened.journal.append(&[round(number)]).unwrap());
    drop(opened);
    let path = dir.path().join("journal.log");
    let mut bytes = std::fs::read(&path).unwrap();
    // Skip the two head pages and the journal's initial entry.
    bytes[(3 + turn) * PAGE + 60] ^= 1;
    std::fs::write(path, bytes).unwrap();
    dir
}

/// An entry torn by a power failure was never acknowledged (D-6).
#[test]
fn a_last_entry_that_is_not_whole_does_not_count() {
    assert_eq!(open(damaged(2).path()).records, [round(0), round(1)]);
}

/// A validator that read only the earlier votes could contradict the later ones (D-6).
#[test]
fn an_unreadable_entry_before_others_is_damage_and_not_the_end() {
    for turn in [0, 1] {
        let dir = damaged(turn);
        let error = Store::open(dir.path(), &crate::store::support::genesis()).unwrap_err();
        assert!(error.to_string().contains("journal.log is damaged (an entry in the middle"), "{error}");
    }
}

/// The head is stored twice (D-6).
#[test]
fn one_damaged_head_changes_nothing_and_two_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).journal.compact(&[round(3)]).unwrap();
    let path = dir.path().join("journal.log");
    let good = std::fs::read(&path).unwrap();
    let damage = |heads: &[usize]| {
        let mut bytes = good.clone();
        heads.iter().for_each(|head| bytes[head * PAGE + 60] ^= 1);
        std::fs::write(&path, bytes).unwrap();
        Store::open(dir.path(), &crate::store::support::genesis())
    };
    assert_eq!(damage(&[0]).unwrap().records, [round(3)]);
    assert_eq!(damage(&[1]).unwrap().records, [round(3)]);
    let error = damage(&[0, 1]).unwrap_err().to_string();
    assert!(error.contains("journal.log is damaged (it is not a journal, or its headers are unreadable)"), "{error}");
}

/// Regression test: any file shorter than two pages counted as an unfinished journal. Pointing
/// `validator.history_file` at the key by mistake overwrote the key.
#[test]
fn a_file_that_is_no_journal_is_left_as_it_is() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()));
    let path = dir.path().join("journal.log");
    std::fs::write(&path, "a log of something else\n").unwrap();
    let error = Store::open(dir.path(), &crate::store::support::genesis()).unwrap_err();
    assert!(error.to_string().contains("it is not a journal"), "{error}");
    assert_eq!(std::fs::read_to_string(&path).unwrap(), "a log of something else\n");
}

/// Regression test: compaction writes all locks as one record. A 34 MB record exceeded the
/// decoder's limit for peer messages, so the journal was reported as damaged.
#[test]
fn a_record_of_any_size_comes_back() {
    let outpoint = |index| OutPoint { txid: Txid([1; 32]), index };
    let locks = (0..500_000).map(|index| (outpoint(index), Txid([2; 32]))).collect();
    let live = [Record::Locked { epoch: Epoch(1), locks }];
    let dir = tempfile::tempdir().unwrap();
    open(dir.path()).journal.compact(&live).unwrap();
    assert!(open(dir.path()).records == live);
}

/// The space of replaced logs is reused, and their entries never reappear (D-4, D-6).
#[test]
fn a_journal_that_is_compacted_again_and_again_does_not_grow() {
    let dir = tempfile::tempdir().unwrap();
    let mut opened = open(dir.path());
    for number in 0..200 {
        (0..10).for_each(|_| opened.journal.append(&[votes(1)]).unwrap());
        opened.journal.compact(&[round(number)]).unwrap();
    }
    let bytes = std::fs::metadata(dir.path().join("journal.log")).unwrap().len();
    assert!(bytes < 6 * 1024 * 1024, "{bytes} bytes, and never were there more than 1.4 MB in the log");
    drop(opened);
    assert_eq!(open(dir.path()).records, [round(199)]);
}

/// Covers write-once blocks (D-3).
#[test]
fn a_decided_block_is_never_replaced_and_none_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let (first, second, third) = (block(&mut chain), block(&mut chain), block(&mut chain));
    let mut opened = open(dir.path());
    opened.journal.append(&[first.clone(), second.clone()]).unwrap();
    for (wrong, found) in [(&second, 2), (&first, 1)] {
        let error = opened.journal.append(std::slice::from_ref(wrong)).unwrap_err();
        assert!(matches!(error, StoreError::BlockOrder { expected: Height(3), found: Height(f) } if f == found));
    }
    opened.journal.append(std::slice::from_ref(&third)).unwrap();
    drop(opened);
    assert_eq!(open(dir.path()).records, [first, second, third]);
}

/// The next header needs this commit, even though its block is not replayed (D-5).
#[test]
fn the_commit_of_the_checkpoint_comes_back() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new();
    let mut opened = open(dir.path());
    assert_eq!(opened.last_commit, None);
    assert_eq!(opened.state.supply, chain.genesis.supply().unwrap());
    assert_ne!(opened.state.supply, Amount::ZERO);
    let grown = chain.grow(1, 1);
    opened.ledger.push(&grown.delta);
    opened.journal.append(&[Record::Block(grown.block.clone())]).unwrap();
    opened.ledger.publish().unwrap();
    opened.ledger.checkpoint().unwrap();
    drop(opened);
    assert_eq!(open(dir.path()).last_commit.as_ref(), Some(&grown.block.commit));
}
