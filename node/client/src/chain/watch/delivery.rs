//! Hands payments to the receiver, one at a time.
//!
//! A payment that the receiver refuses is set aside in a file of its own and retried with growing
//! pauses, so it never holds up the others. While the receiver is down, all wait in their order.

use super::{Declined, Incoming, RECONNECT_LONGEST, delay};
use crate::host::{Host, Stopwatch};
use crate::safeguard::{Safeguard, is_removed};
use crate::text::seconds;
use crate::{Error, json};
use futures::future::{Either, select};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::path::PathBuf;
use std::time::Duration;

/// Longest delay before a refused payment is tried again.
const REFUSED_LONGEST: Duration = Duration::from_secs(600);

/// The file of a refused payment.
#[derive(Serialize, Deserialize)]
struct Refused {
    reason: String,
    payment: Incoming,
}

/// The receiver, and the payments that it has refused.
pub(super) struct Delivery<'a, R, N> {
    host: &'a dyn Host,
    receive: R,
    pub(super) note: N,
    directory: PathBuf,
    /// Files of refused payments, by the uptime of their next try, with the tries since the start.
    due: BinaryHeap<Reverse<(Duration, PathBuf, u32)>>,
}

impl<'a, F: Future<Output = Result<(), Declined>>, R: FnMut(Incoming) -> F, N: FnMut(&str)> Delivery<'a, R, N> {
    /// Returns a delivery that first retries the refused payments in `directory`.
    pub(super) async fn open(host: &'a dyn Host, directory: PathBuf, receive: R, note: N) -> Result<Self, Error> {
        let names = host.list(directory.clone()).await?;
        let files = names.iter().filter(|name| name.ends_with(".json"));
        let due = files.map(|name| Reverse((Duration::ZERO, directory.join(name), 0))).collect();
        Ok(Self { host, receive, note, directory, due })
    }

    /// Returns once the payment is accepted, or set aside durably under `name`.
    pub(super) async fn deliver(&mut self, payment: Incoming, name: &str) -> Result<(), Error> {
        self.try_again(payment, self.directory.join(format!("{name}.json")), 0).await
    }

    async fn try_again(&mut self, payment: Incoming, file: PathBuf, tries: u32) -> Result<(), Error> {
        let txid = payment.txid;
        let mut failures = 0;
        loop {
            let watch = Stopwatch::start(self.host);
            match (self.receive)(payment.clone()).await {
                Ok(()) => return self.host.remove(file).await,
                Err(Declined::Unavailable(reason)) if !is_removed(Safeguard::ReceiverDown) => {
                    (self.note)(&format!("{txid} was not delivered: {reason}; trying again"));
                    self.host.sleep(delay(failures, RECONNECT_LONGEST)).await;
                    failures += 1;
                }
                Err(Declined::Refused(reason) | Declined::Unavailable(reason)) => {
                    // A payment that makes the receiver hang gets at most a tenth of its time.
                    let pause = delay(tries, REFUSED_LONGEST).max(watch.elapsed() * 10);
                    let seconds = seconds(pause);
                    let place = file.display();
                    (self.note)(&format!(
                        "{txid} was not accepted: {reason}; next try in {seconds} s, kept in {place}"
                    ));
                    self.host.write(file.clone(), crate::json::text(&json!(Refused { reason, payment }))).await?;
                    self.due.push(Reverse((self.host.uptime() + pause, file, tries.saturating_add(1))));
                    return Ok(());
                }
            }
        }
    }

    /// Retries refused payments while waiting for `event`, which takes precedence.
    pub(super) async fn retry_until<T>(&mut self, event: impl Future<Output = T>) -> Result<T, Error> {
        let mut event = std::pin::pin!(event);
        while let Some(Reverse((due, path, tries))) = self.due.peek().cloned() {
            if let Either::Left((value, _)) =
                select(&mut event, self.host.sleep(due.saturating_sub(self.host.uptime()))).await
            {
                return Ok(value);
            }
            self.due.pop();
            // The operator gives a payment up by deleting its file.
            if let Some(text) = self.host.read(path.clone()).await? {
                let refused: Refused =
                    json::parse(&text).ok_or_else(|| Error::malformed(&path, "a refused payment"))?;
                self.try_again(refused.payment, path, tries).await?;
            }
        }
        Ok(event.await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::amount::Amount;

    #[test]
    fn a_stored_refused_payment_is_read() {
        let stored: Refused = json::parse(include_str!("../../../tests/data/refused.json")).unwrap();
        let Incoming { amount, reference, .. } = stored.payment;
        assert_eq!((amount, reference.as_deref()), (Amount(200_000_000), Some("order-17")));
    }
}
