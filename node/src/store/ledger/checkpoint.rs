//! Writes the net effect of consecutive blocks to the ledger tables in one transaction
//! (`SPEC.md` D-9). Rows are written once, in key order. Outputs both created and spent in these
//! blocks are skipped.

use super::layer::{Layer, transactions};
use super::memos;
use super::tables::{
    BLOCK_HASHES, EPOCHS, MEMOS, META_COMMIT, META_STATE, OWNER_TRANSACTIONS, OWNER_UTXOS, Rank, TRANSACTIONS, UTXOS,
    VALIDATOR_SETS, outpoint_key, owner_key, owner_transaction_key,
};
use crate::store::StoreFile;
use crate::store::database::durable_write;
use crate::store::database::schema::{META, write_network};
use redb::{Database, ReadableTable, WriteTransaction};
use std::cmp::Ordering;
use std::sync::Arc;
use timecoin_protocol::block::Commit;
use timecoin_protocol::codec::{append, encode};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// The net change to one output.
#[derive(Clone, Copy, Debug)]
pub enum Net<'a> {
    /// The output is new.
    Made(&'a Utxo),
    /// The output is spent.
    Spent(&'a Utxo),
}

/// Writes `layers`, which follow the checkpoint, and the state after them.
pub fn write(transaction: &WriteTransaction, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let Some((first, last)) = layers.first().zip(layers.last()) else { return Ok(()) };
    write_outputs(transaction, &net_changes(layers))?;
    write_transactions(transaction, layers)?;
    write_owner_transactions(transaction, layers)?;
    let memo_keys = layers.iter().flat_map(|layer| layer.memo_keys()).copied().collect();
    memos::extend(transaction, first.changes().height(), last.changes().height(), memo_keys)?;
    write_blocks(transaction, layers)?;
    for state in layers.iter().map(|layer| &layer.changes().delta().state) {
        if has_closed_epoch(state) {
            write_epoch(transaction, state)?;
        }
    }
    let state = &last.changes().delta().state;
    write_commit(transaction, last.commit(), state)?;
    write_state(transaction, state)
}

/// Returns whether the block that led to `state` has closed an epoch.
pub fn has_closed_epoch(state: &ChainState) -> bool {
    state.epoch_start == state.height.next()
}

/// Resets the ledger to genesis, whose state is `state`.
pub fn write_genesis(database: &Database, genesis: &Genesis, state: &ChainState) -> Result<(), redb::Error> {
    let transaction = durable_write(database)?;
    let earlier: Vec<_> = transaction.list_tables()?.collect();
    for table in earlier {
        transaction.delete_table(table)?;
    }
    write_network(&transaction, StoreFile::Ledger, genesis.hash())?;
    write_new(&transaction, &genesis.utxos().collect::<Vec<_>>())?;
    write_first(&transaction, state)?;
    Ok(transaction.commit()?)
}

/// Writes what a start needs of the checkpoint's block.
pub fn write_commit(transaction: &WriteTransaction, commit: &Commit, state: &ChainState) -> Result<(), redb::Error> {
    transaction.open_table(META)?.insert(META_COMMIT, encode(&(commit, state.rules.number())).as_slice())?;
    Ok(())
}

/// Inserts new outputs.
pub fn write_new(transaction: &WriteTransaction, outputs: &[(OutPoint, Utxo)]) -> Result<(), redb::Error> {
    let mut made: Vec<_> = outputs.iter().map(|(outpoint, utxo)| (outpoint, Net::Made(utxo))).collect();
    made.sort_unstable_by_key(|(outpoint, _)| *outpoint);
    write_outputs(transaction, &made)
}

/// Writes the initial state of a ledger that has no earlier blocks.
pub fn write_first(transaction: &WriteTransaction, state: &ChainState) -> Result<(), redb::Error> {
    transaction.open_table(TRANSACTIONS)?;
    transaction.open_table(OWNER_TRANSACTIONS)?;
    transaction.open_table(MEMOS)?;
    transaction.open_table(BLOCK_HASHES)?;
    write_epoch(transaction, state)?;
    write_state(transaction, state)
}

/// Returns the net changes of consecutive blocks to the UTXO set, sorted by outpoint.
pub fn net_changes(layers: &[Arc<Layer>]) -> Vec<(&OutPoint, Net<'_>)> {
    let deltas = || layers.iter().map(|layer| layer.changes().delta());
    let mut changes = Vec::with_capacity(deltas().map(|delta| delta.spent.len() + delta.created.len()).sum());
    for delta in deltas() {
        let spent = delta.spent.iter().map(|(outpoint, utxo)| (outpoint, Net::Spent(utxo)));
        let made = delta.created.iter().map(|(outpoint, utxo)| (outpoint, Net::Made(utxo)));
        changes.extend(spent.chain(made).map(|(outpoint, net)| (prefix(&outpoint.txid.0), outpoint, net)));
    }
    changes.sort_unstable_by(|(a, one, _), (b, other, _)| a.cmp(b).then_with(|| one.cmp(other)));
    // An outpoint that appears twice was created and then spent, and never reaches the disk.
    let runs = changes.chunk_by(|(a, one, _), (b, other, _)| a == b && one == other);
    let mut net_changes = Vec::with_capacity(changes.len());
    for run in runs {
        if let [(_, outpoint, net)] = run {
            net_changes.push((*outpoint, *net));
        }
    }
    net_changes
}

/// Returns the first bytes of a key as a number. Sorting compares these first, which nearly always
/// decides, and spares it a call of `memcmp` or a pointer into another block's memory.
fn prefix<const N: usize>(key: &[u8; N]) -> u64 {
    key.first_chunk().map_or(0, |first| u64::from_be_bytes(*first))
}

/// Applies `changes`, which must be sorted by outpoint.
fn write_outputs(transaction: &WriteTransaction, changes: &[(&OutPoint, Net<'_>)]) -> Result<(), redb::Error> {
    let mut utxos = transaction.open_table(UTXOS)?;
    // Both tables have the same values, so each is encoded once. A spent output gets an empty range.
    let mut values = Vec::new();
    let mut owned = Vec::with_capacity(changes.len());
    for &(outpoint, net) in changes {
        let key = outpoint_key(outpoint);
        let start = values.len();
        match net {
            Net::Made(utxo) => {
                append(utxo, &mut values);
                utxos.insert(&key, values.split_at(start).1)?;
            }
            Net::Spent(_) => {
                if utxos.remove(&key)?.is_none() {
                    return Err(redb::Error::Corrupted(format!("output {outpoint} is spent but was never created")));
                }
            }
        }
        let (Net::Made(utxo) | Net::Spent(utxo)) = net;
        owned.push((owner_key(utxo.output.lock.owner(), &Rank::of(*outpoint, utxo)), start..values.len()));
    }
    owned.sort_unstable_by(|(one, _), (other, _)| key_order(one, other));
    let mut owner_utxos = transaction.open_table(OWNER_UTXOS)?;
    for (key, value) in owned {
        match values.get(value).filter(|value| !value.is_empty()) {
            Some(value) => owner_utxos.insert(&key, value)?,
            None => owner_utxos.remove(&key)?,
        };
    }
    Ok(())
}

/// Compares two keys as the database does.
fn key_order<const N: usize>(one: &[u8; N], other: &[u8; N]) -> Ordering {
    prefix(one).cmp(&prefix(other)).then_with(|| one.cmp(other))
}

fn write_transactions(transaction: &WriteTransaction, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let places = |layer: &Arc<Layer>| {
        let height = layer.changes().height().0;
        transactions(layer.changes().delta()).map(|(position, txid)| (txid, (height, position))).collect::<Vec<_>>()
    };
    let mut rows: Vec<_> = layers.iter().flat_map(places).collect();
    rows.sort_unstable();
    let mut table = transaction.open_table(TRANSACTIONS)?;
    for (txid, place) in rows {
        table.insert(&txid.0, place)?;
    }
    Ok(())
}

fn write_owner_transactions(transaction: &WriteTransaction, layers: &[Arc<Layer>]) -> Result<(), redb::Error> {
    let mut rows = Vec::new();
    for layer in layers {
        for (owner, changes) in layer.owners() {
            let height = layer.changes().height();
            rows.extend(
                changes
                    .transactions
                    .iter()
                    .map(|(position, txid)| (owner_transaction_key(owner, height, *position), *txid)),
            );
        }
    }
    rows.sort_unstable_by(|(one, _), (other, _)| key_order(one, other));
    let mut table = transaction.open_table(OWNER_TRANSACTIONS)?;
    for (key, txid) in rows {
        table.insert(&key, &txid.0)?;
    }
    Ok(())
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
