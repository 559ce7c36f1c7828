//! Gives each answer one state of the pool and the ledger (`SPEC.md` P-9).
//!
//! A balance is the sum of outputs in the ledger and in the pool, minus those that the pool spends.
//! Read one by one while they change, these can show a payment without the one that spends its
//! change, and the money counts twice. So readers get snapshot isolation, as in a database: they
//! *pin* the current state, and work on it for as long as they like. Pool and ledger are persistent
//! data structures, so pins share their memory, and a change copies only the nodes that it touches.
//!
//! Changing the persistent pool is expensive, and all payments pass the writer's one thread. So the
//! writer only marks the payments that it changes, and the next reader applies those. A payment
//! that comes and goes between two pins never enters the persistent pool.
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
//! - The writer waits for a reader only while that copies the entries that have changed since the last pin.
//!   Readers wait for each other while one applies those, but never during a query or a disk read.

use super::View;
use super::pool::Pool;
use crate::mutex::lock;
use crate::store::ChainReader;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockWriteGuard};
use timecoin_protocol::ledger::{BlockDelta, ChainState};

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

/// The state that readers pin. Locks are taken in the order of the fields, and that of the payments last.
#[derive(Debug)]
pub(super) struct Current {
    /// The pool as of the last pin.
    pool: Mutex<Pool>,
    gate: RwLock<()>,
    noted: Mutex<Noted>,
}

/// The writer's notes for the next pin.
#[derive(Debug)]
struct Noted {
    last_block: Option<Arc<BlockDelta>>,
    /// Whether the last block came after the last pin.
    is_block_new: bool,
    /// The ledger as of the last announced block, for the moment in which a later one is published.
    announced: ChainReader,
}

impl Current {
    pub(super) fn new(chain: &ChainReader) -> Self {
        let noted = Noted { last_block: None, is_block_new: false, announced: chain.pinned() };
        Self { pool: Mutex::default(), gate: RwLock::new(()), noted: Mutex::new(noted) }
    }
}

impl View {
    /// Returns the current state. Waits while the writer applies a turn, which involves no I/O.
    pub(crate) fn pin(&self) -> Pinned {
        let mut pool = lock(&self.current.pool);
        let between_turns = self.current.gate.read().unwrap_or_else(PoisonError::into_inner);
        let mut noted = lock(&self.current.noted);
        let state = self.state.load_full();
        // The newest ledger is preferred at the same height, since pruning and indexing also change it.
        let newest = self.chain.pinned();
        let is_ahead = newest.tip() > state.height && noted.announced.tip() == state.height;
        let chain = if is_ahead { noted.announced.pinned() } else { newest };
        let (gone, changed) = lock(&self.payments).take_changes();
        let new_block = std::mem::take(&mut noted.is_block_new).then(|| noted.last_block.clone()).flatten();
        drop((noted, between_turns));

        gone.iter().for_each(|txid| pool.remove(txid));
        changed.into_iter().for_each(|entry| pool.set(entry));
        new_block.into_iter().for_each(|block| pool.hide(&block.txids));
        Pinned { state, chain, pool: pool.clone() }
    }

    /// Shows a block, which [`chain`](Self::chain) already has, to later pins.
    pub(crate) fn show_block(&self, block: &Arc<BlockDelta>) {
        let mut noted = lock(&self.current.noted);
        // Pins hide only the last block. Any payment that is left of the one before would count twice.
        let before = noted.last_block.replace(Arc::clone(block));
        before.iter().flat_map(|before| &before.txids).for_each(|txid| self.payments().remove(txid));
        noted.is_block_new = true;
        noted.announced = self.chain.pinned();
    }

    /// Makes all changes until the guard is dropped appear to readers at once.
    pub(crate) fn begin_change(&self) -> RwLockWriteGuard<'_, ()> {
        self.current.gate.write().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use crate::view::PoolEntry;
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::engine::{Admitted, Status, Time};
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::transaction::{Transaction, TransactionBody};
    use timecoin_testkit::{bond, devnet, key};

    fn view(dir: &std::path::Path) -> View {
        let genesis = Arc::new(devnet("pinned", 60, [bond(key(1, 0).public(), BOND_UNITS_MIN)]));
        let opened = Store::open(dir, &genesis).unwrap();
        let calls = tokio::sync::mpsc::channel(1).0;
        View::new(genesis, None, libp2p::PeerId::random(), opened.state, opened.reader, Time(0), calls)
    }

    /// Returns an entry whose time of admission tells its versions apart.
    fn entry(txid: Txid, version: u64) -> PoolEntry {
        let body = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo: Vec::new(), signers: Vec::new() };
        PoolEntry {
            transaction: Arc::new(Transaction::new(body, Vec::new())),
            admitted: Admitted { txid, fee: Amount(1), bytes: 1, conflict: None },
            admitted_at: Time(version),
            status: Status::Pending,
            prepared_at: None,
            final_at: None,
        }
    }

    fn block(view: &View, txids: Vec<Txid>) -> Arc<BlockDelta> {
        let (created, spent, ephemeral) = (Vec::new(), Vec::new(), Vec::new());
        let state = ChainState::clone(&view.state.load());
        Arc::new(BlockDelta { created, spent, ephemeral, txids, coinbase: Txid([0; 32]), fees: Amount(0), state })
    }

    fn versions(pinned: &Pinned) -> BTreeMap<Txid, u64> {
        pinned.pool.iter().map(|entry| (entry.admitted.txid, entry.admitted_at.0)).collect()
    }

    #[test]
    fn payments_that_no_reader_has_seen_leave_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let (view, txid) = (view(dir.path()), Txid([1; 32]));
        view.payments().admit(entry(txid, 0), None);
        view.payments().remove(&txid);
        let (gone, changed) = view.payments().take_changes();
        assert!(gone.is_empty() && changed.is_empty());
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 8, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn a_pin_has_all_changes_before_it_and_none_after_it_p_9(steps in prop::collection::vec((0..6_u8, 0..6_u8), 500)) {
            let dir = tempfile::tempdir().unwrap();
            let view = view(dir.path());
            let (mut pool, mut last_block, mut pins) = (BTreeMap::new(), None, Vec::new());
            for (version, (step, byte)) in (0..).zip(steps) {
                let txid = Txid([byte; 32]);
                match step {
                    0 | 1 => {
                        view.payments().admit(entry(txid, version), None);
                        pool.insert(txid, version);
                    }
                    2 => {
                        view.payments().edit(&txid).into_iter().for_each(|(entry, _)| entry.admitted_at = Time(version));
                        pool.entry(txid).and_modify(|known| *known = version);
                    }
                    3 => {
                        view.payments().remove(&txid);
                        pool.remove(&txid);
                    }
                    4 => {
                        view.show_block(&block(&view, vec![txid]));
                        last_block.replace(txid).and_then(|before| pool.remove(&before));
                    }
                    _ => {
                        let mut expected = pool.clone();
                        expected.retain(|txid, _| Some(*txid) != last_block);
                        pins.push((view.pin(), expected));
                    }
                }
            }
            for (pinned, expected) in pins {
                prop_assert_eq!(versions(&pinned), expected);
            }
        }
    }
}
