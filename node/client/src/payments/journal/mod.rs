//! A wallet's memory of its payments, shared by all processes that use the wallet.
//!
//! Each wallet and network has a directory `GENESIS-OWNER` in the state directory. Its [`log`] holds these entries:
//!
//! | name | content |
//! |---|---|
//! | `open/SLOT` | a [`Record`], which reserves its coins |
//! | `coin/OUTPOINT`, `prices` | the [`purse`] |
//! | `done/TXID` | empty for a final transaction, `submitted` for one without a record, `accepted` for one that pays no unknown id, `forgotten` for one that was given up, or the txid of the attempt that won |
//! | `done/id-HASH` | the payment or the cancellation of an id, or the first transaction of a list |
//! | `done/id-HASH.parts/TXID` | the same, for each transaction of a list |
//! | `done/id-HASH.forgotten/TXID` | an attempt without the id's coin that was forgotten |
//! | `done/id-HASH.tried` | empty. A command has tried the id, and may have signed nothing |
//! | `done/doubt-HASH` | the txid of an attempt that may be what has spent the coin of an id |
//! | `done/memo-HASH/` | an entry for each id that has paid with a memo |
//! | `done/named-rows/OWNER` | the first address of a wallet that has paid rows with ids of their own |
//! | `done/TOPIC` | the txid that last paid a request, a refund or a list |
//! | `done/TOPIC.refunds/TXID-UNITS` | empty, for each refund of a payment |
//!
//! Beside it are these files:
//!
//! | name | content |
//! |---|---|
//! | `running/SLOT` | claimed by the process that works on a record |
//! | `open/NAME` | a record that is to enter the log: one of versions up to 0.7.0, or one whose result was not delivered |
//! | `accounted.json` | the progress of the check for [old ids](super::payer) |
//! | `published` | the networks and wallets of `named-rows` whose ids are on this chain. If it exists, so are all others |
//! | `lists/` | lists with an id; `payroll` describes them |
//! | `moved` | empty. If it exists, the wallet's directories of other networks count too |
//! | `lock` | claimed while records are read, and coins are chosen |
//!
//! A payment's entries in `done/` are written before its record leaves `open/`, or in the same line.

mod ids;
mod index;
mod locking;
mod log;
#[cfg(not(target_family = "wasm"))]
mod neighbours;
mod purse;
mod record;
#[cfg(not(target_family = "wasm"))]
mod succession;

#[cfg(not(target_family = "wasm"))]
pub(crate) use ids::{BORROWED, READS_AT_ONCE};
pub(crate) use ids::{IdPayment, doubt_topic};
pub(crate) use log::{Change, Entries};
#[cfg(not(target_family = "wasm"))]
pub(crate) use neighbours::may_have_used;
pub(crate) use purse::Prices;
pub(crate) use record::{Record, Stage};

use crate::chain::sending::is_cancellation;
use crate::error::PAID_CONTENT;
use crate::host::{Claim, Host};
use crate::locks::{Place, Queue};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Client, Error, Paid};
use log::{DONE, Log};
use record::{OPEN, Slot};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::transaction::Transaction;

const MOVED: &str = "moved";
const SUBMITTED: &str = "submitted";
const ACCEPTED: &str = "accepted";
const FORGOTTEN: &str = "forgotten";

/// The journal of one wallet on one network.
#[derive(Debug)]
pub(crate) struct Journal {
    client: Client,
    /// The state directory.
    pub(crate) state: PathBuf,
    /// Further state directories that the wallet may have used. New records never go there.
    pub(crate) others: Vec<PathBuf>,
    genesis: GenesisHash,
    home: Owner,
    log: Arc<Log>,
    /// The calls of this process that want the lock.
    turns: Queue,
    /// The lock while this process has it, and the number of calls that have shared it.
    lock: Mutex<Option<(Weak<dyn Claim>, usize)>>,
}

/// The locked journal. Its fields are dropped in order, so the locks outlive the records' claims.
#[derive(Debug)]
pub(crate) struct Open<'a> {
    pub(crate) records: Vec<Record>,
    journal: &'a Journal,
    /// The journal's logs, and whether each is of another network.
    logs: Vec<(Arc<Log>, bool)>,
    locks: Vec<Arc<dyn Claim>>,
    _turn: Option<Place<'a>>,
}

fn damaged(path: &Path) -> Error {
    Error::input(format!(
        "{} is damaged or lost, and its payments may have been made; restore the whole state directory from a backup, or move \
         it away",
        path.display()
    ))
}

/// Adds an entry in `done/` to some changes.
fn done(entries: &mut Entries, name: &str, text: &str) {
    entries.insert(format!("{DONE}{name}"), text.into());
}

/// Takes the report of a payment back when it is dropped, since the caller then gets no result.
///
/// The log cannot be claimed without waiting. But a write takes effect on its own, and the next lock brings the file in.
struct Undelivered(Option<(Arc<Log>, String)>);

impl Drop for Undelivered {
    fn drop(&mut self) {
        if let Some((log, text)) = self.0.take() {
            let name = format!("{OPEN}undelivered-{:x}", log.host().random());
            drop(log.host().write(log.directory.join(name), text));
        }
    }
}

impl Journal {
    pub(crate) fn new(client: Client, state: PathBuf, genesis: GenesisHash, home: Owner) -> Self {
        let log = Log::new(client.clone(), state.join(format!("{genesis}-{home}")));
        Self { client, state, others: Vec::new(), genesis, home, log, turns: Queue::default(), lock: Mutex::default() }
    }

    fn host(&self) -> &dyn Host {
        self.client.host()
    }

    pub(crate) fn directory(&self) -> PathBuf {
        self.log.directory.clone()
    }

    /// Writes one entry in `done/`.
    async fn note(&self, name: &str, text: &str) -> Result<(), Error> {
        let mut entries = Entries::new();
        done(&mut entries, name, text);
        self.log.change(entries).await
    }

    /// Makes the wallet's payments on other networks count on this one.
    pub(crate) async fn take_over(&self) -> Result<(), Error> {
        self.host().write(self.directory().join(MOVED), String::new()).await
    }

    /// Returns the directories that count for the wallet, and whether each is of another network.
    pub(crate) async fn directories(&self) -> Result<Vec<(PathBuf, bool)>, Error> {
        let name = format!("{}-{}", self.genesis, self.home);
        let ending = format!("-{}", self.home);
        let mut directories = vec![(self.directory(), false)];
        let mut has_moved = self.host().read(self.directory().join(MOVED)).await?.is_some();
        // Only the command line has others.
        let others = if cfg!(target_family = "wasm") { &[] } else { self.others.as_slice() };
        for state in others {
            has_moved |= self.host().read(state.join(&name).join(MOVED)).await?.is_some();
            directories.push((state.join(&name), false));
        }
        if !has_moved {
            return Ok(directories);
        }
        for state in std::iter::once(&self.state).chain(others) {
            let names = self.host().list(state.clone()).await?;
            let foreign = names.into_iter().filter(|other| other.ends_with(&ending) && *other != name);
            directories.extend(foreign.map(|other| (state.join(other), true)));
        }
        Ok(directories)
    }

    /// Makes a record that of a final attempt. Returns the entries that outlast it.
    async fn proof(&self, record: &mut Record, paid: &Paid) -> Result<Entries, Error> {
        let mut entries = Entries::new();
        let Some(proven) = paid.proven.filter(|_| record.facts.proof.is_none()) else { return Ok(entries) };
        let facts = &record.facts;
        let txid = paid.txid.to_string();
        // The signed files of the other attempts may still be submitted.
        record.live().iter().for_each(|attempt| done(&mut entries, &attempt.txid().to_string(), &txid));
        done(&mut entries, &txid, "");
        if let Some(topic) = &facts.topic
            && !(facts.id.is_some() && is_cancellation(&paid.body))
        {
            let units = paid.body.outputs.first().map_or(0, |output| output.amount.units());
            if facts.is_refund {
                done(&mut entries, &format!("{topic}.refunds/{txid}-{units}"), "");
            }
            done(&mut entries, topic, &txid);
        }
        if let Some(id) = &facts.id
            && !is_removed(Safeguard::LastingId)
        {
            self.closing(id, &facts.key, paid, facts.is_part, &mut entries).await?;
        }
        self.note_change(paid, facts.payees, &mut entries);
        record.facts.stage = Stage::Proved;
        record.facts.proof = Some(proven.into());
        Ok(entries)
    }

    /// Writes entries of this journal, and saves or removes a record. That is one line, unless the record is in another log.
    async fn write(&self, mut entries: Entries, record: &Record, is_over: bool) -> Result<(), Error> {
        let slot = record.claimed()?;
        if !Arc::ptr_eq(&slot.log, &self.log) {
            self.log.change(std::mem::take(&mut entries)).await?;
        }
        if is_over {
            entries.insert(Slot::name(slot.number), Value::Null);
        } else {
            record.put(&mut entries)?;
        }
        slot.log.change(entries).await
    }

    /// Records that an attempt is final.
    pub(crate) async fn prove(&self, record: &mut Record, paid: &Paid) -> Result<(), Error> {
        let entries = self.proof(record, paid).await?;
        if entries.is_empty() { Ok(()) } else { self.write(entries, record, false).await }
    }

    /// Records that an attempt is final, and removes its record.
    pub(crate) async fn finish(&self, mut record: Record, paid: &Paid) -> Result<(), Error> {
        let entries = self.proof(&mut record, paid).await?;
        self.write(entries, &record, true).await
    }

    /// Records a result that the caller has seen. If this fails or is dropped, the payment still counts as unreported.
    pub(crate) async fn report(&self, mut record: Record, paid: &Paid) -> Result<(), Error> {
        let before = (Arc::clone(&record.claimed()?.log), record.text());
        let entries = self.proof(&mut record, paid).await?;
        let mut undelivered = Undelivered(Some(before));
        record.facts.reported = true;
        self.write(entries, &record, paid.proven.is_some()).await?;
        undelivered.0 = None;
        Ok(())
    }

    /// Notes that a transaction is final, so that no later payment takes its receipt for its own.
    pub(crate) async fn mark_final(&self, txid: Txid) -> Result<(), Error> {
        let name = txid.to_string();
        self.log.refresh().await?;
        if self.log.read(&name).await?.is_some_and(|text| text.is_empty() || text == ACCEPTED) {
            return Ok(());
        }
        self.note(&name, SUBMITTED).await
    }

    /// Notes that a transaction without a record pays no id that the journal lacks.
    pub(crate) async fn accept(&self, txid: Txid) -> Result<(), Error> {
        self.note(&txid.to_string(), ACCEPTED).await
    }

    /// Notes that a final transaction without a record belongs to an order of this journal.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn claim_transaction(&self, txid: Txid) -> Result<(), Error> {
        self.note(&txid.to_string(), "").await
    }

    /// Notes the transaction that last paid a topic.
    pub(crate) async fn note_topic(&self, topic: &str, txid: Txid) -> Result<(), Error> {
        self.note(topic, &txid.to_string()).await
    }

    pub(crate) async fn remove(&self, record: Record) -> Result<(), Error> {
        self.write(Entries::new(), &record, true).await
    }

    /// Removes a record although an attempt may still become final.
    pub(crate) async fn forget(&self, record: Record) -> Result<(), Error> {
        let mut entries = Entries::new();
        if record.facts.proof.is_none() {
            ids::keep_attempts(&record, &mut entries);
            record.live().iter().for_each(|attempt| done(&mut entries, &attempt.txid().to_string(), FORGOTTEN));
        }
        self.write(entries, &record, true).await
    }

    /// Ends a record whose attempts can never be final. An id stays bound to its contents.
    pub(crate) async fn defeat(&self, mut record: Record) -> Result<(), Error> {
        record.mark_defeated();
        self.write(Entries::new(), &record, record.facts.id.is_none()).await
    }

    /// Waits until all earlier storage operations have ended.
    pub(crate) async fn flush(&self) {
        let _ = self.host().read(self.directory().join(MOVED)).await;
    }
}

/// The journal's knowledge of a transaction that is about to be signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    No,
    /// Another payment has the same transaction, and may still succeed.
    Taken,
    Final,
}

/// The origin of a transaction of the wallet's keys.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Author {
    Journal,
    /// A copy of the wallet, or a signed file. The journal [accepts](Journal::accept) it.
    Accepted,
    /// An order of this journal, which was given up.
    Forgotten,
    Unknown,
}

impl Open<'_> {
    pub(crate) async fn author(&self, txid: Txid) -> Result<Author, Error> {
        if self.records.iter().any(|record| record.has(txid)) {
            return Ok(Author::Journal);
        }
        Ok(match self.read(&txid.to_string()).await?.as_ref().map(|(_, text, _)| text.as_str()) {
            None | Some(SUBMITTED) => Author::Unknown,
            Some(ACCEPTED) => Author::Accepted,
            Some(FORGOTTEN) => Author::Forgotten,
            Some(_) => Author::Journal,
        })
    }

    /// Returns whether `loser` and the final `winner` are attempts of one payment.
    pub(crate) async fn are_attempts(&self, loser: Txid, winner: Txid) -> Result<bool, Error> {
        let is_open = self.records.iter().any(|record| record.has(loser) && record.has(winner));
        Ok(is_open || self.read(&loser.to_string()).await?.is_some_and(|(_, text, _)| text == winner.to_string()))
    }

    /// Returns whether a transaction is an attempt of an order that another attempt has ended.
    pub(crate) async fn has_lost(&self, txid: Txid) -> Result<bool, Error> {
        Ok(self.read(&txid.to_string()).await?.is_some_and(|(_, text, _)| text.parse::<Txid>().is_ok()))
    }

    /// Takes the first record that fits out of the list.
    pub(crate) fn take(&mut self, fits: impl Fn(&Record) -> bool) -> Option<Record> {
        self.records.iter().position(fits).map(|at| self.records.remove(at))
    }

    /// Saves a new or resumed record with its next attempt. Only then may that be sent.
    pub(crate) async fn save(&self, record: &mut Record, attempt: Option<Transaction>) -> Result<(), Error> {
        self.stage(record, attempt, Entries::new()).await?.commit().await
    }

    /// Prepares what [`save`](Self::save) does, together with changes of the [`purse`]. The next calls of this process see
    /// both at once, so they can decide their payments and share the sync.
    pub(crate) async fn stage(
        &self,
        record: &mut Record,
        attempt: Option<Transaction>,
        mut entries: Entries,
    ) -> Result<Arc<Change>, Error> {
        let own = &self.journal.log;
        if record.slot.is_none() {
            record.slot = Some(locking::free_slot(own).await?);
        }
        record.add(attempt);
        let log = &record.claimed()?.log;
        log.state().entries.extend(entries.clone());
        record.put(&mut entries)?;
        if is_removed(Safeguard::SaveBeforeSending) {
            entries.clear();
        }
        Ok(log.stage(entries, self.locks.clone()))
    }

    /// Returns an entry in `done/`: the path that names it in errors, its text, and whether it is of another network.
    async fn read(&self, name: &str) -> Result<Option<(PathBuf, String, bool)>, Error> {
        for (log, is_foreign) in &self.logs {
            if let Some(text) = log.read(name).await? {
                return Ok(Some((log.directory.join(DONE).join(name), text, *is_foreign)));
            }
        }
        Ok(None)
    }

    /// Returns the transaction that last paid a topic.
    pub(crate) async fn payment_of(&self, topic: &str) -> Result<Option<Txid>, Error> {
        let Some((path, text, _)) = self.read(topic).await? else { return Ok(None) };
        text.trim().parse().map(Some).map_err(|_| Error::malformed(&path, PAID_CONTENT))
    }

    /// Returns the refunds of a topic, with their units. Versions up to 0.2.0 kept only the last, without its amount.
    pub(crate) async fn refunds(&self, topic: &str) -> Result<BTreeMap<Txid, Option<u64>>, Error> {
        let mut refunds = BTreeMap::new();
        refunds.extend(self.payment_of(topic).await?.map(|txid| (txid, None)));
        for (log, _) in &self.logs {
            let entries = log.list(&format!("{topic}.refunds")).await?;
            let pairs = entries.keys().filter_map(|name| name.split_once('-'));
            refunds.extend(pairs.filter_map(|(txid, units)| Some((txid.parse().ok()?, units.parse().ok()))));
        }
        Ok(refunds)
    }

    /// Returns whether a payment other than one taken out of the list has this transaction.
    pub(crate) async fn knows(&self, transaction: &Transaction) -> Result<Known, Error> {
        let txid = transaction.txid();
        Ok(match self.read(&txid.to_string()).await? {
            _ if is_removed(Safeguard::UniqueTxid) => Known::No,
            Some((_, text, _)) if ["", SUBMITTED, ACCEPTED].contains(&text.as_str()) => Known::Final,
            None if !self.records.iter().any(|record| record.has(txid)) => Known::No,
            _ => Known::Taken,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Order;
    use crate::keys::{create_private, parse_amount, read_address};

    fn copy(from: &Path, to: &Path) {
        for entry in from.read_dir().unwrap().map(Result::unwrap) {
            create_private(&to.join(entry.file_name()), &std::fs::read(entry.path()).unwrap()).unwrap();
        }
    }

    /// Returns a journal with the stored files in `directory`.
    fn stored(directory: &str, state: &Path) -> Journal {
        let client = Client::new("http://127.0.0.1:1", None).unwrap();
        let journal = Journal::new(client, state.to_owned(), GenesisHash([1; 32]), Owner([2; 20]));
        ["open", "done"]
            .iter()
            .for_each(|name| copy(&Path::new(directory).join(name), &journal.directory().join(name)));
        journal
    }

    fn order(amount: &str) -> Order {
        let (to, _) = read_address("dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3").unwrap();
        Order::new(to, parse_amount(amount).unwrap()).with_memo("order-17")
    }

    /// A version that no longer recognized these files would pay their orders again.
    #[tokio::test]
    async fn a_journal_of_0_2_0_still_names_its_order() {
        let state = tempfile::tempdir().unwrap();
        let (journal, order) = (stored("tests/data", state.path()), order("2"));
        let open = journal.lock().await.unwrap();
        let attempt = &open.records[0].live()[0];
        assert!(open.records[0].is_for(&order, &order.key()) && order.fits(&attempt.body));
        assert_eq!(open.knows(attempt).await.unwrap(), Known::Final);
        assert_eq!(open.payment_of(&order.key()).await.unwrap(), Some(attempt.txid()));
    }

    #[tokio::test]
    async fn a_journal_with_ids_still_names_its_orders() {
        let state = tempfile::tempdir().unwrap();
        let journal = stored("tests/data/with-ids", state.path());
        let open = journal.lock().await.unwrap();
        assert_eq!(open.payment_of_id("paid").await.unwrap().unwrap().key, order("2").key());
        assert_eq!(open.payment_of(&doubt_topic("doubtful")).await.unwrap(), Some(Txid([0xab; 32])));
        let [record] = &open.records[..] else { panic!() };
        assert_eq!(
            (record.facts.id.as_deref(), record.facts.stage, record.facts.reported),
            (Some("sent"), Stage::Sent, true)
        );
        assert!(record.is_for(&order("3"), &order("3").key()) && order("3").fits(&record.live()[0].body));
    }
}
