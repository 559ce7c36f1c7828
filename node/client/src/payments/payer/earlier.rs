//! Earlier payments of a request or a refund, from the journal and from the chain.
//!
//! The journal knows this state directory's payments for good. The chain shows those of copies of
//! the wallet and of other payers, by their memo.

use super::old_ids::pays_order;
use super::step::{Earlier, Observer, Run, Step, unfinished};
use super::wallet::Wallet;
use crate::chain::balance_cache::FEW_ADDRESSES;
use crate::chain::history::{Cutoff, Entry, Extent, Query, Sighting, income};
use crate::keys::{GAP, OneOrder, Payment, format_time};
use crate::payments::journal::{Author, Open, Record};
use crate::payments::order::{Kind, refunded_by};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order};
use std::ops::ControlFlow::{self, Break, Continue};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Output, TransactionBody};

/// Number of transactions that are searched at a node that cannot select them by memo.
const SEARCHED_MAX: usize = 20_000;
/// Number of the payee's latest incoming transactions that are checked for a warning.
const INCOMING_MAX: usize = 200;

fn sum(amounts: impl Iterator<Item = Amount>) -> Amount {
    Amount(amounts.fold(0, |sum, amount| sum.saturating_add(amount.units())))
}

/// A result, and the reason why it may be incomplete.
pub(super) type Doubted<T> = (T, Option<Error>);

/// Returns whether an order pays a request, and must not pay it again.
pub(super) fn is_guarded_request(order: &Order) -> bool {
    order.kind == Kind::Once && !order.again
}

/// Returns the warning that a node cannot rule out an earlier payment.
pub(super) fn doubt_text(doubt: Error) -> String {
    format!("has a copy or an earlier state of this wallet paid this? {doubt}")
}

type Decision = Result<ControlFlow<Step, Amount>, Error>;

impl Wallet {
    /// Asks the nodes for an answer without doubt, and then settles for one with it. `ask` is told
    /// whether to fail at a doubt.
    pub(super) async fn at_best_node<T, F>(&self, mut ask: impl FnMut(bool) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let client = self.chain.client();
        if client.node_count() > 1 {
            match client.at_any_node(|| ask(true)).await {
                Err(error) if error.is_of_one_node() => {}
                answer => return answer,
            }
        }
        client.at_any_node(|| ask(false)).await
    }

    /// Returns the chain's payments to the order's payee with its memo, if the order depends on them.
    pub(super) async fn look_up(&self, run: &Run<'_>) -> Result<Doubted<Vec<Sighting>>, Error> {
        let order = run.order;
        if order.kind != Kind::Refund && !is_guarded_request(order) {
            return Ok((Vec::new(), None));
        }
        // A copy of the wallet may have paid from an address that is unused here. `is_own` recognizes only the keys
        // that are in the cache of derived keys, so fill that cache up to the gap limit.
        self.keys.owners(run.owners.len() + GAP);
        self.at_best_node(|must_know| self.look_up_at_one_node(run, must_know)).await
    }

    async fn look_up_at_one_node(&self, run: &Run<'_>, must_know: bool) -> Result<Doubted<Vec<Sighting>>, Error> {
        let order = run.order;
        let (payee, amount) = order.payee();
        // Require the complete history when paying the unpaid rest of a request, or a refund: the amount still owed
        // depends on every earlier payment.
        let is_strict = order.rest || order.kind == Kind::Refund && !order.again;
        let mut owners = run.owners.clone();
        if order.kind == Kind::Once && !owners.contains(&payee) {
            owners.push(payee);
        }
        let count = if is_strict { usize::MAX } else { SEARCHED_MAX };
        let extent = Extent { count, since_ms: order.since_ms, rewards: false };
        // For a wallet with many addresses, it is cheaper to list the payee's history. But that does not show which
        // payments are ours, so each entry must be fetched. If there are too many, list our own addresses after all.
        // Without a memo, only the amount narrows the search, and only the payee's history shows that.
        let mut by_payee = owners.len() > FEW_ADDRESSES || order.memo.is_empty();
        let (listing, cutoff) = loop {
            let listed = if by_payee { std::slice::from_ref(&payee) } else { &owners };
            let query = Query { memo: &order.memo, ..Query::new(listed, extent) };
            let (mut listing, cutoff) = match order.kind {
                Kind::Once if !order.memo.is_empty() => {
                    self.chain.list_for_request(payee, order.since_ms, query).await?
                }
                _ => (self.chain.list(query).await?, Cutoff::default()),
            };
            if by_payee && order.memo.is_empty() {
                listing.entries.retain(|entry| entry.received >= amount.units());
            }
            if !by_payee || listing.entries.len() <= INCOMING_MAX {
                break (listing, cutoff);
            }
            by_payee = false;
        };
        let from_ms = if order.kind == Kind::Once && !order.memo.is_empty() { cutoff.from_ms } else { order.since_ms };
        if is_strict {
            self.chain.ensure_complete(&listing, 0, from_ms).await?;
            self.chain.ensure_recent(&listing.view)?;
        }
        let incoming_max = match order.kind {
            Kind::Once if order.rest => usize::MAX,
            Kind::Once if order.due.is_some() => INCOMING_MAX,
            _ => 0,
        };
        let mut incoming = 0..incoming_max;
        let is_wanted =
            |entry: &&Entry| by_payee || entry.spent != Some(0) || entry.is_final() && incoming.next().is_some();
        let entries = listing.entries.iter().filter(is_wanted).collect();
        let mut sightings = run.sightings.check(&self.chain, entries, &order.memo).await?;
        sightings.retain(|seen| {
            let is_equal = self.is_own(&seen.body) && order.is_paid_by(&seen.body);
            is_equal || !order.memo.is_empty() && income(&seen.body, payee) > Amount::ZERO && cutoff.admits(seen)
        });
        let is_found = sightings.iter().any(|seen| self.is_own(&seen.body) && order.is_paid_by(&seen.body));
        if is_strict || is_found || order.again || is_removed(Safeguard::RequestBlocks) {
            return Ok((sightings, None));
        }
        let gap = self.chain.ensure_complete(&listing, 0, from_ms).await.err();
        // Fail if the node lacks blocks since the payment request's date, or says that it lags, as it may then miss a
        // payment of it. For a request without a date, a warning must do: only an archive node could rule out every
        // block. So it must for an old last block, which may only show that the payer's clock is wrong.
        let may_miss = gap.is_some() || listing.view.info.initialblockdownload;
        let is_refused = must_know || may_miss && order.since_ms > 0;
        match gap.or(self.chain.ensure_recent(&listing.view).err()) {
            Some(doubt) if is_refused => Err(doubt),
            doubt => Ok((sightings, doubt)),
        }
    }

    /// Fails if a copy has paid the request or the refund of a draft while its file was away, or anybody its request for
    /// one order.
    pub(super) async fn check_draft(
        &self,
        body: &TransactionBody,
        request: Option<OneOrder>,
        record: &Record,
        observer: &mut impl Observer,
    ) -> Result<(), Error> {
        let facts = &record.facts;
        if facts.topic.as_ref().is_none_or(|topic| topic.starts_with("list-")) || !pays_order(body) {
            return Ok(());
        }
        match self.excess_of(body, request, facts.is_refund).await {
            Ok(None) => {}
            Ok(Some(excess)) if facts.again => observer.warning(&excess),
            Ok(Some(excess)) => return Err(Error::input(format!("{excess}; --again sends it anyway"))),
            Err(doubt) if facts.again => observer.warning(&doubt_text(doubt)),
            Err(doubt) => return Err(doubt),
        }
        Ok(())
    }

    /// Returns a message if a draft and the payments on the chain exceed the refunded payment, or the `request`.
    async fn excess_of(
        &self,
        draft: &TransactionBody,
        request: Option<OneOrder>,
        is_refund: bool,
    ) -> Result<Option<String>, Error> {
        let (order, verb, verbs) = match (refunded_by(&draft.memo), request, draft.outputs.first()) {
            (_, Some(OneOrder { due, since_ms }), Some(output)) => {
                let once = Order::once(Payment { to: *output.lock.owner(), amount: due, memo: draft.memo.clone() });
                (Order { due: Some(due), since_ms, ..once }, "paid", "pays")
            }
            (Some(refunded), ..) if is_refund => {
                (self.refund(refunded, Some(Amount::ZERO)).await?, "refunded", "refunds")
            }
            (_, None, Some(&Output { amount, lock })) => {
                let once = Order::once(Payment { to: *lock.owner(), amount, memo: draft.memo.clone() });
                (Order { due: Some(amount), ..once }, "paid", "pays")
            }
            _ => return Ok(None),
        };
        let (payee, _) = order.payee();
        let due = order.due.unwrap_or_default();
        let (mut others, _) = self.look_up(&self.start(&order).await?).await?;
        let counts = |seen: &Sighting| match request {
            Some(_) => self.is_own(&seen.body) || seen.proven.is_some(),
            None => self.is_own(&seen.body) && (is_refund || order.is_paid_by(&seen.body)),
        };
        others.retain(|seen| counts(seen) && seen.body != *draft);
        let paid = sum(others.iter().map(|seen| income(&seen.body, payee)));
        let excess = sum([paid, income(draft, payee)].into_iter()).checked_sub(due).unwrap_or_default();
        if excess == Amount::ZERO {
            return Ok(None);
        }
        Ok(others.last().map(|last| {
            let [paid, due, excess] = [paid, due, excess].map(format_time);
            format!(
                "{paid} of {due} TIME were {verb}, as by {}, so this file {verbs} {excess} TIME too much",
                last.txid
            )
        }))
    }

    /// Returns the outputs that an order has to pay now, or the step that comes first.
    pub(super) async fn outputs_due(
        &self,
        run: &Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
        sightings: &[Sighting],
    ) -> Result<ControlFlow<Step, Vec<Output>>, Error> {
        let order = run.order;
        let mut others = Vec::new();
        for seen in sightings.iter().filter(|seen| resumed.is_none_or(|record| !record.has(seen.txid))) {
            // Without a reference, an equal payment of another order of this journal says nothing about the request.
            if !order.memo.is_empty() || !matches!(open.author(seen.txid).await?, Author::Journal) {
                others.push(seen);
            }
        }
        let (proven, pending): (Vec<_>, Vec<_>) = others.into_iter().partition(|seen| seen.proven.is_some());
        let own_pending = pending.iter().find(|seen| self.is_own(&seen.body) && !order.again);
        let decision = match (order.kind, own_pending) {
            (Kind::Refund, _) => self.refund_due(run, open, resumed, &proven, own_pending.copied()).await?,
            (_, Some(seen)) => Break(wait_for(seen)),
            _ if is_guarded_request(order) => self.request_due(run, open, resumed, &proven).await?,
            _ => return Ok(Continue(order.outputs.clone())),
        };
        Ok(decision.map_continue(|amount| order.outputs.iter().map(|output| Output { amount, ..*output }).collect()))
    }

    /// `others` are the proven sightings besides the attempts of the resumed record.
    async fn request_due(
        &self,
        run: &Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
        others: &[&Sighting],
    ) -> Decision {
        let order = run.order;
        let (payee, amount) = order.payee();
        if let Some(equal) = others.iter().find(|seen| self.is_own(&seen.body) && order.is_paid_by(&seen.body)) {
            return Err(Error::AlreadyPaid(equal.txid));
        }
        let (Some(due), Some(last)) = (order.due, others.last()) else { return Ok(Continue(amount)) };
        let paid = sum(others.iter().map(|seen| income(&seen.body, payee)));
        let mut earlier = Earlier { txid: last.txid, paid, due, paying: Some(amount) };
        let counted = match self.own_part(order, open, others).await? {
            None if order.one_order().is_some() && !order.rest => {
                if let Some(record) = resumed.filter(|record| !record.live().is_empty()) {
                    return Err(unfinished(record, format!("{} has paid the same request", last.txid)));
                }
                Some(last.txid)
            }
            own_part => own_part,
        };
        match (earlier.rest(), counted) {
            (Amount::ZERO, _) if order.rest => return Err(Error::AlreadyPaid(last.txid)),
            (rest, _) if order.rest => earlier.paying = Some(rest),
            (Amount::ZERO, Some(txid)) => return Err(Error::AlreadyPaid(txid)),
            (rest, Some(txid)) => return Err(Error::PartlyPaid { txid, paid, rest }),
            (_, None) => {}
        }
        Ok(tell(run, earlier))
    }

    /// Returns the wallet's last payment towards a request. One that paid another request with the
    /// same reference in full does not count.
    async fn own_part(&self, order: &Order, open: &Open<'_>, others: &[&Sighting]) -> Result<Option<Txid>, Error> {
        let (to, _) = order.payee();
        for seen in others.iter().rev().filter(|seen| self.is_own(&seen.body)) {
            let other = Order::once(Payment { to, amount: income(&seen.body, to), memo: order.memo.clone() });
            let is_open =
                open.records.iter().any(|record| record.has(seen.txid) && record.facts.topic == other.topic());
            if !is_open && open.payment_of(&other.released_key()).await? != Some(seen.txid) {
                return Ok(Some(seen.txid));
            }
        }
        Ok(None)
    }

    async fn refund_due(
        &self,
        run: &Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
        others: &[&Sighting],
        own_pending: Option<&Sighting>,
    ) -> Decision {
        let order = run.order;
        let ((payee, amount), due) = (order.payee(), order.due.unwrap_or_default());
        let mut refunds = open.refunds(&order.released_key()).await?;
        for record in &open.records {
            let Some(attempt) = record.live().last().filter(|attempt| attempt.body.memo == order.memo) else {
                continue;
            };
            let paid = match record.paid() {
                None if !record.is_foreign => self.chain.winner(record.live()).await,
                proved => proved,
            };
            let (txid, body) = match &paid {
                Some(paid) => (paid.txid, &paid.body),
                None if order.again => (attempt.txid(), &attempt.body),
                None => return Err(unfinished(record, "refunds the same payment")),
            };
            refunds.insert(txid, Some(income(body, payee).units()));
        }
        if let Some(seen) = own_pending {
            return Ok(Break(wait_for(seen)));
        }
        let own = others.iter().filter(|seen| self.is_own(&seen.body));
        refunds.extend(own.map(|seen| (seen.txid, Some(income(&seen.body, payee).units()))));
        let refunds = refunds.iter().filter(|(txid, _)| resumed.is_none_or(|record| !record.has(**txid)));
        let Some((&txid, _)) = refunds.clone().next() else { return Ok(Continue(amount)) };
        let paid = sum(refunds.map(|(_, refund)| refund.map_or(due, Amount)));
        let mut earlier = Earlier { txid, paid, due, paying: None };
        earlier.paying = match earlier.rest() {
            _ if order.again || order.rest && is_removed(Safeguard::RefundRest) => Some(amount),
            rest if order.rest && rest > Amount::ZERO => Some(rest),
            rest if order.id.is_some() && amount <= rest => Some(amount),
            _ => None,
        };
        if earlier.paying.is_none() && run.approved == paid {
            return Err(Error::AlreadyPaid(txid));
        }
        Ok(tell(run, earlier))
    }
}

/// Refuses a request that the journal shows as paid, or as unfinished in another record.
pub(super) async fn refuse_repeat(order: &Order, open: &Open<'_>, resumed: Option<&Record>) -> Result<(), Error> {
    if !is_guarded_request(order) {
        return Ok(());
    }
    let paid_before = open.payment_of(&order.released_key()).await?;
    if let Some(txid) = paid_before.filter(|txid| resumed.is_none_or(|record| !record.has(*txid))) {
        return Err(Error::AlreadyPaid(txid));
    }
    // Refuse if an unfinished payment is for the same payment request. Compare by `topic`, which identifies the
    // request: the orders' keys differ if one pays the whole amount and the other only the unpaid rest.
    let is_related = |record: &&Record| record.facts.topic == order.topic() && !record.live().is_empty();
    open.records.iter().find(is_related).map_or(Ok(()), |record| Err(unfinished(record, "pays the same request")))
}

/// Returns whether an order is a list that only its contents name.
pub(super) fn is_guarded_list(order: &Order) -> bool {
    order.kind == Kind::List && order.id.is_none() && !order.again
}

/// Refuses a list that the wallet has paid, and a plain order with the payee, amount and reference of a paid request.
pub(super) async fn refuse_equal(order: &Order, open: &Open<'_>) -> Result<(), Error> {
    let may_be_request = order.kind == Kind::Plain && !order.memo.is_empty() && !order.again;
    let topic = match order.topic() {
        Some(topic) if is_guarded_list(order) => topic,
        _ if may_be_request => order.released_key(),
        _ => return Ok(()),
    };
    open.payment_of(&topic).await?.map_or(Ok(()), |txid| Err(Error::AlreadyPaid(txid)))
}

/// Returns the step that awaits the wallet's pending payment for the same order.
fn wait_for(pending: &Sighting) -> Step {
    Step::Wait(Error::Unfinished { txid: pending.txid, why: "pays the same".to_owned() })
}

/// Returns the amount to pay once the observer has seen the earlier payments.
fn tell(run: &Run<'_>, earlier: Earlier) -> ControlFlow<Step, Amount> {
    match earlier.paying {
        Some(amount) if run.approved == earlier.paid => Continue(amount),
        _ => Break(Step::Tell(earlier)),
    }
}
