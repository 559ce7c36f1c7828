//! Pays all visitors who wait in one transaction, like a database's group commit.
//!
//! A faucet often has one coin, and can spend its change only once the payment before is final. So one payment at a time
//! is all that it can make, and those who arrive meanwhile share the next.

use super::{Faucet, log};
use crate::cli::Failure;
use crate::mutex::lock;
use crate::wallet::BuildError;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};
use timecoin_client::Error;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use tokio::sync::oneshot;

/// Time for which a payment with an unknown outcome is sent again. For an hour, the wallet takes an equal order as a retry.
const RESEND_TIME: Duration = Duration::from_secs(1_800);
const RESEND_PAUSE: Duration = Duration::from_secs(2);

/// The result of a payment, for each of its payees.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Final(Txid),
    /// The node has accepted the payment.
    Pending(Txid),
    /// The payment has left, and the node has not confirmed it.
    Unknown(Txid),
    /// Nothing was paid.
    Failed {
        is_empty: bool,
        reason: String,
    },
}

impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Self {
        Self::Failed { is_empty: matches!(failure, Failure::Build(BuildError::Coins(_))), reason: failure.to_string() }
    }
}

type Payee = (Owner, Amount);

/// The visitors who wait for the next payment.
#[derive(Debug, Default)]
pub(super) struct Payouts {
    waiting: Mutex<Vec<(Payee, oneshot::Sender<Outcome>)>>,
    /// Held by the request that pays for all.
    turn: tokio::sync::Mutex<()>,
}

impl Faucet {
    /// Pays a visitor whose claim is recorded, together with all others who wait.
    pub(super) async fn pay_out(self: &Arc<Self>, payee: Payee) -> Outcome {
        let (reply, mut outcome) = oneshot::channel();
        lock(&self.payouts.waiting).push((payee, reply));
        loop {
            tokio::select! {
                biased;
                outcome = &mut outcome => {
                    return outcome.unwrap_or_else(|error| Outcome::Failed { is_empty: false, reason: error.to_string() });
                }
                _turn = self.payouts.turn.lock() => self.pay_waiting().await,
            }
        }
    }

    async fn pay_waiting(self: &Arc<Self>) {
        let mut waiting = std::mem::take(&mut *lock(&self.payouts.waiting));
        let mut count = waiting.len();
        while !waiting.is_empty() {
            count = count.min(waiting.len());
            let outcome = self.pay(waiting.iter().take(count).map(|(payee, _)| *payee).collect()).await;
            let is_empty = matches!(outcome, Outcome::Failed { is_empty: true, .. });
            if is_empty && count > 1 {
                count /= 2; // the money may do for the first ones
                continue;
            }
            let answered = if is_empty { waiting.len() } else { count };
            waiting.drain(..answered).for_each(|(_, reply)| _ = reply.send(outcome.clone()));
        }
    }

    async fn pay(self: &Arc<Self>, payees: Vec<Payee>) -> Outcome {
        // The claims are on disk before the money leaves.
        if let Err(failure) = self.save() {
            return failure.into();
        }
        match self.payer.send(&payees).await {
            Ok((txid, true)) => Outcome::Final(txid),
            Ok((txid, false)) => Outcome::Pending(txid),
            Err(Error::NotFinal { txid, .. }) => {
                tokio::spawn(Arc::clone(self).resend(txid, payees));
                Outcome::Unknown(txid)
            }
            Err(error) => Failure::from(error).into(),
        }
    }

    /// Repeats an order. Its payees must not ask again: beside other payees, the wallet would take that as a new one.
    async fn resend(self: Arc<Self>, first: Txid, payees: Vec<Payee>) {
        let began = SystemTime::now();
        while began.elapsed().is_ok_and(|elapsed| elapsed < RESEND_TIME) {
            if let Ok((txid, _)) = self.payer.send(&payees).await {
                return log(&format!("the node has now accepted payment {txid}"));
            }
            tokio::time::sleep(RESEND_PAUSE).await;
        }
        log(&format!("the node has not confirmed payment {first}, which is no longer sent again"));
    }
}
