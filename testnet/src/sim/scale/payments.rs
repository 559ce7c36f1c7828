//! The payments of a run: evenly spaced, one coin each, with occasional double spends.

use super::super::workload::pay;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{genesis_output, key};

/// One in this many payments is a double spend, if there are Byzantine validators.
const DOUBLE_SPEND_EVERY: usize = 20;

/// A payment, with the time and node of its submission.
#[derive(Clone, Debug)]
pub(super) struct Submission {
    /// Milliseconds after the first payment.
    pub at_ms: u64,
    pub node: usize,
    pub transaction: Transaction,
    pub txid: Txid,
    /// Index of the conflicting payment, if any.
    pub rival: Option<usize>,
}

/// Draws the payments. Payment number i spends genesis output `validators + i`, which key i of
/// domain 2 owns. Both sides of a double spend are submitted at once, at two nodes.
pub(super) fn draw(
    genesis: &Genesis,
    validators: usize,
    (payments, rate, with_double_spends): (usize, u32, bool),
    honest: &[usize],
    below: &mut dyn FnMut(usize) -> usize,
) -> Vec<Submission> {
    let hash = genesis.hash();
    let mut submissions: Vec<Submission> = Vec::with_capacity(payments);
    for index in 0..payments {
        let payer = key(2, index);
        let input = genesis_output(&hash, validators + index);
        let amount = genesis.outputs.get(validators + index).map_or(0, |output| output.amount.0);
        let is_double = with_double_spends && index % DOUBLE_SPEND_EVERY == DOUBLE_SPEND_EVERY / 2;
        let first = submissions.len();
        for side in 0..if is_double { 2 } else { 1 } {
            let transaction = pay(&payer, input, amount, &key(3 + side, index), &hash);
            submissions.push(Submission {
                at_ms: index as u64 * 1_000 / u64::from(rate.max(1)),
                node: honest.get(below(honest.len())).copied().unwrap_or_default(),
                txid: transaction.txid(),
                transaction,
                rival: is_double.then_some(first + usize::from(side == 0)),
            });
        }
    }
    submissions
}
