//! Splits the change of a payment while other calls wait for a coin, since a coin serves one payment at a time.

use super::step::{Offer, Run};
use super::wallet::Wallet;
use crate::Order;
use crate::keys::Selection;
use crate::locks::locked;
use crate::payments::journal::{Open, Record};
use std::sync::{Arc, Weak};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::transaction::{Output, TransactionBody};

/// Maximum number of outputs for the change of one payment. Two round trips then serve 256 calls.
const PIECES_MAX: usize = 16;
/// Number of payments like the present one that a piece must cover. Smaller ones would cost more than they serve.
const PAYMENTS_PER_PIECE: u64 = 4;
/// Number of calls for which one more coin is made. The payment that takes the last one holds up all others.
const CALLS_PER_SPARE: usize = 8;
/// Number of calls that are counted.
const CALLS_MAX: usize = PIECES_MAX * PIECES_MAX;

impl Wallet {
    /// Counts a call until the result is dropped. Calls with one id count once, since they make one payment.
    pub(super) fn count_call(&self, order: &Order) -> Arc<String> {
        let mut calls = locked(&self.calls);
        calls.retain(|call| call.strong_count() > 0);
        let twin = calls.iter().filter_map(Weak::upgrade).find(|id| Some(&**id) == order.id.as_ref());
        twin.unwrap_or_else(|| {
            let call = Arc::new(order.id.clone().unwrap_or_default());
            if calls.len() < CALLS_MAX {
                calls.push(Arc::downgrade(&call));
            }
            call
        })
    }

    /// Divides the last output of a plain payment so that each call at work gets a coin, as far as `fee_max` allows.
    /// `spare` is the number of free coins that could pay an equal order.
    pub(super) fn split_change(
        &self,
        (run, open, offer): (&Run<'_>, &Open<'_>, &Offer),
        (selection, spare): (&Selection, usize),
        fee_max: Amount,
        body: &mut TransactionBody,
    ) {
        let (Some(change), Some(&last)) = (selection.change, body.outputs.last()) else { return };
        let calls = locked(&self.calls).iter().filter(|call| call.strong_count() > 0).count();
        let change_of = |record: &Record| Some(record.latest()?.body.outputs.len().saturating_sub(record.facts.payees));
        let coming: usize = open.records.iter().filter(|record| record.is_running()).filter_map(change_of).sum();
        let wanted = (calls + calls / CALLS_PER_SPARE).saturating_sub(spare + coming).min(PIECES_MAX);
        let least = selection.paid().units().saturating_add(selection.fee.units()).saturating_mul(PAYMENTS_PER_PIECE);
        let output_bytes = encoded_len(&Output { amount: Amount(u64::MAX), ..last });
        for more in (1..wanted).rev() {
            let rate = run.order.fee_rate.unwrap_or(offer.fee_rate);
            let fee = offer.limits.fee_at(rate, selection.bytes + more * output_bytes, body.new_outputs() + more);
            let left = change.units().saturating_add(selection.fee.units()).saturating_sub(fee.units());
            let piece = left / (more as u64 + 1);
            if fee <= fee_max && piece >= least {
                body.outputs.pop();
                body.outputs.extend(std::iter::repeat_n(Output { amount: Amount(piece), ..last }, more));
                body.outputs.push(Output { amount: Amount(left - piece * more as u64), ..last });
                return;
            }
        }
    }
}
