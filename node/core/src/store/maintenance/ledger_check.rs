//! Checks a ledger against its checkpoint's header, and its indexes against the blocks.

use crate::store::blocks::BlockStore;
use crate::store::ledger::base::Base;
use crate::store::ledger::memos;
use crate::store::ledger::overlay::Overlay;
use crate::store::ledger::tables::{self, Rank, owner_key};
use crate::store::reader::set_of;
use crate::store::{LongWork, StoreError, StoreFile};
use redb::Database;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::ledger::{ChainState, genesis_state};
use timecoin_protocol::snapshot::PartialUtxoSet;
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// Checks the state and both tables of outputs against the header of the checkpoint's block, or
/// against genesis.
pub(crate) fn check_ledger(
    ledger: &Database,
    blocks: &BlockStore,
    genesis: &Genesis,
) -> Result<ChainState, StoreError> {
    let file = StoreFile::Ledger;
    let base = Base::of(ledger)?;
    let (state, _) = base.resume(blocks)?;
    let fault = |what: &str| file.corrupt(format!("{what} after block {} is not what its header names", state.height));
    if state.height.0 == 0 {
        if state != genesis_state(genesis)? {
            return Err(file.corrupt("it does not begin with genesis"));
        }
    } else if let Ok(Some(block)) = blocks.block(state.height) {
        // If the block is unreadable, this comparison is skipped: that is no fault of the ledger.
        let header = &block.block.header;
        let is_named = state.carried().hash() == header.state
            && state.validators.hash() == header.next_validators
            && (state.time_ms, state.epoch) == (header.time_ms, header.next_epoch());
        if !is_named {
            return Err(fault("the state"));
        }
        if state.utxo_set.commitment() != header.utxo_set {
            return Err(fault("the hash of the unspent outputs"));
        }
    }
    let work = LongWork::counted("adding up the unspent outputs", state.utxo_count.saturating_mul(2));
    let mut ids = 0;
    let mut count = |row: &Result<(OutPoint, Utxo), redb::Error>| {
        work.advance(1);
        ids += usize::from(is_id(row));
    };
    if !file.read(|| set_of(base.outputs()?.inspect(&mut count)))?.is_of(&state) {
        return Err(fault("the set of unspent outputs"));
    }
    if !file.read(|| owned(&base, ids, &work))?.is_of(&state) {
        return Err(file.corrupt("the index of outputs by owner does not have the unspent outputs"));
    }
    // The sums have scanned the outputs, while payments search for them. `check_indexes` searches the other tables.
    file.read(|| base.utxos.check().and_then(|()| base.owner_utxos.check()))?;
    Ok(state)
}

fn is_id(row: &Result<(OutPoint, Utxo), redb::Error>) -> bool {
    row.as_ref().is_ok_and(|(outpoint, _)| outpoint.is_id())
}

/// Reads the owner index, skipping rows with a wrong key. The hash of the set also covers the `ids` that are used, so
/// these are added from the other table (L-14).
fn owned(base: &Base, ids: usize, work: &LongWork) -> Result<PartialUtxoSet, redb::Error> {
    let rows = base.owner_utxos.all()?.inspect(|_| work.advance(1));
    let used = base.outputs()?.filter(|row| row.is_err() || is_id(row)).take(ids);
    set_of(used.chain(rows.filter_map(|row| {
        row.and_then(|(key, utxo)| {
            let outpoint = tables::outpoint_of(&key);
            let utxo: Utxo = tables::decode(utxo.value())?;
            let is_in_place = owner_key(utxo.output.lock.owner(), &Rank::of(outpoint, &utxo)) == key;
            Ok(is_in_place.then_some((outpoint, utxo)))
        })
        .transpose()
    })))
}

/// Checks that a block and its transactions are indexed, including by recipient and by memo.
pub(crate) fn check_indexes(ledger: &Overlay, block: &CommittedBlock) -> Result<(), StoreError> {
    let file = StoreFile::Ledger;
    let header = &block.block.header;
    let height = header.height;
    let lacks = |what: String| file.corrupt(format!("its indexes lack {what} of block {height}"));
    if file.read(|| ledger.height_of(&header.hash()))? != Some(height) {
        return Err(lacks("the hash".to_owned()));
    }
    let transfers = block.block.transactions.iter().map(|transaction| &transaction.body);
    for (position, body) in (0..).zip(std::iter::once(&block.block.coinbase).chain(transfers)) {
        let txid = body.txid();
        if file.read(|| ledger.place_of(&txid))? != Some((height, position)) {
            return Err(lacks(format!("transaction {txid}")));
        }
        if file.read(|| ledger.summary(height, position))?.is_some_and(|summary| !summary.fits(body, header.time_ms)) {
            return Err(file.corrupt(format!("its summary of transaction {txid} does not fit block {height}")));
        }
        for output in &body.outputs {
            let found = file.read(|| ledger.transactions_of(output.lock.owner(), Some((height, position + 1)), 1))?;
            if found != [(height, position, txid)] {
                return Err(lacks(format!("a payment by transaction {txid}")));
            }
        }
    }
    if height <= file.read(|| ledger.base().memos_end())? {
        for key in memos::keys_of(&block.block) {
            if !file.read(|| ledger.base().has_memo_key(&key))? {
                return Err(lacks("a memo".to_owned()));
            }
        }
    }
    Ok(())
}
