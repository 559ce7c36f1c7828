//! The state of one call that pays an order, its next steps, and its observer.

use super::regime::Regime;
use super::wallet::Wallet;
use crate::chain::balance_cache::Recheck;
use crate::chain::history::Sightings;
use crate::chain::ids::IdUse;
use crate::host::Stopwatch;
use crate::keys::{ADDRESSES_MAX, Coin, CoinSet, SelectionError, format_time};
use crate::payments::journal::{Change, Record};
use crate::payments::order::Kind;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order, Paid};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::rules::Limits;
use timecoin_protocol::transaction::{OutPoint, Transaction};

/// Longest wait for its turn of an order that does not wait for finality. A program may start thousands at once.
pub(super) const TURN_WAIT: Duration = Duration::from_secs(600);

/// A witness of a payment's progress. `()` ignores it.
pub trait Observer {
    /// Learns of earlier payments of a refund, or of a request that the order completes or that has no deadline, and
    /// so may be for many payers. Returns whether to go on.
    fn earlier(&mut self, _earlier: &Earlier) -> bool {
        true
    }

    /// Learns that a transaction has merged coins, so that `gathered` of the `needed` money fits
    /// the payment.
    fn merged(&mut self, _merge: &Paid, _gathered: Amount, _needed: Amount) {}

    /// Learns of a doubt, such as a payment of the wallet that the state directory lacks.
    fn warning(&mut self, _text: &str) {}

    /// Sees each attempt before it leaves.
    fn sending(&mut self, _transaction: &Transaction) {}

    /// Shows or stores the result. If the process ends before this has returned, an equal order
    /// gets the same result, and pays nothing.
    fn paid(&mut self, _paid: &Paid) {}
}

impl Observer for () {}

/// A closure observes [`sending`](Observer::sending).
impl<F: FnMut(&Transaction)> Observer for F {
    fn sending(&mut self, transaction: &Transaction) {
        self(transaction);
    }
}

/// Collects the warnings of a payment. The library also uses it where `()` would do, since each type of observer adds a
/// copy of the payer to the WebAssembly modules.
#[derive(Default)]
pub(crate) struct Witness {
    pub(crate) warnings: Vec<String>,
    pub(crate) earlier: Option<Earlier>,
}

impl Observer for Witness {
    fn earlier(&mut self, earlier: &Earlier) -> bool {
        let [paid, due] = [earlier.paid, earlier.due].map(format_time);
        self.warnings.push(format!("{paid} of {due} TIME were paid before, as by {}", earlier.txid));
        self.earlier = Some(*earlier);
        true
    }

    fn warning(&mut self, text: &str) {
        self.warnings.push(text.to_owned());
    }
}

/// Coins and prices, as a node states them.
#[derive(Clone)]
pub(super) struct Offer {
    pub(super) coins: Vec<Coin>,
    /// Whether the addresses have no further coins.
    pub(super) is_whole: bool,
    /// The client's turn at the time of the request, which selects the node.
    pub(super) turn: usize,
    pub(super) rule_set: u32,
    pub(super) fee_rate: u64,
    pub(super) limits: Limits,
    /// Number of signature slots that the wallet's group adds to a transaction.
    pub(super) entry_slots: usize,
}

/// The coins that records hold when a call leaves the journal for a [`Look`].
pub(super) struct Before {
    pub(super) reserved: CoinSet,
    /// The coins of records on which nobody works.
    pub(super) idle: CoinSet,
}

/// A node's answer, which was fetched without the journal's lock.
pub(super) struct Look {
    pub(super) offer: Offer,
    /// The state of the order's id coin, if it has one.
    pub(super) uses: Vec<IdUse>,
    /// The tick of the wallet's clock at which it was asked for.
    pub(super) asked: u64,
    /// As in [`Before`].
    pub(super) idle: CoinSet,
}

/// Earlier payments of a request or refund.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Earlier {
    /// One of the payments.
    pub txid: Txid,
    /// Their sum.
    pub paid: Amount,
    /// The amount of the request, or of the refunded payment.
    pub due: Amount,
    /// The amount that the order adds. `None` if it is about to be refused.
    pub paying: Option<Amount>,
}

impl Earlier {
    /// Returns the amount that is still due.
    #[must_use]
    pub fn rest(&self) -> Amount {
        self.due.checked_sub(self.paid).unwrap_or_default()
    }
}

/// The knowledge of one call about its order.
pub(super) struct Run<'a> {
    pub(super) order: &'a Order,
    /// Whether the payment is signed and sent elsewhere.
    pub(super) is_draft: bool,
    pub(super) owners: Vec<Owner>,
    /// Whether the addresses of copies of the wallet were searched for.
    pub(super) is_searched: bool,
    /// Coins that cannot be used, whatever a node says.
    pub(super) unusable: CoinSet,
    /// Coins that merges have made for this order.
    pub(super) merged: CoinSet,
    /// The fees of those merges.
    pub(super) fees: Amount,
    /// The proofs that earlier look-ups of this request or refund have fetched.
    pub(super) sightings: Sightings,
    /// The sum of earlier payments that the observer has seen.
    pub(super) approved: Amount,
    /// Warnings that the observer has not seen yet.
    pub(super) warnings: Vec<String>,
    /// The guard of the order's ids.
    pub(super) regime: Regime,
    /// The id coins that the next attempt spends.
    pub(super) ids: Vec<OutPoint>,
    /// Whether a node holds a transaction that spends one of them.
    pub(super) is_contested: bool,
    /// Prices and a coin that the caller knows, so that the first attempt needs no call.
    pub(super) offer: Option<Offer>,
    /// Whether the last attempt leaves too few free coins for an equal payment.
    pub(super) takes_last_coins: bool,
    /// Time for which the call has waited for the search of another.
    pub(super) waited: Duration,
    /// A new attempt that is saved, and has not been signed.
    pub(super) unsigned: Option<Txid>,
    /// The tick of the wallet's clock at which the call began.
    pub(super) began: u64,
    /// The network's time at which it began.
    pub(super) began_ms: u64,
    /// The attempt that this call has made without reading its id coin.
    pub(super) guessed: Option<Txid>,
    /// Whether the call has had its [`Look`]. Later rounds ask under the lock, where no other payment can overtake them.
    pub(super) has_looked: bool,
    /// That answer, until the next round uses it.
    pub(super) look: Option<Look>,
    /// The transaction that a receipt shows as the spender of the order's id coin.
    pub(super) spender: Option<Txid>,
}

impl Run<'_> {
    /// Returns whether the order needs nothing from a node but coins, prices and the state of its id.
    pub(super) fn is_plain(&self) -> bool {
        self.order.kind == Kind::Plain && self.order.part.is_none() && self.order.cosigner().is_none() && !self.is_draft
    }

    /// Returns whether the journal has to account for the wallet's spends first.
    pub(super) const fn needs_audit(&self, regime: Regime) -> bool {
        self.order.id.is_some() && regime.has_old_ids()
    }

    /// Returns whether this call has begun a record, with a guess.
    pub(super) fn has_guessed(&self, record: &Record) -> bool {
        self.guessed.is_some_and(|txid| record.has(txid))
    }
}

/// A record whose latest attempt is to be sent.
pub(super) struct Prepared {
    pub(super) record: Record,
    /// Whether the attempt is a guess, which is not sent again once a node has failed or refused it.
    pub(super) is_guess: bool,
    /// Whether an earlier call signed this attempt, and may have shown its txid.
    pub(super) is_repeated: bool,
    /// Whether the attempt might defeat other records.
    pub(super) has_others: bool,
}

/// The next thing to do for an order.
pub(super) enum Step {
    /// The order's id was used before, with the order's result.
    Paid(Paid),
    /// An attempt of this record is final.
    Proved(Record, Paid),
    /// Commit the change, and then send the record's latest attempt.
    Send(Arc<Change>, Prepared),
    /// Ask a node for coins.
    Look(Before),
    /// Search for further addresses.
    Search,
    /// Tell the observer of earlier payments.
    Tell(Earlier),
    /// Merge coins, until this amount fits a transaction.
    Scattered(Amount, SelectionError),
    /// Prepare once more, with what this try has learned.
    Again,
    /// Other payments have to finish first. The error applies if they take too long.
    Wait(Error),
}

/// Returns the error for an order that depends on an unfinished record.
pub(super) fn unfinished(record: &Record, why: impl Into<String>) -> Error {
    Error::Unfinished { txid: record.latest().map_or(Txid([0; 32]), Transaction::txid), why: why.into() }
}

impl Wallet {
    /// Returns whether a copy may have paid the order from an address that a node can show, and no search has found.
    async fn needs_search(&self, order: &Order) -> Result<bool, Error> {
        if order.names().is_empty() || !self.keys.can_grow() || !self.known_regime().await?.has_old_ids() {
            return Ok(false);
        }
        if self.counter.notes(self.chain.host()).await?.count().is_none() {
            return Ok(true);
        }
        Ok(!is_removed(Safeguard::SearchAgain) && self.chain.can_show_more(self.searched_from().await?).await?)
    }

    pub(super) async fn start<'a>(&self, order: &'a Order) -> Result<Run<'a>, Error> {
        let began = self.clock.tick();
        order.check()?;
        self.chain.ensure_current()?;
        // Searching for addresses that a copy of the wallet has used costs a round trip, so do it only if needed.
        let host = self.chain.host();
        let mut may_be_restored = self.needs_search(order).await?;
        let watch = Stopwatch::start(host);
        // Queue up and check again, so that of many concurrent calls only the first has to search.
        let _turn;
        if may_be_restored {
            let time_limit = if order.wait.is_zero() { TURN_WAIT } else { order.wait };
            _turn = self.queue.turn_within(host, time_limit).await.ok_or(Error::Busy)?;
            may_be_restored = self.needs_search(order).await?;
        }
        let waited = watch.elapsed();
        let is_searched = order.kind == Kind::Everything || may_be_restored;
        let owners = match is_searched && self.keys.can_grow() {
            true => self.search_at_least(ADDRESSES_MAX, Recheck::All).await?.0,
            false => self.known_owners().await?,
        };
        Ok(Run {
            order,
            is_draft: false,
            owners,
            is_searched,
            unusable: CoinSet::default(),
            merged: CoinSet::default(),
            fees: Amount::ZERO,
            sightings: Sightings::default(),
            approved: Amount::ZERO,
            warnings: Vec::new(),
            takes_last_coins: false,
            waited,
            unsigned: None,
            regime: Regime::Coins,
            ids: Vec::new(),
            is_contested: false,
            offer: None,
            began,
            began_ms: self.chain.client().network_time_ms(),
            guessed: None,
            has_looked: false,
            look: None,
            spender: None,
        })
    }
}
