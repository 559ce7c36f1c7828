//! An in-memory ledger for tests, models and fuzzing.

use super::Ledger;
use crate::hash::Txid;
use crate::ledger::{BlockDelta, Unavailable, UtxoSet};
use crate::transaction::{OutPoint, Utxo};
use crate::validator::Height;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::fmt;

/// All unspent outputs, and the height of every transaction that is in a block. It never fails, and
/// it grows with the chain.
#[derive(Clone, Default)]
pub struct MemoryLedger {
    utxos: BTreeMap<OutPoint, Utxo>,
    heights: BTreeMap<Txid, Height>,
}

impl MemoryLedger {
    /// Creates a ledger with the given unspent outputs and no blocks.
    pub fn new(utxos: impl IntoIterator<Item = (OutPoint, Utxo)>) -> Self {
        Self { utxos: utxos.into_iter().collect(), heights: BTreeMap::new() }
    }

    /// Returns all unspent outputs, in order.
    pub fn utxos(&self) -> impl Iterator<Item = (&OutPoint, &Utxo)> {
        self.utxos.iter()
    }
}

/// Prints only counts, since the content follows from the chain.
impl fmt::Debug for MemoryLedger {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MemoryLedger({} unspent, {} committed)", self.utxos.len(), self.heights.len())
    }
}

impl UtxoSet for MemoryLedger {
    fn utxo(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        self.utxos.utxo(outpoint)
    }
}

impl Ledger for MemoryLedger {
    fn push(&mut self, delta: &Arc<BlockDelta>) {
        for (outpoint, _) in &delta.spent {
            self.utxos.remove(outpoint);
        }
        self.utxos.extend(delta.created.iter().copied());
        let txids = delta.txids.iter().chain([&delta.coinbase]);
        self.heights.extend(txids.map(|txid| (*txid, delta.state.height)));
    }

    fn committed_at(&self, txid: &Txid) -> Result<Option<Height>, Unavailable> {
        Ok(self.heights.get(txid).copied())
    }
}
