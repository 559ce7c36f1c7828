//! The wallet: its keys, addresses and money.

use super::keys::{Keyring, Signer};
use super::regime::Regime;
use crate::chain::balance_cache::Recheck;
use crate::chain::history::{paid_to, payers};
use crate::chain::used_addresses::{BIRTH, Counter};
use crate::keys::{Coin, Phrase, format_time};
use crate::locks::Queue;
use crate::payments::journal::Journal;
use crate::rpc::Survey;
use crate::{Address, Balance, Chain, Error, Order, Remedy};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Output, TransactionBody};

/// Keys and their money on one network. Many tasks and processes may pay from it at once.
#[derive(Debug)]
pub struct Wallet {
    pub(super) chain: Chain,
    pub(super) keys: Keyring,
    pub(crate) counter: Counter,
    pub(crate) journal: Journal,
    /// The calls that want to decide a payment.
    pub(super) queue: Queue,
    /// The calls that have decided theirs, and wait until it is saved.
    pub(super) committers: Queue,
    pub(super) clock: Clock,
    /// The ids of the payments for which calls are at work. Those without one are empty.
    pub(super) calls: Mutex<Vec<Weak<String>>>,
    pub(super) regime: Mutex<Regime>,
    /// The value of `--keystore`, for the hints about drafts.
    pub(crate) keystore: Option<String>,
    #[cfg(not(target_family = "wasm"))]
    _temporary: Option<tempfile::TempDir>,
}

/// A logical clock, which tells whether the remembered coins were asked for after a call began.
#[derive(Debug, Default)]
pub(super) struct Clock {
    ticks: AtomicU64,
    /// The tick at which the coins were asked for.
    answered: AtomicU64,
    /// The same if the journal has then accounted for all spends, and otherwise zero.
    audited: AtomicU64,
}

impl Clock {
    /// Returns a number that is higher than all before.
    pub(super) fn tick(&self) -> u64 {
        self.ticks.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Notes that the purse holds an answer that was asked for at a tick.
    pub(super) fn note_answer(&self, asked: u64, is_audited: bool) {
        self.answered.store(asked, Ordering::Relaxed);
        self.audited.store(if is_audited { asked } else { 0 }, Ordering::Relaxed);
    }

    pub(super) fn answered_since(&self, tick: u64, needs_audit: bool) -> bool {
        if needs_audit { &self.audited } else { &self.answered }.load(Ordering::Relaxed) > tick
    }
}

impl Wallet {
    /// Returns a wallet with exactly these keys.
    ///
    /// All processes that use the keys should name the same `state` directory. Without one, receipts of ids,
    /// reservations and unfinished payments are forgotten when the wallet is dropped.
    ///
    /// # Errors
    /// There is no key, or a temporary directory cannot be created.
    pub fn new(chain: Chain, keys: Vec<SecretKey>, state: Option<&Path>) -> Result<Self, Error> {
        Self::with_keyring(chain, Keyring::of_secrets(keys), state)
    }

    /// Returns a wallet without secrets. Its first `in_use` keys have been handed out as addresses.
    /// It shows money and makes [drafts](Self::draft), and pays only [with a signer](Self::with_signer).
    /// Orders with an id need its [key](Self::with_id_key).
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn watch_only(chain: Chain, keys: Vec<PublicKey>, in_use: usize, state: Option<&Path>) -> Result<Self, Error> {
        Self::with_keyring(chain, Keyring::of_public(keys, in_use), state)
    }

    /// Returns the wallet of a recovery phrase. It searches for the addresses that are in use.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn from_phrase(chain: Chain, phrase: Phrase, state: Option<&Path>) -> Result<Self, Error> {
        let first = phrase.keys(chain.network().kind, crate::keys::ACCOUNT, 0..1);
        Ok(Self::new(chain, first, state)?.with_phrase(phrase))
    }

    /// Returns a wallet that knows no keys. It can list, forget and submit payments.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn locked(chain: Chain, owners: Vec<Owner>, in_use: usize, state: Option<&Path>) -> Result<Self, Error> {
        Self::with_keyring(chain, Keyring::of_owners(owners, in_use), state)
    }

    /// Returns the key of an address in use.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn public_key(&self, owner: &Owner) -> Option<PublicKey> {
        self.keys.public(owner)
    }

    fn with_keyring(chain: Chain, keys: Keyring, state: Option<&Path>) -> Result<Self, Error> {
        let home = keys.owners(1).pop().ok_or_else(|| Error::input("the wallet has no keys"))?;
        crate::networks::refuse_dev_wallet(home, chain.network().kind)?;
        #[cfg(not(target_family = "wasm"))]
        let temporary = state.is_none().then(crate::platform::temporary_state).transpose()?;
        #[cfg(not(target_family = "wasm"))]
        let state = state.or(temporary.as_ref().map(|temporary| temporary.path()));
        let state = state.ok_or_else(|| Error::input("the wallet needs a state directory"))?;
        Ok(Self {
            counter: Counter::new(Some(state), home),
            journal: Journal::new(chain.client().clone(), state.to_owned(), chain.network().genesis_hash, home),
            chain,
            keys,
            queue: Queue::default(),
            committers: Queue::default(),
            clock: Clock::default(),
            calls: Mutex::default(),
            regime: Mutex::new(Regime::Journal),
            keystore: None,
            #[cfg(not(target_family = "wasm"))]
            _temporary: temporary,
        })
    }

    /// Adds the source of further keys.
    pub(crate) fn with_phrase(mut self, phrase: Phrase) -> Self {
        self.keys.phrase = Some((phrase, self.chain.network().kind));
        self
    }

    /// Lets `signer` sign for the keys whose secrets the wallet lacks.
    #[must_use]
    pub fn with_signer(mut self, signer: Arc<dyn Signer>) -> Self {
        self.keys.signer = Some(signer);
        self
    }

    /// Returns the network.
    pub const fn chain(&self) -> &Chain {
        &self.chain
    }

    /// Returns the owner of the oldest address.
    pub fn home(&self) -> Owner {
        self.keys.owners(1).pop().unwrap_or(Owner([0; 20]))
    }

    /// Returns whether a known key of the wallet pays in a transaction.
    pub(crate) fn is_own(&self, body: &TransactionBody) -> bool {
        payers(body).iter().any(|payer| self.keys.has(payer))
    }

    /// Returns the addresses that are known to be in use, without asking a node.
    pub(super) async fn known_owners(&self) -> Result<Vec<Owner>, Error> {
        let noted = self.counter.notes(self.chain.host()).await?.count();
        Ok(self.keys.owners(self.keys.listed.max(noted.unwrap_or_default())))
    }

    /// Returns the known addresses in use, and those that a copy of the wallet may hand out next.
    #[cfg(target_family = "wasm")]
    pub(crate) async fn owners_ahead(&self) -> Result<Vec<Owner>, Error> {
        Ok(self.keys.owners(self.known_owners().await?.len() + crate::keys::GAP))
    }

    /// Notes that an address is in use, with all before it.
    #[cfg(target_family = "wasm")]
    pub(crate) async fn note_used(&self, owner: Owner) -> Result<(), Error> {
        let host = self.chain.host();
        let count = self.keys.position(&owner).map(|at| at + 1);
        if let Some(count) = count
            && self.counter.notes(host).await?.count() < Some(count)
        {
            self.counter.raise(host, count, 0).await?;
        }
        Ok(())
    }

    /// Returns the number of addresses at which money may arrive.
    async fn extent(&self) -> Result<usize, Error> {
        Ok(self.counter.notes(self.chain.host()).await?.extent(self.keys.listed, self.keys.capacity()))
    }

    /// Returns the addresses that a watcher has to follow.
    #[cfg(any(test, target_family = "wasm"))]
    pub(crate) async fn watched_owners(&self) -> Result<Vec<Owner>, Error> {
        Ok(self.keys.owners(self.extent().await?))
    }

    /// Returns the first block from which all addresses were searched. A wallet with fixed keys needs no search.
    pub(crate) async fn searched_from(&self) -> Result<u64, Error> {
        if !self.keys.can_grow() {
            return Ok(BIRTH);
        }
        Ok(self.counter.notes(self.chain.host()).await?.searched_from(self.keys.capacity()))
    }

    /// Returns the addresses in use, with those of copies of the wallet, and their money.
    pub(crate) async fn search(&self) -> Result<(Vec<Owner>, Survey), Error> {
        self.search_at_least(self.extent().await?, Recheck::Funded).await
    }

    pub(crate) async fn search_at_least(&self, extent: usize, recheck: Recheck) -> Result<(Vec<Owner>, Survey), Error> {
        // JavaScript has one thread, so derive the keys in slices and yield between them.
        #[cfg(target_family = "wasm")]
        while extent > crate::chain::balance_cache::FEW_ADDRESSES && self.keys.derive_more(extent) {
            self.chain.host().sleep(std::time::Duration::ZERO).await;
        }
        let no_counter = Counter::new(None, self.home());
        let counter = if self.keys.can_grow() { &self.counter } else { &no_counter };
        self.chain.search(counter, self.keys.listed, extent, recheck, |count| Ok(self.keys.owners(count))).await
    }

    /// Returns the owners of the addresses in use.
    pub(crate) async fn owners(&self) -> Result<Vec<Owner>, Error> {
        if !self.keys.can_grow() {
            return self.known_owners().await;
        }
        Ok(self.search_at_least(self.extent().await?, Recheck::Active).await?.0)
    }

    /// Returns the addresses in use, oldest first. Searches cover all 10,000 addresses of a phrase until a node with
    /// all blocks has answered one, and then 100 beyond the last that is used.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn addresses(&self) -> Result<Vec<Address>, Error> {
        let kind = self.chain.network().kind;
        Ok(self.owners().await?.into_iter().map(|owner| Address::new(owner, kind)).collect())
    }

    /// Returns the secret keys of the [`addresses`](Self::addresses). A watch-only wallet has none.
    ///
    /// # Errors
    /// The node does not answer.
    pub async fn keys(&self) -> Result<Vec<SecretKey>, Error> {
        Ok(self.keys.secrets(self.owners().await?.len()))
    }

    /// Returns an address that no process with this state directory has handed out or found in use.
    ///
    /// # Errors
    /// [`Error::UnknownAddresses`] if the state directory is new and no node has all blocks, since an emptied address
    /// shows only there; see [`skip_addresses`](Self::skip_addresses). The node does not answer or lags, or the wallet
    /// has no further key.
    pub async fn new_address(&self) -> Result<Address, Error> {
        let host = self.chain.host();
        if self.counter.notes(host).await?.count().is_none() {
            // Without a count, a search that finds no use leaves no record.
            self.counter.raise(host, self.keys.listed, 0).await?;
        }
        let (owners, survey) = self.search_at_least(self.extent().await?, Recheck::Active).await?;
        self.chain.ensure_recent(&survey.view)?;
        if self.keys.can_grow() {
            self.counter.notes(host).await?.ensure_counted(self.keys.capacity())?;
        }
        let used = owners.len();
        let count = self.counter.raise(host, used, 1).await?;
        let owner = self.keys.owners(count).get(count - 1).copied();
        let owner = owner.ok_or_else(|| Error::input("the wallet has no further address"))?;
        Ok(Address::new(owner, self.chain.network().kind))
    }

    /// States that the wallet and its copies have handed out at most `count` addresses, so that
    /// [`new_address`](Self::new_address) continues after them at any node.
    ///
    /// # Errors
    /// The wallet has no address after them, or the state directory cannot be written.
    pub async fn skip_addresses(&self, count: usize) -> Result<(), Error> {
        if count >= self.keys.capacity() {
            return Err(Error::input(format!("the wallet has only {} addresses", self.keys.capacity())));
        }
        self.counter.state(self.chain.host(), count).await
    }

    /// Returns the wallet's money, according to a node.
    ///
    /// # Errors
    /// As [`Chain::balance`].
    pub async fn balance(&self) -> Result<Balance, Error> {
        self.chain.stated_balance(&self.search().await?.1)
    }

    /// Returns the money at the addresses that earlier searches have found.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn known_balance(&self) -> Result<Balance, Error> {
        Ok(self.chain.survey_wallet(self.counter.cache(), &self.known_owners().await?, Recheck::Funded).await?.balance)
    }

    /// Returns all coins that the wallet can spend, according to a node.
    ///
    /// # Errors
    /// As [`Chain::balance`].
    pub async fn coins(&self) -> Result<Vec<Coin>, Error> {
        self.chain.coins(&self.owners().await?).await
    }

    /// Returns the order that pays a received payment, or a part of it, back to its payer.
    ///
    /// A second refund needs [`rest`](Order::rest) or an [`id`](Order::id), and then stays within
    /// the payment. Only [`again`](Order::again) goes beyond it.
    ///
    /// # Errors
    /// The payment is not proven to be final, or did not pay this wallet that much. A transaction that pays the wallet
    /// several times needs a `part`.
    pub async fn refund(&self, txid: Txid, part: Option<Amount>) -> Result<Order, Error> {
        let prove = || async { self.chain.prove(txid).await.map_err(|error| self.chain.naming_blocks(error)) };
        let (body, proven) = self.chain.client().at_any_node(prove).await?;
        let own = self.owners().await?;
        let payers = payers(&body);
        let received = paid_to(&body, &own);
        let amount = part.unwrap_or(received);
        let deposits = body.outputs.iter().filter(|output| own.contains(output.lock.owner()));
        let problem = match payers.first() {
            None => "it is a reward and has no payer".to_owned(),
            _ if payers.iter().any(|payer| own.contains(payer)) => "this wallet made it".to_owned(),
            _ if received == Amount::ZERO => "it paid nothing to this wallet".to_owned(),
            // An exchange pays the withdrawals of many customers in one transaction.
            _ if part.is_none() && deposits.clone().count() > 1 => {
                let text = |output: &Output| {
                    format!("{} TIME to {}", format_time(output.amount), self.chain.address(output.lock.owner()))
                };
                let parts = Vec::from_iter(deposits.map(text)).join(" and ");
                let fact = format!("cannot refund {txid}: it brought {parts}, which may be from different customers");
                return Err(Error::usage(fact, Remedy::GiveRefundAmount));
            }
            _ if amount > received => format!("it paid only {} TIME", format_time(received)),
            Some(payer) => return Ok(Order::refund(txid, *payer, amount, received, proven.time_ms)),
        };
        Err(Error::input(format!("cannot refund {txid}: {problem}")))
    }

    /// Makes the wallet's payments on other networks count on this one, after a relaunch. Their ids
    /// and requests stay paid, and unfinished ones are refused until they are
    /// [forgotten](Self::forget).
    ///
    /// # Errors
    /// The state directory cannot be written.
    pub(crate) async fn take_over(&self) -> Result<(), Error> {
        self.journal.take_over().await
    }
}
