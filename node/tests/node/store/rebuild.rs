//! Tests of rebuilding a ledger that was deleted after damage (`SPEC.md` D-8).

use crate::store::support::{genesis, owner};
use std::sync::Arc;
use timecoin_core::bounds::LAYERS_MAX;
use timecoin_core::store::{Opened, Store, StoreError, StoreFile};
use timecoin_protocol::block::{Block, Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::engine::{Journal, Ledger, Record};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::ledger::{BlockParts, ChainState, build_block};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::validator::{Height, Round, ValidatorIndex};

/// Appends an empty block, which closes the epoch if it can.
fn decide(opened: &mut Opened, genesis: &Genesis, state: &ChainState, parent: Option<Commit>) -> (ChainState, Commit) {
    let proposer = PublicKey([7; 32]);
    let voter = state.validators.members()[0].key;
    let seal = Arc::new(Seal { epoch: state.epoch, txids: Vec::new(), voter, signature: Signature([2; 64]) });
    let parts = BlockParts { parent_commit: parent, seals: &[seal], ..BlockParts::default() };
    let (block, delta) = build_block(state, &genesis.params, &opened.ledger, 0, proposer, parts, state.rules).unwrap();
    let delta = Arc::new(delta);
    let commit = Commit {
        height: delta.state.height,
        round: Round(0),
        block: delta.state.hash,
        signatures: vec![CommitSignature { validator: ValidatorIndex::default(), signature: Signature([1; 64]) }],
    };
    opened.ledger.push(&delta);
    append(opened, block, &commit);
    opened.ledger.publish().unwrap();
    (delta.state.clone(), commit)
}

fn append(opened: &mut Opened, block: Block, commit: &Commit) {
    let block = CommittedBlock { block, commit: commit.clone() };
    opened.journal.append(&[Record::Block(Arc::new(block))]).unwrap();
}

/// The reader's view of the bond's owner, who gets all rewards.
#[derive(Debug, PartialEq)]
struct Account {
    outputs: Vec<(OutPoint, Utxo)>,
    history: Vec<(Height, u32, Txid)>,
}

fn account(opened: &Opened) -> Account {
    let outputs = opened.reader.utxos_of(&owner(0), None, usize::MAX).unwrap();
    Account { outputs, history: opened.reader.history_of(&owner(0), None, usize::MAX).unwrap() }
}

/// The rebuild covers more blocks than may be held in memory (D-8).
#[test]
fn a_deleted_ledger_is_rebuilt_from_the_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let genesis = genesis();
    let mut opened = Store::open(dir.path(), &genesis).unwrap();
    let (mut state, mut commit) = (opened.state.clone(), None);
    for _ in 0..LAYERS_MAX + 20 {
        let (next, decided) = decide(&mut opened, &genesis, &state, commit);
        (state, commit) = (next, Some(decided));
    }
    let before = account(&opened);
    let epochs = (LAYERS_MAX + 20) as u64 / genesis.params.epoch_blocks;
    assert_eq!((before.history.len() as u64, state.epoch.0), (epochs, epochs), "a reward for each epoch");
    drop(opened);

    std::fs::remove_file(dir.path().join("ledger.redb")).unwrap();
    let opened = Store::open(dir.path(), &genesis).unwrap();
    assert_eq!(opened.records, [], "nothing is left to replay");
    assert_eq!((&opened.state, &opened.last_commit), (&state, &commit));
    assert_eq!(opened.reader.height_of(&state.hash).unwrap(), Some(state.height));
    assert_eq!(account(&opened), before);
}

/// Covers the checks on opening a directory (D-8).
#[test]
fn a_block_that_does_not_fit_is_not_built_upon() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = crate::store::support::Chain::new();
    let mut opened = Store::open(dir.path(), &chain.genesis).unwrap();
    // No validator would decide this block.
    opened.journal.append(&[Record::Block(chain.grow(2, 1).block)]).unwrap();
    drop(opened);
    std::fs::remove_file(dir.path().join("ledger.redb")).unwrap();
    let error = Store::open(dir.path(), &chain.genesis).unwrap_err();
    assert!(matches!(error, StoreError::Corrupt { file: StoreFile::Blocks, .. }), "{error}");
}
