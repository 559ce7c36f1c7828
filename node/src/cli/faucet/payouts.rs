//! Pays all visitors who wait in one transaction, like a database's group commit.
//!
//! A faucet often has one coin, and can spend its change only once the payment before is final. So one payment at a time
//! is all that it can make, and those who arrive meanwhile share the next.

use super::Faucet;
use crate::cli::Failure;
use std::collections::HashSet;
use std::sync::Mutex;
use std::time::{Duration, SystemTime};
use timecoin_client::Error;
use timecoin_client::wallet::BuildError;
use timecoin_core::mutex::lock;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use tokio::sync::oneshot;

/// Time for which a payment with an unknown outcome is remembered. For an hour, the wallet takes an equal order as a retry.
const RETRY_TIME: Duration = Duration::from_secs(55 * 60);

/// The result of a payment, for each of its payees.
#[derive(Clone, Debug)]
pub(super) enum Outcome {
    Final(Txid),
    /// The node has accepted the payment.
    Pending(Txid),
    /// The visitor may ask again, and is not paid twice.
    Failed {
        is_empty: bool,
        reason: String,
    },
}

impl Outcome {
    fn of(result: Result<(Txid, bool), Error>) -> Self {
        match result {
            Ok((txid, true)) => Self::Final(txid),
            Ok((txid, false)) => Self::Pending(txid),
            Err(error) => Failure::from(error).into(),
        }
    }
}

impl From<Failure> for Outcome {
    fn from(failure: Failure) -> Self {
        let is_empty = matches!(failure, Failure::Client(timecoin_client::Error::Build(BuildError::Coins(_))));
        Self::Failed { is_empty, reason: failure.to_string() }
    }
}

type Payee = (Owner, Amount);
type Visitor = (Payee, oneshot::Sender<Outcome>);

/// A payment that has left without an answer of the node. If one of its payees asks again, the same order is repeated,
/// since beside other payees the wallet would take it as a new one.
#[derive(Debug)]
struct Doubtful {
    payees: Vec<Payee>,
    began: SystemTime,
    /// The result of a repetition that has succeeded.
    outcome: Option<Outcome>,
    /// The payees that have not been given that result.
    untold: HashSet<Owner>,
}

/// The visitors who wait for the next payment.
#[derive(Debug, Default)]
pub(super) struct Payouts {
    waiting: Mutex<Vec<Visitor>>,
    /// Held by the request that pays for all.
    turn: tokio::sync::Mutex<Vec<Doubtful>>,
}

impl Faucet {
    /// Pays a visitor whose claim is recorded, together with all others who wait.
    pub(super) async fn pay_out(&self, payee: Payee) -> Outcome {
        let (reply, mut outcome) = oneshot::channel();
        lock(&self.payouts.waiting).push((payee, reply));
        loop {
            tokio::select! {
                biased;
                outcome = &mut outcome => {
                    return outcome.unwrap_or_else(|error| Outcome::Failed { is_empty: false, reason: error.to_string() });
                }
                mut doubtful = self.payouts.turn.lock() => self.pay_waiting(&mut doubtful).await,
            }
        }
    }

    async fn pay_waiting(&self, doubtful: &mut Vec<Doubtful>) {
        let mut waiting = std::mem::take(&mut *lock(&self.payouts.waiting));
        // The claims are on disk before the money leaves.
        if let Err(failure) = self.save() {
            return answer(waiting, &failure.into());
        }
        doubtful.retain(|payment| payment.began.elapsed().is_ok_and(|age| age < RETRY_TIME));
        for payment in doubtful.iter_mut() {
            let returned = waiting.extract_if(.., |((owner, _), _)| payment.untold.contains(owner)).collect();
            self.repeat(payment, returned).await;
        }
        let mut count = waiting.len();
        while !waiting.is_empty() {
            count = count.min(waiting.len());
            let payees: Vec<Payee> = waiting.iter().take(count).map(|(payee, _)| *payee).collect();
            let began = SystemTime::now();
            let result = self.payer.send(&payees).await;
            if matches!(result, Err(Error::NotFinal { .. })) {
                let untold = payees.iter().map(|(owner, _)| *owner).collect();
                doubtful.push(Doubtful { payees, began, outcome: None, untold });
            }
            match Outcome::of(result) {
                Outcome::Failed { is_empty: true, .. } if count > 1 => count /= 2, // the money may do for the first ones
                outcome @ Outcome::Failed { .. } => answer(waiting.drain(..), &outcome),
                outcome => answer(waiting.drain(..count), &outcome),
            }
        }
    }

    async fn repeat(&self, payment: &mut Doubtful, returned: Vec<Visitor>) {
        let outcome = match payment.outcome.clone() {
            _ if returned.is_empty() => return,
            Some(outcome) => outcome,
            None => Outcome::of(self.payer.send(&payment.payees).await),
        };
        if !matches!(outcome, Outcome::Failed { .. }) {
            returned.iter().for_each(|((owner, _), _)| _ = payment.untold.remove(owner));
            payment.outcome = Some(outcome.clone());
        }
        answer(returned, &outcome);
    }
}

fn answer(visitors: impl IntoIterator<Item = Visitor>, outcome: &Outcome) {
    visitors.into_iter().for_each(|(_, reply)| _ = reply.send(outcome.clone()));
}
