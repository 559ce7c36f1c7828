//! Asks for the coins of a payment, and builds its transaction.

use super::regime::Regime;
use super::selection::{select, target};
use super::step::{Offer, Run, Step, unfinished};
use super::wallet::Wallet;
use crate::chain::balance_cache::{FEW_ADDRESSES, Recheck};
use crate::chain::history::payers;
use crate::codec::digest;
use crate::keys::{
    BuildError, Coin, CoinSet, Selection, SelectionError, check_fee, choose_all, fee_limit, inputs, sorted, unsigned,
};
use crate::payments::journal::{Known, Open, Record, Stage};
use crate::payments::order::Kind;
use crate::rpc::Survey;
use crate::rpc::unproven::{limits, unspent};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error, Order};
use std::cmp::Reverse;
use std::ops::ControlFlow::{self, Break, Continue};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::rules::Limits;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Transaction, TransactionBody};

/// Number of an address's largest coins, and of a wallet's richest addresses, that a payment chooses
/// from. It is more than fit a transaction.
const CANDIDATES: usize = 300;
/// Maximum number of outputs that a node lists at once.
const PAGE_MAX: usize = 10_000;
/// Number of addresses up to which all are asked for their coins. They fit one request.
const ASKED_MAX: usize = 90;
/// Number of a larger wallet's richest addresses that a payment tries first.
const RICHEST: usize = 16;

/// Number of values that the salt of a fee can have.
pub(crate) const SALTS: u64 = 8_192;

impl Chain {
    /// Returns all coins that these owners can spend, according to a node. It needs no keys.
    ///
    /// # Errors
    /// As [`balance`](Self::balance).
    pub async fn coins(&self, owners: &[Owner]) -> Result<Vec<Coin>, Error> {
        let mut coins = Vec::new();
        let survey = self.survey(owners).await?;
        self.stated_balance(&survey)?;
        for (owner, _) in owners.iter().zip(survey.spendable).filter(|(_, units)| *units > Some(0)) {
            let outputs = unspent(self.client(), owner, self.network().kind).await?;
            coins.extend(outputs.iter().filter_map(|output| output.coin(*owner)));
        }
        Ok(coins)
    }
}

impl Wallet {
    /// Returns the prices, and the `limit` largest coins of each owner, in one round trip.
    pub(super) async fn coins_and_prices(&self, owners: &[Owner], limit: usize) -> Result<Offer, Error> {
        let turn = self.chain.client().turn();
        let (view, pages, fee_rate) =
            self.chain.client().outputs_and_fee_rate(&self.chain.addresses(owners), limit).await?;
        self.chain.ensure_same_network(&view)?;
        #[cfg(not(target_family = "wasm"))]
        let entry_slots = self.entry_slots(&view.info)?;
        #[cfg(target_family = "wasm")]
        let entry_slots = 0;
        let limits = limits(&view.info);
        let rule_set = view.info.rules.set;
        let mut offer = Offer { coins: Vec::new(), is_whole: true, turn, rule_set, fee_rate, limits, entry_slots };
        let mut seen = CoinSet::default();
        for (owner, page) in owners.iter().zip(pages) {
            let page = page?;
            offer.is_whole &= page.len() < limit;
            let coins = page.into_iter().filter_map(|entry| entry.coin(*owner));
            offer.coins.extend(coins.filter(|coin| seen.insert(coin.outpoint)));
        }
        Ok(offer)
    }

    /// Returns the fee that an order would cost now, without the price of an [id](Order::id). Nothing
    /// is signed.
    ///
    /// # Errors
    /// The node does not answer, or one transaction cannot pay the order.
    pub(crate) async fn estimate_fee(&self, order: &Order) -> Result<Amount, Error> {
        let run = Run { owners: self.owners().await?, ..self.start(order).await? };
        Ok(self.estimate(&run).await?.fee)
    }

    /// Returns the fee as [`estimate_fee`](Self::estimate_fee) does, in one round trip if the known
    /// addresses can pay.
    #[cfg(target_family = "wasm")]
    pub(crate) async fn quote(&self, order: &Order) -> Result<Amount, Error> {
        // Get the wallet's addresses as for an ordinary payment. For an order that sends the whole balance, `start`
        // would first scan the chain for used addresses, which takes seconds.
        let plain = Order { kind: Kind::Plain, ..order.clone() };
        match self.estimate(&Run { order, ..self.start(&plain).await? }).await {
            Err(Error::Build(BuildError::Coins(_))) => self.estimate_fee(order).await,
            selection => Ok(selection?.fee),
        }
    }

    /// Chooses coins without regard to other payments.
    pub(super) async fn estimate(&self, run: &Run<'_>) -> Result<Selection, Error> {
        let offer = self.offer(run, None, &CoinSet::default()).await?;
        let target = target(run.order, &run.order.outputs, &run.ids, &offer)?;
        let selection = match select(run, None, &offer.coins, &CoinSet::default(), target) {
            // The node listed only our largest coins, and they fall short. Fetch the balance to choose the right error:
            // either the money is lacking, or it is split into more coins than one transaction can spend.
            Err(SelectionError::Insufficient { needed, .. }) if !offer.is_whole => {
                match Amount(self.survey(run, Recheck::Funded).await?.balance.spendable) {
                    available if available < needed => Err(SelectionError::Insufficient { needed, available }),
                    _ => choose_all(None, &offer.coins, target)
                        .and_then(|most| Err(SelectionError::TooManyPieces { possible: most.paid() })),
                }
            }
            selection => selection,
        };
        Ok(selection.map_err(BuildError::from)?)
    }

    async fn survey(&self, run: &Run<'_>, recheck: Recheck) -> Result<Survey, Error> {
        self.chain.survey_wallet(self.counter.cache(), &run.owners, recheck).await
    }

    /// Asks for the wallet's largest coins, with enough besides the `reserved` ones.
    pub(super) async fn offer(
        &self,
        run: &Run<'_>,
        resumed: Option<&Record>,
        reserved: &CoinSet,
    ) -> Result<Offer, Error> {
        let count = (CANDIDATES + reserved.len() + run.merged.len()).min(PAGE_MAX);
        let mut funded: Vec<(Owner, Option<u64>)> = run.owners.iter().map(|owner| (*owner, None)).collect();
        let mut asked = count;
        if funded.len() > ASKED_MAX {
            let survey = Box::pin(self.chain.survey_cached(self.counter.cache(), &run.owners, Recheck::Active)).await?;
            funded = run.owners.iter().copied().zip(survey.spendable).filter(|(_, units)| *units > Some(0)).collect();
            funded.sort_by_key(|(_, units)| Reverse(*units));
            if !matches!(run.order.kind, Kind::Everything | Kind::Merge) {
                asked = (RICHEST + reserved.len()).min(count);
            }
        }
        loop {
            let mut owners: Vec<Owner> = funded.iter().take(asked).map(|(owner, _)| *owner).collect();
            let earlier = resumed.and_then(|record| record.live().last()).map(|attempt| payers(&attempt.body));
            owners.extend(earlier.into_iter().flatten().filter(|owner| self.keys.public(owner).is_some()));
            owners.sort();
            owners.dedup();
            let offer = self.coins_and_prices(&owners, count).await?;
            if asked >= count.min(funded.len()) || offer.suffices(run, reserved) {
                return Ok(Offer { is_whole: offer.is_whole && funded.len() <= asked, ..offer });
            }
            asked = count;
        }
    }

    /// Returns the next attempt of an order, or `None` to send the last one again.
    pub(super) async fn fund(
        &self,
        run: &mut Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
        outputs: Vec<Output>,
        offer: Offer,
    ) -> Result<ControlFlow<Step, Option<Transaction>>, Error> {
        let anchor = anchor(resumed);
        let live = resumed.map_or(&[][..], Record::live);
        // Attempts that share an id coin conflict anyway. Unless a node holds one, their first coin is probably spent.
        let has_id = |attempt: &Transaction| attempt.body.outpoints().any(|coin| run.ids.contains(coin));
        let may_leave_anchor = !run.ids.is_empty() && !run.is_contested && live.iter().all(has_id);
        let is_usable = |coin: &&Coin| !may_leave_anchor || !run.unusable.contains(&coin.outpoint);
        let first = offer.coins.iter().filter(is_usable).find(|coin| Some(coin.outpoint) == anchor).copied();
        if let Some(last) = live.last().filter(|_| anchor.is_some() && first.is_none() && !may_leave_anchor) {
            // All other attempts spend the same first coin, so that at most one succeeds. The node does not offer that
            // coin, probably because it has already received the last attempt. So send that one again, or race it.
            let must_race = run.order.kind == Kind::Closing && !run.order.fits(&last.body);
            let racer = must_race.then(|| self.racer(last, run.order, &run.ids, &offer));
            return racer.transpose().map(Continue);
        }
        let mut free = offer.free(run, &reserved(open));
        free.retain(|coin| Some(*coin) != first);
        let doubtful = coins_of(open, |_| true);
        let ids = run.ids.clone();
        let target = target(run.order, &outputs, &ids, &offer)?;
        let selection = match select(run, first, &free, &doubtful, target) {
            Ok(selection) => selection,
            Err(error) => {
                if offer.coins.iter().any(|coin| run.unusable.contains(&coin.outpoint)) {
                    self.chain.client().leave(offer.turn);
                }
                return self.shortage(run, open, &offer, &outputs, error).await.map(Break);
            }
        };
        let takes_all = offer.is_whole && selection.coins.len() == free.len() + first.iter().len();
        if run.order.kind == Kind::Everything && run.order.id.is_some() && !takes_all {
            let all = Amount(self.survey(run, Recheck::Funded).await?.balance.spendable);
            return Ok(Break(Step::Scattered(all, SelectionError::TooManyPieces { possible: selection.paid() })));
        }
        let spare = free.iter().filter(|coin| !selection.coins.contains(coin)).map(|coin| coin.amount);
        run.takes_last_coins = Amount::checked_sum(spare).is_some_and(|spare| spare <= selection.paid());
        let mut body = self.body(run.order, outputs, &ids, &selection)?;
        let limit = run.order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, body.new_outputs()));
        let limit = limit.checked_sub(run.fees).unwrap_or_default();
        if run.is_plain() && resumed.is_none() {
            let is_spare = |coin: &&Coin| coin.amount > selection.paid() && !selection.coins.contains(coin);
            self.split_change(
                (run, open, &offer),
                (&selection, free.iter().filter(is_spare).count()),
                limit,
                &mut body,
            );
        }
        add_salt(run, &mut body, limit, &offer.limits);
        let Some(attempt) = self.unique(run, open, resumed, body, &offer.limits).await? else {
            return Ok(if first.is_some() && !may_leave_anchor { Continue(None) } else { Break(Step::Again) });
        };
        check_fee(&attempt.body, limit)?;
        Ok(Continue(Some(attempt)))
    }

    /// Returns the transaction that spends the money of an attempt back, with `ids`, for at least the same fee. `order`
    /// has its memo and its limits.
    pub(super) fn racer(
        &self,
        attempt: &Transaction,
        order: &Order,
        ids: &[OutPoint],
        offer: &Offer,
    ) -> Result<Transaction, Error> {
        let payers = payers(&attempt.body);
        let sum = attempt.body.input_sum().unwrap_or_default();
        let mut signers = attempt.body.signers.clone();
        signers.retain(|key| payers.contains(&Owner::from(key)));
        signers.extend(ids.first().and_then(|_| self.keys.public(&self.home())));
        let back = Output { amount: sum, lock: Lock::Address(payers.first().copied().unwrap_or_else(|| self.home())) };
        let mut body = TransactionBody {
            inputs: inputs(attempt.body.inputs.iter().filter(|input| !input.outpoint.is_id()).copied(), ids),
            outputs: vec![back],
            memo: order.memo.clone(),
            signers: sorted(signers),
        };
        let bytes = unsigned(body.clone()).encoded_len();
        let new_outputs = body.new_outputs();
        let before = attempt.body.fee().unwrap_or_default();
        let fee = offer.limits.fee_at(order.fee_rate.unwrap_or(offer.fee_rate), bytes, new_outputs).max(before);
        let amount = sum.checked_sub(fee).filter(|left| left.units() >= offer.limits.dust_units);
        body.outputs = vec![Output { amount: amount.ok_or(BuildError::Dust(Amount::ZERO))?, ..back }];
        check_fee(&body, fee_limit(bytes, new_outputs).max(before))?;
        Ok(unsigned(body))
    }

    /// Returns the step for an order that the free coins cannot pay.
    async fn shortage(
        &self,
        run: &Run<'_>,
        open: &Open<'_>,
        offer: &Offer,
        outputs: &[Output],
        error: SelectionError,
    ) -> Result<Step, Error> {
        let needed = match error {
            SelectionError::Insufficient { needed, .. } => needed.units(),
            SelectionError::TooManyPieces { .. } if run.order.kind != Kind::Merge => {
                let needed = Amount::checked_sum(outputs.iter().map(|output| output.amount));
                return Ok(Step::Scattered(needed.unwrap_or_default(), error));
            }
            _ => return Err(BuildError::from(error).into()),
        };
        if !run.is_searched && self.keys.can_grow() {
            return Ok(Step::Search);
        }
        let survey = self.survey(run, Recheck::Funded).await?;
        let drafts = || open.records.iter().filter(|record| record.is_idle() && record.facts.stage == Stage::Reserved);
        let is_held = |coin: &&Coin| drafts().flat_map(Record::coins).any(|held| held == coin.outpoint);
        let held = offer.coins.iter().filter(is_held).fold(0_u64, |sum, coin| sum.saturating_add(coin.amount.units()));
        let spendable = survey.balance.spendable.saturating_sub(held);
        if spendable >= needed && !offer.is_whole && !matches!(run.order.kind, Kind::Merge | Kind::Everything) {
            let SelectionError::Insufficient { available, .. } = error else { return Err(Error::Busy) };
            return Ok(Step::Scattered(Amount(needed), SelectionError::TooManyPieces { possible: available }));
        }
        if spendable.saturating_add(survey.balance.pending) >= needed || open.records.iter().any(Record::is_running) {
            let spent = offer.coins.iter().find(|coin| run.unusable.contains(&coin.outpoint));
            let url = survey.view.url;
            let lie = spent.map(|coin| Error::Unproven {
                url,
                why: format!("it offers coins that are spent, such as {}", coin.outpoint),
                is_at_checkpoint: false,
            });
            return Ok(Step::Wait(lie.unwrap_or(Error::Busy)));
        }
        self.chain.ensure_recent(&survey.view)?;
        // Before reporting insufficient funds, fetch every address's balance afresh, and retry if the sum is enough. A
        // wallet with many addresses caches balances, and a faulty node may have supplied them.
        if run.owners.len() > FEW_ADDRESSES
            && self.survey(run, Recheck::All).await?.balance.spendable.saturating_sub(held) >= needed
        {
            return Ok(Step::Wait(Error::Busy));
        }
        match drafts().next() {
            Some(draft) if survey.balance.spendable >= needed => {
                Err(unfinished(draft, "holds the coins that this one needs"))
            }
            _ if offer.is_whole => Err(BuildError::from(error).into()),
            _ => Err(BuildError::from(SelectionError::Insufficient {
                needed: Amount(needed),
                available: Amount(spendable),
            })
            .into()),
        }
    }

    /// Returns the transaction's body. Change is its last output and returns to an address that
    /// pays, so it never looks like income.
    pub(super) fn body(
        &self,
        order: &Order,
        mut outputs: Vec<Output>,
        ids: &[OutPoint],
        selection: &Selection,
    ) -> Result<TransactionBody, BuildError> {
        let back = Lock::Address(selection.coins.first().map_or_else(|| self.home(), |coin| coin.owner));
        match (order.kind, outputs.first_mut()) {
            (Kind::Everything, Some(output)) => output.amount = selection.paid(),
            (Kind::Merge, Some(output)) => *output = Output { amount: selection.paid(), lock: back },
            _ => outputs.extend(selection.change.map(|amount| Output { amount, lock: back })),
        }
        let mut signers = Vec::from_iter(order.cosigner());
        for owner in selection.coins.iter().map(|coin| coin.owner).chain(ids.first().map(|_| self.home())) {
            signers.push(self.keys.public(&owner).ok_or(BuildError::KeyMissing(owner))?);
        }
        let inputs = inputs(selection.coins.iter().map(Coin::input), ids);
        Ok(TransactionBody { inputs, outputs, memo: order.memo.clone(), signers: sorted(signers) })
    }

    /// Raises the fee by single units until no other payment or occasion has the same txid, whose
    /// receipt would pass for this one. Returns `None` if these coins cannot be used.
    async fn unique(
        &self,
        run: &mut Run<'_>,
        open: &Open<'_>,
        resumed: Option<&Record>,
        mut body: TransactionBody,
        limits: &Limits,
    ) -> Result<Option<Transaction>, Error> {
        loop {
            let attempt = unsigned(body.clone());
            let known = match resumed.filter(|record| record.has(attempt.txid())) {
                Some(record) if record.is_stale(attempt.txid()) => Known::Taken,
                Some(record) if record.live().iter().any(|live| live.txid() == attempt.txid()) => Known::No,
                // No other order has this id coin, so an equal transaction is this payment.
                None if run.is_plain() && !run.ids.is_empty() => Known::No,
                _ => open.knows(&attempt).await?,
            };
            let last = remainder(run.order, &mut body).filter(|last| last.amount.units() > limits.dust_units);
            match (known, last) {
                (Known::No, _) => return Ok(Some(attempt)),
                (Known::Taken, Some(last)) => last.amount = Amount(last.amount.units() - 1),
                (Known::Taken | Known::Final, _) => {
                    run.unusable.extend(body.outpoints());
                    return Ok(None);
                }
            }
        }
    }
}

/// Returns the records of this network.
fn here<'a>(open: &'a Open<'_>) -> impl Iterator<Item = &'a Record> {
    open.records.iter().filter(|record| !record.is_foreign)
}

/// Returns the coins that running payments and drafts hold.
pub(super) fn reserved(open: &Open<'_>) -> CoinSet {
    coins_of(open, |record| record.is_running() || record.facts.stage == Stage::Reserved)
}

pub(super) fn coins_of(open: &Open<'_>, is_wanted: fn(&Record) -> bool) -> CoinSet {
    let mut coins = CoinSet::default();
    here(open).filter(|record| is_wanted(record)).flat_map(Record::coins).for_each(|coin| _ = coins.insert(coin));
    coins
}

/// Returns the coin that all attempts of a resumed payment spend.
fn anchor(resumed: Option<&Record>) -> Option<OutPoint> {
    if is_removed(Safeguard::SharedCoin) { None } else { resumed.and_then(Record::anchor) }
}

/// Returns whether a running payment spends the [`anchor`] of a resumed one.
pub(super) fn is_anchor_busy(open: &Open<'_>, resumed: Option<&Record>) -> bool {
    let mut spent = here(open).filter(|record| record.is_running()).flat_map(Record::coins);
    anchor(resumed).is_some_and(|anchor| spent.any(|coin| coin == anchor))
}

/// Returns the output that takes what the fee leaves, if there is one.
fn remainder<'a>(order: &Order, body: &'a mut TransactionBody) -> Option<&'a mut Output> {
    let exists = body.outputs.len() > order.outputs.len() || matches!(order.kind, Kind::Everything | Kind::Merge);
    if exists { body.outputs.last_mut() } else { None }
}

/// Adds units that depend on the id to the fee while ids have no coins, as far as the change and `fee_max` allow.
///
/// Two copies of a wallet that pay equal orders at once choose the same coins. Without this, they would build one
/// transaction, and each would take it for the payment of its own id.
fn add_salt(run: &Run<'_>, body: &mut TransactionBody, fee_max: Amount, limits: &Limits) {
    let (Some(id), Regime::Journal) = (&run.order.id, run.regime) else { return };
    if is_removed(Safeguard::Salt) {
        return;
    }
    let salt = digest(id).get(..4).and_then(|digits| u64::from_str_radix(digits, 16).ok()).unwrap_or_default() % SALTS;
    let allowed = fee_max.units().saturating_sub(body.fee().unwrap_or(fee_max).units());
    let Some(last) = remainder(run.order, body) else { return };
    let room = allowed.min(last.amount.units().saturating_sub(limits.dust_units));
    last.amount = Amount(last.amount.units() - salt.checked_rem(room).unwrap_or_default());
}
