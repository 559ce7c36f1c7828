//! Lets the payments that are ready at the same moment share one request.
//!
//! Calls that have shared a sync of the journal go on one after the other. The first lets the others catch up, and sends
//! for all. The node then votes on them together, and a public endpoint charges for one call.
//!
//! **A payment that the shared request leaves without an answer is sent alone.** Sending twice is safe, so that rule
//! covers a first caller that was dropped, a lost response, and a node or gateway without the method.
//!
//! A batch of JSON-RPC would not do: a node carries its calls out in order, so the payments would wait for each other.

use super::batch::BATCH_BYTES_MAX;
use super::{Client, outcome};
use crate::Rejection;
use crate::locks::{Queue, locked};
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;
use timecoin_protocol::amount::Amount;

/// The payments of one request.
#[derive(Debug, Default)]
pub(super) struct Bundle {
    /// Their wait for finality, in whole seconds.
    wait_s: u64,
    /// Their callers. The first has the turn until the request has ended.
    callers: Queue,
    contents: Mutex<Contents>,
}

#[derive(Debug, Default)]
struct Contents {
    /// The transactions in hexadecimal, until the request begins.
    transactions: Vec<Value>,
    bytes: usize,
    is_closed: bool,
    answers: Value,
}

impl Bundle {
    /// Adds a transaction if there is room. Returns its position.
    fn add(&self, hex: &str) -> Option<usize> {
        let mut contents = locked(&self.contents);
        contents.bytes += hex.len() + r#""","#.len();
        if contents.is_closed || contents.bytes > BATCH_BYTES_MAX {
            return None;
        }
        contents.transactions.push(hex.into());
        Some(contents.transactions.len() - 1)
    }

    /// Lets other calls run for as long as they add transactions, and then takes those. It waits for no timer, so a single
    /// payment loses no time.
    async fn close(&self) -> Vec<Value> {
        let mut seen = 0;
        std::future::poll_fn(|context| {
            let mut contents = locked(&self.contents);
            if contents.transactions.len() > seen {
                seen = contents.transactions.len();
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            contents.is_closed = true;
            Poll::Ready(std::mem::take(&mut contents.transactions))
        })
        .await
    }
}

/// Returns the parameters of `sendandwait` and `sendallandwait`, with short receipts.
pub(in crate::rpc) fn waiting_params(transactions: Value, wait: Duration, ceiling: Option<Amount>) -> Value {
    vec![transactions, json!(wait.as_millis()), json!(ceiling), Value::Null, true.into()].into()
}

impl Client {
    /// Sends a transaction together with others, and returns what `sendandwait` would. Returns `None` if it has to be sent
    /// alone.
    pub(in crate::rpc) async fn send_with_others(&self, hex: &str, wait: Duration) -> Option<Result<Value, Rejection>> {
        let (bundle, at) = self.join_bundle(hex, wait.as_secs())?;
        let _turn = bundle.callers.turn().await;
        let transactions = bundle.close().await;
        if transactions.len() > 1 {
            let answers = self.call("sendallandwait", waiting_params(transactions.into(), wait, None)).await;
            locked(&bundle.contents).answers = answers.ok()?;
        }
        let answer = locked(&bundle.contents).answers.get_mut(at)?.take();
        if answer.get("error").is_some() { outcome(answer) } else { Some(Ok(answer)) }
    }

    /// Adds a transaction to the last bundle, or else to a new one.
    fn join_bundle(&self, hex: &str, wait_s: u64) -> Option<(Arc<Bundle>, usize)> {
        let mut last = locked(&self.bundle);
        if let Some(bundle) = last.upgrade().filter(|bundle| bundle.wait_s == wait_s)
            && let Some(at) = bundle.add(hex)
        {
            return Some((bundle, at));
        }
        let bundle = Arc::new(Bundle { wait_s, ..Bundle::default() });
        *last = Arc::downgrade(&bundle);
        bundle.add(hex).map(|at| (bundle, at))
    }
}
