//! Locks a journal, and reads its records.
//!
//! The lock lets one process at a time decide payments. Its calls take turns, and pass the lock on among themselves until
//! their decisions are in the log.

use super::log::{Entries, Log, State, below};
use super::record::{OPEN, Slot};
use super::{Journal, Open, Record};
use crate::host::{CLAIM_INTERVAL, Claim, Stopwatch};
use crate::locks::{Place, locked};
use crate::{Error, Remedy};
use std::sync::Arc;
use std::time::Duration;

/// Number of calls after which a process releases the lock, so that a busy one starves no other.
const SHARES_MAX: usize = 256;
/// Ending of the records in files that were created atomically. Those of versions up to 0.2.0 have none.
const RECORD: &str = ".record";

/// Claims a slot without a record. The caller has the journal's lock.
pub(super) async fn free_slot(log: &Arc<Log>) -> Result<Slot, Error> {
    let mut number = 0;
    loop {
        let is_used = {
            let state = log.state();
            state.is_running(number) || state.entries.get(&Slot::name(number)).is_some_and(|text| !text.is_null())
        };
        // The last user of a slot may have removed its record, and still have the claim.
        if !is_used && let Some(slot) = Slot::claim(log, number).await? {
            return Ok(slot);
        }
        number += 1;
    }
}

/// Returns the slots of a log that have a record, with its text.
fn stored(state: &State) -> impl Iterator<Item = (usize, &str)> {
    below(&state.entries, OPEN).filter_map(|(slot, text)| Some((slot.parse::<u32>().ok()? as usize, text)))
}

/// Returns the slots with a record on which this process does not work.
fn stored_slots(state: &State) -> Vec<usize> {
    stored(state).map(|(number, _)| number).filter(|number| !state.is_running(*number)).collect()
}

/// Returns the records in a log. Each gets its slot if that is among the claimed ones.
fn records_in(log: &Log, is_foreign: bool, mut claimed: Vec<Slot>) -> Vec<Record> {
    let state = log.state();
    let mut records = Vec::from_iter(state.running.iter().flatten().map(Record::as_running));
    for (number, text) in stored(&state).filter(|(number, _)| !state.is_running(*number)) {
        let mut record = Record::new(is_foreign, text);
        record.slot = claimed.iter().position(|slot| slot.number == number).map(|at| claimed.swap_remove(at));
        records.push(record);
    }
    // The slots that are left need the state to release themselves.
    drop(state);
    records
}

/// Adds the records in files to `records`. With the lock, those on which no process works move into the log instead.
async fn read_files(log: &Arc<Log>, is_foreign: bool, is_locked: bool, records: &mut Vec<Record>) -> Result<(), Error> {
    let host = log.host();
    for name in log.files().await? {
        let path = log.directory.join(OPEN).join(&name);
        let claim = if is_locked { host.claim(path.clone(), false).await? } else { None };
        // It is read after the claim, to notice that its owner has just finished it.
        let Some(text) = host.read(path.clone()).await? else { continue };
        let record = Record::new(is_foreign, &format!("{name}\n{text}"));
        if is_locked && record.latest().is_none() && name.ends_with(RECORD) {
            let fact = format!("{} is damaged, and its payment may have been made", path.display());
            return Err(Error::usage(fact, Remedy::DeleteRecord));
        }
        if claim.is_none() {
            records.push(record);
            continue;
        }
        if record.latest().is_some() {
            log.refresh().await?;
            // The log has the record too if a move was interrupted, or a report never got there.
            let is_version = |(_, text): &(usize, &str)| Record::new(is_foreign, text).is_version_of(&record);
            let known = stored(&log.state()).find(is_version).map(|(number, _)| number);
            let number = match known {
                Some(number) => number,
                None => free_slot(log).await?.number,
            };
            let mut entries = Entries::new();
            entries.insert(Slot::name(number), record.text().into());
            log.change(entries).await?;
        }
        host.remove(path).await?;
    }
    Ok(())
}

impl Journal {
    /// Waits for the lock, and claims the records on which no other process is working.
    pub(crate) async fn lock(&self) -> Result<Open<'_>, Error> {
        self.lock_within(Duration::MAX).await
    }

    /// Locks as [`lock`](Self::lock) does, but fails with [`Error::Busy`] after `time_limit`.
    pub(crate) async fn lock_within(&self, time_limit: Duration) -> Result<Open<'_>, Error> {
        Box::pin(async {
            let host = self.host();
            let watch = Stopwatch::start(host);
            let turn = self.turns.turn_within(host, time_limit).await.ok_or(Error::Busy)?;
            let mut open = self.unread(Some(turn)).await?;
            let mut locked = Vec::new();
            while !self.try_lock(&mut open, &mut locked).await? {
                open.locks.clear();
                locked.clear();
                if watch.elapsed() >= time_limit {
                    return Err(Error::Busy);
                }
                host.sleep(CLAIM_INTERVAL).await;
            }
            for (log, is_foreign) in &locked {
                read_files(log, *is_foreign, true, &mut open.records).await?;
                let mut slots = Vec::new();
                let others = stored_slots(&log.state());
                for number in others {
                    slots.extend(Slot::claim(log, number).await?);
                }
                // The log is read after the claims, to notice that an owner has just finished its record.
                if !slots.is_empty() {
                    log.refresh().await?;
                }
                for record in records_in(log, *is_foreign, slots) {
                    if record.facts.reported && record.facts.proof.is_some() && !record.is_running() {
                        self.remove(record).await?;
                    } else {
                        open.records.push(record);
                    }
                }
            }
            Ok(open)
        })
        .await
    }

    /// Reads the journal without its lock. No record is claimed, since a retry would take that for a running payment,
    /// and begin a second one. So all of them seem to be running.
    pub(crate) async fn peek(&self) -> Result<Open<'_>, Error> {
        Box::pin(async {
            let mut open = self.unread(None).await?;
            for (log, is_foreign) in &open.logs {
                read_files(log, *is_foreign, false, &mut open.records).await?;
                log.refresh().await?;
                open.records.extend(records_in(log, *is_foreign, Vec::new()));
            }
            Ok(open)
        })
        .await
    }

    /// Returns the journal with its logs, and no records yet.
    async fn unread<'a>(&'a self, turn: Option<Place<'a>>) -> Result<Open<'a>, Error> {
        let mut logs = Vec::new();
        for (directory, is_foreign) in self.directories().await? {
            let log = if logs.is_empty() { Arc::clone(&self.log) } else { Log::new(self.client.clone(), directory) };
            logs.push((log, is_foreign));
        }
        Ok(Open { records: Vec::new(), journal: self, logs, locks: Vec::new(), _turn: turn })
    }

    /// Takes the lock of this journal and of all others that have records, and lists those in `locked`. Returns whether it
    /// got all.
    async fn try_lock(&self, open: &mut Open<'_>, locked: &mut Vec<(Arc<Log>, bool)>) -> Result<bool, Error> {
        for (log, is_foreign) in &open.logs {
            let is_own = locked.is_empty();
            if !is_own {
                log.refresh().await?;
                let has_records = below(&log.state().entries, OPEN).next().is_some();
                if !has_records && log.files().await?.is_empty() {
                    continue;
                }
            }
            let shared = if is_own { self.share_lock() } else { None };
            open.locks.push(match shared {
                Some(lock) => lock,
                None => {
                    let Some(lock) = self.host().claim(log.directory.join("lock"), true).await? else {
                        return Ok(false);
                    };
                    let lock = Arc::<dyn Claim>::from(lock);
                    log.refresh().await?;
                    if is_own {
                        *crate::locks::locked(&self.lock) = Some((Arc::downgrade(&lock), 0));
                    }
                    lock
                }
            });
            locked.push((Arc::clone(log), *is_foreign));
        }
        Ok(true)
    }

    /// Returns the lock if this process still has it. No other can then have begun a payment since the log was read.
    fn share_lock(&self) -> Option<Arc<dyn Claim>> {
        let mut held = locked(&self.lock);
        let (lock, shares) = held.as_mut().filter(|(_, shares)| *shares < SHARES_MAX)?;
        *shares += 1;
        lock.upgrade()
    }
}
