//! Reports each proven payment to an address or a wallet at least once, across crashes of any party.
//!
//! The watcher lists the transactions since its last block, again and again. A subscription only
//! says when to do so, so a lost notification costs time and no payment.
//!
//! The watcher lists histories, and a subscription only wakes it. So a lost notification costs time and no payment, and a
//! host needs no WebSocket.

mod backlog;
mod delivery;
mod progress;
mod scan;
pub(crate) mod signature;

use crate::chain::TRUST_FILE;
use crate::chain::used_addresses::shown_from;
use crate::host::{News, Stopwatch, Task};
use crate::networks::is_disposable;
use crate::rpc::unproven::network;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Client, Error, Remedy, Trust};
use delivery::Delivery;
use futures::FutureExt;
use futures::future::{Either, select};
use progress::{Files, Progress};
use scan::Scan;
use serde::{Deserialize, Serialize};
use std::convert::Infallible;
use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;

/// Initial retry delay. Doubles with each failure.
const RETRY_FIRST: Duration = Duration::from_millis(250);
/// Longest delay before a node or a receiver that was unreachable is tried again.
const RECONNECT_LONGEST: Duration = Duration::from_secs(5);
/// Interval between passes without a subscription.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval between passes with a subscription that is silent.
const QUIET_INTERVAL: Duration = Duration::from_secs(5);
/// Ratio of the least pause between passes without a subscription to the time of a pass.
const POLL_PAUSE_FACTOR: u32 = 4;

/// A final payment to a watched address. Every field comes from the checked receipt.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Incoming {
    /// The txid and the address. A payment may be reported twice: book each id once.
    pub id: String,
    /// Id of the transaction.
    pub txid: Txid,
    /// The address that was paid.
    pub address: String,
    /// The amount that it was paid.
    pub amount: Amount,
    /// The memo, if it is text.
    pub reference: Option<String>,
    /// The memo in hexadecimal.
    pub memo: String,
    /// The addresses that paid; none for a validator's reward.
    pub payers: Vec<String>,
    /// Height of the payment's block, if it is in one yet.
    pub height: Option<u64>,
    /// Text of the receipt.
    pub receipt: String,
    /// The block that a reader of the receipt must trust, as `HEIGHT:HASH:TIME_MS`, unless genesis is enough.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checkpoint: Option<String>,
    /// Whether a watched address has signed the payment. See [`Watcher::internal`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub internal: bool,
}

/// A receiver's reason for not accepting a payment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Declined {
    /// The receiver refuses this payment. Later payments go ahead of it.
    #[error("{0}")]
    Refused(String),
    /// The receiver cannot be reached at all. Later payments wait, and keep their order.
    #[error("{0}")]
    Unavailable(String),
}

/// The addresses of a wallet, which may grow while they are watched.
pub trait Addresses: Debug + Send + Sync {
    /// Returns their owners. Each answer begins with the one before it.
    fn owners(&self) -> Task<'_, Result<Vec<Owner>, Error>>;
}

impl Addresses for Vec<Owner> {
    fn owners(&self) -> Task<'_, Result<Vec<Owner>, Error>> {
        Box::pin(async { Ok(self.clone()) })
    }
}

/// A watcher of one address, or of a wallet.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Watcher {
    /// The nodes to ask.
    pub client: Client,
    /// The expected network. By default it is remembered beside the progress file.
    pub trust: Trust,
    /// Height of the first block to report if the progress file is new, or its blocks are missing. The default is the
    /// oldest that a node has.
    pub from: Option<u64>,
    /// Height of a checkpoint at which receipts begin.
    pub checkpoint: Option<u64>,
    /// Also report payments that a watched address has signed. Change is never reported.
    pub internal: bool,
    addresses: Arc<dyn Addresses>,
    is_wallet: bool,
    kind: NetworkKind,
    progress: PathBuf,
}

fn delay(failures: u32, longest: Duration) -> Duration {
    RETRY_FIRST.saturating_mul(2_u32.saturating_pow(failures)).min(longest)
}

impl Watcher {
    /// Returns a watcher that keeps its place in the file `progress`, and other state in a
    /// directory of the same name with `.state` added.
    #[must_use]
    pub fn new(client: Client, (owner, kind): (Owner, NetworkKind), progress: &Path) -> Self {
        Self { is_wallet: false, ..Self::of_wallet(client, Arc::new(vec![owner]), kind, progress) }
    }

    /// Returns a watcher of several addresses. Payments to one that joins later are reported from
    /// the watcher's first block on.
    #[must_use]
    pub fn of_wallet(client: Client, addresses: Arc<dyn Addresses>, kind: NetworkKind, progress: &Path) -> Self {
        let trust = Trust::default();
        let progress = progress.to_owned();
        Self {
            client,
            trust,
            from: None,
            checkpoint: None,
            internal: false,
            addresses,
            is_wallet: true,
            kind,
            progress,
        }
    }

    /// Calls `receive` for each payment, and `note` with a line for the log whenever it retries.
    /// Runs until the future is dropped.
    ///
    /// # Errors
    /// Its own files cannot be used, the network is not the expected one, no node has the blocks
    /// that it needs, or a first start without [`from`](Self::from) reaches no node. Everything else
    /// is retried.
    pub async fn run<F: Future<Output = Result<(), Declined>>>(
        &self,
        receive: impl FnMut(Incoming) -> F,
        mut note: impl FnMut(&str),
    ) -> Result<Infallible, Error> {
        let host = self.client.host();
        let mut state = host.resolve(self.progress.clone()).await?.into_os_string();
        state.push(".state");
        let state = PathBuf::from(state);
        let mut failures = 0;
        let _lock = loop {
            if let Some(lock) = host.claim(state.join("lock"), true).await? {
                break lock;
            }
            note(&format!("another watcher uses {}; waiting for it to end", self.progress.display()));
            host.sleep(delay(failures, RECONNECT_LONGEST)).await;
            failures += 1;
        };
        let mut trust = self.trust.clone();
        trust.file.get_or_insert_with(|| state.join(TRUST_FILE));
        let first = self
            .addresses
            .owners()
            .await?
            .first()
            .copied()
            .ok_or_else(|| Error::input("there is no address to watch"))?;
        let address = address_text(&first, self.kind);
        let files = Files { head: self.progress.clone(), segments: state.join("reported") };
        let mut progress = Box::pin(self.begin(&files, &trust, &address, &mut note)).await?;
        let whole = if self.is_wallet { "the wallet of " } else { "" };
        let is_overridden = self.from.is_some_and(|from| from != progress.from);
        let resumed =
            if is_overridden { "; the progress file exists, so --from only skips missing blocks" } else { "" };
        note(&format!("reporting payments to {whole}{address} from block {} on{resumed}", progress.from));
        let mut delivery = Delivery::open(host, state.join("refused"), receive, note).await?;
        loop {
            let before = progress.from;
            let watch = Stopwatch::start(host);
            let turn = self.client.turn();
            let Err(error) = Box::pin(self.follow(&trust, &address, &mut progress, &mut delivery)).await;
            if let Error::MissingBlocks { below, .. } = error {
                // A service repeats its first block at each start, so only a person names a later one.
                let Some(from) = self.from.filter(|from| *from > progress.from) else {
                    (delivery.note)(&format!("`--from {below}` would skip the payments in the missing blocks"));
                    return Err(error);
                };
                progress.reach(from);
                continue;
            }
            if !error.is_of_one_node() {
                return Err(error);
            }
            (delivery.note)(&format!("{error}; trying again"));
            self.client.leave(turn);
            failures = if progress.from == before && watch.elapsed() < RECONNECT_LONGEST { failures + 1 } else { 0 };
            delivery.retry_until(host.sleep(delay(failures, RECONNECT_LONGEST))).await?;
        }
    }

    /// Reads or creates the progress file.
    async fn begin(
        &self,
        files: &Files,
        trust: &Trust,
        address: &str,
        note: &mut impl FnMut(&str),
    ) -> Result<Progress, Error> {
        let host = self.client.host();
        if let Some(mut progress) = Progress::read(host, files, address, self.is_wallet).await? {
            // The caller's own trust file may serve others too, so it says nothing about the progress.
            if progress.genesis.is_none() && self.trust.file.is_none() {
                progress.genesis = trust.remembered(host).await?.map(|remembered| remembered.genesis);
            }
            return match (progress.genesis, trust.genesis) {
                (Some(before), Some(given)) if before != given => {
                    Err(self.other_network(format!("the network {before}")))
                }
                _ => Ok(progress),
            };
        }
        let mut progress = match self.from {
            Some(from) => Progress::new(files, address, from, self.is_wallet),
            None => {
                // The caller's own trust file may serve others too.
                let has_run = self.trust.file.is_none() && trust.remembered(host).await?.is_some();
                let chain = self.caught_up(trust, address, note).await?;
                let mut progress =
                    Progress::new(files, address, self.oldest_block(&chain, has_run).await?, self.is_wallet);
                progress.genesis = Some(chain.network().genesis_hash);
                progress
            }
        };
        progress.save(host).await?;
        Ok(progress)
    }

    /// Returns the oldest block that a node has. A new progress file may replace a lost one, so a later start could skip
    /// payments. Fails if there are signs of earlier ones: an earlier watcher, or money that the blocks do not explain.
    async fn oldest_block(&self, chain: &Chain, has_run: bool) -> Result<u64, Error> {
        let view = self.client.prefer(self.client.view().await?, &|view| view.info.first_block.0 <= 1).await;
        // An invented height must not skip later blocks too.
        let first = shown_from(view.info.first_block.0).min(chain.network().blocks.saturating_add(1));
        let owners = self.addresses.owners().await?;
        // A wallet's first address may hold only what the wallet has swept there itself.
        let receiving = owners.get(usize::from(self.is_wallet)..).unwrap_or_default();
        if first > 1 && (has_run || !receiving.is_empty() && chain.had_money(receiving, first).await?) {
            let fact = format!(
                "the watcher has no progress, and would miss the payments below block {first}, which the node lacks"
            );
            return Err(Error::usage(fact, Remedy::SkipBlocksBelow(first)));
        }
        Ok(first)
    }

    /// Returns the error for the progress of another network, whose heights would skip payments.
    fn other_network(&self, name: String) -> Error {
        let file = self.progress.display();
        let fact = format!("{file} counts the blocks of {name}, so it would skip payments on this one");
        Error::usage(fact, Remedy::RestartProgress)
    }

    async fn connect(&self, trust: &Trust, address: &str) -> Result<Chain, Error> {
        // The kind is compared first, so that a wrong node is not remembered.
        let trust_for =
            |kind| std::future::ready(parse_address(address, kind).map(|_| trust.clone()).map_err(Error::from));
        let likely = trust.remembered(self.client.host()).await?;
        let chain = Chain::connect_by_kind(self.client.clone(), likely, trust_for).await?;
        chain.ensure_current()?;
        Ok(chain)
    }

    /// Connects once the node has caught up. A node that is still joining may never get the blocks
    /// before that.
    async fn caught_up(&self, trust: &Trust, address: &str, note: &mut impl FnMut(&str)) -> Result<Chain, Error> {
        if network(&self.client).await?.is_behind {
            note("the node is catching up with the network; waiting for it");
            // The node restarts after fetching a snapshot.
            while !network(&self.client).await.is_ok_and(|network| !network.is_behind) {
                self.client.leave(self.client.turn());
                self.client.host().sleep(RETRY_FIRST).await;
            }
        }
        let chain = self.connect(trust, address).await?;
        chain.reach(chain.network().blocks).await?;
        Ok(chain)
    }

    /// Ties the progress to the chain's network. Each network of `timed dev` is watched from its start.
    async fn bind(&self, chain: &Chain, progress: &mut Progress, note: &mut impl FnMut(&str)) -> Result<(), Error> {
        let genesis = chain.network().genesis_hash;
        match progress.genesis {
            Some(before) if before == genesis || is_removed(Safeguard::ProgressNetwork) => return Ok(()),
            Some(_) if is_disposable(chain.genesis()) => {
                note("`timed dev` has founded a new network; reporting its payments from block 1 on");
                *progress = progress.start_over(1);
            }
            Some(before) => return Err(self.other_network(format!("the network {before}"))),
            // A file of version 0.1.0 names no network, but cannot be ahead of its own.
            None if progress.from > chain.network().blocks.saturating_add(1) && self.from != Some(progress.from) => {
                if !chain.network().is_behind {
                    return Err(self.other_network("a longer chain".to_owned()));
                }
                return Err(self.client.unreachable(self.client.turn(), "it is catching up").into());
            }
            None => {}
        }
        progress.genesis = Some(genesis);
        progress.save(chain.host()).await
    }

    /// Refuses a first block that lies in the future, such as a date that was taken for a height. Such progress has
    /// reported nothing, so a corrected [`from`](Self::from) replaces it.
    async fn check_start(
        &self,
        chain: &Chain,
        progress: &mut Progress,
        note: &mut impl FnMut(&str),
    ) -> Result<(), Error> {
        if progress.from <= chain.network().blocks.saturating_add(1) {
            return Ok(());
        }
        let view = chain.client().view().await?;
        // The pass tells of a node that lags.
        if chain.ensure_recent(&view).is_err() {
            return Ok(());
        }
        let next = view.info.blocks.0.saturating_add(1);
        // Progress that was made at another node can be ahead by the lag that still counts as healthy.
        let lag_max = chain.tip_age_ms_max() / chain.genesis().params.block_interval_ms.max(1);
        if progress.from <= next.saturating_add(lag_max) {
            return Ok(());
        }
        let Some(from) = self.from.filter(|from| *from <= next.saturating_add(lag_max)) else {
            let until = progress.from;
            let fact = format!("all payments until block {until} would be skipped, since the next block is {next}");
            return Err(Error::usage(fact, Remedy::GiveFirstBlock));
        };
        note(&format!("block {} does not exist yet, so --from {from} applies after all", progress.from));
        *progress = progress.start_over(from);
        progress.genesis = Some(chain.network().genesis_hash);
        progress.save(chain.host()).await
    }

    /// Reports payments until a node fails.
    async fn follow<F: Future<Output = Result<(), Declined>>>(
        &self,
        trust: &Trust,
        address: &str,
        progress: &mut Progress,
        delivery: &mut Delivery<'_, impl FnMut(Incoming) -> F, impl FnMut(&str)>,
    ) -> Result<Infallible, Error> {
        let host = self.client.host();
        let chain = self.connect(trust, address).await?;
        self.bind(&chain, progress, &mut delivery.note).await?;
        self.check_start(&chain, progress, &mut delivery.note).await?;
        let mut news = if self.is_wallet { None } else { host.subscribe(self.client.node(), address.to_owned()).await };
        let subscribed_at = self.client.node();
        let mut next_thorough = Duration::ZERO;
        loop {
            let watch = Stopwatch::start(host);
            let owners = self.addresses.owners().await?;
            // A quick pass misses a payment that became final long after its arrival, until that is in a block.
            let is_thorough = host.uptime() >= next_thorough;
            let has_news =
                Box::pin(Scan { watcher: self, chain: &chain, progress, delivery }.run(&owners, is_thorough)).await?;
            if is_thorough {
                next_thorough = host.uptime() + QUIET_INTERVAL;
            }
            // Only a pass without payments shows what listing costs.
            let cost = if has_news { Duration::ZERO } else { watch.elapsed() };
            let events = if self.client.node() == subscribed_at { news.as_mut() } else { None };
            let Some(events) = events else {
                delivery.retry_until(host.sleep(POLL_INTERVAL.max(cost * POLL_PAUSE_FACTOR))).await?;
                continue;
            };
            if !delivery.retry_until(wake(&mut **events, host.sleep(QUIET_INTERVAL))).await? {
                return Err(self.client.unreachable(subscribed_at, "the connection ended").into());
            }
        }
    }
}

/// Waits for news or for `timeout`, and skips further news that has arrived. Returns `false` if the
/// subscription has ended.
async fn wake(news: &mut dyn News, timeout: Task<'_, ()>) -> bool {
    let mut is_open = match select(news.next(), timeout).await {
        Either::Left((is_open, _)) => is_open,
        Either::Right(_) => true,
    };
    while is_open && let Some(next) = news.next().now_or_never() {
        is_open = next;
    }
    is_open
}
