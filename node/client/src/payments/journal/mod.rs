//! A wallet's memory of its payments, shared by all processes that use the wallet.
//!
//! Each wallet and network has a directory `GENESIS-OWNER` in the state directory:
//!
//! | name | content |
//! |---|---|
//! | `open/KEY-RANDOM.record` | a [`Record`]. The paying process claims it, which reserves its coins |
//! | `done/TXID` | empty for a final transaction, `submitted` for one without a record, `accepted` for one that pays no unknown id, `forgotten` for one that was given up, or the txid of the attempt that won |
//! | `done/id-HASH` | the payment or the cancellation of an id, or the first transaction of a list |
//! | `done/id-HASH.parts/TXID` | the same, for each transaction of a list |
//! | `done/id-HASH.forgotten/TXID` | an attempt without the id's coin that was forgotten |
//! | `done/id-HASH.tried` | empty. A command has tried the id, and may have signed nothing |
//! | `done/memo-HASH/` | a file for each id that has paid with a memo |
//! | `done/named-rows/OWNER` | the first address of a wallet that has paid rows with ids of their own |
//! | `done/TOPIC` | the txid that last paid a request, a refund or a list |
//! | `done/TOPIC.refunds/TXID-UNITS` | empty, for each refund of a payment |
//! | `accounted.json` | the progress of the check for [old ids](super::payer) |
//! | `published` | the networks and wallets of `named-rows` whose ids are on this chain. If it exists, so are all others |
//! | `lists/` | lists with an id; `payroll` describes them |
//! | `moved` | empty. If it exists, the wallet's directories of other networks count too |
//! | `lock` | claimed while records are read, and coins are chosen |
//!
//! A payment's entries in `done/` are written before its record leaves `open/`.

mod ids;
mod record;
#[cfg(not(target_family = "wasm"))]
mod succession;

pub(crate) use ids::IdPayment;
#[cfg(not(target_family = "wasm"))]
pub(crate) use ids::{BORROWED, READS_AT_ONCE};
pub(crate) use record::Record;
pub(crate) use record::Stage;
#[cfg(not(target_family = "wasm"))]
pub(crate) use succession::may_have_used;

use crate::chain::sending::is_cancellation;
use crate::error::PAID_CONTENT;
use crate::host::{CLAIM_INTERVAL, Claim, Host, Stopwatch};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Client, Error, Paid, Remedy};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::transaction::Transaction;

/// Ending of the records that are created atomically. Those of versions up to 0.2.0 have none.
const RECORD: &str = ".record";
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
}

/// The locked journal. Its fields are dropped in order, so the locks outlive the records' claims.
#[derive(Debug)]
pub(crate) struct Open<'a> {
    pub(crate) records: Vec<Record>,
    journal: &'a Journal,
    /// The journal's directories, and whether each is of another network.
    directories: Vec<(PathBuf, bool)>,
    _locks: Vec<Box<dyn Claim>>,
}

impl Journal {
    pub(crate) const fn new(client: Client, state: PathBuf, genesis: GenesisHash, home: Owner) -> Self {
        Self { client, state, others: Vec::new(), genesis, home }
    }

    fn host(&self) -> &dyn Host {
        self.client.host()
    }

    fn name(&self) -> String {
        format!("{}-{}", self.genesis, self.home)
    }

    pub(crate) fn directory(&self) -> PathBuf {
        self.state.join(self.name())
    }

    fn done(&self, name: impl AsRef<str>) -> PathBuf {
        self.directory().join("done").join(name.as_ref())
    }

    /// Makes the wallet's payments on other networks count on this one.
    pub(crate) async fn take_over(&self) -> Result<(), Error> {
        self.host().write(self.directory().join(MOVED), String::new()).await
    }

    /// Returns the directories that count for the wallet, and whether each is of another network.
    pub(crate) async fn directories(&self) -> Result<Vec<(PathBuf, bool)>, Error> {
        let name = self.name();
        let ending = format!("-{}", self.home);
        let mut directories = vec![(self.directory(), false)];
        let mut has_moved = self.host().read(self.directory().join(MOVED)).await?.is_some();
        for state in &self.others {
            has_moved |= self.host().read(state.join(&name).join(MOVED)).await?.is_some();
            directories.push((state.join(&name), false));
        }
        if !has_moved {
            return Ok(directories);
        }
        for state in std::iter::once(&self.state).chain(&self.others) {
            let names = self.host().list(state.clone()).await?;
            let foreign = names.into_iter().filter(|other| other.ends_with(&ending) && *other != name);
            directories.extend(foreign.map(|other| (state.join(other), true)));
        }
        Ok(directories)
    }

    /// Waits for the lock, and claims the records on which no other process is working.
    pub(crate) async fn lock(&self) -> Result<Open<'_>, Error> {
        self.lock_within(Duration::MAX).await
    }

    /// Locks as [`lock`](Self::lock) does, but fails with [`Error::Busy`] after `time_limit`.
    pub(crate) async fn lock_within(&self, time_limit: Duration) -> Result<Open<'_>, Error> {
        let watch = Stopwatch::start(self.host());
        let directories = self.directories().await?;
        let (locks, locked) = loop {
            match self.try_lock(&directories).await? {
                Some(locks) => break locks,
                None if watch.elapsed() >= time_limit => return Err(Error::Busy),
                None => self.host().sleep(CLAIM_INTERVAL).await,
            }
        };
        let mut open = Open { records: Vec::new(), journal: self, directories, _locks: locks };
        for (directory, is_foreign) in locked {
            let mut names = self.host().list(directory.clone()).await?;
            names.sort_unstable();
            // Hidden files are left by editors, and by a kill during an atomic write.
            for name in names.iter().filter(|name| !name.starts_with('.')) {
                let path = directory.join(name);
                let claim = self.host().claim(path.clone(), false).await?;
                // It is read after the claim, to notice that its owner has just finished it.
                let Some(text) = self.host().read(path.clone()).await? else { continue };
                let record = Record::new(path, claim, is_foreign, &text);
                if record.latest().is_none() && name.ends_with(RECORD) {
                    let fact = format!("{} is damaged, and its payment may have been made", record.path.display());
                    return Err(Error::usage(fact, Remedy::DeleteRecord));
                }
                let is_over = record.facts.reported && record.facts.proof.is_some() || record.latest().is_none();
                if is_over && !record.is_running() {
                    self.remove(record).await?;
                } else {
                    open.records.push(record);
                }
            }
        }
        Ok(open)
    }

    /// Reads the journal without its lock. No record is claimed, since a retry would take that for a running payment,
    /// and begin a second one. So all of them seem to be running.
    pub(crate) async fn peek(&self) -> Result<Open<'_>, Error> {
        let directories = self.directories().await?;
        let mut records = Vec::new();
        for (directory, is_foreign) in &directories {
            for name in self.host().list(directory.join("open")).await?.iter().filter(|name| !name.starts_with('.')) {
                let path = directory.join("open").join(name);
                let text = self.host().read(path.clone()).await?;
                records.extend(text.map(|text| Record::new(path, None, *is_foreign, &text)));
            }
        }
        Ok(Open { records, journal: self, directories, _locks: Vec::new() })
    }

    /// Locks this journal and all others that have records, or none. Returns the locks and the
    /// directories of the records.
    async fn try_lock(
        &self,
        all: &[(PathBuf, bool)],
    ) -> Result<Option<(Vec<Box<dyn Claim>>, Vec<(PathBuf, bool)>)>, Error> {
        let mut locks = Vec::new();
        let mut locked = Vec::new();
        for (directory, is_foreign) in all {
            if locks.is_empty() || !self.host().list(directory.join("open")).await?.is_empty() {
                let Some(lock) = self.host().claim(directory.join("lock"), true).await? else { return Ok(None) };
                locks.push(lock);
                locked.push((directory.join("open"), *is_foreign));
            }
        }
        Ok(Some((locks, locked)))
    }

    /// Records that an attempt is final.
    pub(crate) async fn prove(&self, record: &mut Record, paid: &Paid) -> Result<(), Error> {
        if record.facts.proof.is_some() {
            return Ok(());
        }
        let Some(proven) = paid.proven else { return Ok(()) };
        let record::Facts { id, key, topic, is_refund, is_part, .. } = record.facts.clone();
        let mut files = vec![(paid.txid.to_string(), String::new())];
        // Their signed files may still be submitted.
        let others = record.live().iter().map(Transaction::txid).filter(|txid| *txid != paid.txid);
        files.extend(others.map(|txid| (txid.to_string(), paid.txid.to_string())));
        if let Some(topic) = topic
            && !(id.is_some() && is_cancellation(&paid.body))
        {
            let units = paid.body.outputs.first().map_or(0, |output| output.amount.units());
            if is_refund {
                files.push((format!("{topic}.refunds/{}-{units}", paid.txid), String::new()));
            }
            files.push((topic, paid.txid.to_string()));
        }
        for (name, text) in files {
            self.host().write(self.done(name), text).await?;
        }
        if let Some(id) = id
            && !is_removed(Safeguard::LastingId)
        {
            self.close_id(&id, &key, paid, is_part).await?;
        }
        record.facts.stage = Stage::Proved;
        record.facts.proof = Some(proven.into());
        record.save(None).await
    }

    /// Notes that a transaction is final, so that no later payment takes its receipt for its own.
    pub(crate) async fn mark_final(&self, txid: Txid) -> Result<(), Error> {
        let file = self.done(txid.to_string());
        if self.host().read(file.clone()).await?.is_some_and(|text| text.is_empty() || text == ACCEPTED) {
            return Ok(());
        }
        self.host().write(file, SUBMITTED.to_owned()).await
    }

    /// Notes that a transaction without a record pays no id that the journal lacks.
    pub(crate) async fn accept(&self, txid: Txid) -> Result<(), Error> {
        self.host().write(self.done(txid.to_string()), ACCEPTED.to_owned()).await
    }

    /// Notes that a final transaction without a record belongs to an order of this journal.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn claim_transaction(&self, txid: Txid) -> Result<(), Error> {
        self.host().write(self.done(txid.to_string()), String::new()).await
    }

    /// Notes the transaction that last paid a topic.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn note_topic(&self, topic: &str, txid: Txid) -> Result<(), Error> {
        self.host().write(self.done(topic), txid.to_string()).await
    }

    /// Removes a record. The removal takes effect even if the future is dropped.
    pub(crate) fn remove(&self, record: Record) -> impl Future<Output = Result<(), Error>> + use<> {
        self.host().remove(record.path.clone())
    }

    /// Removes a record although an attempt may still become final.
    pub(crate) async fn forget(&self, record: Record) -> Result<(), Error> {
        if record.facts.proof.is_none() {
            self.keep_attempts(&record).await?;
            for attempt in record.live() {
                self.host().write(self.done(attempt.txid().to_string()), FORGOTTEN.to_owned()).await?;
            }
        }
        self.remove(record).await
    }

    /// Ends a record whose attempts can never be final. An id stays bound to its contents.
    pub(crate) async fn defeat(&self, mut record: Record) -> Result<(), Error> {
        if record.facts.id.is_none() {
            return self.remove(record).await;
        }
        record.mark_defeated();
        record.save(None).await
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

    /// Returns a record for an order with this key. It is not saved yet.
    pub(crate) fn begin(&self, key: &str) -> Record {
        let ending = if is_removed(Safeguard::SaveBeforeSending) { "" } else { RECORD };
        let name = format!("{key}-{:016x}{ending}", self.journal.host().random());
        Record::new(self.journal.directory().join("open").join(name), None, false, "")
    }

    /// Saves a new or resumed record with its next attempt. Only then may that be sent.
    pub(crate) async fn save(&self, record: &mut Record, attempt: Option<Transaction>) -> Result<(), Error> {
        let host = self.journal.host();
        let mut lines = record.add(attempt);
        if is_removed(Safeguard::SaveBeforeSending) {
            lines.clear();
        }
        if let Some(claim) = &record.claim {
            return claim.append(lines).await;
        }
        host.write(record.path.clone(), lines).await?;
        record.claim = Some(host.claim(record.path.clone(), false).await?.ok_or(Error::Busy)?);
        Ok(())
    }

    /// Returns a file in `done/` with its content, and whether it is of another network.
    async fn read(&self, name: &str) -> Result<Option<(PathBuf, String, bool)>, Error> {
        for (directory, is_foreign) in &self.directories {
            let path = directory.join("done").join(name);
            if let Some(text) = self.journal.host().read(path.clone()).await? {
                return Ok(Some((path, text, *is_foreign)));
            }
        }
        Ok(None)
    }

    /// Returns the transaction that last paid a topic.
    pub(crate) async fn payment_of(&self, topic: &str) -> Result<Option<Txid>, Error> {
        let Some((path, text, _)) = self.read(topic).await? else { return Ok(None) };
        text.trim().parse().map(Some).map_err(|_| Error::malformed(&path, PAID_CONTENT))
    }

    /// Returns the refunds of a topic. Versions up to 0.2.0 kept only the last, without its amount.
    pub(crate) async fn refunds(&self, topic: &str) -> Result<BTreeMap<Txid, Option<Amount>>, Error> {
        let mut refunds = BTreeMap::new();
        refunds.extend(self.payment_of(topic).await?.map(|txid| (txid, None)));
        for (directory, _) in &self.directories {
            let names = self.journal.host().list(directory.join("done").join(format!("{topic}.refunds"))).await?;
            let pairs = names.iter().filter_map(|name| name.split_once('-'));
            refunds
                .extend(pairs.filter_map(|(txid, units)| Some((txid.parse().ok()?, units.parse().ok().map(Amount)))));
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
    use std::path::Path;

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
        let [record] = &open.records[..] else { panic!() };
        assert_eq!(
            (record.facts.id.as_deref(), record.facts.stage, record.facts.reported),
            (Some("sent"), Stage::Sent, true)
        );
        assert!(record.is_for(&order("3"), &order("3").key()) && order("3").fits(&record.live()[0].body));
    }
}
