//! The rule for ids that may have been paid without their coin: before rule set 5, or before a relaunch.
//!
//! An id without a coin is only in the journal of the copy that paid it, and any payment of the wallet may have been
//! for it. So:
//!
//! **An id is paid only if the journal accounts for every spend of the wallet, as far as a node with the blocks has
//! shown.**
//!
//! Otherwise the wallet stops, and lists what it does not know. The user records such a spend under its id, or accepts
//! the rest, once. The rule ends when the wallet has [published](crate::payments::publication) its ids.

use super::regime::Regime;
use super::step::{Observer, unfinished};
use super::wallet::Wallet;
use crate::chain::balance_cache::FEW_ADDRESSES;
use crate::chain::history::{Entry, Extent, Listing, PROOFS_AT_ONCE, Query, memo_text};
use crate::chain::ids::{PUBLICATION_MEMO, pays_nobody};
use crate::chain::sending::is_cancellation;
use crate::chain::used_addresses::shown_from;
use crate::error::missing;
use crate::keys::{GAP, format_time, has_id_coin, unsigned};
use crate::payments::journal::{Author, Open, Record};
use crate::payments::order::without_change;
use crate::rpc::Presence;
use crate::safeguard::{Safeguard, is_removed};
use crate::text::{date, in_quotes, printable};
use crate::{Error, Order, Paid};
use serde::{Deserialize, Serialize};
use serde_json::json;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, TransactionBody};

/// Name of the file with the [`Progress`], in the journal's directory.
const FILE: &str = "accounted.json";
/// Number of transactions that a check asks for first. Usually only those of the last blocks are new.
const FIRST_PAGE: usize = 24;

/// The spends that are accounted for. Without the file, the check begins at the wallet's birth.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    /// Height of the first block that was not checked.
    next: u64,
    /// Number of the wallet's first addresses for which that holds.
    addresses: usize,
}

/// The spends of the wallet, as one node has shown them.
struct Audit {
    /// The spends that the journal lacks, newest first.
    unknown: Vec<Entry>,
    /// The reason why there may be more.
    gap: Option<String>,
    progress: Progress,
}

/// Returns whether a transaction may pay an id. The others have no record.
pub(crate) fn pays_order(body: &TransactionBody) -> bool {
    let is_withdrawal = body.outputs.iter().any(|output| matches!(output.lock, Lock::Unbonding { .. }));
    !is_withdrawal && !is_cancellation(body) && !pays_nobody(body, PUBLICATION_MEMO)
}

impl Wallet {
    /// Fails unless the journal, with `resumed`, accounts for every spend. `order.again` accepts all others for good.
    /// `warnings` gets a line for each of them.
    pub(super) async fn account_for_spends(
        &self,
        order: &Order,
        open: &Open<'_>,
        resumed: Option<&Record>,
        warnings: &mut Vec<String>,
    ) -> Result<(), Error> {
        if is_removed(Safeguard::CopiedPayments) {
            return Ok(());
        }
        let file = self.journal.directory().join(FILE);
        let saved = self.chain.host().read(file.clone()).await?;
        let saved: Progress = saved.and_then(|text| crate::json::parse(&text)).unwrap_or_default();
        let Audit { unknown, gap, progress } =
            self.at_best_node(|is_strict| self.audit(saved, open, resumed, is_strict)).await?;
        let payments = self.payments_among(&unknown).await?;
        warnings.extend(payments.iter().map(|(entry, body)| self.describe(entry, body.as_ref())));
        let equal = payments.iter().find(|(_, body)| body.as_ref().is_some_and(|body| order.fits(body)));
        // From the stale coins of a lagging node, this order could become that very transaction, and pass for paid.
        if let Some((entry, _)) = equal.filter(|(entry, _)| entry.is_final()) {
            self.journal.mark_final(entry.txid).await?;
        }
        // Only a payment without an id coin can be recorded, and as the start of a list it leads to the later parts.
        let old = payments.iter().find(|(_, body)| body.as_ref().is_some_and(|body| !has_id_coin(body)));
        match (equal.or(old).or(payments.first()), gap) {
            (Some((entry, _)), _) if !order.again => return Err(Error::PaidByCopy(entry.txid)),
            (_, Some(gap)) if !order.again => return Err(Error::Unaccounted(gap)),
            (_, gap) => warnings.extend(gap.map(|gap| format!("accepted without a check: {gap}"))),
        }
        for entry in unknown.iter().filter(|entry| entry.height.is_none_or(|height| height >= progress.next)) {
            self.journal.accept(entry.txid).await?;
        }
        // The node's tip must be proven. An invented height would make all later checks skip blocks.
        if progress != saved && self.chain.reach(progress.next.saturating_sub(1)).await.is_ok() {
            self.chain.host().write(file, crate::json::text(&json!(progress))).await?;
        }
        Ok(())
    }

    /// Applies the rule ahead of an order, so that nobody is asked to confirm what it would stop.
    pub(crate) async fn ensure_accounted(&self, order: &Order, observer: &mut impl Observer) -> Result<(), Error> {
        self.start(order).await?;
        let mut warnings = Vec::new();
        let result = self.account_for_spends(order, &self.journal.lock().await?, None, &mut warnings).await;
        warnings.iter().for_each(|text| observer.warning(text));
        result
    }

    async fn audit(
        &self,
        saved: Progress,
        open: &Open<'_>,
        resumed: Option<&Record>,
        is_strict: bool,
    ) -> Result<Audit, Error> {
        let chain = &self.chain;
        let in_use = self.known_owners().await?.len();
        // A copy of the wallet may have paid from an address that is unused here.
        let owners = self.keys.owners(in_use + GAP);
        let from = if in_use > saved.addresses { 0 } else { saved.next };
        let born_ms = self.counter.notes(chain.host()).await?.born_ms().unwrap_or_default();
        let mut listing = self.list_spends(&owners, from).await?;
        chain.ensure_recent(&listing.view)?;
        // The node that was asked for the regime may have lagged. This one does not.
        if listing.view.info.rules.set >= RuleSet::IDS.number() {
            self.reach(Regime::Both);
        }
        let mut next = listing.complete_up_to().saturating_add(1);
        let mut gap = chain.ensure_complete(&listing, from, born_ms).await.err();
        if let Some(gap) = gap.take_if(|_| is_strict) {
            return Err(gap);
        }
        let lack = missing(listing.known_from, listing.view.info.gaps.last());
        let mut gap = gap.map(|_| format!("the node at {} lacks {lack}", listing.view.url));
        if from == 0 && self.is_relaunched() && born_ms < chain.genesis().time_ms {
            gap = Some("no node shows the payments before the relaunch".to_owned());
        }
        // The addresses in use are known from a search, and this node's older blocks may show further ones.
        let is_unsearched = shown_from(listing.view.info.first_block.0) < self.searched_from().await?;
        if is_unsearched && !is_removed(Safeguard::SearchAgain) {
            gap.get_or_insert_with(|| "not all its addresses were searched".to_owned());
        }
        // The window of unused addresses moves with each new one. Those that have entered it get a look at the past.
        if let Some(added) = owners.get(saved.addresses..).filter(|added| from > 0 && !added.is_empty()) {
            let mut earlier = self.list_spends(added, 0).await?;
            next = next.min(earlier.complete_up_to().saturating_add(1));
            listing.entries.append(&mut earlier.entries);
        }
        let mut unknown = Vec::new();
        for entry in listing.entries {
            if entry.spent == Some(0) || resumed.is_some_and(|record| record.has(entry.txid)) {
                continue;
            }
            match (open.author(entry.txid).await?, entry.is_final()) {
                (Author::Journal | Author::Accepted, _) | (Author::Forgotten, false) => {}
                _ => unknown.push(entry),
            }
        }
        Ok(Audit { unknown, gap, progress: Progress { next: next.max(from), addresses: owners.len() } })
    }

    async fn list_spends(&self, owners: &[Owner], from: u64) -> Result<Listing, Error> {
        // From any block but the genesis, which has no spends, a long list first asks which addresses were active.
        let from = from.max((owners.len() > FEW_ADDRESSES).into());
        self.chain.list(Query { from, first_page: FIRST_PAGE, ..Query::new(owners, Extent::ALL) }).await
    }

    /// Returns the newest spends that may have paid an id, with their contents if the node still has them.
    async fn payments_among<'a>(
        &self,
        spends: &'a [Entry],
    ) -> Result<Vec<(&'a Entry, Option<TransactionBody>)>, Error> {
        for entries in spends.chunks(PROOFS_AT_ONCE) {
            let txids = Vec::from_iter(entries.iter().map(|entry| entry.txid));
            let bodies = self.chain.bodies(&txids, Presence::Expected).await?.into_iter().map(Result::ok);
            let mut payments = Vec::from_iter(entries.iter().zip(bodies));
            payments.retain(|(_, body)| body.as_ref().is_none_or(|body| self.is_own(body) && pays_order(body)));
            if !payments.is_empty() {
                return Ok(payments);
            }
        }
        Ok(Vec::new())
    }

    fn describe(&self, entry: &Entry, body: Option<&TransactionBody>) -> String {
        let when = entry.time_ms.map_or_else(|| "just now".to_owned(), date);
        let contents = body.map(|body| {
            let outputs = without_change(body);
            let sum = Amount::checked_sum(outputs.iter().map(|output| output.amount)).unwrap_or_default();
            let payee = match outputs {
                [only] => self.chain.address(only.lock.owner()),
                several => format!("{} payees", several.len()),
            };
            format!(", {} TIME to {payee}, memo {}", format_time(sum), in_quotes(&printable(&memo_text(&body.memo))))
        });
        format!("not recorded here: {}, {when}{}", entry.txid, contents.unwrap_or_default())
    }

    /// Returns a final payment of this wallet that the user wants to record under an id, and no order has yet.
    pub(crate) async fn unrecorded(&self, id: &str, txid: Txid) -> Result<Paid, Error> {
        let refusal = |why: &str| Error::input(format!("{txid} is not recorded under the id {}: {why}", in_quotes(id)));
        if !self.regime().await?.has_old_ids() {
            return Err(refusal("the network knows all ids of this wallet, so repeat the order without naming it"));
        }
        // `is_own` recognizes only the keys that have been derived.
        self.keys.owners(self.owners().await?.len() + GAP);
        let (body, proven) = self.chain.client().at_any_node(|| self.chain.prove(txid)).await?;
        if !self.is_own(&body) {
            return Err(refusal("this wallet did not make it"));
        }
        if has_id_coin(&body) {
            return Err(refusal("the network has it under its own id, so leave it to --again"));
        }
        if matches!(self.journal.peek().await?.author(txid).await?, Author::Journal) {
            return Err(refusal("the state directory has it under another order"));
        }
        Ok(Paid::earlier(body, proven))
    }

    /// Makes a final payment the result of an order with an id.
    pub(crate) async fn adopt(&self, order: &Order, txid: Txid) -> Result<(), Error> {
        order.check()?;
        let id = order.id.as_deref().unwrap_or_default();
        let refusal = |why: &str| Error::input(format!("{txid} is not the payment of the id {}: {why}", in_quotes(id)));
        let mut open = self.journal.lock().await?;
        if let Some(done) = open.payment_of_id(id).await? {
            let paid = done.paid.txid;
            return if paid == txid { Ok(()) } else { Err(refusal(&format!("that was {paid}"))) };
        }
        let mut record = match open.take(|record| record.facts.id == order.id) {
            Some(record) if record.facts.key != order.key() => return Err(Error::IdInUse(id.to_owned())),
            // An interrupted call has saved it under the id, and the order's next try will find it final.
            Some(record) if record.live().iter().any(|attempt| attempt.txid() == txid) => return Ok(()),
            Some(record) if record.is_idle() && record.live().is_empty() => record,
            Some(record) => return Err(unfinished(&record, "has the same id")),
            None => Record::begin(),
        };
        let paid = self.unrecorded(id, txid).await?;
        if !order.fits(&paid.body) {
            return Err(refusal("its payees, amounts or memo differ"));
        }
        record.assign(order);
        open.save(&mut record, Some(unsigned(paid.body.clone()))).await?;
        self.journal.finish(record, &paid).await
    }
}
