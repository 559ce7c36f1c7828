//! The coins that an order may choose from, and the rule by which it does.

use super::step::{Offer, Run};
use crate::keys::{
    BuildError, Coin, CoinSet, PAYEES_MAX, Selection, SelectionError, Target, check_target, choose_all, choose_with,
    format_time,
};
use crate::payments::order::Kind;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};

impl Offer {
    /// Returns these prices with one coin of many.
    pub(super) fn with_only(&self, coin: Coin) -> Self {
        Self { coins: vec![coin], is_whole: false, ..self.clone() }
    }

    /// Returns whether the coins that a run may spend can pay its order.
    pub(super) fn suffices(&self, run: &Run<'_>, reserved: &CoinSet) -> bool {
        let target = target(run.order, &run.order.outputs, &run.ids, self);
        target.is_ok_and(|target| choose_with(None, &self.free(run, reserved), target).is_ok())
    }

    /// Returns the coins that a run may spend.
    pub(super) fn free(&self, run: &Run<'_>, reserved: &CoinSet) -> Vec<Coin> {
        let is_free = |coin: &&Coin| !reserved.contains(&coin.outpoint) && !run.unusable.contains(&coin.outpoint);
        self.coins.iter().filter(is_free).copied().collect()
    }
}

/// Returns the target of coin selection, unless the order breaks a limit in force.
pub(super) fn target<'a>(
    order: &'a Order,
    outputs: &'a [Output],
    ids: &'a [OutPoint],
    offer: &Offer,
) -> Result<Target<'a>, Error> {
    let limits = offer.limits;
    // A list that was divided without id coins has too many rows in each part.
    if ids.len() >= limits.inputs_max {
        return Err(Error::Limit("the rules have just changed; repeat the command".to_owned()));
    }
    let fee_rate = order.fee_rate.unwrap_or(offer.fee_rate);
    let more_signers = order.cosigner().iter().len();
    // The next part spends the change, and readers of a list take its last output for that.
    let needs_change = matches!(order.kind, Kind::Part | Kind::Closing);
    let target = Target {
        outputs,
        memo: &order.memo,
        ids,
        needs_change,
        more_signers,
        entry_slots: offer.entry_slots,
        fee_rate,
        limits,
    };
    // Reword the errors with the limits now in force. `BuildError`'s own messages state the protocol's original limits.
    check_target(target).map_err(|error| {
        Error::Limit(match error {
            BuildError::Dust(amount) => {
                let [amount, least] = [amount, Amount(limits.dust_units)].map(format_time);
                format!("{amount} TIME is below the smallest amount that can be sent, {least} TIME")
            }
            BuildError::BondTooSmall(amount) => {
                let [amount, least] = [amount, Amount(limits.bond_units_min)].map(format_time);
                format!("{amount} TIME is below the smallest bond, {least} TIME")
            }
            BuildError::MemoTooLong(bytes) => {
                format!("the memo has {bytes} bytes; at most {} fit", limits.memo_bytes_max)
            }
            other => other.to_string(),
        })
    })?;
    if order.kind != Kind::Closing && !(1..=PAYEES_MAX).contains(&outputs.len()) {
        return Err(Error::input(format!("a payment has 1 to {PAYEES_MAX} payees")));
    }
    Ok(target)
}

/// Chooses coins, beginning with `first`. It avoids the `doubtful` coins of unfinished payments, and
/// the coins of payees, who would take the payment for change.
pub(super) fn select(
    run: &Run<'_>,
    first: Option<Coin>,
    free: &[Coin],
    doubtful: &CoinSet,
    target: Target<'_>,
) -> Result<Selection, SelectionError> {
    let only = |is_wanted: &dyn Fn(&Coin) -> bool| Vec::from_iter(free.iter().copied().filter(|coin| is_wanted(coin)));
    match run.order.kind {
        Kind::Everything => choose_all(first, free, target),
        Kind::Merge => {
            let small = only(&|coin| !run.merged.contains(&coin.outpoint));
            let selection = choose_all(first, if small.len() > 1 { &small } else { free }, target)?;
            let possible = selection.paid();
            if selection.coins.len() > 1 { Ok(selection) } else { Err(SelectionError::TooManyPieces { possible }) }
        }
        _ => {
            let pays = |coin: &Coin| target.outputs.iter().any(|output| output.lock == Lock::Address(coin.owner));
            let is_apart = |coin: &Coin| !pays(coin) || is_removed(Safeguard::OtherCoins);
            let is_clear = |coin: &Coin| !doubtful.contains(&coin.outpoint);
            choose_with(first, &only(&|coin| is_apart(coin) && is_clear(coin)), target)
                .or_else(|_| choose_with(first, &only(&is_apart), target))
                .or_else(|_| choose_with(first, free, target))
        }
    }
}
