//! Gives a ledger the layout of the last release, for an operator who goes back to that (`SPEC.md` U-7).
//!
//! It needs neither blocks nor peers, so it also serves a node that has pruned.

use super::Maintenance;
use crate::store::database::schema::{
    BLOCKS_VERSION_LAST_RELEASE, LEDGER_VERSION_PLAIN, layout_of, network_of, write_version,
};
use crate::store::database::{DatabaseFile, SteppedWrite};
use crate::store::ledger::base::Base;
use crate::store::ledger::index::flatten;
use crate::store::snapshots::adoption;
use crate::store::{LongWork, StoreError, StoreFile};
use timecoin_protocol::genesis::Genesis;

/// The result of a [downgrade](Maintenance::downgrade).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downgrade {
    /// The ledger was rewritten.
    Done,
    /// The last release opens the ledger as it is.
    Needless,
    /// The last release lacks the rules of the chain. Nothing was changed.
    TooLate,
}

impl Maintenance {
    /// Rewrites the ledger's runs as plain tables, atomically. Meanwhile the file holds both, so it is compacted
    /// afterwards, whatever the result. Otherwise the disk could stay too full for a start.
    ///
    /// # Errors
    /// The files are of another network or damaged, or the disk failed.
    pub fn downgrade(&self, genesis: &Genesis) -> Result<Downgrade, StoreError> {
        let file = StoreFile::Ledger;
        let blocks = self.open(StoreFile::Blocks)?;
        layout_of(StoreFile::Blocks, &blocks, genesis.hash())?;
        if network_of(StoreFile::Blocks, &blocks)?.is_some_and(|(version, _)| version > BLOCKS_VERSION_LAST_RELEASE) {
            return Ok(Downgrade::TooLate);
        }
        drop(blocks);
        // A snapshot that waits for the next start may be a ledger of this release.
        adoption::finish(self.lock.dir(), genesis)?;
        let ledger = self.open(file)?;
        layout_of(file, &ledger, genesis.hash())?;
        let result = Self::flatten_ledger(&ledger);
        drop(ledger);
        let compacted = self.compact(file);
        result.and_then(|result| compacted.map(|_| result))
    }

    fn flatten_ledger(ledger: &DatabaseFile) -> Result<Downgrade, StoreError> {
        let file = StoreFile::Ledger;
        if network_of(file, ledger)?.is_none_or(|(version, _)| version <= LEDGER_VERSION_PLAIN) {
            return Ok(Downgrade::Needless);
        }
        let base = Base::of(ledger)?;
        let rows = base.utxos.rows + base.owner_utxos.rows + base.transactions.rows + base.owner_transactions.rows;
        let work = LongWork::counted("rewriting the ledger", rows + base.memos.rows);
        let progress = &|rows| work.advance(rows);
        let written = file.tried(|| {
            let mut write = SteppedWrite::begin(ledger)?;
            flatten(&mut write, &base.utxos, progress)?;
            flatten(&mut write, &base.owner_utxos, progress)?;
            flatten(&mut write, &base.transactions, progress)?;
            flatten(&mut write, &base.owner_transactions, progress)?;
            flatten(&mut write, &base.memos, progress)?;
            write_version(&write, LEDGER_VERSION_PLAIN)?;
            write.commit()
        });
        written.map(|()| Downgrade::Done).map_err(|error| ledger.cause(error))
    }
}
