//! Reports that a payment pays too little for a vote in a nearly full pool (`SPEC.md` P-6).

use super::error::{RpcError, code};
use crate::view::View;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Status;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Advice for an admitted payment with a [`Shortfall`].
pub(super) const WAITING_HINT: &str = "nothing needs to be done: it is considered again as soon as there is room";

/// The reason why a payment's vote has to wait for room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    #[error("the pool is nearly full, and a vote now requires a fee of {} units", .0.units())]
    Fee(Amount),
    #[error("the pool is full, and no fee buys a vote now")]
    Room,
}

impl Shortfall {
    /// Returns the shortfall of a transaction that pays `fee`, if it has one now.
    pub fn of(view: &View, transaction: &Transaction, fee: Amount) -> Option<Self> {
        let gauges = view.standing.load().gauges;
        // The rate is also missing before the first turn.
        let Some(rate) = gauges.vote_rate else { return (gauges.pool_transactions > 0).then_some(Self::Room) };
        let state = view.state.load();
        let needed = state.rules.limits().fee_at(rate, transaction.encoded_len(), transaction.body.new_outputs());
        (rate > state.fee_rate && fee < needed).then_some(Self::Fee(needed))
    }

    /// Returns the shortfall of a payment in the pool that still needs Prepare votes.
    pub(super) fn in_pool(view: &View, txid: &Txid) -> Option<Self> {
        let entry = view.payments().pooled(txid).cloned();
        let entry = entry.filter(|entry| matches!(entry.status, Status::Pending | Status::Contested(_)))?;
        Self::of(view, &entry.transaction, entry.admitted.fee)
    }

    /// Returns the error for a caller that does not want its payment to wait.
    pub fn refusal(self) -> RpcError {
        let hint = "nothing was sent; pay the fee from `estimatefee`, or send it again after the next block";
        RpcError::new(code::VERIFY_REJECTED, self.to_string(), "would-wait", hint)
    }
}
