//! Stores the entries of a journal in a write-ahead log with group commit.
//!
//! A file for each entry would cost two syncs each, and a browser's module has no room for a database engine.
//! So a change of any number of entries is one line of JSON, which maps
//! their names to their texts, or to `null` for a removal. The changes that wait at the same time share a line and its
//! sync. Every process follows the log, and a writer claims it only while it appends, never during a call to a node.
//!
//! A log that is full stays as it is. The next one begins with its entries outside of `done/`, and the [`index`] leads
//! to the others. So a payment reads one short log, however old the wallet is.
//!
//! | name | content |
//! |---|---|
//! | `entries/NUMBER` | a log. The one with the highest number is current |
//! | `entries/head` | the number at which the search for the current log begins |
//! | `entries/index-DIGITS` | the index |
//! | `done/` | entries as files, from versions up to 0.7.0. They count unless a log has the same name |
//! | `open/needs-0.8.0*` | names at which those versions fail, which would otherwise take the journal for empty |
//!
//! # Invariants
//!
//! - A log is created atomically, with its first line, and nothing is appended to it once the next one exists.
//! - A torn line was never acted on, and the next writer puts `{}` after it. Any other unreadable line is damage, and so
//!   is a lost file: neither may pass for "not paid".

use super::ids::NAMED_ROWS;
use super::record::{OPEN, Record};
use super::{damaged, index};
use crate::host::{CLAIM_INTERVAL, Claim, Host, Stopwatch, lock};
use crate::locks::{Queue, locked};
use crate::{Client, Error, json};
use serde_json::Value;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

/// Size beyond its first line at which a log is full, in bytes. Tests reach it with a few payments.
const LOG_BYTES_MAX: usize = if cfg!(test) { 4 << 10 } else { 128 << 10 };
/// Number of known bytes that are read again with the end of a log. They reach back to some hash.
const OVERLAP_BYTES: usize = 256;
/// Range of the wait for another writer, which needs the time of a sync, or has been stopped in the middle of its line.
const WRITER_WAIT: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(30);
/// Start of the names of the entries that are kept for ever.
pub(super) const DONE: &str = "done/";
/// Start of the names in `open/` that keep older versions away.
pub(super) const FENCE: &str = "needs-0.8.0";

/// Names, with their texts or `null`.
pub(crate) type Entries = serde_json::Map<String, Value>;

/// The logs in one directory.
#[derive(Debug)]
pub(super) struct Log {
    client: Client,
    pub(super) directory: PathBuf,
    state: Mutex<State>,
    /// The order in which this process reads and appends, so that an older text never replaces a newer one.
    turns: Queue,
}

/// The knowledge of this process about a log.
#[derive(Debug, Default)]
pub(super) struct State {
    number: u64,
    /// The current log, up to its last readable line. Empty if there is none.
    text: String,
    is_torn: bool,
    is_fenced: bool,
    /// The entries in that text. Removed ones are `null`.
    pub(super) entries: Entries,
    /// The records that this process has saved and still claims, by their slots.
    pub(super) running: Vec<Option<Record>>,
    staged: Vec<Weak<Change>>,
    /// The last full log that was read. Consecutive searches often need the same one.
    full: Option<(u64, Arc<Entries>)>,
    /// Whether the index has shown that no full log has [`NAMED_ROWS`], for which every payment with an id asks.
    lacks_named_rows: bool,
}

impl State {
    pub(super) fn is_running(&self, slot: usize) -> bool {
        self.running.get(slot).is_some_and(Option::is_some)
    }
}

/// Changes that the next writer of this process appends. Dropping them before that withdraws them.
#[derive(Debug)]
pub(crate) struct Change {
    log: Arc<Log>,
    entries: Entries,
    is_saved: AtomicBool,
    /// The locks under which they were decided. Other processes must not get those before they can see the changes.
    _locks: Vec<Arc<dyn Claim>>,
}

/// Applies the lines of a text. Returns its length without a torn end, or `None` if it is damaged.
fn apply(entries: &mut Entries, text: &str) -> Option<usize> {
    let mut end = 0;
    let mut readable = 0;
    let mut is_torn = false;
    for line in text.split('\n') {
        end += line.len() + 1;
        match serde_json::from_slice(line.as_bytes()) {
            Ok(Value::Object(changes)) if !is_torn || changes.is_empty() => {
                entries.extend(changes);
                readable = end - 1;
                is_torn = false;
            }
            _ if line.trim().is_empty() => {}
            // A power failure may leave zeros.
            Err(error) if error.is_eof() || line.contains('\0') => is_torn = true,
            _ => return None,
        }
    }
    Some(readable)
}

/// Returns the entries whose names begin with `prefix`, without that.
pub(super) fn below<'a>(entries: &'a Entries, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    entries.iter().filter_map(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str()?)))
}

impl Change {
    /// Returns whether a writer has made the changes durable.
    pub(crate) fn is_saved(&self) -> bool {
        self.is_saved.load(Ordering::Relaxed)
    }

    /// Returns once the changes are durable.
    pub(crate) fn commit(&self) -> impl Future<Output = Result<(), Error>> {
        self.commit_within(*WRITER_WAIT.end())
    }

    /// Commits, but fails with [`Error::Busy`] if another process writes for about `time_limit`.
    pub(crate) async fn commit_within(&self, time_limit: Duration) -> Result<(), Error> {
        let log = &self.log;
        let watch = Stopwatch::start(log.host());
        while !self.is_saved() {
            let turn = log.turns.turn().await;
            if self.is_saved() || Box::pin(log.append()).await? {
                continue;
            }
            drop(turn);
            if watch.elapsed() > time_limit.max(*WRITER_WAIT.start()).min(*WRITER_WAIT.end()) {
                return Err(Error::Busy);
            }
            log.host().sleep(CLAIM_INTERVAL).await;
        }
        Ok(())
    }
}

impl Log {
    pub(super) fn new(client: Client, directory: PathBuf) -> Arc<Self> {
        Arc::new(Self { client, directory, state: Mutex::default(), turns: Queue::default() })
    }

    pub(super) fn host(&self) -> &dyn Host {
        self.client.host()
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }

    fn logs(&self) -> PathBuf {
        self.directory.join("entries")
    }

    fn file(&self, number: u64) -> PathBuf {
        self.logs().join(number.to_string())
    }

    /// Makes changes part of the next line.
    pub(super) fn stage(self: &Arc<Self>, entries: Entries, locks: Vec<Arc<dyn Claim>>) -> Arc<Change> {
        let is_saved = AtomicBool::new(entries.is_empty());
        let change = Arc::new(Change { log: Arc::clone(self), entries, is_saved, _locks: locks });
        self.state().staged.push(Arc::downgrade(&change));
        change
    }

    /// Changes entries, durably and atomically.
    pub(super) async fn change(self: &Arc<Self>, entries: Entries) -> Result<(), Error> {
        self.stage(entries, Vec::new()).commit().await
    }

    /// Learns what other processes have appended.
    pub(super) async fn refresh(&self) -> Result<(), Error> {
        let _turn = self.turns.turn().await;
        Box::pin(self.follow()).await
    }

    async fn follow(&self) -> Result<(), Error> {
        let host = self.host();
        let (mut number, offset) = {
            let State { number, text, .. } = &*self.state();
            let least = text.len().saturating_sub(OVERLAP_BYTES);
            (*number, (least..).find(|at| text.is_char_boundary(*at)).unwrap_or_default())
        };
        // Usually the log has only grown. The overlap tells that from a backup that was restored meanwhile.
        let end = if offset > 0 { host.read_from(self.file(number), offset).await? } else { None };
        let added = end.as_deref().and_then(|end| end.strip_prefix(self.state().text.get(offset..)?));
        if let Some(added) = added
            && host.read(self.file(number + 1)).await?.is_none()
        {
            return self.learn(added);
        }
        let head = host.read(self.logs().join("head")).await?;
        number = head.and_then(|text| text.trim().parse::<u32>().ok()).map_or(0, u64::from);
        let mut current = host.read(self.file(number)).await?;
        while let Some(next) = host.read(self.file(number + 1)).await? {
            number += 1;
            current = Some(next);
        }
        let is_missing = current.is_none() && number == 0;
        let text = current.unwrap_or_default();
        let known = {
            let mut state = self.state();
            if number != state.number || !text.starts_with(&state.text) {
                state.number = number;
                state.text.clear();
                state.entries.clear();
                state.full = None;
                state.lacks_named_rows = false;
            }
            state.text.len()
        };
        self.learn(text.get(known..).unwrap_or_default())?;
        if self.state().text.is_empty() && !is_missing { Err(damaged(&self.file(number))) } else { Ok(()) }
    }

    /// Applies the text that follows the known one.
    fn learn(&self, added: &str) -> Result<(), Error> {
        let state = &mut *self.state();
        let length = apply(&mut state.entries, added).ok_or_else(|| damaged(&self.file(state.number)))?;
        state.is_torn = length < added.len();
        state.text += added.get(..length).unwrap_or_default();
        Ok(())
    }

    /// Takes one step towards appending the staged changes. Returns `false` if another process is writing.
    async fn append(&self) -> Result<bool, Error> {
        let host = self.host();
        let number = self.state().number;
        let claim = host.claim(self.file(number), false).await?;
        self.follow().await?;
        let (is_missing, is_fenced, is_outdated, is_full) = {
            let State { text, number: current, is_fenced, .. } = &*self.state();
            let after_first = text.find('\n').map_or(0, |end| text.len() - end);
            (text.is_empty(), *is_fenced, *current != number, after_first > LOG_BYTES_MAX)
        };
        match claim {
            _ if is_missing => self.create().await?,
            _ if !is_fenced => self.fence().await?,
            _ if is_outdated => {}
            None => return Ok(false),
            Some(_claim) if is_full => self.begin_next(number).await?,
            Some(claim) => {
                let (changes, appended) = {
                    let mut state = self.state();
                    state.staged.retain(|change| change.upgrade().is_some_and(|it| !it.is_saved()));
                    let changes = Vec::from_iter(state.staged.iter().filter_map(Weak::upgrade));
                    let mut all = Entries::new();
                    changes.iter().for_each(|change| all.extend(change.entries.clone()));
                    let line = format!("{}\n{}", if state.is_torn { "\n{}" } else { "" }, json::text(&all.into()));
                    // The release of a record needs the state, so it cannot overtake this line.
                    (changes, claim.append(line))
                };
                appended.await?;
                drop(claim);
                for change in changes {
                    // The next look at the log applies the line once more, in its place among those of others.
                    self.state().entries.extend(change.entries.clone());
                    change.is_saved.store(true, Ordering::Relaxed);
                }
            }
        }
        Ok(true)
    }

    async fn create(&self) -> Result<(), Error> {
        let host = self.host();
        let _creating = lock(host, self.directory.join("running/first")).await?;
        // The log comes before the fence. A new one must not cover up that another was lost.
        let is_fenced = host.read(self.directory.join(format!("{OPEN}{FENCE}.record"))).await?.is_some();
        match host.read(self.file(0)).await? {
            Some(_) => Ok(()),
            None if is_fenced => Err(damaged(&self.logs())),
            None => host.write(self.file(0), "{}".to_owned()).await,
        }
    }

    /// Returns the names of the records in files. Fails if only the fence is left of a log.
    pub(super) async fn files(&self) -> Result<Vec<String>, Error> {
        let mut names = self.host().list(self.directory.join(OPEN)).await?;
        let fences = names.iter().filter(|name| name.starts_with(FENCE)).count();
        if fences > 0 && self.state().text.is_empty() {
            self.refresh().await?;
            if self.state().text.is_empty() {
                return Err(damaged(&self.logs()));
            }
        }
        self.state().is_fenced = fences > 1;
        // Hidden files are left by editors, and by a kill during an atomic write.
        names.retain(|name| !name.starts_with('.') && !name.starts_with(FENCE));
        Ok(names)
    }

    /// Keeps older versions away. Their messages advise deleting these files, so they may have to be written again.
    async fn fence(&self) -> Result<(), Error> {
        let host = self.host();
        // Older versions cannot read a directory as a record. Browsers have none, so there a damaged record has to do.
        for name in [format!("open/{FENCE}/README"), format!("open/{FENCE}.record")] {
            host.write(self.directory.join(name), "This journal needs version 0.8.0 or later.\n".to_owned()).await?;
        }
        self.state().is_fenced = true;
        Ok(())
    }

    /// Ends a full log, which the caller has claimed.
    async fn begin_next(&self, number: u64) -> Result<(), Error> {
        let mut lines = String::new();
        let mut carried = Entries::new();
        for (name, value) in &self.state().entries {
            match name.strip_prefix(DONE) {
                Some(name) => lines += &format!("{} {number}\n", index::hash(name)),
                None if value.is_null() || value == "" => {}
                None => _ = carried.insert(name.clone(), value.clone()),
            }
        }
        let host = self.host();
        index::add(host, &self.logs(), lines, number == 0).await?;
        host.write(self.file(number + 1), json::text(&carried.into())).await?;
        host.write(self.logs().join("head"), (number + 1).to_string()).await
    }

    /// Returns the entries of a full log.
    async fn full(&self, number: u64) -> Result<Arc<Entries>, Error> {
        if let Some((_, entries)) = self.state().full.as_ref().filter(|(last, _)| *last == number) {
            return Ok(Arc::clone(entries));
        }
        let text = self.host().read(self.file(number)).await?.unwrap_or_default();
        let mut entries = Entries::new();
        apply(&mut entries, &text).filter(|length| *length > 0).ok_or_else(|| damaged(&self.file(number)))?;
        let entries = Arc::new(entries);
        self.state().full = Some((number, Arc::clone(&entries)));
        Ok(entries)
    }

    /// Shows `visit` the current log, and then the full ones that may have a name in `done/`, newest first, until it
    /// returns `true`.
    async fn search(&self, name: &str, visit: &mut (dyn FnMut(&Entries) -> bool + Send)) -> Result<(), Error> {
        let current = {
            let state = self.state();
            if visit(&state.entries) || state.number == 0 || state.lacks_named_rows && name == NAMED_ROWS {
                return Ok(());
            }
            state.number
        };
        let numbers = index::find(self.host(), &self.logs(), name).await?;
        if numbers.is_empty() && name == NAMED_ROWS {
            let mut state = self.state();
            state.lacks_named_rows = state.number == current;
        }
        for number in numbers {
            // A writer that was killed may have added the current log to the index.
            if number < current && visit(&*self.full(number).await?) {
                break;
            }
        }
        Ok(())
    }

    /// Returns the text of an entry in `done/`, as of the last look at the log.
    pub(super) async fn read(&self, name: &str) -> Result<Option<String>, Error> {
        let path = format!("{DONE}{name}");
        let mut found = None;
        self.search(name, &mut |entries| {
            found = entries.get(&path).and_then(Value::as_str).map(str::to_owned);
            found.is_some()
        })
        .await?;
        if found.is_some() { Ok(found) } else { self.host().read(self.directory.join(path)).await }
    }

    /// Returns the entries of a directory in `done/`.
    pub(super) async fn list(&self, name: &str) -> Result<Entries, Error> {
        let prefix = format!("{DONE}{name}/");
        let mut listed = Entries::new();
        self.search(name, &mut |entries| {
            below(entries, &prefix).for_each(|(name, text)| _ = listed.entry(name).or_insert(text.into()));
            false
        })
        .await?;
        let directory = self.directory.join(DONE).join(name);
        // Hidden files are left by a kill during an atomic write.
        for name in self.host().list(directory.clone()).await?.into_iter().filter(|name| !name.starts_with('.')) {
            if let Some(text) = self.host().read(directory.join(&name)).await? {
                listed.entry(name).or_insert(text.into());
            }
        }
        Ok(listed)
    }

    /// Visits the entries in `done/` whose first name `is_wanted`, oldest first. One that was changed comes several times.
    pub(super) async fn visit(
        &self,
        is_wanted: &(dyn Fn(&str) -> bool + Sync),
        visit: &mut (dyn FnMut(&str, &str) -> Result<(), Error> + Send),
    ) -> Result<(), Error> {
        let host = self.host();
        let done = self.directory.join(DONE);
        let mut names = Vec::new();
        for name in host.list(done.clone()).await?.into_iter().filter(|name| !name.starts_with('.') && is_wanted(name))
        {
            if super::ids::is_directory(&name) {
                let inside = host.list(done.join(&name)).await?;
                names.extend(inside.iter().filter(|file| !file.starts_with('.')).map(|file| format!("{name}/{file}")));
            } else {
                names.push(name);
            }
        }
        for names in names.chunks(super::ids::READS_AT_ONCE) {
            // The reads begin at once. A wait for the storage thread takes longer than a read.
            let reads = Vec::from_iter(names.iter().map(|name| (name, host.read(done.join(name)))));
            for (name, read) in reads {
                read.await?.map_or(Ok(()), |text| visit(name, &text))?;
            }
        }
        let (current, newest) = {
            let state = self.state();
            (state.number, Arc::new(state.entries.clone()))
        };
        for number in 0..=current {
            let entries = if number < current { self.full(number).await? } else { Arc::clone(&newest) };
            for (name, text) in below(&entries, DONE) {
                if name.split('/').next().is_some_and(is_wanted) {
                    visit(name, text)?;
                }
            }
        }
        Ok(())
    }
}
