//! Records a payment by a copy of the wallet as that of an id.

use super::step::unfinished;
use super::wallet::Wallet;
use crate::keys::{GAP, unsigned};
use crate::payments::journal::Author;
use crate::payments::order::keys_paid_by;
use crate::{Error, Order, Paid};
use timecoin_protocol::hash::Txid;

impl Wallet {
    /// Makes a final payment the result of an order with an id. Other ids no longer stop at it.
    pub(crate) async fn adopt(&self, order: &Order, txid: Txid) -> Result<(), Error> {
        order.check()?;
        let id = order.id.as_deref().unwrap_or_default();
        let refusal = |why: &str| Error::input(format!("{txid} is not the payment of the id {id:?}: {why}"));
        // A copy of the wallet may have paid from an address that is unused here. `is_own` recognizes only the keys
        // that are in the cache of derived keys, so fill that cache up to the gap limit.
        self.keys.owners(self.owners().await?.len() + GAP);
        let mut open = self.journal.lock().await?;
        if let Some(done) = open.payment_of_id(id).await? {
            let paid = done.paid.txid;
            return if paid == txid { Ok(()) } else { Err(refusal(&format!("that was {paid}"))) };
        }
        let mut record = match open.take(|record| record.facts.id == order.id) {
            Some(record) if record.facts.key != order.key() => return Err(Error::IdInUse(id.to_owned())),
            // An interrupted call has already saved this transaction under the id. The next attempt to pay the order
            // will find it final and record it as the result.
            Some(record) if record.live().iter().any(|attempt| attempt.txid() == txid) => return Ok(()),
            Some(record) if record.is_idle() && record.live().is_empty() => record,
            Some(record) => return Err(unfinished(&record, "has the same id")),
            None => open.begin(&order.key()),
        };
        let (body, proven) = self.chain.client().at_any_node(|| self.chain.prove(txid)).await?;
        if !self.is_own(&body) {
            return Err(refusal("this wallet did not make it"));
        }
        if !keys_paid_by(&body).contains(&order.key()) {
            return Err(refusal("its payees, amounts or memo differ"));
        }
        if matches!(open.author(txid).await?, Author::Journal) {
            return Err(refusal("the state directory has it under another order"));
        }
        record.assign(order);
        open.save(&mut record, Some(unsigned(body.clone()))).await?;
        self.journal.prove(&mut record, &Paid::earlier(body, proven)).await?;
        self.journal.remove(record).await
    }
}
