//! Writes the ids that only the journal knows to the chain.
//!
//! They come from before rule set 5, from before a relaunch, or from a wallet that this one has replaced. Transactions
//! with the memo `ids` spend their coins, so that every copy finds them used. The last one also spends a reserved coin,
//! which ends the [rule for old ids](super::payer) for all copies.

use super::order::Kind;
use super::payer::{Prices, Regime};
use crate::chain::ids::PUBLICATION_MEMO;
use crate::keys::{PUBLISHED, has_id_coin};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Observer, Order, Wallet};
use timecoin_protocol::amount::Amount;

/// Ending for the id of a list that is not stopped. A publication spends that coin with the list's plain one, and so
/// tells every copy that this was no cancellation. It sorts directly after the plain id.
pub(crate) const NOT_CANCELLED: &str = "\n(published)";

/// Divides names into transactions of `count_max`. One takes a further name, rather than part a list's two.
fn divide(names: &[String], count_max: usize) -> impl Iterator<Item = &[String]> {
    let mut count = 1;
    names.chunk_by(move |_, next| {
        let fits = count < count_max || next.ends_with(NOT_CANCELLED);
        count = if fits { count + 1 } else { 1 };
        fits
    })
}

/// The transactions that a wallet still has to send.
pub(crate) struct Publication {
    pub(crate) orders: Vec<Order>,
    pub(crate) prices: Prices,
    /// Number of ids, with those of rows.
    pub(crate) ids: usize,
    pub(crate) fee: Amount,
}

impl Wallet {
    /// Returns every id that the journal shows as used.
    async fn used_ids(&self) -> Result<Vec<String>, Error> {
        let (mut ids, mut lists) = (Vec::new(), Vec::new());
        let open = self.journal.peek().await?;
        open.for_each_payment(|done, is_part| if is_part { lists.push(done.id) } else { ids.push(done.id) }).await?;
        #[cfg(not(target_family = "wasm"))]
        {
            use super::order::list_id;
            use super::payroll::{Access, ListFiles, Progress};
            let lists =
                std::collections::BTreeSet::from_iter(lists.into_iter().chain(ListFiles::ids(self, false).await?));
            ids.retain(|id| id == list_id(id) || !lists.contains(list_id(id)));
            for id in lists {
                let files = ListFiles::of(self, &id, Access::Write).await?;
                ids.extend(Box::pin(Progress::of(files, None)).await?.used_ids());
            }
        }
        ids.sort_unstable();
        ids.dedup();
        Ok(ids)
    }

    /// Plans the publication. `options` has the fees and the waiting time of each transaction.
    ///
    /// # Errors
    /// The network's rules have no id coins, or the journal cannot be complete.
    pub(crate) async fn plan_publication(
        &self,
        options: &Order,
        observer: &mut impl Observer,
    ) -> Result<Publication, Error> {
        let regime = self.regime().await?;
        if !regime.has_coins() {
            return Err(Error::Limit("the network has no id coins yet; repeat this under rule set 5".to_owned()));
        }
        self.unfinished().await?;
        let names = self.used_ids().await?;
        // An attempt without its coin could become final after every copy has stopped looking for such payments.
        for record in
            self.journal.peek().await?.records.iter().filter(|it| it.facts.id.is_some() && it.paid().is_none())
        {
            if let Some(attempt) = record.live().iter().find(|it| record.is_foreign || !has_id_coin(&it.body)) {
                return Err(Error::Unfinished { txid: attempt.txid(), why: "has an id without its coin".to_owned() });
            }
        }
        let spends = self.chain().id_spends(&self.id_coins(&names)?).await?;
        let is_open =
            |spend: &Option<timecoin_api::IdSpend>| spend.as_ref().is_none_or(|spend| !spend.status.is_final());
        let mut names =
            Vec::from_iter(names.into_iter().zip(spends).filter(|(_, it)| is_open(it)).map(|(name, _)| name));
        let open = names.clone();
        let is_open = |id: &str| open.binary_search_by(|name| name.as_str().cmp(id)).is_ok();
        names.retain(|name| name.strip_suffix(NOT_CANCELLED).is_none_or(is_open));
        if is_removed(Safeguard::PublishedIds) {
            names.clear();
        }
        let ids = names.len();
        if regime == Regime::Both {
            names.push(PUBLISHED.to_owned());
        }
        let prices = self.prices().await?;
        let order = |names: &[String]| {
            let order =
                Order { outputs: Vec::new(), kind: Kind::Closing, part: Some(names.to_vec()), ..options.clone() };
            Order { id: None, ..order }.with_memo(PUBLICATION_MEMO)
        };
        let orders = Vec::from_iter(divide(&names, prices.rows_max()).map(order));
        match orders.first() {
            Some(first) if regime.has_old_ids() => self.ensure_accounted(first, observer).await?,
            Some(_) => {}
            None => self.journal.note_published().await?,
        }
        let fees: Vec<Amount> = orders.iter().map(|order| self.fee_at(&prices, order)).collect::<Result<_, _>>()?;
        Ok(Publication { fee: Amount::checked_sum(fees).unwrap_or(Amount(u64::MAX)), orders, prices, ids })
    }

    /// Sends a publication, each transaction after the one before is final.
    pub(crate) async fn publish(&self, publication: &Publication, observer: &mut impl Observer) -> Result<(), Error> {
        for order in &publication.orders {
            let coins = self.id_coins(order.names())?;
            // An attempt of an earlier plan may win first. Each of those ends its record.
            loop {
                let paid = self.pay_after(None, order, &publication.prices, observer).await.map_err(|it| it.error)?;
                if crate::keys::id_coins(&paid.body).eq(coins.iter().copied()) {
                    break;
                }
            }
        }
        self.journal.note_published().await?;
        self.journal.flush().await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An interruption between the two left the list looking cancelled.
    #[test]
    fn the_two_ids_of_a_list_share_a_transaction() {
        let names = ["a", "b", &format!("b{NOT_CANCELLED}"), "c", "d", "e"].map(str::to_owned);
        assert_eq!(Vec::from_iter(divide(&names, 2).map(<[_]>::len)), [3, 2, 1]);
        assert_eq!(Vec::from_iter(divide(&names, 1).map(<[_]>::len)), [1, 2, 1, 1, 1]);
    }
}
