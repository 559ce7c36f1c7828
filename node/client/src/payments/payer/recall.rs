//! Lets a plain payment do without calls to a node, or make them without the journal's lock.
//!
//! **An order with an id coin may try remembered coins. Any other needs an answer that was asked for after it began.**
//! The tries of an id conflict whichever money they spend, so a wrong guess cannot pay twice: the node refuses it, and the
//! call goes on as a retry. The tries of another order must share their first coin, which therefore has to exist.
//!
//! Calls that wait together thus share one answer, and an open wallet with ids needs none.

use super::funding::coins_of;
use super::regime::Regime;
use super::selection::target;
use super::step::{Before, Look, Offer, Run};
use super::wallet::Wallet;
use crate::Error;
use crate::keys::{Coin, CoinSet, choose_with};
use crate::payments::journal::{Entries, Open, Prices, Record};
use crate::safeguard::{Safeguard, is_removed};
use futures::future::join;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint};

/// Age up to which prices that may have fallen are used, in milliseconds. No node refuses a fee for being too high.
const PRICES_AGE_MS_MAX: u64 = 60_000;

impl Wallet {
    /// Returns the remembered coins and prices, if a new payment may use them, and one coin pays it.
    pub(super) fn recall(&self, run: &Run<'_>, open: &Open<'_>, regime: Regime) -> Option<Offer> {
        let order = run.order;
        // A caller that does not wait would never learn of a wrong guess.
        if !run.is_plain() || run.guessed.is_some() || order.wait.is_zero() {
            return None;
        }
        // The size of a group's signatures is known only from a node's answer.
        #[cfg(not(target_family = "wasm"))]
        if self.keys.group.is_some() {
            return None;
        }
        let is_new = self.clock.answered_since(run.began, run.needs_audit(regime));
        let (prices, mut coins) = open.purse()?;
        let rule_set = RuleSet::new(prices.rule_set)?;
        let limits = *rule_set.limits();
        let are_lowest = rule_set == RuleSet::NEWEST && prices.fee_rate <= limits.fee_rate_min;
        let are_usable = are_lowest || self.chain.now_ms().abs_diff(prices.time_ms) < PRICES_AGE_MS_MAX;
        let has_id_coin = order.id.is_some() && regime == Regime::Coins || is_removed(Safeguard::NewCoins);
        if !(is_new || has_id_coin && are_usable) {
            return None;
        }
        let taken = coins_of(open, |_| true);
        let payee = Lock::Address(order.payee().0);
        let is_usable = |coin: &Coin| !taken.contains(&coin.outpoint) && !run.unusable.contains(&coin.outpoint);
        coins.retain(|coin| is_usable(coin) && Lock::Address(coin.owner) != payee && run.owners.contains(&coin.owner));
        let Prices { rule_set, fee_rate, .. } = prices;
        let turn = self.chain.client().turn();
        let offer = Offer { coins, is_whole: false, turn, rule_set, fee_rate, limits, entry_slots: 0 };
        let ids = if regime.has_coins() { self.id_coins(order.names()).ok()? } else { Vec::new() };
        let selection = choose_with(None, &offer.coins, target(order, &order.outputs, &ids, &offer).ok()?).ok()?;
        // Several coins cost more than one that has arrived since.
        (selection.coins.len() == 1).then_some(offer)
    }

    /// Asks for the coins and for the state of the order's id, in one round trip. The journal is not locked meanwhile.
    pub(super) async fn look(&self, run: &Run<'_>, before: Before) -> Result<Look, Error> {
        let asked = self.clock.tick();
        let has_coin = run.order.id.is_some() && self.known_regime().await?.has_coins();
        let uses =
            async { if has_coin { self.id_uses(&self.id_coins(run.order.names())?).await } else { Ok(Vec::new()) } };
        let (offer, uses) = join(Box::pin(self.offer(run, None, &before.reserved)), Box::pin(uses)).await;
        Ok(Look { uses: uses?, offer: offer?, asked, idle: before.idle })
    }

    /// Returns the changes that make the journal remember a node's answer.
    pub(super) fn remember(&self, open: &Open<'_>, offer: &Offer, resumed: Option<&Record>) -> Entries {
        let prices = Prices { rule_set: offer.rule_set, fee_rate: offer.fee_rate, time_ms: self.chain.now_ms() };
        // Coins of open records stay out: if their payment's result reached the log first, this would revive them.
        let mut taken = coins_of(open, |_| true);
        resumed.into_iter().flat_map(Record::coins).for_each(|coin| _ = taken.insert(coin));
        open.refill(prices, offer.coins.iter().filter(|coin| !taken.contains(&coin.outpoint)).copied().collect())
    }
}

impl Look {
    /// Returns the offer without the coins that other payments have taken since the journal was read. Returns `None` if the
    /// rest falls short, since the offer also lacks their change.
    pub(super) fn still_free(self, run: &Run<'_>, open: &Open<'_>, reserved: &CoinSet) -> Option<Offer> {
        let Self { mut offer, idle, .. } = self;
        let taken = coins_of(open, |_| true);
        let count = offer.coins.len();
        let is_gone = |coin: &OutPoint| open.has_spent(coin) || taken.contains(coin) && !idle.contains(coin);
        offer.coins.retain(|coin| !is_gone(&coin.outpoint) || reserved.contains(&coin.outpoint));
        (offer.coins.len() == count || offer.suffices(run, reserved)).then_some(offer)
    }
}
