//! Writes the net effect of consecutive blocks to the ledger tables, atomically
//! (`SPEC.md` D-9). Rows are written in key order. Outputs both created and spent in these
//! blocks are skipped.

use super::index::{self, Batch, Staged, prefix};
use super::layer::{Layer, transactions};
use super::memos;
use super::tables::{
    BLOCK_HASHES, EPOCHS, MEMOS, META_COMMIT, META_FIRST_RULES, META_STATE, OWNER_TRANSACTIONS, OWNER_UTXOS, Place,
    Rank, SUMMARIES, TRANSACTIONS, UTXO_BYTES_TYPICAL, UTXOS, VALIDATOR_SETS, outpoint_key, owner_key,
    owner_transaction_key,
};
use crate::store::database::schema::{LEDGER_VERSION, META, write_network};
use crate::store::database::{SteppedWrite, durable_write};
use redb::{Database, ReadableTable, Value, WriteTransaction};
use std::sync::Arc;
use timecoin_protocol::block::Commit;
use timecoin_protocol::codec::{append, encode};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// Number of changed outputs in a checkpoint for each further tombstone that one owner may get.
const ROWS_PER_TOMBSTONE: usize = 1_024;

/// The net change to one output.
#[derive(Clone, Copy, Debug)]
pub enum Net<'a> {
    /// The output is new.
    Made(&'a Utxo),
    /// The output is spent.
    Spent(&'a Utxo),
}

/// Writes `layers`, which follow the checkpoint, and the state after them.
pub fn write(transaction: &mut SteppedWrite<'_>, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let Some((first, last)) = layers.first().zip(layers.last()) else { return Ok(()) };
    let state = &last.changes().delta().state;
    // The filters take their seeds from the state.
    write_state(transaction, state)?;
    let changes = net_changes(layers);
    write_outputs(transaction, &changes)?;
    write_owner_outputs(transaction, &changes)?;
    write_transactions(transaction, layers)?;
    write_owner_transactions(transaction, layers)?;
    let memo_keys = layers.iter().flat_map(|layer| layer.memo_keys()).copied().collect();
    memos::extend(transaction, first.changes().height(), last.changes().height(), memo_keys)?;
    for layer in layers {
        index::append(transaction, SUMMARIES, layer.summaries())?;
    }
    super::summaries::extend_run(transaction, first.changes().height(), last.changes().height())?;
    write_blocks(transaction, layers)?;
    for state in layers.iter().map(|layer| &layer.changes().delta().state) {
        if has_closed_epoch(state) {
            write_epoch(transaction, state)?;
        }
    }
    write_commit(transaction, last.commit(), state)
}

/// Returns whether the block that led to `state` has closed an epoch.
pub(crate) fn has_closed_epoch(state: &ChainState) -> bool {
    state.epoch_start == state.height.next()
}

/// Resets the ledger to genesis, whose state is `state`.
pub fn write_genesis(database: &Database, genesis: &Genesis, state: &ChainState) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    let earlier: Vec<_> = transaction.list_tables()?.collect();
    for table in earlier {
        transaction.delete_table(table)?;
    }
    write_network(&transaction, LEDGER_VERSION, genesis.hash())?;
    write_first(&transaction, state)?;
    replace_outputs(&transaction, &genesis.utxos().collect::<Vec<_>>())?;
    if state.rules != RuleSet::FIRST {
        transaction.open_table(META)?.insert(META_FIRST_RULES, encode(&state.rules.number()).as_slice())?;
    }
    Ok(transaction.commit()?)
}

/// Writes what a start needs of the checkpoint's block.
pub(crate) fn write_commit(
    transaction: &WriteTransaction,
    commit: &Commit,
    state: &ChainState,
) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(META_COMMIT, encode(&(commit, state.rules.number())).as_slice())?;
    Ok(())
}

/// Replaces all outputs with a few, such as those of a genesis.
pub(crate) fn replace_outputs(transaction: &WriteTransaction, outputs: &[(OutPoint, Utxo)]) -> Result<(), redb::Error> {
    fn replace<const N: usize>(
        transaction: &WriteTransaction,
        mut staged: Staged<N>,
        mut batch: Batch<N>,
    ) -> Result<(), redb::Error> {
        batch.sort();
        staged.extend(transaction, &batch)?;
        staged.adopt(transaction)
    }
    let mut by_outpoint = Batch::default();
    let mut by_owner = Batch::default();
    for (outpoint, utxo) in outputs {
        let value = encode(utxo);
        by_outpoint.push(outpoint_key(outpoint), &value);
        by_owner.push(owner_key(utxo.output.lock.owner(), &Rank::of(*outpoint, utxo)), &value);
    }
    replace(transaction, Staged::new(UTXOS), by_outpoint)?;
    replace(transaction, Staged::new(OWNER_UTXOS), by_owner)
}

/// Writes the initial state of a ledger that has no earlier blocks.
pub(crate) fn write_first(transaction: &WriteTransaction, state: &ChainState) -> Result<(), redb::Error> {
    transaction.open_table(TRANSACTIONS)?;
    transaction.open_table(OWNER_TRANSACTIONS)?;
    transaction.open_table(MEMOS)?;
    transaction.open_table(SUMMARIES)?;
    transaction.open_table(BLOCK_HASHES)?;
    write_epoch(transaction, state)?;
    write_state(transaction, state)
}

/// Returns the net changes of consecutive blocks to the UTXO set, sorted by outpoint.
pub(crate) fn net_changes(layers: &[Arc<Layer>]) -> Vec<(&OutPoint, Net<'_>)> {
    let deltas = || layers.iter().map(|layer| layer.changes().delta());
    let mut changes = Vec::with_capacity(deltas().map(|delta| delta.spent.len() + delta.created.len()).sum());
    for delta in deltas() {
        let spent = delta.spent.iter().map(|(outpoint, utxo)| (outpoint, Net::Spent(utxo)));
        let made = delta.created.iter().map(|(outpoint, utxo)| (outpoint, Net::Made(utxo)));
        changes.extend(spent.chain(made).map(|(outpoint, net)| (prefix(&outpoint.txid.0), outpoint, net)));
    }
    changes.sort_unstable_by(|(a, one, _), (b, other, _)| a.cmp(b).then_with(|| one.cmp(other)));
    // An outpoint that appears twice was created and spent within these blocks, so it need not be written at all.
    let runs = changes.chunk_by(|(a, one, _), (b, other, _)| a == b && one == other);
    let mut net_changes = Vec::with_capacity(changes.len());
    for run in runs {
        if let [(_, outpoint, net)] = run {
            net_changes.push((*outpoint, *net));
        }
    }
    net_changes
}

fn write_outputs(write: &mut SteppedWrite<'_>, changes: &[(&OutPoint, Net<'_>)]) -> Result<(), redb::Error> {
    let mut batch = Batch::with_capacity(changes.len(), UTXO_BYTES_TYPICAL);
    let mut value = Vec::new();
    for &(outpoint, net) in changes {
        value.clear();
        if let Net::Made(utxo) = net {
            append(utxo, &mut value);
        }
        batch.push(outpoint_key(outpoint), &value);
    }
    index::insert(write, UTXOS, batch)
}

fn write_owner_outputs(write: &mut SteppedWrite<'_>, changes: &[(&OutPoint, Net<'_>)]) -> Result<(), redb::Error> {
    let mut batch = Batch::with_capacity(changes.len(), UTXO_BYTES_TYPICAL);
    let mut spent = Vec::with_capacity(changes.iter().filter(|(_, net)| matches!(net, Net::Spent(_))).count());
    let mut value = Vec::new();
    for &(outpoint, net) in changes.iter().filter(|(outpoint, _)| !outpoint.is_id()) {
        let (Net::Made(utxo) | Net::Spent(utxo)) = net;
        let key = owner_key(utxo.output.lock.owner(), &Rank::of(*outpoint, utxo));
        if matches!(net, Net::Made(_)) {
            value.clear();
            append(utxo, &mut value);
            batch.push(key, &value);
        } else {
            spent.push(key);
        }
    }
    // If an owner spends many outputs, delete its index rows outright instead of writing tombstones. Each query for an
    // owner must skip its tombstones, and an exchange would gather hundreds of thousands. Deleting is cheap here, since
    // an owner's rows are adjacent.
    let tombstones_max = 1 + changes.len() / ROWS_PER_TOMBSTONE;
    let mut erased = Vec::new();
    spent.sort_unstable_by(index::order);
    for of_owner in spent.chunk_by(|one, other| one.first_chunk::<20>() == other.first_chunk()) {
        if of_owner.len() > tombstones_max {
            erased.extend_from_slice(of_owner);
        } else {
            of_owner.iter().for_each(|key| batch.push(*key, &[]));
        }
    }
    index::erase(write, OWNER_UTXOS, erased)?;
    index::insert(write, OWNER_UTXOS, batch)
}

fn write_transactions(write: &mut SteppedWrite<'_>, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let rows = layers.iter().map(|layer| layer.changes().delta().txids.len() + 1).sum();
    let mut batch = Batch::with_capacity(rows, size_of::<u64>() + size_of::<u32>());
    for changes in layers.iter().map(|layer| layer.changes()) {
        for (position, txid) in transactions(changes.delta()) {
            batch.push(txid.0, &Place::as_bytes(&(changes.height().0, position)));
        }
    }
    index::insert(write, TRANSACTIONS, batch)
}

fn write_owner_transactions(write: &mut SteppedWrite<'_>, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let rows = layers.iter().flat_map(|layer| layer.owners()).map(|(_, changes)| changes.transactions.len()).sum();
    let mut batch = Batch::with_capacity(rows, size_of::<Txid>());
    for layer in layers {
        for (owner, changes) in layer.owners() {
            for (position, txid) in &changes.transactions {
                batch.push(owner_transaction_key(owner, layer.changes().height(), *position), &txid.0);
            }
        }
    }
    index::insert(write, OWNER_TRANSACTIONS, batch)
}

fn write_blocks(transaction: &WriteTransaction, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let mut table = transaction.open_table(BLOCK_HASHES)?;
    for state in layers.iter().map(|layer| &layer.changes().delta().state) {
        table.insert(&state.hash.0, state.height.0)?;
    }
    Ok(())
}

/// Writes the current epoch.
fn write_epoch(transaction: &WriteTransaction, state: &ChainState) -> Result<(), redb::Error> {
    let hash = state.validators.hash().0;
    transaction.open_table(EPOCHS)?.insert(state.epoch.0, (state.epoch_start.0, &hash))?;
    let mut sets = transaction.open_table(VALIDATOR_SETS)?;
    if sets.get(&hash)?.is_none() {
        sets.insert(&hash, encode(&*state.validators).as_slice())?;
    }
    Ok(())
}

fn write_state(transaction: &WriteTransaction, state: &ChainState) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(META_STATE, encode(state).as_slice())?;
    Ok(())
}
