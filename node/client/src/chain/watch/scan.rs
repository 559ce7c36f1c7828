//! One pass over the transactions since the last one: lists, proves and reports them, oldest first.

use super::backlog::Backlog;
use super::delivery::Delivery;
use super::progress::{Coverage, Progress};
use super::{Declined, Incoming, Watcher};
use crate::chain::balance_cache::FEW_ADDRESSES;
use crate::chain::history::{Entry, Extent, Kind, Listing, Query, classify, payers};
use crate::keys::{OwnerSet, format_time};
use crate::{Chain, Error};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::TransactionBody;

/// Number of blocks without a payment after which progress is saved anyway, since the node may
/// prune old blocks.
const QUIET_BLOCKS: u64 = 100;
/// The same for a large wallet, whose every pass reads the activity of the whole network in those blocks.
const QUIET_BLOCKS_OF_LARGE: u64 = 3;
/// Number of listed transactions in blocks from which progress passes them at once, so that they are not listed again.
const RELISTED_MAX: usize = 10;
/// Number of the pool's newest transactions that a quick pass asks for. It grows until it reaches a reported one.
const POOL_FIRST: usize = 16;

/// The money that a transaction brings to a wallet's addresses.
#[derive(Default)]
struct Arrivals {
    /// The sum of the payments to each address, in the order of the addresses. Change is never income.
    sums: Vec<(Owner, Amount)>,
    /// Stake, with the word for its state. It can still be slashed, so a shop must not credit it like a payment.
    stakes: Vec<(Owner, Amount, &'static str)>,
    /// Whether the wallet has signed the transaction.
    is_internal: bool,
}

impl Arrivals {
    fn of(body: &TransactionBody, own: &OwnerSet) -> Self {
        let is_internal = body.signers.iter().any(|signer| own.contains(&signer.into()));
        let mut found = Self { is_internal, ..Self::default() };
        for (kind, output) in classify(body, &|owner| own.contains(owner), is_internal) {
            let owner = *output.lock.owner();
            match kind {
                Kind::Income | Kind::Reward | Kind::Internal => {
                    let at = found.sums.partition_point(|(other, _)| *other < owner);
                    match found.sums.get_mut(at).filter(|(other, _)| *other == owner) {
                        Some((_, sum)) => *sum = Amount(sum.units().saturating_add(output.amount.units())),
                        None => found.sums.insert(at, (owner, output.amount)),
                    }
                }
                Kind::Bond | Kind::BondFromOther => found.stakes.push((owner, output.amount, "bonded")),
                Kind::Withdrawal | Kind::WithdrawalFromOther => found.stakes.push((owner, output.amount, "unbonding")),
                _ => {}
            }
        }
        found
    }
}

/// A pass with its network, addresses and receiver.
pub(super) struct Scan<'a, 'b, R, N> {
    pub(super) watcher: &'a Watcher,
    pub(super) chain: &'a Chain,
    pub(super) progress: &'a mut Progress,
    pub(super) delivery: &'a mut Delivery<'b, R, N>,
}

impl<F: Future<Output = Result<(), Declined>>, R: FnMut(Incoming) -> F, N: FnMut(&str)> Scan<'_, '_, R, N> {
    /// Lists the transactions of `owners` at the first node that has the blocks from `from` on.
    async fn list(&mut self, owners: &[Owner], from: u64, pool_limit: Option<usize>) -> Result<Listing, Error> {
        let chain = self.chain;
        // The user may have named a first block that does not exist yet.
        let tip_min = self.progress.from.saturating_sub(1).min(chain.trusted().height.0);
        let query = Query { from: from.max(1), tip_min, pool_limit, ..Query::new(owners, Extent::ALL) };
        let ask = || async {
            let listing = chain.list(query).await?;
            chain.ensure_complete(&listing, from, 0).await.map(|()| listing)
        };
        chain.client().at_any_node(ask).await
    }

    /// Lists the transactions since the progress. Unless `is_thorough`, the pool is read only back to a reported payment,
    /// since a burst would otherwise be listed again for each of its payments.
    async fn list_new(&mut self, owners: &[Owner], is_thorough: bool) -> Result<Listing, Error> {
        let mut pool_limit = (!is_thorough).then_some(POOL_FIRST);
        loop {
            let listing = self.list(owners, self.progress.from, pool_limit).await?;
            let last_asked = pool_limit.and_then(|limit| listing.entries.get(limit - 1));
            let may_hide_news =
                last_asked.is_some_and(|last| last.height.is_none() && !self.progress.is_reported(&last.txid));
            if !may_hide_news {
                return Ok(listing);
            }
            pool_limit = pool_limit.and_then(|limit| limit.checked_mul(4));
        }
    }

    /// Reports all payments that a node lists. Returns whether one of them was new.
    ///
    /// # Errors
    /// [`Error::Behind`] after the pass, if the node may not know the latest payments.
    pub(super) async fn run(&mut self, owners: &[Owner], is_thorough: bool) -> Result<bool, Error> {
        let chain = self.chain;
        let host = chain.host();
        let own = OwnerSet::of(owners);
        self.cover(owners, &own).await?;
        let mut listing = self.list_new(owners, is_thorough).await?;
        let saved_from = self.progress.from;
        if listing.tip.height.saturating_add(1) < saved_from {
            // This node's pool has payments of blocks that were passed, and the progress has forgotten them.
            listing.entries.clear();
        }
        let complete = listing.complete_up_to();
        let mut has_news = false;
        let mut backlog = self.backlog(&listing, |entry| !self.progress.is_reported(&entry.txid));
        for entry in listing.entries.iter().rev().filter(|entry| entry.is_final()) {
            if self.progress.is_reported(&entry.txid) {
                self.progress.mark(entry.txid, entry.height);
                continue;
            }
            has_news = true;
            let (is_delivered, height) = self.report(&mut backlog, entry, &own, &own, self.progress.from).await?;
            self.progress.mark(entry.txid, height.or(entry.height));
            if entry.height == height {
                self.progress.reach(height.unwrap_or_default().min(complete.saturating_add(1)));
            }
            if is_delivered {
                self.progress.save(host).await?;
            }
        }
        let passable = listing.entries.iter().filter(|entry| entry.height.is_some_and(|height| height <= complete));
        let is_busy = passable.count() >= RELISTED_MAX;
        let quiet_blocks = if owners.len() > FEW_ADDRESSES { QUIET_BLOCKS_OF_LARGE } else { QUIET_BLOCKS };
        // At least once per epoch, which also keeps the trusted validators current.
        if is_busy || complete >= saved_from.saturating_add(quiet_blocks.min(chain.genesis().params.epoch_blocks)) {
            // An invented height would make every later start skip payments.
            chain.reach(listing.view.info.blocks.0).await?;
            self.progress.reach(complete.saturating_add(is_busy.into()));
            self.progress.save(host).await?;
        }
        chain.ensure_recent(&listing.view).map(|()| has_news)
    }

    /// Reports the payments to addresses that have joined the wallet, in blocks that have been passed.
    async fn cover(&mut self, owners: &[Owner], own: &OwnerSet) -> Result<(), Error> {
        let Some(Coverage { addresses, start }) = self.progress.wallet else { return Ok(()) };
        if addresses == owners.len() {
            return Ok(());
        }
        if addresses > 0
            && let Some(new) = owners.get(addresses..)
        {
            let listing = match self.list(new, start, None).await {
                Err(Error::MissingBlocks { below, .. }) if below <= self.progress.from => {
                    let count = new.len();
                    (self.delivery.note)(&format!(
                        "payments to {count} new address(es) below block {below} are unknown"
                    ));
                    self.list(new, below, None).await?
                }
                listing => listing?,
            };
            if listing.view.info.blocks.0.saturating_add(1) < self.progress.from {
                return Err(listing.view.behind());
            }
            let new = OwnerSet::of(new);
            let mut backlog = self.backlog(&listing, |entry| self.has_passed(entry));
            for entry in listing.entries.iter().rev().filter(|entry| entry.is_final()) {
                if self.has_passed(entry) {
                    self.report(&mut backlog, entry, own, &new, start).await?;
                }
            }
        }
        self.progress.wallet = Some(Coverage { addresses: owners.len(), start });
        self.progress.save(self.chain.host()).await
    }

    /// Returns whether the watcher's progress is beyond a transaction.
    fn has_passed(&self, entry: &Entry) -> bool {
        entry.height.is_some_and(|height| height < self.progress.from) || self.progress.is_reported(&entry.txid)
    }

    /// Returns the final transactions of a list that are due.
    fn backlog(&self, listing: &Listing, is_due: impl Fn(&Entry) -> bool) -> Backlog {
        let due = listing.entries.iter().filter(|entry| entry.is_final() && is_due(entry));
        Backlog::new(due.map(|entry| entry.txid).collect(), self.watcher.checkpoint)
    }

    /// Proves a transaction and reports its payments and stake for the `wanted` addresses, unless its block is
    /// below `from`. Returns whether there were any, and the proven height.
    async fn report(
        &mut self,
        backlog: &mut Backlog,
        entry: &Entry,
        own: &OwnerSet,
        wanted: &OwnerSet,
        from: u64,
    ) -> Result<(bool, Option<u64>), Error> {
        let chain = self.chain;
        let txid = entry.txid;
        // The list only says which receipts to ask for.
        let proof = backlog.receipt(chain, txid).await?;
        let body = &proof.receipt.payment;
        let height = proof.proven.height.map(|height| height.0);
        if height.is_some_and(|height| height < from) {
            return Ok((false, height));
        }
        let Arrivals { sums, stakes, is_internal: internal } = Arrivals::of(body, own);
        let mut has_any = false;
        for (owner, amount, state) in stakes.iter().filter(|(owner, ..)| wanted.contains(owner)) {
            has_any = true;
            let amount = format_time(*amount);
            let address = chain.address(owner);
            (self.delivery.note)(&format!(
                "{txid} brings {amount} TIME of {state} money to {address}. It is not delivered as a payment, now or \
                 later, since a tenth of it can be slashed until it is spent"
            ));
        }
        if internal && !self.watcher.internal {
            return Ok((has_any, height));
        }
        for (owner, amount) in &sums {
            if !wanted.contains(owner) {
                continue;
            }
            has_any = true;
            let address = chain.address(owner);
            let payment = Incoming {
                // A transaction may pay several addresses of a shop.
                id: format!("{txid}-{address}"),
                txid,
                address,
                amount: *amount,
                reference: if body.signers.is_empty() { None } else { String::from_utf8(body.memo.clone()).ok() },
                memo: hex::encode(&body.memo),
                payers: payers(body).iter().map(|payer| chain.address(payer)).collect(),
                height,
                receipt: proof.receipt.text(),
                checkpoint: proof.checkpoint.map(|checkpoint| checkpoint.to_string()),
                internal,
            };
            let name = if self.progress.wallet.is_some() { payment.id.clone() } else { txid.to_string() };
            self.delivery.deliver(payment, &name).await?;
        }
        Ok((has_any, height))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::transaction::{Lock, Output};
    use timecoin_testkit::key;

    #[test]
    fn change_is_never_income() {
        let owner = |number| Owner::from(&key(1, number).public());
        // The signers, the payees in order, and the numbers of those that have income. 1 and 2 are own.
        let cases: [(&[usize], &[usize], &[usize]); 8] = [
            (&[9], &[1, 2, 9], &[1, 2]),
            (&[1], &[9, 1], &[]),
            (&[1], &[2, 1], &[2]),
            (&[1, 2], &[2, 1], &[2]),
            (&[1], &[2], &[2]),
            // A merge, change that comes first, and change to another own address.
            (&[1, 2], &[1], &[]),
            (&[1], &[1, 9], &[]),
            (&[1], &[9, 2], &[]),
        ];
        for (signers, payees, expected) in cases {
            let body = TransactionBody {
                inputs: Vec::new(),
                outputs: payees
                    .iter()
                    .map(|to| Output { amount: Amount(5), lock: Lock::Address(owner(*to)) })
                    .collect(),
                memo: Vec::new(),
                signers: signers.iter().map(|number| key(1, *number).public()).collect(),
            };
            let Arrivals { sums, is_internal, .. } = Arrivals::of(&body, &OwnerSet::of(&[owner(1), owner(2)]));
            let mut expected = Vec::from_iter(expected.iter().map(|to| (owner(*to), Amount(5))));
            expected.sort();
            assert_eq!(sums, expected, "{signers:?} {payees:?}");
            assert_eq!(is_internal, signers != [9]);
        }
    }
}
