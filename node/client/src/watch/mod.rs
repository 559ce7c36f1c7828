//! Reports each proven payment to an address at least once, across crashes of any party.
//!
//! Payments are reported one at a time. One that the receiver refuses is set aside in a
//! file of its own and retried with growing pauses, so it never holds up the others.

mod deliver;
mod progress;

pub use deliver::Receiver;

use crate::account::network;
use crate::chain::TRUST_FILE;
use crate::history::{income, payers};
use crate::journal::{create_directory, files_in, try_lock_directory};
use crate::wallet::{PrivateFileError, read_private_text, replace_private, state_beside};
use crate::{Chain, Client, Error, RpcFailure, Trust};
use jsonrpsee::core::client::{Subscription, SubscriptionClientT};
use jsonrpsee::rpc_params;
use progress::Progress;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_api::{AddressNews, ResumeHeight};
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::Height;
use tokio::time::{Instant, sleep, sleep_until};

/// Initial retry delay. Doubles with each failure.
const RETRY_FIRST: Duration = Duration::from_millis(250);
/// Longest delay before a node or a receiver that was unreachable is tried again.
const RECONNECT_LONGEST: Duration = Duration::from_secs(5);
/// Longest delay before a refused payment is tried again.
const REFUSED_LONGEST: Duration = Duration::from_secs(600);
/// Time without news after which the next node is tried. A healthy node reports every block.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// A final payment to the watched address. Every field comes from the checked receipt.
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

/// A watcher of one address.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Watcher {
    /// The nodes to ask.
    pub client: Client,
    /// The expected network. By default it is remembered beside the progress file.
    pub trust: Trust,
    /// Height of the first block to report if the progress file is new. The default is the next.
    pub from: Option<u64>,
    /// Height of a checkpoint at which receipts begin.
    pub checkpoint: Option<u64>,
    owner: Owner,
    address: String,
    progress: PathBuf,
}

/// The file of a refused payment.
#[derive(Serialize, Deserialize)]
struct Refused {
    reason: String,
    payment: Incoming,
}

/// The receiver, and the payments that it has refused.
struct Delivery<R, N> {
    receive: R,
    note: N,
    directory: PathBuf,
    /// Files of refused payments, by the time of their next try, with the tries since the start.
    due: BTreeSet<(Instant, PathBuf, u32)>,
}

fn delay(failures: u32, longest: Duration) -> Duration {
    RETRY_FIRST.saturating_mul(2_u32.saturating_pow(failures)).min(longest)
}

impl Watcher {
    /// Returns a watcher that keeps its place in the file `progress`, and other state in a
    /// directory of the same name with `.state` added.
    #[must_use]
    pub fn new(client: Client, (owner, kind): (Owner, NetworkKind), progress: &Path) -> Self {
        let (address, progress) = (address_text(&owner, kind), progress.to_owned());
        Self { client, trust: Trust::default(), from: None, checkpoint: None, owner, address, progress }
    }

    /// Calls `receive` for each payment, and `note` with a line for the log whenever it retries.
    /// Runs until the future is dropped.
    ///
    /// # Errors
    /// Its own files cannot be used, the network is not the expected one, or a first start without
    /// [`from`](Self::from) reaches no node. Everything else is retried.
    pub async fn run<F: Future<Output = Result<(), Declined>>>(
        &self,
        receive: impl FnMut(Incoming) -> F,
        mut note: impl FnMut(&str),
    ) -> Result<Infallible, Error> {
        let state = state_beside(&self.progress);
        let directory = state.join("refused");
        create_directory(&directory)?;
        let mut failures = 0;
        let _lock = loop {
            if let Some(lock) = try_lock_directory(&state)? {
                break lock;
            }
            note(&format!("another watcher uses {}; waiting for it to end", self.progress.display()));
            sleep(delay(failures, RECONNECT_LONGEST)).await;
            failures += 1;
        };
        let mut trust = self.trust.clone();
        trust.file.get_or_insert_with(|| state.join(TRUST_FILE));
        let mut progress = match (Progress::read(&self.progress, &self.address)?, self.from) {
            (Some(progress), _) => self.check_network(&trust).map(|()| progress)?,
            (None, Some(from)) => Progress::create(&self.progress, &self.address, from)?,
            (None, None) => Progress::create(&self.progress, &self.address, self.next_block(&trust, &mut note).await?)?,
        };
        note(&format!("reporting payments to {} from block {} on", self.address, progress.from()));
        let files = files_in(&directory)?.into_iter().filter(|file| file.extension().is_some_and(|end| end == "json"));
        let mut delivery =
            Delivery { receive, note, due: files.map(|file| (Instant::now(), file, 0)).collect(), directory };
        loop {
            let (before, started, turn) = (progress.clone(), Instant::now(), self.client.turn());
            match self.follow(&trust, &mut progress, &mut delivery).await {
                Err(error @ (Error::Rpc(_) | Error::Unproven { .. })) => {
                    (delivery.note)(&format!("{error}; trying again"));
                    self.client.leave(turn);
                }
                Err(error) => return Err(error),
            }
            failures = if progress == before && started.elapsed() < RECONNECT_LONGEST { failures + 1 } else { 0 };
            delivery.retry_until(sleep(delay(failures, RECONNECT_LONGEST))).await?;
        }
    }

    /// Refuses the progress of another network, whose heights would make the watcher skip payments.
    fn check_network(&self, trust: &Trust) -> Result<(), Error> {
        // The caller's own trust file may serve others too, so it says nothing about the progress.
        let Some(before) = trust.replaced().filter(|_| self.trust.file.is_none()) else { return Ok(()) };
        Err(Error::input(format!(
            "{} counts the blocks of the network {before}, so it would skip payments on another one; check --genesis, \
             or begin a new file with `--progress FILE --from 1`",
            self.progress.display()
        )))
    }

    async fn connect(&self, trust: &Trust) -> Result<Chain, Error> {
        // The kind is compared first, so that a wrong node is not remembered.
        if trust.file.as_ref().is_some_and(|file| !file.exists()) {
            parse_address(&self.address, network(&self.client).await?.kind)?;
        }
        let chain = Chain::connect(self.client.clone(), trust.clone()).await?;
        parse_address(&self.address, chain.network().kind)?;
        chain.ensure_current()?;
        Ok(chain)
    }

    /// Returns the height of the next block once the node has caught up. A node that is still
    /// joining may never get the blocks before that.
    async fn next_block(&self, trust: &Trust, note: &mut impl FnMut(&str)) -> Result<u64, Error> {
        if network(&self.client).await?.is_behind {
            note("the node is catching up with the network; waiting for it");
            // The node restarts after fetching a snapshot.
            while !network(&self.client).await.is_ok_and(|network| !network.is_behind) {
                sleep(RETRY_FIRST).await;
            }
        }
        let chain = self.connect(trust).await?;
        chain.reach(chain.network().blocks).await?;
        Ok(chain.network().blocks + 1)
    }

    /// Reports payments until the connection to the node ends.
    async fn follow<F: Future<Output = Result<(), Declined>>>(
        &self,
        trust: &Trust,
        progress: &mut Progress,
        delivery: &mut Delivery<impl FnMut(Incoming) -> F, impl FnMut(&str)>,
    ) -> Result<Infallible, Error> {
        let chain = self.connect(trust).await?;
        let (socket, method) = (self.client.subscriptions().await?, "subscribeaddress");
        let subscribed =
            socket.subscribe(method, rpc_params![&self.address, progress.from()], "unsubscribeaddress").await;
        let mut news: Subscription<AddressNews> = subscribed.map_err(|error| self.client.failure(error))?;
        let lost = |why: &str| RpcFailure::Unreachable { url: self.client.url().to_owned(), why: why.to_owned() };
        let silence = SILENCE_MAX.max(Duration::from_millis(chain.genesis().params.block_interval_ms) * 3);
        loop {
            let next = delivery.retry_until(tokio::time::timeout(silence, news.next())).await?;
            let next =
                next.map_err(|_| lost("it reports no new blocks"))?.ok_or_else(|| lost("the connection ended"))?;
            match next.map_err(|_| RpcFailure::Answer { method, what: "a payment" })? {
                // A notification only says which receipt to ask for.
                AddressNews::Movement(movement) if movement.status.is_final || movement.status.height.is_some() => {
                    let (txid, height) = (movement.txid, movement.status.height.map(|height| height.0));
                    let payment = if progress.is_reported(&txid) { None } else { self.incoming(&chain, txid).await? };
                    let payment =
                        payment.filter(|payment| payment.height.is_none_or(|height| height >= progress.from()));
                    // An invented height would make every later start skip payments.
                    chain.reach(height.unwrap_or_default()).await?;
                    let is_new = payment.is_some();
                    if let Some(payment) = payment {
                        delivery.deliver(payment, 0).await?;
                    }
                    progress.advance(txid, height, is_new)?;
                }
                AddressNews::Resume(ResumeHeight { next: Height(next), .. })
                    if progress.is_due(next, chain.genesis().params.epoch_blocks) =>
                {
                    chain.reach(next).await?;
                    progress.reach(next)?;
                }
                _ => {}
            }
        }
    }

    /// Returns the proven payment, unless the transaction is no income of the address.
    async fn incoming(&self, chain: &Chain, txid: Txid) -> Result<Option<Incoming>, Error> {
        let proof = chain.receipt(txid, self.checkpoint).await?;
        let body = &proof.receipt.payment;
        let amount = income(body, self.owner);
        Ok((amount > Amount::ZERO).then(|| Incoming {
            // A transaction may pay several addresses of a shop.
            id: format!("{txid}-{}", self.address),
            txid,
            address: self.address.clone(),
            amount,
            reference: String::from_utf8(body.memo.clone()).ok().filter(|_| !body.signers.is_empty()),
            memo: hex::encode(&body.memo),
            payers: payers(body).iter().map(|payer| chain.address(payer)).collect(),
            height: proof.proven.height.map(|height| height.0),
            receipt: proof.receipt.text(),
        }))
    }
}

impl<F: Future<Output = Result<(), Declined>>, R: FnMut(Incoming) -> F, N: FnMut(&str)> Delivery<R, N> {
    /// Returns once the payment is accepted, or set aside durably. It was refused `tries` times.
    async fn deliver(&mut self, payment: Incoming, tries: u32) -> Result<(), Error> {
        let (txid, mut failures) = (payment.txid, 0);
        let file = self.directory.join(format!("{txid}.json"));
        loop {
            let started = Instant::now();
            match (self.receive)(payment.clone()).await {
                Ok(()) if file.exists() => return std::fs::remove_file(&file).map_err(Error::io("remove", &file)),
                Ok(()) => return Ok(()),
                Err(Declined::Unavailable(reason)) => {
                    (self.note)(&format!("{txid} was not delivered: {reason}; trying again"));
                    sleep(delay(failures, RECONNECT_LONGEST)).await;
                    failures += 1;
                }
                Err(Declined::Refused(reason)) => {
                    // A payment that makes the receiver hang gets at most a tenth of its time.
                    let pause = delay(tries, REFUSED_LONGEST).max(started.elapsed() * 10);
                    let (seconds, place) = (pause.as_secs_f32(), file.display());
                    (self.note)(&format!(
                        "{txid} was not accepted: {reason}; next try in {seconds:.1} s, kept in {place}"
                    ));
                    let refused = Refused { reason, payment };
                    replace_private(&file, json!(refused).to_string().as_bytes())?;
                    self.due.insert((Instant::now() + pause, file, tries.saturating_add(1)));
                    return Ok(());
                }
            }
        }
    }

    /// Retries refused payments while waiting for `event`, which takes precedence.
    async fn retry_until<T>(&mut self, event: impl Future<Output = T>) -> Result<T, Error> {
        let mut event = std::pin::pin!(event);
        while let Some((due, path, tries)) = self.due.first().cloned() {
            tokio::select! {
                biased;
                value = &mut event => return Ok(value),
                () = sleep_until(due) => drop(self.due.pop_first()),
            }
            // The operator gives a payment up by deleting its file.
            if path.exists() {
                let refused: Refused = serde_json::from_str(&read_private_text(&path)?)
                    .map_err(|_| PrivateFileError::Malformed { path, expected: "a refused payment" })?;
                self.deliver(refused.payment, tries).await?;
            }
        }
        Ok(event.await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_refused_payment_is_read() {
        let stored: Refused = serde_json::from_str(include_str!("../../tests/data/refused.json")).unwrap();
        assert_eq!(
            (stored.payment.amount, stored.payment.reference.as_deref()),
            (Amount(200_000_000), Some("order-17"))
        );
    }
}
