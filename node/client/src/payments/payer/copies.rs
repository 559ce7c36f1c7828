//! Payments by copies of the wallet: spends of its keys that the journal lacks.
//!
//! A restored backup or a second machine does not know the ids that were paid elsewhere, and the chain
//! has no ids. So an order with an id stops at any such payment with equal contents.

use super::step::{Observer, Run, Step};
use super::wallet::Wallet;
use crate::Error;
use crate::chain::balance_cache::FEW_ADDRESSES;
use crate::chain::history::{Entry, Extent, Listing, Query};
use crate::chain::used_addresses::shown_from;
use crate::keys::{GAP, OneOrder};
use crate::payments::journal::{Author, Open, Record};
use crate::payments::order::{key_of, keys_paid_by};
use crate::rpc::Presence;
use crate::safeguard::{Safeguard, is_removed};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::TransactionBody;

/// Number of listed transactions from which the progress is saved. Twice as many fit the first page.
const SAVE_AFTER: usize = 50;

/// The progress of the search. It only saves time: without it, the search begins again.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Progress {
    /// Height of the first block that was not searched.
    next: u64,
    /// Number of the wallet's first addresses for which `next` holds. Versions up to 0.5.0 do not record it.
    #[serde(default)]
    addresses: usize,
    /// The first block of the last node that lacked some, or 0.
    lacks_below: u64,
    /// The proven payments of copies, sorted, by the keys of the orders that they fit.
    payments: BTreeMap<String, Vec<Txid>>,
}

/// The payments of copies.
pub(crate) struct Copies {
    /// The final ones, by the keys of the orders that they fit.
    pub(crate) finals: BTreeMap<String, Vec<Txid>>,
    pub(crate) pending: Vec<TransactionBody>,
    /// The reason why there may be more.
    pub(crate) doubt: Option<Error>,
}

/// The payments of copies that fit an order.
#[derive(Default)]
pub(super) struct Fits {
    finals: Vec<Txid>,
    pending: Option<Txid>,
    /// The reason why there may be more.
    doubt: Option<Error>,
}

impl Fits {
    /// Fails if a payment fits, unless the order is to be paid `again`.
    fn check(self, again: bool, mut warn: impl FnMut(String)) -> Result<(), Error> {
        let all: Vec<String> = self.finals.iter().chain(&self.pending).map(Txid::to_string).collect();
        // List all matching payments in a warning. Omit that if there is only one and `again` is not set: the error
        // below then names it, or, if it is still pending, makes the caller wait for its outcome.
        if all.len() > usize::from(!again) {
            warn(format!("equal payments by copies of this wallet: {}", all.join(", ")));
        }
        self.doubt.map(warning).into_iter().for_each(warn);
        match (self.finals.first(), self.pending) {
            (Some(txid), _) if !again => Err(Error::PaidByCopy(*txid)),
            (None, Some(_)) if !again => Err(Error::Busy),
            _ => Ok(()),
        }
    }
}

fn warning(doubt: Error) -> String {
    format!("has a copy or an earlier state of this wallet paid this? {doubt}")
}

impl Run<'_> {
    /// Returns whether the order is checked here.
    pub(super) fn minds_copies(&self) -> bool {
        self.order.minds_copies() && !is_removed(Safeguard::CopiedPayments)
    }

    /// Notes that a node cannot rule out an earlier payment.
    pub(super) fn warn_of(&mut self, doubt: Option<Error>) {
        self.warnings.extend(doubt.map(warning));
    }

    /// Returns the step or the error that keeps the order from being paid beside a copy's payment.
    pub(super) fn heed(&mut self, fits: Fits) -> Result<Option<Step>, Error> {
        self.copied.clone_from(&fits.finals);
        match fits.check(self.order.again, |text| self.warnings.push(text)) {
            Err(Error::Busy) => Ok(Some(Step::Wait(Error::Busy))),
            result => result.map(|()| None),
        }
    }
}

impl Wallet {
    /// Searches the wallet's new transactions for a copy's payment that fits the order.
    pub(super) async fn find_copied(
        &self,
        run: &Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
    ) -> Result<Fits, Error> {
        if !run.minds_copies() {
            return Ok(Fits::default());
        }
        Search { wallet: self, addresses: run.owners.len(), key: run.order.key(), open, resumed }.run().await
    }

    /// Searches as a payment of `id` would, but for all orders. A node may still list the attempts of a `cancelled`
    /// record, which are no copy's.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn payments_of_copies(&self, id: &str, cancelled: Option<&Record>) -> Result<Copies, Error> {
        let addresses = self.start(&crate::Order::many([]).with_id(id)).await?.owners.len();
        let open = self.journal.lock().await?;
        let search = Search { wallet: self, addresses, key: String::new(), open: &open, resumed: cancelled };
        let mut progress = search.progress().await;
        // If an earlier search skipped old blocks that its node lacked, start again from the first block. Resuming
        // after those blocks would hide from the caller that the result may be incomplete.
        if progress.lacks_below > 0 {
            progress = Progress { payments: progress.payments, ..Progress::default() };
        }
        let mut copies = self.at_best_node(|is_strict| search.at_one_node(progress.clone(), is_strict)).await?;
        for txids in copies.finals.values_mut() {
            *txids = search.not_adopted(txids).await?;
        }
        Ok(copies)
    }

    /// Fails if a copy has paid the order of a draft while its file was away, or anybody its request for one order.
    pub(super) async fn check_draft(
        &self,
        body: &TransactionBody,
        request: Option<OneOrder>,
        record: &Record,
        open: &Open<'_>,
        observer: &mut impl Observer,
    ) -> Result<(), Error> {
        let facts = &record.facts;
        // Check for a duplicate only if the order has an idempotency id, or pays a payment request or a refund. Any
        // other order, even a list of payees, may be paid twice on purpose.
        if facts.id.is_none() && facts.topic.as_ref().is_none_or(|topic| topic.starts_with("list-")) {
            return Ok(());
        }
        let key = key_of(body.outputs.get(..facts.payees).unwrap_or_default(), &body.memo);
        let search =
            Search { wallet: self, addresses: self.known_owners().await?.len(), key, open, resumed: Some(record) };
        let mut result = search.run().await?.check(facts.again, |text| observer.warning(&text));
        if result.is_ok() && (facts.is_refund || request.is_some()) {
            match self.excess_of(body, request).await {
                Ok(None) => {}
                Ok(Some(excess)) if facts.again => observer.warning(&excess),
                Ok(Some(excess)) => result = Err(Error::input(format!("{excess}; --again sends it anyway"))),
                Err(doubt) if facts.again => observer.warning(&warning(doubt)),
                Err(doubt) => result = Err(doubt),
            }
        }
        match result {
            Err(_) if self.chain.winner(record.live()).await.is_some() => Ok(()),
            result => result,
        }
    }
}

/// A search under the journal's lock.
struct Search<'a> {
    wallet: &'a Wallet,
    /// Number of addresses in use.
    addresses: usize,
    /// The key of the order.
    key: String,
    open: &'a Open<'a>,
    resumed: Option<&'a Record>,
}

impl Search<'_> {
    async fn progress(&self) -> Progress {
        let text = self.wallet.chain.host().read(self.wallet.journal.copies_file()).await.ok().flatten();
        text.and_then(|text| crate::json::parse(&text)).unwrap_or_default()
    }

    async fn run(&self) -> Result<Fits, Error> {
        let progress = self.progress().await;
        let Copies { finals, pending, doubt } =
            self.wallet.at_best_node(|is_strict| self.at_one_node(progress.clone(), is_strict)).await?;
        Ok(Fits {
            finals: self.not_adopted(finals.get(&self.key).map_or(&[], Vec::as_slice)).await?,
            pending: pending.iter().find(|body| keys_paid_by(body).contains(&self.key)).map(TransactionBody::txid),
            doubt,
        })
    }

    /// Leaves out the payments that an id has adopted since they were found.
    async fn not_adopted(&self, txids: &[Txid]) -> Result<Vec<Txid>, Error> {
        let mut others = Vec::new();
        for txid in txids {
            if !matches!(self.open.author(*txid).await?, Author::Journal) {
                others.push(*txid);
            }
        }
        Ok(others)
    }

    async fn at_one_node(&self, mut progress: Progress, is_strict: bool) -> Result<Copies, Error> {
        let chain = &self.wallet.chain;
        // Search up to the gap limit, since a copy of the wallet may have paid from an address unused here.
        let owners = self.wallet.keys.owners(self.addresses + GAP);
        let mut listing = self.list(&owners, progress.next).await?;
        if listing.known_from < progress.lacks_below {
            // This node has old blocks that the node of an earlier search lacked, so search again from the start.
            progress = Progress { payments: progress.payments, ..Progress::default() };
            listing = self.list(&owners, 0).await?;
        }
        let mut gap = chain.ensure_complete(&listing, progress.next, 0).await.err();
        let mut next = progress.next.max(listing.complete_up_to().saturating_add(1));
        // The saved progress covers only the addresses known at that time. Search newer ones from the first block.
        let added = owners.get(progress.addresses..).filter(|added| progress.next > 0 && !added.is_empty());
        if let Some(added) = added {
            let mut earlier = self.list(added, 0).await?;
            if let Err(lack) = chain.ensure_complete(&earlier, 0, 0).await {
                progress.lacks_below = progress.lacks_below.max(earlier.known_from);
                // The search covers the addresses in use (`self.addresses`) and a window of unused ones, which moves
                // with each new address. Report the missing blocks only if an address in use was never searched.
                // Otherwise each move of that window would bring the warning back.
                gap = gap.or((self.addresses > progress.addresses).then_some(lack));
            }
            next = next.min(earlier.complete_up_to().saturating_add(1));
            listing.entries.append(&mut earlier.entries);
        }
        if gap.is_some() {
            progress.lacks_below = progress.lacks_below.max(listing.known_from);
        }
        let is_worth_saving =
            gap.is_some() || added.is_some() || listing.entries.len() >= SAVE_AFTER || self.has_many_addresses();
        let mut doubt = match gap.or(chain.ensure_recent(&listing.view).err()) {
            Some(doubt) if is_strict => return Err(doubt),
            doubt => doubt,
        };
        // We searched for payments only from the addresses that the wallet knows to be in use. It found those by
        // scanning the blocks from `searched_from` on. If this node has older blocks, they may show further addresses,
        // from which a copy of the wallet may have paid. So warn that the search may be incomplete.
        let is_unsearched = shown_from(listing.view.info.first_block.0) < self.wallet.searched_from().await?;
        if is_unsearched && !is_removed(Safeguard::SearchAgain) {
            doubt.get_or_insert_with(|| Error::input("not all its addresses were searched"));
        }
        let (finals, pending) = self.unknown_spends(&listing.entries).await?;
        for proof in chain.prove_all(&finals, Presence::Expected).await? {
            let (body, proven) = proof?;
            if self.wallet.is_own(&body) {
                for key in keys_paid_by(&body) {
                    let known = progress.payments.entry(key).or_default();
                    if let Err(at) = known.binary_search(&proven.txid) {
                        known.insert(at, proven.txid);
                    }
                }
            }
        }
        let tip = listing.view.info.blocks.0;
        // Save progress only if the node's tip is proven. An invented height would make all later searches skip blocks.
        if (is_worth_saving || !finals.is_empty()) && chain.reach(tip).await.is_ok() {
            progress.next = next;
            progress.addresses = owners.len();
            chain.host().write(self.wallet.journal.copies_file(), json!(progress).to_string()).await?;
        }
        let bodies = chain.bodies(&pending, Presence::Expected).await?.into_iter().flatten();
        let pending = bodies.filter(|body| self.wallet.is_own(body)).collect();
        Ok(Copies { finals: progress.payments, pending, doubt })
    }

    /// Returns whether the search reads the activity of all addresses on the chain, which grows with each block.
    const fn has_many_addresses(&self) -> bool {
        self.addresses + GAP > FEW_ADDRESSES
    }

    async fn list(&self, owners: &[Owner], from: u64) -> Result<Listing, Error> {
        // `Chain::list` queries each address separately if it starts at block 0. From any later block, it first asks
        // which addresses were active, and skips the rest. So with many addresses, start at block 1. We search for
        // spends, and the genesis block has none.
        let from = from.max(self.has_many_addresses().into());
        self.wallet.chain.list(Query { from, first_page: 2 * SAVE_AFTER, ..Query::new(owners, Extent::ALL) }).await
    }

    /// Returns the final and the pending spends of which the journal knows no order, oldest first.
    async fn unknown_spends(&self, entries: &[Entry]) -> Result<(Vec<Txid>, Vec<Txid>), Error> {
        let mut finals = Vec::new();
        let mut pending = Vec::new();
        for entry in entries.iter().rev() {
            if entry.spent == Some(0) || self.resumed.is_some_and(|record| record.has(entry.txid)) {
                continue;
            }
            match (self.open.author(entry.txid).await?, entry.is_final()) {
                (Author::Journal, _) | (Author::Forgotten, false) => {}
                (_, true) => finals.push(entry.txid),
                (_, false) => pending.push(entry.txid),
            }
        }
        Ok((finals, pending))
    }
}
