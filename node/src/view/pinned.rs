//! Gives each answer one state of the pool and the ledger (`SPEC.md` P-9).
//!
//! A balance is the sum of outputs in the ledger and in the pool, minus those that the pool spends.
//! Read one by one while they change, these can show a payment without the one that spends its
//! change, and the money counts twice. So readers get snapshot isolation, as in a database: they
//! *pin* the current state, and work on it for as long as they like. Pool and ledger are persistent
//! data structures, so a pin copies nothing, and the writer copies only the nodes that a pin shares.
//!
//! The writer applies whole turns, whose events make sense only together: a block is followed by the
//! rejection of the payments that it displaced. It holds a gate meanwhile, which a pin waits for.
//!
//! ```text
//! writer:  sync, publish ledger │ gate: chain state, pool, events, replies │ sync ...
//! reader:        pins block 7 ^ │        ^ hears "final", and waits ...    │^ pins block 8
//! ```
//!
//! # Invariants
//!
//! - A pin holds the state between two groups of turns. The ledger is published before the gate
//!   closes, so a pin takes the ledger of the chain state, which may not be the newest.
//! - Everything that tells a client of a change happens behind the gate. The client's next pin
//!   therefore has that change.
//! - A reader holds the locks only to copy a few pointers, never during a query or a disk read.

use super::pool::Pool;
use super::{PoolEntry, View};
use crate::store::ChainReader;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockWriteGuard};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;

/// A state that the node was in, which never changes.
#[derive(Debug)]
pub(crate) struct Pinned {
    /// The chain state after the last block.
    pub(crate) state: Arc<ChainState>,
    /// The blocks and the ledger up to that block.
    pub(crate) chain: ChainReader,
    /// The payments that are in none of those blocks.
    pub(crate) pool: Pool,
}

/// The state that readers pin.
#[derive(Debug)]
pub(super) struct Current {
    gate: RwLock<()>,
    tables: Mutex<Tables>,
}

#[derive(Debug)]
struct Tables {
    pool: Pool,
    /// The ledger as of the last announced block, for the moment in which a later one is published.
    announced: ChainReader,
}

impl Current {
    pub(super) fn new(chain: &ChainReader) -> Self {
        Self { gate: RwLock::new(()), tables: Mutex::new(Tables { pool: Pool::default(), announced: chain.pinned() }) }
    }

    /// Adds or replaces a payment, or removes it if there is no `entry`.
    pub(super) fn set(&self, txid: Txid, entry: Option<PoolEntry>) {
        self.tables().pool.set(txid, entry);
    }

    /// Notes a block with these payments, which `chain` already has.
    pub(super) fn add_block(&self, txids: &[Txid], chain: &ChainReader) {
        let mut tables = self.tables();
        tables.pool.set_last_block(txids);
        tables.announced = chain.pinned();
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        // A writer that panics stops the node.
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl View {
    /// Returns the current state. Waits while the writer applies a turn, which involves no I/O.
    pub(crate) fn pin(&self) -> Pinned {
        let _between_turns = self.current.gate.read().unwrap_or_else(PoisonError::into_inner);
        let tables = self.current.tables();
        let state = self.state.load_full();
        // The newest ledger is preferred at the same height, since pruning and indexing also change it.
        let newest = self.chain.pinned();
        let is_ahead = newest.tip() > state.height && tables.announced.tip() == state.height;
        let chain = if is_ahead { tables.announced.pinned() } else { newest };
        Pinned { state, chain, pool: tables.pool.clone() }
    }

    /// Makes all changes until the guard is dropped appear to readers at once.
    pub(crate) fn begin_change(&self) -> RwLockWriteGuard<'_, ()> {
        self.current.gate.write().unwrap_or_else(PoisonError::into_inner)
    }
}
