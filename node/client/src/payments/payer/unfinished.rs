//! Payments that are not finished: listing, forgetting and cancelling them.

use super::step::Witness;
use super::wallet::Wallet;
use crate::chain::sending::{CANCEL_MEMO, Settled, defeats, is_cancellation};
use crate::keys::{Draft, has_id_coin};
use crate::payments::journal::{Record, Stage};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Error, Order, Paid, Remedy};
use std::time::Duration;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Output, Transaction};

/// Shortest wait for the outcome of a cancellation.
const CANCEL_WAIT_MIN: Duration = Duration::from_secs(1);

/// A payment whose outcome is unknown, or whose result has not reached its caller.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub(crate) struct Unfinished {
    /// The order's id.
    pub id: Option<String>,
    /// The final attempt, or else the latest.
    pub txid: Txid,
    /// Its progress.
    pub stage: Stage,
    /// Its outputs, without the change.
    pub outputs: Vec<Output>,
    /// Its memo.
    pub memo: Vec<u8>,
    /// Date of the last try, in milliseconds since 1970 UTC. Versions up to 0.2.0 kept none.
    pub tried_ms: Option<u64>,
    /// Whether a process is working on it.
    pub is_running: bool,
    /// Whether it was made on a network that the wallet has left.
    pub is_of_earlier_network: bool,
}

impl Unfinished {
    fn of(record: &Record) -> Option<Self> {
        let attempt = record.latest()?;
        let outputs = &attempt.body.outputs;
        let payees = if record.facts.payees > 0 { record.facts.payees } else { outputs.len().saturating_sub(1).max(1) };
        Some(Self {
            id: record.facts.id.clone(),
            txid: attempt.txid(),
            stage: record.facts.stage,
            outputs: outputs.iter().take(payees).copied().collect(),
            memo: attempt.body.memo.clone(),
            tried_ms: Some(record.facts.tried_ms).filter(|time_ms| *time_ms > 0),
            is_running: record.is_running(),
            is_of_earlier_network: record.is_foreign,
        })
    }
}

impl Wallet {
    /// Returns the unfinished payments, oldest first, after asking the node for their receipts.
    ///
    /// # Errors
    /// The state directory cannot be used, or no node answers.
    pub(crate) async fn unfinished(&self) -> Result<Vec<Unfinished>, Error> {
        let mut open = self.journal.lock().await?;
        self.tidy(&mut open, usize::MAX).await?;
        let mut all = Vec::new();
        for record in &mut open.records {
            let is_in_doubt = record.is_idle() && !record.facts.reported && record.facts.proof.is_none();
            let paid = if is_in_doubt { self.chain.winner(record.live()).await } else { None };
            if let Some(paid) = &paid
                && !is_removed(Safeguard::FinalId)
            {
                self.journal.prove(record, paid).await?;
            }
            all.extend(Unfinished::of(record).map(|payment| match paid {
                Some(Paid { txid, .. }) => Unfinished { txid, stage: Stage::Proved, ..payment },
                None => payment,
            }));
        }
        all.sort_by_key(|payment| payment.tried_ms);
        Ok(all)
    }

    /// Gives up an unfinished payment, so that an equal order may use other coins. If a node has
    /// kept the transaction, both can become final unless they share an id coin; [`cancel`](Self::cancel) rules that out. A
    /// payment that is final keeps its id.
    ///
    /// # Errors
    /// The state directory cannot be written.
    pub async fn forget(&self, txid: Txid) -> Result<(), Error> {
        self.forget_record(txid).await.map(drop)
    }

    /// Forgets a payment, and returns whether there was one.
    pub(crate) async fn forget_record(&self, txid: Txid) -> Result<bool, Error> {
        let mut open = self.journal.lock().await?;
        let Some(mut record) = open.take(|record| !record.is_running() && record.has(txid)) else { return Ok(false) };
        if record.is_idle()
            && !is_removed(Safeguard::FinalId)
            && let Some(paid) = self.chain.winner(record.live()).await
        {
            self.journal.prove(&mut record, &paid).await?;
        }
        self.journal.forget(record).await.map(|()| true)
    }

    /// Stops an unfinished payment by spending its coins back to the wallet. Returns the final
    /// transaction that rules it out, or `None` if that had happened before. From rule set 5 on, this closes
    /// its id for good.
    ///
    /// # Errors
    /// [`Error::AlreadyPaid`] if the payment is final, and [`Error::NotFinal`] if neither is proven.
    pub async fn cancel(&self, txid: Txid, fee_rate: Option<u64>, wait: Duration) -> Result<Option<Txid>, Error> {
        self.chain.ensure_current()?;
        if !self.keys.can_sign() {
            return Err(Error::input(
                "a watch-only wallet cannot sign; use --signer or --unsigned FILE, or --forget if nobody signed",
            ));
        }
        if let Some(id) = self.id_to_close(txid).await? {
            let options = Order { fee_rate, wait: wait.max(CANCEL_WAIT_MIN), ..Order::many([]) };
            return Ok(Some(self.cancel_id(&id, &options, &mut Witness::default()).await?.txid));
        }
        let attempts = self.attempts_in_doubt(txid, wait.max(CANCEL_WAIT_MIN)).await?;
        let mut spender = None;
        // All attempts that can still succeed share their first coin, so a cancellation of the newest normally rules
        // out all. But it may lose to another payment that spends only one of its other coins. Older attempts may then
        // still be valid, so go on until all of them are ruled out.
        for attempt in attempts.iter().rev() {
            let cancellation = self.signed(&self.cancellation(attempt, fee_rate).await?, None).await?;
            let own = std::slice::from_ref(&cancellation);
            let winner = match self
                .chain
                .settle(&cancellation, own, cancellation.body.fee(), wait.max(CANCEL_WAIT_MIN), false)
                .await?
            {
                Settled::Paid(paid) => paid.body,
                Settled::Defeated(winner) => winner,
            };
            spender = Some(winner.txid());
            if attempts.iter().any(|attempt| attempt.body == winner) {
                return Err(Error::AlreadyPaid(winner.txid()));
            }
            if defeats(&winner, &attempts) {
                self.end_defeated(self.journal.lock().await?, &winner).await?;
                break;
            }
        }
        let mut open = self.journal.lock().await?;
        // The journal was unlocked meanwhile. Keep the record if a retry has added an attempt that was not cancelled.
        let is_over = |record: &Record| record.live().iter().all(|live| attempts.contains(live));
        if let Some(record) = open.take(|record| record.is_idle() && record.has(txid) && is_over(record)) {
            self.journal.remove(record).await?;
        }
        Ok(spender)
    }

    /// Returns the transaction that [`cancel`](Self::cancel) would send, to be signed elsewhere.
    ///
    /// # Errors
    /// As `cancel`.
    pub(crate) async fn draft_cancellation(&self, txid: Txid, fee_rate: Option<u64>) -> Result<Draft, Error> {
        if let Some(id) = self.id_to_close(txid).await? {
            return self
                .draft(&Order::cancellation(&id, &Order { fee_rate, ..Order::many([]) }), &mut Witness::default())
                .await;
        }
        let attempts = self.attempts_in_doubt(txid, Duration::MAX).await?;
        let attempt = attempts.last().ok_or_else(|| Error::input(format!("{txid} can never be final as it is")))?;
        Ok(self.draft_of(vec![self.cancellation(attempt, fee_rate).await?]))
    }

    /// Returns the attempts of a payment that may still become final.
    async fn attempts_in_doubt(&self, txid: Txid, lock_wait: Duration) -> Result<Vec<Transaction>, Error> {
        let (attempts, paid) = {
            let open = self.journal.lock_within(lock_wait).await?;
            match open.records.iter().find(|record| record.has(txid)) {
                Some(record) if record.is_running() => {
                    return Err(Error::input(format!("another process is paying {txid}; stop that first")));
                }
                Some(record) if record.is_foreign && record.paid().is_none() => {
                    let fact = format!(
                        "{txid} is of the wallet's earlier network. It was paid if carried.json or the old chain has it"
                    );
                    return Err(Error::usage(fact, Remedy::Forget));
                }
                Some(record) => (Some(record.live().to_vec()), record.paid()),
                None => (None, None),
            }
        };
        let Some(attempts) = attempts else {
            let unknown = || Error::input(format!("{txid} is not an unfinished payment of this wallet"));
            return Err(self.chain.prove(txid).await.map_or_else(|_| unknown(), |_| Error::AlreadyPaid(txid)));
        };
        match paid {
            None => self.chain.winner(&attempts).await,
            proved => proved,
        }
        .map_or(Ok(attempts), |paid| Err(Error::AlreadyPaid(paid.txid)))
    }

    /// Returns the transaction that spends the coins of an attempt without an id coin back.
    async fn cancellation(&self, attempt: &Transaction, fee_rate: Option<u64>) -> Result<Transaction, Error> {
        if has_id_coin(&attempt.body) {
            let why = "publishes ids, and a cancellation would call them unpaid; repeat `time-cli wallet publish`";
            return Err(Error::input(format!("{} {why}", attempt.txid())));
        }
        let order = Order { fee_rate, ..Order::many([]).with_memo(CANCEL_MEMO) };
        self.racer(attempt, &order, &[], &self.coins_and_prices(&[], 1).await?)
    }

    /// Returns the id of an unfinished payment, if cancelling the payment has to close that id. Its attempts spend the
    /// id's coin, or one of them is the id's cancellation already.
    pub(crate) async fn id_to_close(&self, txid: Txid) -> Result<Option<String>, Error> {
        let record = self.journal.peek().await?.take(|record| record.has(txid) && !record.is_foreign);
        let closes = |attempt: &Transaction| has_id_coin(&attempt.body) || is_cancellation(&attempt.body);
        Ok(record
            .filter(|record| record.latest().into_iter().chain(record.live()).any(closes))
            .and_then(|record| record.facts.id))
    }
}
