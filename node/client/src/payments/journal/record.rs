//! The durable record of one payment.
//!
//! A record is the entry `open/SLOT`, and the process that works on it claims the file `running/SLOT`. A line of its text
//! holds either an attempt, as a transaction in hexadecimal, or the payment's [`Facts`] in JSON, of which the last count.
//! Records of versions up to 0.2.0 have only attempts.

use super::log::{Entries, Log};
use crate::codec::from_hex;
use crate::host::Claim;
use crate::payments::order::{Kind, list_id};
use crate::{Error, Order, Paid};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Epoch, Height};

/// Start of the names of records.
pub(super) const OPEN: &str = "open/";

/// The progress of a payment. After `Sent` or `Proved`, it is reported to its caller.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub(crate) enum Stage {
    /// Its coins are reserved for a draft, which is signed elsewhere.
    Reserved,
    /// It is signed, and may have left this machine.
    #[default]
    Signed,
    /// A node said that it accepted the payment.
    Sent,
    /// A receipt proves that it is final.
    Proved,
    /// Other payments have spent its coins, so it was not paid. Its id still waits for a retry.
    Failed,
}

/// A [`Proven`] as it is stored.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Proof {
    txid: Txid,
    epoch: Epoch,
    height: Option<Height>,
    time_ms: u64,
}

impl From<Proven> for Proof {
    fn from(Proven { txid, epoch, height, time_ms }: Proven) -> Self {
        Self { txid, epoch, height, time_ms }
    }
}

impl From<Proof> for Proven {
    fn from(Proof { txid, epoch, height, time_ms }: Proof) -> Self {
        Self { txid, epoch, height, time_ms }
    }
}

/// Everything about a payment besides its attempts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Facts {
    pub(crate) id: Option<String>,
    /// The order's [`key`](Order::key). Empty in records of versions up to 0.2.0.
    pub(crate) key: String,
    /// The order's [`topic`](Order::topic).
    pub(crate) topic: Option<String>,
    pub(crate) is_refund: bool,
    /// Number of outputs that are not change.
    pub(crate) payees: usize,
    pub(crate) stage: Stage,
    pub(crate) proof: Option<Proof>,
    /// Whether the caller has got a result, so that an equal order is a new one.
    pub(crate) reported: bool,
    /// Date of the last try, in milliseconds since 1970 UTC.
    pub(crate) tried_ms: u64,
    /// Number of attempts, from the first, that can never be final.
    pub(crate) defeated: usize,
    /// Number of attempts, from the first, that an earlier occasion signed.
    pub(crate) stale: usize,
    /// Whether the attempts are for the next transaction of the list with this id. Their rows may differ.
    #[serde(default)]
    pub(crate) is_part: bool,
    /// The order's [`again`](Order::again).
    #[serde(default)]
    pub(crate) again: bool,
}

/// A payment that is not both proved and reported.
#[derive(Debug)]
pub(crate) struct Record {
    /// The first line of its text. It is the name of its file if it had one, by which versions up to 0.2.0 knew the order.
    title: String,
    /// `None` if another task or process is working on the payment, or it was never saved.
    pub(super) slot: Option<Slot>,
    /// Whether the payment was made on a network that the wallet has left.
    pub(crate) is_foreign: bool,
    pub(crate) facts: Facts,
    /// Transactions, possibly without their signatures.
    attempts: Vec<Transaction>,
}

/// The claimed place of a record in a log.
#[derive(Debug)]
pub(super) struct Slot {
    pub(super) log: Arc<Log>,
    pub(super) number: usize,
    _claim: Box<dyn Claim>,
}

impl Slot {
    /// Claims a slot, unless another task or process has.
    pub(super) async fn claim(log: &Arc<Log>, number: usize) -> Result<Option<Self>, Error> {
        let claim = log.host().claim(log.directory.join(format!("running/{number}")), true).await?;
        Ok(claim.map(|claim| Self { log: Arc::clone(log), number, _claim: claim }))
    }

    /// Returns the name of a slot's entry.
    pub(super) fn name(number: usize) -> String {
        format!("{OPEN}{number}")
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.log.state().running.get_mut(self.number).map(Option::take);
    }
}

impl Record {
    /// Returns a record for a new order. It is not saved yet.
    pub(crate) fn begin() -> Self {
        Self::new(false, "")
    }

    pub(super) fn new(is_foreign: bool, text: &str) -> Self {
        Self {
            title: text.lines().next().unwrap_or_default().to_owned(),
            slot: None,
            is_foreign,
            facts: text.lines().rev().find_map(crate::json::parse).unwrap_or_default(),
            attempts: text.lines().map(str::trim).filter_map(from_hex).collect(),
        }
    }

    /// Returns the record as others see it, while this task works on it.
    pub(super) fn as_running(&self) -> Self {
        let Self { title, is_foreign, facts, attempts, .. } = self;
        Self {
            title: title.clone(),
            slot: None,
            is_foreign: *is_foreign,
            facts: facts.clone(),
            attempts: attempts.clone(),
        }
    }

    pub(super) fn text(&self) -> String {
        let mut text = format!("{}\n{}", self.title, crate::json::text(&json!(self.facts)));
        for attempt in &self.attempts {
            text.push('\n');
            text += &hex::encode(encode(attempt));
        }
        text
    }

    /// Returns whether two records began with the same attempt.
    pub(super) fn is_version_of(&self, other: &Self) -> bool {
        self.attempts.first() == other.attempts.first()
    }

    /// Returns whether another task or process is working on the payment.
    pub(crate) const fn is_running(&self) -> bool {
        self.slot.is_none()
    }

    /// Returns whether this process may continue the payment.
    pub(crate) const fn is_idle(&self) -> bool {
        !self.is_running() && !self.is_foreign
    }

    /// Returns the attempts that may be final. They share their first coin or an id coin, so at most one is.
    pub(crate) fn live(&self) -> &[Transaction] {
        self.attempts.get(self.facts.defeated..).unwrap_or_default()
    }

    /// Returns the first coin of the last attempt. All live attempts without an id coin spend it too.
    pub(crate) fn anchor(&self) -> Option<OutPoint> {
        self.live().last()?.body.outpoints().next().copied()
    }

    pub(crate) fn coins(&self) -> impl Iterator<Item = OutPoint> {
        self.live().iter().flat_map(|attempt| attempt.body.outpoints()).copied()
    }

    /// Returns the attempt that is proved, or else the last one.
    pub(crate) fn latest(&self) -> Option<&Transaction> {
        let proved =
            self.facts.proof.and_then(|proof| self.attempts.iter().find(|attempt| attempt.txid() == proof.txid));
        proved.or(self.attempts.last())
    }

    pub(crate) fn has(&self, txid: Txid) -> bool {
        self.attempts.iter().any(|attempt| attempt.txid() == txid)
    }

    /// Returns whether an earlier occasion signed this attempt.
    pub(crate) fn is_stale(&self, txid: Txid) -> bool {
        self.attempts.iter().take(self.facts.stale).any(|attempt| attempt.txid() == txid)
    }

    /// Assigns all attempts so far to an earlier occasion.
    pub(crate) const fn mark_stale(&mut self) {
        self.facts.stale = self.attempts.len();
    }

    /// Notes that no attempt so far can be final.
    pub(crate) const fn mark_defeated(&mut self) {
        self.facts.defeated = self.attempts.len();
        self.facts.stage = Stage::Failed;
    }

    /// Returns the payment if it is proved.
    pub(crate) fn paid(&self) -> Option<Paid> {
        Some(Paid::earlier(self.latest()?.body.clone(), self.facts.proof?.into()))
    }

    /// Returns whether the record is of an order with the same contents, whatever its id.
    pub(crate) fn is_for(&self, order: &Order, key: &str) -> bool {
        if order.part.is_some() && order.id.is_some() {
            return self.has_id_of(order);
        }
        if !self.facts.key.is_empty() {
            return self.facts.key == key;
        }
        let has_key = || self.title.starts_with(&order.released_key());
        let is_paid = self.attempts.last().is_some_and(|attempt| order.fits(&attempt.body));
        match order.kind {
            // The key of a refund ignored the amount, and that of a list depended on the order of rows.
            Kind::Refund | Kind::List => is_paid && !order.rest,
            _ => has_key() && !order.rest,
        }
    }

    /// Returns whether an order with the same contents may be a retry of this payment.
    pub(crate) fn may_be_repeated_by(&self, order: &Order, key: &str) -> bool {
        self.is_for(order, key) && (!self.facts.reported || order.is_once() && !order.again)
    }

    /// Returns whether the record has the order's id, or like it has none.
    pub(crate) fn has_id_of(&self, order: &Order) -> bool {
        let id = self.facts.id.as_deref();
        id == order.id.as_deref() || order.part.is_some() && id.map(list_id) == order.id.as_deref()
    }

    /// Returns whether an order continues this payment, once no process is working on that.
    pub(crate) fn is_resumed_by(&self, order: &Order, key: &str) -> bool {
        self.has_id_of(order) && (order.id.is_some() || self.may_be_repeated_by(order, key))
    }

    /// Makes the record that of an order.
    pub(crate) fn assign(&mut self, order: &Order) {
        self.facts.id.clone_from(&order.id);
        self.facts.again = order.again;
        self.facts.is_part = order.id.is_some() && order.part.is_some();
        // The payment may still win against its cancellation.
        if order.kind == Kind::Closing && !self.facts.key.is_empty() {
            return;
        }
        self.facts.key = order.key();
        self.facts.topic = order.topic().or(self.facts.topic.take());
        self.facts.is_refund |= order.kind == Kind::Refund;
        self.facts.payees = order.outputs.len();
    }

    /// Adds an attempt if it is new.
    pub(super) fn add(&mut self, attempt: Option<Transaction>) {
        let attempt = attempt.filter(|attempt| self.live().last().map(Transaction::txid) != Some(attempt.txid()));
        self.attempts.extend(attempt);
    }

    pub(super) fn claimed(&self) -> Result<&Slot, Error> {
        self.slot.as_ref().ok_or_else(|| Error::internal("a record is not claimed"))
    }

    /// Adds the record to some changes of its log, and shows it to the other calls of this process at once.
    pub(super) fn put(&self, entries: &mut Entries) -> Result<(), Error> {
        let slot = self.claimed()?;
        entries.insert(Slot::name(slot.number), self.text().into());
        let running = &mut slot.log.state().running;
        running.resize_with(running.len().max(slot.number + 1), || None);
        running.get_mut(slot.number).into_iter().for_each(|shown| *shown = Some(self.as_running()));
        Ok(())
    }

    /// Saves the facts.
    pub(crate) async fn save(&self) -> Result<(), Error> {
        let mut entries = Entries::new();
        self.put(&mut entries)?;
        self.claimed()?.log.change(entries).await
    }
}
