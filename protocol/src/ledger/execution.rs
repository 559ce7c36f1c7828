//! Executes the transfers of a block in order (`SPEC.md` B-4, B-7).

use super::ids::{entry_of_use, unspent};
use super::transfer::{form, spend};
use super::{BlockError, ChainState, TransactionError, Transfer, Unavailable, UtxoSet};
use crate::amount::Amount;
use crate::bounds::BLOCK_TRANSACTIONS_MAX;
use crate::genesis::Params;
use crate::hash::Txid;
use crate::transaction::{OutPoint, Output, Transaction, Utxo};
use alloc::vec::Vec;
use core::ops::Range;
use hashbrown::HashMap;

/// The reason a check failed.
#[derive(Debug)]
pub(super) enum Stop<E> {
    /// A rule is broken.
    Rule(E),
    /// Storage failed.
    Storage(Unavailable),
}

impl<E> Stop<E> {
    /// Converts to the public nested result, with storage errors outside and rule errors inside.
    pub(super) fn split<T>(result: Result<T, Self>) -> Result<Result<T, E>, Unavailable> {
        match result {
            Ok(value) => Ok(Ok(value)),
            Err(Self::Rule(error)) => Ok(Err(error)),
            Err(Self::Storage(error)) => Err(error),
        }
    }
}

impl<E> From<E> for Stop<E> {
    fn from(error: E) -> Self {
        Self::Rule(error)
    }
}

/// A UTXO set with the transfers of the next block on top of it.
pub(super) struct Execution<'a, U> {
    utxos: &'a U,
    /// The chain state before the block.
    state: &'a ChainState,
    unbonding_blocks: u64,
    /// The outputs that each transfer so far has created, as positions in `effect.created`.
    made: HashMap<Txid, Range<usize>>,
    /// The outputs spent so far, each with the position of its spender in `effect.txids`.
    spenders: HashMap<OutPoint, usize>,
    /// The last transfer's list of inputs, whose memory the next one reuses.
    spare: Vec<(OutPoint, Utxo)>,
    pub(super) effect: Effect,
}

/// The effect of the transfers; see [`super::BlockDelta`] for the fields.
#[derive(Default)]
pub(super) struct Effect {
    pub(super) created: Vec<(OutPoint, Utxo)>,
    pub(super) spent: Vec<(OutPoint, Utxo)>,
    pub(super) ephemeral: Vec<(OutPoint, Utxo)>,
    pub(super) txids: Vec<Txid>,
    pub(super) fees: Amount,
    /// Amount burned (L-12).
    pub(super) burned: Amount,
    /// Total size of the transfers, in bytes (B-4).
    pub(super) bytes: usize,
}

impl<'a, U: UtxoSet> Execution<'a, U> {
    /// Starts an empty block with capacity for `expected` transfers.
    pub(super) fn new(utxos: &'a U, state: &'a ChainState, params: &Params, expected: usize) -> Self {
        let expected = expected.min(BLOCK_TRANSACTIONS_MAX);
        // A typical payment has one input and two outputs.
        let created = Vec::with_capacity(expected.saturating_mul(2));
        let spent = Vec::with_capacity(expected);
        let txids = Vec::with_capacity(expected);
        Self {
            utxos,
            state,
            unbonding_blocks: state.rules.with(params).params.unbonding_blocks,
            made: HashMap::with_capacity(expected),
            spenders: HashMap::with_capacity(expected),
            spare: Vec::new(),
            effect: Effect { created, spent, txids, ..Effect::default() },
        }
    }

    /// Returns whether no further transfer is allowed (B-4).
    pub(super) const fn is_full(&self) -> bool {
        self.effect.txids.len() >= self.state.rules.limits().block_transactions_max
    }

    /// Appends a transfer, or changes nothing if it breaks a rule or does not fit.
    pub(super) fn append(&mut self, transaction: &Transaction) -> Result<(), Stop<BlockError>> {
        let form = form(transaction, self.state).map_err(|error| self.blame(transaction, error))?;
        let total = self.effect.bytes.saturating_add(form.bytes);
        if total > self.state.rules.limits().block_bytes_max {
            return Err(BlockError::TooManyBytes(total).into()); // block size limit (B-4)
        }
        let height = self.state.height.next();
        let spare = core::mem::take(&mut self.spare);
        let checked = spend(transaction, form, height, self.unbonding_blocks, spare, |outpoint| self.find(outpoint));
        let checked = Stop::split(checked).map_err(Stop::Storage)?;
        let transfer = checked.map_err(|error| self.blame(transaction, error))?;
        // Sums must fit 64 bits (L-3).
        let overflow = || self.blame(transaction, TransactionError::AmountOverflow);
        let fees = self.effect.fees.checked_add(transfer.fee).ok_or_else(overflow)?;
        let burned = self.effect.burned.checked_add(transfer.burned).ok_or_else(overflow)?;
        (self.effect.fees, self.effect.burned) = (fees, burned);
        self.effect.bytes = total;
        self.take(&transfer);
        self.make(transfer.txid, &transaction.body.outputs, false);
        self.effect.txids.push(transfer.txid);
        self.spare = transfer.spent;
        Ok(())
    }

    /// Adds the coinbase last, so that no transfer can spend it, and returns the block's
    /// effect (B-7).
    pub(super) fn finish(mut self, coinbase: Txid, rewards: &[Output]) -> Effect {
        if !self.effect.ephemeral.is_empty() {
            self.effect.created.retain(|(outpoint, _)| outpoint.is_id() || !self.spenders.contains_key(outpoint));
        }
        self.make(coinbase, rewards, true);
        self.effect
    }

    fn find(&self, outpoint: &OutPoint) -> Result<Option<Utxo>, Unavailable> {
        if self.spenders.contains_key(outpoint) {
            return Ok(None);
        }
        let outputs = self.made.get(&outpoint.txid).and_then(|made| self.effect.created.get(made.clone()));
        match outputs.and_then(|outputs| outputs.get(usize::try_from(outpoint.index).ok()?)) {
            Some((_, utxo)) => Ok(Some(*utxo)),
            None => unspent(self.utxos, outpoint),
        }
    }

    fn take(&mut self, transfer: &Transfer) {
        for (outpoint, utxo) in &transfer.spent {
            self.spenders.insert(*outpoint, self.effect.txids.len());
            if outpoint.is_id() {
                self.effect.created.push((*outpoint, entry_of_use(&transfer.txid, self.state.height.next())));
                continue;
            }
            let is_ephemeral = self.made.contains_key(&outpoint.txid);
            let list = if is_ephemeral { &mut self.effect.ephemeral } else { &mut self.effect.spent };
            list.push((*outpoint, *utxo));
        }
    }

    fn make(&mut self, txid: Txid, outputs: &[Output], coinbase: bool) {
        let start = self.effect.created.len();
        for (index, output) in (0_u32..).zip(outputs) {
            let utxo = Utxo { output: *output, height: self.state.height.next().0, coinbase };
            self.effect.created.push((OutPoint { txid, index }, utxo));
        }
        self.made.insert(txid, start..self.effect.created.len());
    }

    /// Converts a transfer's error to a block error, naming the conflicting transfer if there is
    /// one.
    fn blame(&self, transaction: &Transaction, error: TransactionError) -> BlockError {
        let txid = transaction.txid();
        if let TransactionError::MissingInput(outpoint) = error
            && let Some(by) = self.spenders.get(&outpoint).and_then(|at| self.effect.txids.get(*at))
        {
            return BlockError::DoubleSpend { txid, outpoint, by: *by };
        }
        BlockError::Transaction { txid, error }
    }
}
