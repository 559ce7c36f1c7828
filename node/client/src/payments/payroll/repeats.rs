//! Finds rows that the wallet has paid under another id, which no coin can reveal.
//!
//! Equal wages are paid every month, so equal contents prove nothing. But a memo names one debt, like an invoice.

use super::Progress;
use super::progress::lines;
use crate::keys::Payment;
use crate::payments::journal::READS_AT_ONCE;
use crate::payments::order::without_change;
use crate::{Error, Order};
use futures::future::try_join_all;
use std::collections::{BTreeMap, BTreeSet};

impl Progress<'_> {
    /// Fails if an unpaid row with a memo equals a payment in the journal. Returns a warning if a list without a memo
    /// equals an earlier one.
    pub(super) async fn refuse_repeats(&self) -> Result<Option<String>, Error> {
        let open = self.wallet().journal.peek().await?;
        let rows = Vec::from_iter(self.tally.unpaid().map(|(_, row)| row).filter(|row| !row.memo.is_empty()));
        let memos = Vec::from_iter(BTreeSet::from_iter(rows.iter().map(|row| row.memo.as_bytes())));
        let mut ids = BTreeSet::new();
        for memos in memos.chunks(READS_AT_ONCE) {
            ids.extend(try_join_all(memos.iter().map(|memo| open.ids_with_memo(memo))).await?.into_iter().flatten());
        }
        let mut paid = BTreeMap::new();
        for id in ids.iter().filter(|id| **id != self.tally.id) {
            for done in open.payments_of_id(id).await?.iter().filter(|done| !self.fees.contains_key(&done.paid.txid)) {
                let body = &done.paid.body;
                let contents = without_change(body).iter().map(|it| (body.memo.clone(), *it.lock.owner(), it.amount));
                paid.extend(contents.map(|contents| (contents, done.paid.txid)));
            }
        }
        let mut repeats = Vec::new();
        for rows in rows.chunks(READS_AT_ONCE) {
            let payments =
                rows.iter().map(|row| Payment { to: row.to, amount: row.amount, memo: row.memo.clone().into() });
            let topics = Vec::from_iter(payments.map(|payment| Order::once(payment).released_key()));
            let requests = try_join_all(topics.iter().map(|topic| open.payment_of(topic))).await?;
            for (row, request) in rows.iter().zip(requests) {
                let by_id = paid.get(&(row.memo.clone().into_bytes(), row.to, row.amount)).copied();
                repeats.extend(by_id.or(request).map(|txid| (row.line, txid)));
            }
        }
        if let Some((_, txid)) = repeats.first() {
            return Err(Error::Limit(format!(
                "the payee, amount and memo of {} were paid before, as by {txid}; nothing was sent\nnext: remove those \
                 rows, or add --again to pay them a second time",
                lines(repeats.iter().map(|(line, _)| *line))
            )));
        }
        let topic = self.tally.as_one_order().and_then(|whole| whole.topic()).filter(|_| !self.has_begun);
        let Some(topic) = topic else { return Ok(None) };
        match open.payment_of(&topic).await? {
            Some(txid) if !rows.is_empty() => Err(Error::AlreadyPaid(txid)),
            // A new id is how next month's equal wages are paid, but it may also be a mistyped retry.
            equal => Ok(equal.map(|txid| format!("{txid} has paid the same rows before, but not under this id"))),
        }
    }
}
