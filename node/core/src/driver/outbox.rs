//! Batches outgoing transactions. The first is gossiped at once, and those that follow within a few
//! milliseconds share a message (`SPEC.md` N-3).

use std::sync::Arc;
use timecoin_protocol::bounds::{GOSSIP_TRANSACTIONS_BYTES_TARGET, GOSSIP_TRANSACTIONS_MAX};
use timecoin_protocol::codec::append;
use timecoin_protocol::engine::Time;
use timecoin_protocol::transaction::Transaction;

/// Maximum batching delay for gossiped transactions, in milliseconds. The first one after an idle
/// interval is sent at once.
const GOSSIP_INTERVAL_MS: u64 = 5;

/// Transactions waiting to be batched. They are sent at the end of the first turn after
/// [`GOSSIP_INTERVAL_MS`], which bounds their number.
#[derive(Debug, Default)]
pub struct Outbox {
    waiting: Vec<Arc<Transaction>>,
    free_at: Time,
}

impl Outbox {
    /// Adds transactions; parents come before children.
    pub fn add(&mut self, transactions: Vec<Arc<Transaction>>) {
        self.waiting.extend(transactions);
    }

    /// Returns the time at which the waiting transactions are due.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        (!self.waiting.is_empty()).then_some(self.free_at)
    }

    /// Returns the encoded messages that are due, each a `TransactionBatch`.
    pub fn due(&mut self, now: Time) -> Vec<Vec<u8>> {
        if self.waiting.is_empty() || now < self.free_at {
            return Vec::new();
        }
        self.free_at = now.plus_ms(GOSSIP_INTERVAL_MS);
        pack(&std::mem::take(&mut self.waiting), 0)
    }
}

/// Encodes transactions as messages, each a `TransactionBatch`. `repeat` is zero for transactions
/// that were not sent before.
pub(super) fn pack(transactions: &[Arc<Transaction>], repeat: u64) -> Vec<Vec<u8>> {
    let mut messages = Vec::new();
    let (mut batch, mut bytes): (Vec<&Arc<Transaction>>, usize) = (Vec::new(), 0);
    for transaction in transactions {
        let len = transaction.encoded_len();
        let full = batch.len() >= GOSSIP_TRANSACTIONS_MAX || bytes + len > GOSSIP_TRANSACTIONS_BYTES_TARGET;
        if full && !batch.is_empty() {
            messages.push(message(&batch, bytes, repeat));
            batch.clear();
            bytes = 0;
        }
        bytes += len;
        batch.push(transaction);
    }
    messages.push(message(&batch, bytes, repeat));
    messages
}

/// Encodes a batch whose transactions have `bytes` together.
fn message(batch: &[&Arc<Transaction>], bytes: usize, repeat: u64) -> Vec<u8> {
    // Besides the transactions, the message has two integers, their count and `repeat`, of at most nine bytes each.
    let mut message = Vec::with_capacity(bytes + 18);
    // Encode a tuple of references, which gives the same bytes as a `TransactionBatch`. Building a real
    // `TransactionBatch` would mean cloning every transaction.
    append(&(batch, repeat), &mut message);
    message
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::bounds::GOSSIP_BYTES_MAX;
    use timecoin_protocol::codec::decode;
    use timecoin_protocol::transaction::TransactionBody;
    use timecoin_protocol::wire::TransactionBatch;

    fn transaction(number: usize, memo_bytes: usize) -> Arc<Transaction> {
        let mut memo = number.to_le_bytes().to_vec();
        memo.resize(memo_bytes.max(memo.len()), 0);
        let body = TransactionBody { inputs: Vec::new(), outputs: Vec::new(), memo, signers: Vec::new() };
        Arc::new(Transaction::new(body, Vec::new()))
    }

    fn unpack(messages: &[Vec<u8>]) -> Vec<TransactionBatch> {
        messages.iter().map(|bytes| decode(bytes, GOSSIP_BYTES_MAX).unwrap()).collect()
    }

    #[test]
    fn a_lone_transaction_leaves_at_once_and_the_next_ones_together() {
        let mut outbox = Outbox::default();
        outbox.add(vec![transaction(1, 0)]);
        assert_eq!(outbox.due(Time(10)).len(), 1);
        outbox.add(vec![transaction(2, 0)]);
        outbox.add(vec![transaction(3, 0)]);
        assert!(outbox.due(Time(11)).is_empty());
        let due = outbox.deadline().unwrap();
        assert_eq!(due, Time(10).plus_ms(GOSSIP_INTERVAL_MS));
        let batches = unpack(&outbox.due(due));
        assert_eq!(batches.len(), 1);
        assert_eq!(batches[0].transactions, [(*transaction(2, 0)).clone(), (*transaction(3, 0)).clone()]);
        assert_eq!(outbox.deadline(), None);
    }

    /// Regression test: a payment rebroadcast during a partition was dropped as a duplicate
    /// message (N-12).
    #[test]
    fn transactions_that_are_sent_again_make_another_message_n_3() {
        let all = [transaction(1, 0)];
        assert_ne!(pack(&all, 0), pack(&all, 1));
        let [first, again] = [0, 1].map(|repeat| unpack(&pack(&all, repeat)).remove(0));
        assert_eq!((first.repeat, again.repeat, first.transactions), (0, 1, again.transactions));
    }

    #[test]
    fn a_batch_ends_at_its_bytes_and_at_its_count_and_keeps_the_order() {
        let large: Vec<_> = (0..20).map(|number| transaction(number, 10_000)).collect();
        let small: Vec<_> = (0..GOSSIP_TRANSACTIONS_MAX + 1).map(|number| transaction(number, 0)).collect();
        for (all, messages) in [(large, 2), (small, 2)] {
            let batches = unpack(&pack(&all, 0));
            assert_eq!(batches.len(), messages);
            assert!(batches.iter().all(|batch| batch.transactions.len() <= GOSSIP_TRANSACTIONS_MAX));
            let unpacked: Vec<_> = batches.into_iter().flat_map(|batch| batch.transactions).collect();
            assert!(unpacked.iter().eq(all.iter().map(Arc::as_ref)));
        }
    }
}
