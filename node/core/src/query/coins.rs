//! The unspent outputs of an owner, taking both the last block and the pool into account.

use super::error::RpcError;
use super::pool_view::PoolView;
use super::reader::Reader;
use crate::store::Rank;
use crate::view::Pinned;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};

/// Largest encoding of an input, in bytes.
const INPUT_BYTES_MAX: usize = 32 + 5 + 9;
/// Encoding of a signer's key and signature, in bytes.
const SIGNER_BYTES: usize = 32 + 64;
/// Part of a transaction that a selection of coins leaves for outputs and memo, in bytes.
const RESERVED_BYTES: usize = 1_024;

/// An unspent output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unspent {
    /// In the set after the last block.
    Committed(Utxo),
    /// Made by a final transaction that no block holds yet.
    Final(Output),
}

impl Unspent {
    /// Returns its amount and lock.
    pub const fn output(&self) -> &Output {
        match self {
            Self::Committed(utxo) => &utxo.output,
            Self::Final(output) => output,
        }
    }

    /// Returns whether a plain transfer may spend it in the block after `state` (L-8, L-9).
    pub(crate) fn is_spendable(&self, reader: &Reader, state: &ChainState) -> bool {
        match (self.output().lock, self) {
            (Lock::Address(_), _) => true,
            (Lock::Unbonding { .. }, Self::Committed(utxo)) => {
                state.height.next().0 >= utxo.height.saturating_add(reader.view.genesis.params.unbonding_blocks)
            }
            _ => false,
        }
    }
}

/// Returns the first `limit` unspent outputs after `after` that are wanted, largest first.
pub(crate) fn unspent_of(
    reader: &Reader,
    owner: &Owner,
    mut after: Option<Rank>,
    limit: usize,
    is_wanted: impl Fn(&Unspent) -> bool,
) -> Result<Vec<(OutPoint, Unspent)>, RpcError> {
    let Pinned { chain, pool, .. } = &*reader.pinned();
    let pool = PoolView::read(pool, owner);
    let mut found: BTreeMap<Rank, (OutPoint, Unspent)> = pool
        .final_outputs()
        .map(|(outpoint, output)| (Rank::new(output.amount, outpoint), (outpoint, Unspent::Final(output))))
        .filter(|(rank, (_, unspent))| after.is_none_or(|after| *rank > after) && is_wanted(unspent))
        .collect();
    let mut taken = 0;
    while taken < limit {
        let utxos = chain.utxos_of(owner, after, limit)?;
        let has_more = utxos.len() == limit;
        after = utxos.last().map(|(outpoint, utxo)| Rank::of(*outpoint, utxo));
        for (outpoint, utxo) in utxos {
            if !pool.spends(&outpoint) && is_wanted(&Unspent::Committed(utxo)) {
                taken += 1;
                found.insert(Rank::of(outpoint, &utxo), (outpoint, Unspent::Committed(utxo)));
            }
        }
        if !has_more {
            break;
        }
    }
    // Entries beyond the limit go on the next page.
    Ok(found.into_values().take(limit).collect())
}

/// Returns the largest spendable outputs of the owners until they cover `amount` or fill a
/// transaction, and their sum without what spending them burns (L-12).
pub(crate) fn select_coins(
    reader: &Reader,
    state: &ChainState,
    owners: &BTreeSet<Owner>,
    amount: Amount,
) -> Result<(Vec<(OutPoint, Unspent)>, Amount), RpcError> {
    let limits = state.rules.limits();
    let mut candidates = BTreeMap::new();
    for owner in owners {
        let found = unspent_of(reader, owner, None, limits.inputs_max, |coin| coin.is_spendable(reader, state))?;
        candidates.extend(found.into_iter().map(|(at, coin)| (Rank::new(coin.output().amount, at), (at, coin))));
    }
    let mut coins = Vec::new();
    let mut signers = BTreeSet::new();
    let mut total = Amount::ZERO;
    for (outpoint, coin) in candidates.into_values().take(limits.inputs_max) {
        signers.insert(*coin.output().lock.owner());
        let bytes = RESERVED_BYTES + (coins.len() + 1) * INPUT_BYTES_MAX + signers.len() * SIGNER_BYTES;
        if total >= amount || bytes > limits.transaction_bytes_max {
            break;
        }
        total.0 = total.0.saturating_add(coin.output().amount.0.saturating_sub(state.burned_of(&outpoint).0));
        coins.push((outpoint, coin));
    }
    Ok((coins, total))
}
