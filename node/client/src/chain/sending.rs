//! Sends a signed transaction until its outcome is proven.
//!
//! A refusal proves nothing, since the node may have passed the transaction on. Only a receipt
//! ends the doubt: that of the transaction, or that of another one that spent its coins.

use crate::chain::history::{Extent, Query, payers};
use crate::chain::ids::{IdUse, pays_nobody};
use crate::host::Stopwatch;
use crate::keys::id_coins;
use crate::rpc::{LAG_WAIT, Obstacle, Presence, Refusal, Sent};
use crate::{Chain, Error};
use futures::future::{Either, select};
use std::time::Duration;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::{Transaction, TransactionBody};

/// Longest wait for finality before the transaction is sent again. The node may have lost it.
const RESEND_INTERVAL: Duration = Duration::from_secs(3);
/// Delay after a try that ended early.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Longest delay that a busy node can ask for.
const BUSY_DELAY_MAX: Duration = Duration::from_secs(3);
/// Time beyond the caller's limit in which a node's last answer and its proof may still arrive.
const ANSWER_GRACE: Duration = Duration::from_secs(3);
/// Time after which the user is told of an obstacle. Most last only for a moment.
const NOTICE_AFTER: Duration = Duration::from_secs(1);
/// Time for which a caller that does not wait for finality still waits for busy nodes.
const BUSY_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of a payer's latest transactions that are searched for the spender of a coin.
const SEARCHED_MAX: usize = 1_000;
/// Memo of a transaction that cancels a payment.
pub(crate) const CANCEL_MEMO: &[u8] = b"cancel";

/// A payment that was made.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Paid {
    /// Id of the transaction.
    pub txid: Txid,
    /// Its inputs, outputs and memo.
    pub body: TransactionBody,
    /// Facts from the verified receipt. `None` only if the caller chose not to wait.
    pub proven: Option<Proven>,
    /// Time from admission to finality as the node reports it, in milliseconds.
    pub finality_ms: Option<u64>,
    /// Whether an earlier call made the payment. This one has at most sent it again.
    pub earlier: bool,
}

impl Paid {
    /// Returns a payment that an earlier call made.
    pub(crate) const fn earlier(body: TransactionBody, proven: Proven) -> Self {
        Self { txid: proven.txid, body, proven: Some(proven), finality_ms: None, earlier: true }
    }
}

/// The proven outcome of some attempts.
pub(crate) enum Settled {
    Paid(Paid),
    /// This final transaction has spent a coin of the attempt that was sent.
    Defeated(TransactionBody),
}

/// The state of a transaction whose outcome is not proven yet.
struct Unsettled {
    /// The last obstacle.
    reason: String,
    was_accepted: bool,
    /// The error for an id coin whose spender no node proves.
    used_id: Option<Error>,
}

/// Returns whether a final transaction has spent a coin of each attempt, so that none can win.
pub(crate) fn defeats(winner: &TransactionBody, attempts: &[Transaction]) -> bool {
    attempts.iter().all(|attempt| attempt.body != *winner && shares_coin(&attempt.body, winner))
}

/// Returns whether two transactions spend the same coin, so that at most one becomes final.
pub(crate) fn shares_coin(first: &TransactionBody, second: &TransactionBody) -> bool {
    first.outpoints().any(|coin| second.outpoints().any(|other| other == coin))
}

/// Returns whether a transaction is one that [`Wallet::cancel`](crate::Wallet::cancel) makes.
pub(crate) fn is_cancellation(body: &TransactionBody) -> bool {
    pays_nobody(body, CANCEL_MEMO)
}

/// Returns the error for a transaction whose money `winner` has spent.
pub(crate) fn rejected(txid: Txid, winner: &TransactionBody) -> Error {
    let what = if id_coins(winner).next().is_some() { "id or money" } else { "money" };
    Error::Rejected { txid, reason: format!("its {what} was spent by {}", winner.txid()) }
}

impl Chain {
    /// Sends a transaction and waits for the proof that it is final. With a `wait` of zero it
    /// returns as soon as a node accepts the transaction. `max_fee` replaces the node's ceiling.
    ///
    /// # Errors
    /// [`Error::Rejected`] if another transaction is proven to have spent its coins, and
    /// [`Error::NotFinal`] if nothing is proven. A bond or a withdrawal that would halt the chain is not sent.
    pub async fn send(
        &self,
        transaction: &Transaction,
        max_fee: Option<Amount>,
        wait: Duration,
    ) -> Result<Paid, Error> {
        self.ensure_current()?;
        Box::pin(self.refuse_halt(std::slice::from_ref(transaction))).await?;
        match self.settle(transaction, std::slice::from_ref(transaction), max_fee, wait, false).await? {
            Settled::Paid(paid) => Ok(paid),
            Settled::Defeated(winner) => Err(rejected(transaction.txid(), &winner)),
        }
    }

    /// Sends one of several conflicting attempts until their outcome is proven. A guess is given up at the first obstacle
    /// that time alone does not cure, since its sender can find the cause more quickly.
    pub(crate) async fn settle(
        &self,
        transaction: &Transaction,
        attempts: &[Transaction],
        max_fee: Option<Amount>,
        wait: Duration,
        is_guess: bool,
    ) -> Result<Settled, Error> {
        let mut state =
            Unsettled { reason: "the node did not answer in time".to_owned(), was_accepted: false, used_id: None };
        // Without a wait, a node that hangs has the timeout of a call, and the next one gets its chance.
        let limit = if wait.is_zero() { 2 * BUSY_TIMEOUT } else { wait.saturating_add(ANSWER_GRACE) };
        let tries = Box::pin(self.resend(transaction, attempts, max_fee, wait, is_guess, &mut state));
        match select(tries, self.host().sleep(limit)).await {
            Either::Left((Some(settled), _)) => return Ok(settled),
            Either::Left((None, _)) => {}
            Either::Right(_) => self.client().leave(self.client().turn()),
        }
        let Unsettled { reason, was_accepted, used_id } = state;
        Err(used_id.unwrap_or(Error::NotFinal { txid: transaction.txid(), reason, was_accepted }))
    }

    /// Offers a transaction until it is settled, all nodes have refused it, or `wait` is over between two calls.
    async fn resend(
        &self,
        transaction: &Transaction,
        attempts: &[Transaction],
        max_fee: Option<Amount>,
        wait: Duration,
        is_guess: bool,
        state: &mut Unsettled,
    ) -> Option<Settled> {
        let txid = transaction.txid();
        let watch = Stopwatch::start(self.host());
        let paid = |proven, finality_ms| {
            Settled::Paid(Paid { txid, body: transaction.body.clone(), proven, finality_ms, earlier: false })
        };
        let mut refusals = 0;
        let mut busy_answers = 0_usize;
        let mut cause = None;
        loop {
            let slice = (!wait.is_zero()).then(|| wait.saturating_sub(watch.elapsed()).min(RESEND_INTERVAL));
            let answer = self.client().send_and_wait(transaction, max_fee, slice, &mut state.was_accepted).await;
            let turn = self.client().turn();
            let Obstacle { text, name, refusal, conflict } = match answer {
                Ok(Sent::Accepted) => return Some(paid(None, None)),
                Ok(Sent::Final { receipt, finality_ms }) => match self.check(txid, &receipt).await {
                    Ok((_, proven)) => return Some(paid(Some(proven), finality_ms)),
                    Err(error) => Obstacle::other(error.to_string()),
                },
                Err(obstacle) => obstacle,
            };
            let is_temporary = match refusal {
                None | Some(Refusal::Busy { .. } | Refusal::Temporary) => true,
                // Behind a gateway, this node may not know a coin yet, or the next one may not know its spender.
                Some(Refusal::MissingInput | Refusal::SpentByFinal | Refusal::IdUsed) => watch.elapsed() < LAG_WAIT,
                Some(_) => false,
            };
            refusals += usize::from(!is_temporary && !state.was_accepted);
            state.reason = text;
            if is_guess && !matches!(refusal, Some(Refusal::Busy { .. } | Refusal::Timeout { .. })) {
                return None;
            }
            if let Some(paid) = self.winner(attempts).await {
                return Some(Settled::Paid(Paid { earlier: paid.txid != txid, ..paid }));
            }
            if matches!(refusal, Some(Refusal::IdUsed | Refusal::MissingInput)) || name == "committed" {
                match self.first_used_id(&transaction.body).await {
                    Some(IdUse::Final(spender)) if spender.txid == txid => return Some(paid(spender.proven, None)),
                    Some(IdUse::Final(spender)) => return Some(Settled::Defeated(spender.body.clone())),
                    Some(IdUse::Unknown(height)) => {
                        state.used_id = Some(Error::IdUsed { what: format!("an id of {txid}"), height });
                        return None;
                    }
                    _ => {}
                }
            }
            let sent = std::slice::from_ref(transaction);
            let spender = match refusal {
                // A node names the spender only until that is in a block.
                Some(Refusal::MissingInput) => self.spender_in_history(sent).await,
                _ => self.spender_among(conflict.as_slice(), sent).await,
            };
            if let Some(other) = spender {
                return Some(Settled::Defeated(other));
            }
            let is_busy = matches!(refusal, Some(Refusal::Busy { .. }));
            if matches!(refusal, Some(Refusal::Timeout { .. }))
                && let Some((kind, text)) = self.client().cause_of_delay(txid).await
            {
                if cause.replace(kind.clone()) != Some(kind) && watch.elapsed() < wait {
                    self.host().notify(&format!("waiting: {text}"));
                }
                state.reason = format!("not final yet: {text}");
            } else if !is_busy
                && (NOTICE_AFTER..wait).contains(&watch.elapsed())
                && cause.replace(name.clone()) != Some(name)
            {
                self.host().notify(&format!("waiting: {}", state.reason));
            }
            let time_limit = match refusal {
                Some(Refusal::Busy { .. }) if wait.is_zero() => BUSY_TIMEOUT,
                Some(Refusal::MissingInput) if wait.is_zero() => LAG_WAIT,
                _ => wait,
            };
            if refusals >= self.client().node_count() || watch.elapsed() >= time_limit {
                return None;
            }
            self.client().leave(turn);
            // The other nodes are tried before the pause that a busy one asks for (P-8).
            busy_answers += usize::from(is_busy);
            let has_tried_all = is_busy && busy_answers.is_multiple_of(self.client().node_count());
            if has_tried_all && busy_answers == self.client().node_count() {
                self.host().notify("the node is busy; trying again");
            }
            let delay = match refusal {
                Some(Refusal::Busy { retry_after }) if has_tried_all => {
                    retry_after.min(time_limit.saturating_sub(watch.elapsed()))
                }
                _ => RETRY_DELAY,
            };
            self.host().sleep(delay.clamp(RETRY_DELAY, BUSY_DELAY_MAX)).await;
        }
    }

    /// Returns the state of the first id coin of a transaction that is spent for good.
    async fn first_used_id(&self, body: &TransactionBody) -> Option<IdUse> {
        let coins = Vec::from_iter(id_coins(body));
        let uses = if coins.is_empty() { Vec::new() } else { Box::pin(self.id_uses(&coins)).await.ok()? };
        uses.into_iter().find(|used| matches!(used, IdUse::Final(_) | IdUse::Unknown(_)))
    }

    /// Searches the payers' latest transactions for a final one that rules out all attempts.
    pub(crate) async fn spender_in_history(&self, attempts: &[Transaction]) -> Option<TransactionBody> {
        let extent = Extent { count: SEARCHED_MAX, ..Extent::ALL };
        let history = self.list(Query::new(&payers(&attempts.last()?.body), extent)).await.ok()?.entries;
        let suspects = Vec::from_iter(history.iter().filter(|entry| entry.spent != Some(0)).map(|entry| entry.txid));
        self.spender_among(&suspects, attempts).await
    }

    async fn spender_among(&self, suspects: &[Txid], attempts: &[Transaction]) -> Option<TransactionBody> {
        for body in self.bodies(suspects, Presence::Possible).await.ok()?.into_iter().flatten() {
            if defeats(&body, attempts) && self.first_final(&[body.txid()]).await.is_some() {
                return Some(body);
            }
        }
        None
    }

    /// Returns the attempt that is proven to be final.
    pub(crate) async fn winner(&self, attempts: &[Transaction]) -> Option<Paid> {
        let txids: Vec<Txid> = attempts.iter().map(Transaction::txid).collect();
        self.first_final(&txids).await
    }

    async fn first_final(&self, txids: &[Txid]) -> Option<Paid> {
        let (body, proven) = self.prove_all(txids, Presence::Possible).await.ok()?.into_iter().flatten().next()?;
        Some(Paid::earlier(body, proven))
    }
}
