//! A wallet that pays: reserves coins, signs, sends, and never pays a retry twice.

use crate::account::{GAP, balance, coins, fee_rate, limits, used_count};
use crate::history::{Extent, listed, paid_to, payers};
use crate::journal::{Journal, Open, defeats};
use crate::order::Kind;
use crate::wallet::{
    ADDRESSES_MAX, BuildError, Coin, Fees, PAYEES_MAX, Phrase, Plan, Selection, SelectionError, UnlockedWallet,
    check_target, choose_all, choose_with, fee_limit,
};
use crate::{Chain, Error, Order, Paid};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Output, Transaction};

/// Interval between looks for the change of other payments.
const COINS_INTERVAL: Duration = Duration::from_millis(20);
/// Longest wait for the change of other payments, for orders that do not wait for finality.
const COINS_WAIT: Duration = Duration::from_secs(10);
/// Age up to which an equal order counts as a retry of an unfinished payment. After that it may be
/// next month's rent, so the caller has to decide.
const RETRY_AGE_MAX: Duration = Duration::from_secs(3_600);
/// Number of transactions per address that are searched for an earlier payment of an order.
const SEARCHED_MAX: usize = 20_000;

/// Keys and their money on one network. Many tasks and processes may pay from it at once.
#[derive(Debug)]
pub struct Wallet {
    chain: Chain,
    keys: Vec<SecretKey>,
    /// Source of further keys, which a copy of the wallet may have used.
    phrase: Option<Phrase>,
    journal: Journal,
    _temporary: Option<TempDir>,
}

/// The result of one look at the journal and the coins.
enum Step {
    /// Send this payment. The flag is set if unfinished payments exist that it might defeat.
    Send(Open, bool),
    /// An earlier attempt has succeeded.
    Finished(Open, Paid),
    /// Other payments have to finish first. The error applies if they take too long.
    Wait(Error),
}

/// Returns the owners of keys.
pub(crate) fn owners_of(keys: &[SecretKey]) -> Vec<Owner> {
    keys.iter().map(|key| Owner::from(&key.public())).collect()
}

impl Wallet {
    /// Returns a wallet with exactly these keys.
    ///
    /// All processes that use the keys should name the same `state` directory. Without one,
    /// reservations and unfinished payments are forgotten when the wallet is dropped.
    ///
    /// # Errors
    /// There is no key, or a temporary directory cannot be created.
    pub fn new(chain: Chain, keys: Vec<SecretKey>, state: Option<&Path>) -> Result<Self, Error> {
        let first = keys.first().ok_or_else(|| Error::input("the wallet has no keys"))?;
        let name = format!("{}-{}", chain.network().genesis_hash, Owner::from(&first.public()));
        let (directory, temporary) = match state {
            Some(state) => (state.join(name), None),
            None => {
                let temporary = TempDir::new().map_err(Error::io("write to", std::env::temp_dir()))?;
                (temporary.path().to_owned(), Some(temporary))
            }
        };
        Ok(Self { chain, keys, phrase: None, journal: Journal(directory), _temporary: temporary })
    }

    /// Returns the wallet of a keystore. It also finds money on addresses that it does not list.
    ///
    /// # Errors
    /// The keystore is for another kind of network, or [`new`](Self::new) fails.
    pub fn unlocked(chain: Chain, wallet: UnlockedWallet, state: Option<&Path>) -> Result<Self, Error> {
        if wallet.network != chain.network().kind {
            return Err(Error::input(format!("the wallet is for {:?}, and the node is not", wallet.network)));
        }
        let opened = Self::new(chain, wallet.keys().to_vec(), state)?;
        Ok(Self { phrase: Some(wallet.phrase), ..opened })
    }

    /// Returns the network.
    pub const fn chain(&self) -> &Chain {
        &self.chain
    }

    /// Returns the owner of the oldest address.
    pub fn home(&self) -> Owner {
        self.keys.first().map_or(Owner([0; 20]), |key| Owner::from(&key.public()))
    }

    /// Returns all keys, searching for further ones until 20 in a row are unused.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn keys(&self) -> Result<Vec<SecretKey>, Error> {
        let mut keys = self.keys.clone();
        while let Some(phrase) = self.phrase.as_ref().filter(|_| keys.len() < ADDRESSES_MAX) {
            let further = phrase.keys(self.chain.network().kind, 0, keys.len() as u32..(keys.len() + GAP) as u32);
            match used_count(&self.chain, &owners_of(&further)).await? {
                0 => break,
                used => keys.extend(further.into_iter().take(used)),
            }
        }
        Ok(keys)
    }

    /// Pays, and returns once the payment's receipt has been checked.
    ///
    /// After any error, or a crash, it is safe to pay an equal order: the wallet spends the same
    /// coin again, so at most one of the attempts becomes final.
    ///
    /// # Errors
    /// [`Error::NotFinal`] if the outcome is unknown. After other errors this call paid nothing.
    pub async fn pay(&self, order: &Order) -> Result<Paid, Error> {
        self.pay_with(order, |_| {}).await
    }

    /// Pays as [`pay`](Self::pay) does, and calls `sending` before each transaction leaves.
    pub async fn pay_with(&self, order: &Order, mut sending: impl FnMut(&Transaction)) -> Result<Paid, Error> {
        self.chain.ensure_current()?;
        let (started, patience) = (Instant::now(), if order.wait.is_zero() { COINS_WAIT } else { order.wait });
        // The search for further keys takes many calls, so plain payments try without it first.
        let mut is_searched = order.kind != Kind::Plain;
        let mut keys = if is_searched { self.keys().await? } else { self.keys.clone() };
        let mut earlier = self.find_on_chain(order, &keys).await?;
        loop {
            let error = match self.prepare(order, &keys, earlier).await {
                Ok(Step::Finished(open, paid)) => return Ok(self.finish(order, open, paid)),
                Ok(Step::Send(open, may_defeat)) => {
                    open.attempts.last().into_iter().for_each(&mut sending);
                    match self.chain.settle(&open.attempts, order.max_fee, order.wait).await {
                        Ok(paid) => {
                            if may_defeat && paid.proven.is_some() {
                                // The payment is made, whether or not this succeeds.
                                let _ = self.remove_unfinished(|attempts| defeats(&paid.body, attempts)).await;
                            }
                            return Ok(self.finish(order, open, paid));
                        }
                        Err(rejected @ Error::Rejected { .. }) => {
                            open.remove()?;
                            // A copy of the wallet may have spent the coin on this very order.
                            earlier = self.find_on_chain(order, &keys).await?;
                            rejected
                        }
                        Err(error) => return Err(error),
                    }
                }
                Ok(Step::Wait(error)) => error,
                Err(Error::Build(BuildError::Coins(_))) if !is_searched => {
                    (keys, is_searched) = (self.keys().await?, true);
                    continue;
                }
                Err(error) => return Err(error),
            };
            if started.elapsed() >= patience {
                return Err(error);
            }
            tokio::time::sleep(COINS_INTERVAL).await;
        }
    }

    /// Returns the fee that an order would cost now. Nothing is signed.
    ///
    /// # Errors
    /// The node does not answer, or the wallet cannot pay the order.
    pub async fn estimate_fee(&self, order: &Order) -> Result<Amount, Error> {
        let free = coins(self.chain.client(), &self.keys().await?, self.chain.network().kind).await?;
        Ok(self.select(order, None, &free).await?.fee)
    }

    /// Returns the order that pays a received payment, or a part of it, back to its payer, once.
    ///
    /// # Errors
    /// The payment is not proven to be final, or did not pay this wallet that much.
    pub async fn refund(&self, txid: Txid, part: Option<Amount>) -> Result<Order, Error> {
        let (body, _) = self.chain.prove(txid).await?;
        let (own, payers) = (owners_of(&self.keys().await?), payers(&body));
        let received = paid_to(&body, &own);
        let amount = part.unwrap_or(received);
        let problem = match payers.first() {
            None => "it is a reward and has no payer".to_owned(),
            _ if payers.iter().any(|payer| own.contains(payer)) => "this wallet made it".to_owned(),
            _ if received == Amount::ZERO => "it paid nothing to this wallet".to_owned(),
            _ if amount > received => format!("it paid only {received}"),
            Some(payer) => return Ok(Order::refund(txid, *payer, amount)),
        };
        Err(Error::input(format!("cannot refund {txid}: {problem}")))
    }

    /// Gives up an unfinished payment, so that an equal order may use other coins. If a node has
    /// kept the transaction, both can become final.
    ///
    /// # Errors
    /// The state directory cannot be written.
    pub async fn forget(&self, txid: Txid) -> Result<(), Error> {
        self.remove_unfinished(|attempts| attempts.iter().any(|attempt| attempt.txid() == txid)).await
    }

    async fn remove_unfinished(&self, is_over: impl Fn(&[Transaction]) -> bool) -> Result<(), Error> {
        let (_lock, open) = self.journal.lock().await?;
        open.into_iter().filter(|open| !open.is_running() && is_over(&open.attempts)).try_for_each(Open::remove)
    }

    /// Records a payment that was made. If that fails it stays open, and a retry finds it paid.
    fn finish(&self, order: &Order, open: Open, paid: Paid) -> Paid {
        let record = || {
            if order.is_once() {
                self.journal.mark_paid(&order.key(), paid.txid)?;
            }
            if paid.proven.is_some() {
                self.journal.mark_final(paid.txid)?;
            }
            open.remove()
        };
        let _ = record();
        paid
    }

    /// Resumes or begins the payment of an order. `earlier` is an equal payment on the chain.
    async fn prepare(&self, order: &Order, keys: &[SecretKey], earlier: Option<Txid>) -> Result<Step, Error> {
        let key = order.key();
        // The journal is read before the coins: a payment leaves it only after the node knows it.
        let (_lock, open) = self.journal.lock().await?;
        let (running, mut unfinished): (Vec<_>, Vec<_>) = open.into_iter().partition(Open::is_running);
        if running.iter().any(|other| order.kind == Kind::Everything || order.is_once() && other.is_for(&key)) {
            return Ok(Step::Wait(Error::Busy));
        }
        let reserved: BTreeSet<OutPoint> = running
            .iter()
            .flat_map(|other| &other.attempts)
            .flat_map(|attempt| attempt.body.outpoints())
            .copied()
            .collect();
        let resumed = unfinished.extract_if(.., |open| open.is_for(&key) && !open.attempts.is_empty()).next();
        let attempts = resumed.as_ref().map_or(&[][..], |open| &open.attempts);
        let anchor = attempts.first().and_then(|attempt| attempt.body.outpoints().next()).copied();
        let resumed = match (self.chain.winner(attempts).await, resumed) {
            (Some(paid), Some(open)) if open.age() <= RETRY_AGE_MAX => return Ok(Step::Finished(open, paid)),
            (Some(paid), Some(open)) if order.again => {
                self.finish(order, open, paid);
                return Ok(Step::Wait(Error::Busy));
            }
            (Some(paid), _) => return Err(Error::AlreadyPaid(paid.txid)),
            (None, resumed) => resumed,
        };
        if order.is_once()
            && !order.again
            && let Some(txid) = self.journal.payment_of(&key)?.or(earlier)
            && !resumed.iter().flat_map(|open| &open.attempts).any(|attempt| attempt.txid() == txid)
        {
            return Err(Error::AlreadyPaid(txid));
        }
        if anchor.is_some_and(|anchor| reserved.contains(&anchor)) {
            return Ok(Step::Wait(Error::Busy));
        }
        let mut free = coins(self.chain.client(), keys, self.chain.network().kind).await?;
        free.retain(|coin| !reserved.contains(&coin.outpoint));
        let first = free.extract_if(.., |coin| Some(coin.outpoint) == anchor).next();
        let resumed = match resumed {
            // The node does not offer the coin, probably because it has the last attempt.
            Some(open) if first.is_none() => return Ok(Step::Send(open, !unfinished.is_empty())),
            resumed => resumed,
        };
        let selection = match self.select(order, first, &free).await {
            Err(error @ Error::Build(BuildError::Coins(SelectionError::Insufficient { needed, .. }))) => {
                let money = balance(&self.chain, &owners_of(keys)).await?;
                let may_come = !running.is_empty() || money.spendable.saturating_add(money.pending) >= needed.units();
                return if may_come { Ok(Step::Wait(Error::Busy)) } else { Err(error) };
            }
            selection => selection?,
        };
        let transaction = self.sign(order, keys, &selection)?;
        if self.journal.is_final(transaction.txid()) {
            // The receipt of that earlier payment would pass for this one.
            return Ok(Step::Wait(
                self.chain.unproven(format!("it offers coins that {} has spent", transaction.txid())),
            ));
        }
        let mut open = resumed.map_or_else(|| self.journal.begin(&key), Ok)?;
        open.add(transaction)?;
        Ok(Step::Send(open, !unfinished.is_empty()))
    }

    /// Chooses coins, beginning with `first`.
    async fn select(&self, order: &Order, first: Option<Coin>, free: &[Coin]) -> Result<Selection, Error> {
        let (rate, limits) = tokio::try_join!(fee_rate(self.chain.client()), limits(self.chain.client()))?;
        let target = order.target(order.fee_rate.unwrap_or(rate), limits);
        // The messages of these errors name the limits of the first rule set.
        check_target(target).map_err(|error| {
            Error::Limit(match error {
                BuildError::Dust(amount) => {
                    format!("{amount} is below the smallest amount that can be sent, {}", Amount(limits.dust_units))
                }
                BuildError::BondTooSmall(amount) => {
                    format!("{amount} is below the smallest bond, {}", Amount(limits.bond_units_min))
                }
                BuildError::MemoTooLong(bytes) => {
                    format!("the memo has {bytes} bytes; at most {} fit", limits.memo_bytes_max)
                }
                other => other.to_string(),
            })
        })?;
        if !(1..=PAYEES_MAX).contains(&order.outputs.len()) {
            return Err(Error::input(format!("a payment has 1 to {PAYEES_MAX} payees")));
        }
        let chosen = match order.kind {
            Kind::Everything => choose_all(first, free, target),
            _ => choose_with(first, free, target),
        };
        Ok(chosen.map_err(BuildError::from)?)
    }

    /// Signs the transaction. Change returns to an address that pays, so it never looks like
    /// income.
    fn sign(&self, order: &Order, keys: &[SecretKey], selection: &Selection) -> Result<Transaction, BuildError> {
        let outputs: Vec<Output> = match order.kind {
            Kind::Everything => {
                order.outputs.iter().map(|output| Output { amount: selection.paid(), ..*output }).collect()
            }
            _ => order.outputs.clone(),
        };
        let new_outputs = (outputs.len() + selection.change.iter().len()).saturating_sub(selection.coins.len());
        let plan = Plan {
            coins: &selection.coins,
            keys,
            change: selection.coins.first().map_or_else(|| self.home(), |coin| coin.owner),
            fees: Fees {
                max: order.max_fee.unwrap_or_else(|| fee_limit(selection.bytes, new_outputs)),
                ..Fees::default()
            },
            genesis: self.chain.network().genesis_hash,
        };
        plan.sign(selection, outputs, &order.memo, order.validator.as_ref())
    }

    /// Searches the chain for a payment of this order, which a copy of the wallet may have made.
    async fn find_on_chain(&self, order: &Order, keys: &[SecretKey]) -> Result<Option<Txid>, Error> {
        if !order.is_once() || order.again || order.memo.is_empty() {
            return Ok(None);
        }
        let extent = Extent { count: SEARCHED_MAX, ..Extent::ALL };
        let own = listed(&self.chain, &owners_of(keys), extent).await?;
        let sent: BTreeSet<Txid> = own.iter().filter(|entry| entry.spent != Some(0)).map(|entry| entry.txid).collect();
        let Some(payee) = order.outputs.first().filter(|_| !sent.is_empty()) else {
            return Ok(None);
        };
        for entry in listed(&self.chain, &[*payee.lock.owner()], extent).await? {
            if sent.contains(&entry.txid) && order.is_paid_by(&self.chain.body(entry.txid).await?) {
                return Ok(Some(entry.txid));
            }
        }
        Ok(None)
    }
}
