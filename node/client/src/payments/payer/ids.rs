//! Ids as coins. **An id is used if, and only if, its coin is spent** (`SPEC.md` L-14).
//!
//! Every try of an id spends its coin, and so does its cancellation. The validators let one of them become final,
//! whichever copy of the wallet has signed it. So a wallet reads the coin only to learn the result:
//!
//! | coin | result |
//! |---|---|
//! | unspent | The order is sent. |
//! | spent by an equal payment, with a receipt | That payment. |
//! | spent by a cancellation or another payment, with a receipt | [`Error::Cancelled`] or [`Error::IdInUse`] |
//! | spent, without a receipt | [`Error::IdUsed`] |
//!
//! The journal is asked first, since it keeps receipts that nodes prune, and ids that were paid without coins.
//! [`old_ids`](super::old_ids) has the rule for those.
//!
//! A spent coin keeps a row in the ledger for ever, so the ids that the wallet page makes up get none.

use super::regime::Regime;
use super::step::{Run, Step, unfinished};
use super::wallet::Wallet;
use crate::chain::ids::IdUse;
use crate::chain::sending::{defeats, is_cancellation};
use crate::keys::{IdKey, PUBLISHED, has_id_coin, id_coins};
use crate::locks::locked;
use crate::payments::journal::{IdPayment, Open, Record, doubt_topic};
use crate::payments::order::Kind;
use crate::safeguard::{Safeguard, is_removed};
use crate::text::in_quotes;
use crate::{Error, Order, Paid, Remedy};
use std::collections::BTreeMap;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use timecoin_common::networks::RELAUNCH_SEPARATOR;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, TransactionBody};

/// Returns whether a transaction is the first of a list, whose last id coin is `coin`. It has a coin for each row, and
/// so that of the list stands opposite the change.
pub(crate) fn begins_list(body: &TransactionBody, coin: OutPoint) -> bool {
    body.outputs.len() > 1 && id_coins(body).nth(body.outputs.len() - 1) == Some(coin)
}

/// Returns a transaction as if it had only the row of a list that `coin` names.
pub(crate) fn row_of(paid: &Paid, coin: OutPoint) -> Paid {
    let mut row = paid.clone();
    if id_coins(&paid.body).nth(1).is_some() && !is_cancellation(&paid.body) {
        let outputs = id_coins(&paid.body).zip(&paid.body.outputs).filter(|(other, _)| *other == coin);
        row.body.outputs = outputs.map(|(_, output)| *output).collect();
    }
    row
}

/// Returns the error for an id whose outcome is unknown.
pub(super) fn id_used(id: Option<&str>, height: Option<u64>) -> Error {
    Error::IdUsed { what: id.map_or_else(|| "an id".to_owned(), |id| format!("the id {}", in_quotes(id))), height }
}

impl Wallet {
    /// Sets the key of the wallet's ids, which a [watch-only](Self::watch_only) wallet needs from rule set 5 on. Pass the
    /// [`id_key`](Self::id_key) of the wallet that has the secret keys, and [`IdKey::PUBLIC`] only if none has them.
    #[must_use]
    pub const fn with_id_key(mut self, key: IdKey) -> Self {
        self.keys.id_key = Some(key);
        self
    }

    /// Returns the key of the wallet's ids, if it has one.
    pub const fn id_key(&self) -> Option<IdKey> {
        self.keys.id_key
    }

    /// Returns the coins of some ids.
    pub(crate) fn id_coins(&self, names: &[String]) -> Result<Vec<OutPoint>, Error> {
        let lack = || Error::usage("this watch-only wallet lacks the key of its ids", Remedy::GiveIdKey);
        let key = self.keys.id_key.ok_or_else(lack)?;
        let home = self.home();
        Ok(names.iter().map(|name| key.coin(home, name)).collect())
    }

    /// Returns the state of each coin. The journal has the receipts of its lists' rows, which nodes prune.
    pub(crate) async fn id_uses(&self, coins: &[OutPoint]) -> Result<Vec<IdUse>, Error> {
        let mut uses = self.chain.id_uses(coins).await?;
        if cfg!(not(target_family = "wasm")) && uses.iter().any(|used| matches!(used, IdUse::Unknown(_))) {
            let mut states = BTreeMap::from_iter(coins.iter().zip(&mut uses));
            let recall = |done: IdPayment, _| {
                let paid = Arc::new(done.paid);
                for coin in id_coins(&paid.body).filter(|_| !done.is_foreign) {
                    states.get_mut(&coin).into_iter().for_each(|state| **state = IdUse::Final(Arc::clone(&paid)));
                }
            };
            self.journal.peek().await?.for_each_payment(recall).await?;
        }
        Ok(uses)
    }

    /// Returns whether the network continues an earlier one, on which ids may have been paid.
    pub(super) fn is_relaunched(&self) -> bool {
        self.chain.genesis().name.contains(RELAUNCH_SEPARATOR)
    }

    /// Advances the regime, and returns it. A node that lags or lies cannot take it back.
    pub(crate) fn reach(&self, regime: Regime) -> Regime {
        let mut known = locked(&self.regime);
        *known = regime.max(*known);
        *known
    }

    /// Returns the regime as far as the genesis and the journal prove it.
    pub(super) async fn known_regime(&self) -> Result<Regime, Error> {
        // A set that this program does not know is a later one.
        let began_with_ids = !self.chain.genesis().first_rules().is_ok_and(|first| first < RuleSet::IDS);
        let known = self.reach(match (began_with_ids, self.is_relaunched()) {
            (false, _) => Regime::Journal,
            (true, true) => Regime::Both,
            (true, false) => Regime::Coins,
        });
        let is_published = known.has_old_ids() && self.journal.is_published().await?;
        Ok(if is_published { self.reach(Regime::Coins) } else { known })
    }

    pub(crate) async fn regime(&self) -> Result<Regime, Error> {
        let known = self.known_regime().await?;
        if !known.has_old_ids() {
            return Ok(known);
        }
        let mark = [IdKey::PUBLIC.coin(self.home(), PUBLISHED)];
        let (view, spends) = self.chain.client().id_spends(&mark).await?;
        self.chain.ensure_same_network(&view)?;
        if view.info.rules.set < RuleSet::IDS.number() {
            return Ok(known);
        }
        let is_published = spends.iter().flatten().any(|spend| spend.status.is_final());
        Ok(self.reach(if is_published { Regime::Coins } else { Regime::Both }))
    }

    /// Chooses the id coins of an order, and reads them. Returns `resumed` if the order is still to be sent. With
    /// `known` states, no node is asked.
    pub(super) async fn read_ids(
        &self,
        run: &mut Run<'_>,
        open: &Open<'_>,
        resumed: Option<Record>,
        known: Option<Vec<IdUse>>,
    ) -> Result<ControlFlow<Step, Option<Record>>, Error> {
        let order = run.order;
        if order.names().is_empty() {
            return Ok(Continue(resumed));
        }
        if resumed.iter().flat_map(Record::live).any(|attempt| has_id_coin(&attempt.body)) {
            self.reach(Regime::Both);
        }
        run.regime = if known.is_some() { self.reach(Regime::Journal) } else { self.regime().await? };
        if (known.is_none() || run.is_plain()) && order.id.is_some() && open.has_unpublished_rows().await? {
            let fact =
                "the wallet has paid rows with ids of their own on its earlier network, or with its earlier keys";
            return Err(Error::usage(fact, Remedy::Publish));
        }
        let safeguard = if order.kind == Kind::Closing { Safeguard::CancellationCoin } else { Safeguard::IdCoin };
        if !run.regime.has_coins() || is_removed(safeguard) {
            return Ok(Continue(resumed));
        }
        run.ids = self.id_coins(order.names())?;
        run.is_contested = false;
        let uses = match known {
            Some(uses) => uses,
            None => self.id_uses(&run.ids).await?,
        };
        for (coin, used) in run.ids.iter().zip(uses) {
            let is_own = |txid| resumed.as_ref().is_some_and(|record| record.has(txid));
            let height = match used {
                IdUse::Unspent => continue,
                IdUse::Pending(txid) if is_own(txid) || order.kind == Kind::Closing => {
                    run.is_contested = true;
                    continue;
                }
                // A rival would only delay both. The next node may know better.
                IdUse::Pending(txid) => {
                    self.chain.client().leave(self.chain.client().turn());
                    let reason = "a copy of this wallet is using the same id".to_owned();
                    return Ok(Break(Step::Wait(Error::NotFinal { txid, reason, was_accepted: true })));
                }
                IdUse::Final(paid) if is_own(paid.txid) => return self.used_by(order, resumed, (*paid).clone()).await,
                IdUse::Final(paid) if order.part.is_none() => {
                    run.spender = Some(paid.txid);
                    return self.used_by_copy(order, resumed, &paid, *coin).await;
                }
                IdUse::Final(paid) => paid.proven.and_then(|proven| proven.height).map(|height| height.0),
                IdUse::Unknown(height) => height,
            };
            // The guess has the coin too, so it can pay nothing twice, and nobody could ever finish its record.
            if let Some(record) = resumed.filter(|record| run.has_guessed(record)) {
                if let Some((id, guess)) = order.id.as_ref().zip(run.guessed) {
                    self.journal.note_topic(&doubt_topic(id), guess).await?;
                }
                self.journal.remove(record).await?;
            }
            return Err(id_used(order.id.as_deref(), height));
        }
        Ok(Continue(resumed))
    }

    /// Returns the step for an order whose id the chain shows as used. The journal keeps the receipt.
    async fn used_by_copy(
        &self,
        order: &Order,
        resumed: Option<Record>,
        paid: &Paid,
        coin: OutPoint,
    ) -> Result<ControlFlow<Step, Option<Record>>, Error> {
        let is_of_list = id_coins(&paid.body).nth(1).is_some();
        if let Some(id) = order.id.as_ref().filter(|_| !is_of_list) {
            let key = if order.fits(&paid.body) { order.key() } else { String::new() };
            self.journal.close_id(id, &key, paid, false).await?;
            self.journal.accept(paid.txid).await?;
        }
        self.end_record(resumed, paid).await?;
        order.judge(&row_of(paid, coin))?;
        Ok(Break(Step::Paid(paid.clone())))
    }

    /// Returns the step for an order whose id a proven transaction has used.
    pub(super) async fn used_by(
        &self,
        order: &Order,
        mut resumed: Option<Record>,
        paid: Paid,
    ) -> Result<ControlFlow<Step, Option<Record>>, Error> {
        if let Some(record) = resumed.take_if(|record| record.has(paid.txid)) {
            return Ok(Break(Step::Proved(record, paid)));
        }
        self.end_record(resumed, &paid).await?;
        order.judge(&paid).map(|()| Break(Step::Paid(paid)))
    }

    /// Removes the record of an id that another transaction has used. Fails if an attempt could still pay it again.
    async fn end_record(&self, record: Option<Record>, winner: &Paid) -> Result<(), Error> {
        match record {
            Some(record) if defeats(&winner.body, record.live()) => self.journal.remove(record).await,
            Some(record) => Err(unfinished(&record, format!("has no id coin, while {} has used its id", winner.txid))),
            None => Ok(()),
        }
    }
}
