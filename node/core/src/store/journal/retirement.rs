//! Ends a vote history for a relaunch, and replaces it with one for the new network.

use super::history::{HistoryAt, HistoryHead, Voted};
use super::history_files::{create_file, open_file};
use super::{JournalHead, StoredJournal};
use crate::platform::{link_target, with_suffix};
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use timecoin_protocol::engine::{Cause, Record};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::validator::{Epoch, Height};

/// Last votes of a history that a relaunch has retired. They tell it from one that moved to another
/// machine, and no import is ever newer (D-19).
const RELAUNCHED: Voted = Voted { epoch: Epoch(u64::MAX), height: Height(u64::MAX) };

impl HistoryHead {
    /// Returns whether a relaunch has retired the history.
    pub fn is_relaunched(&self) -> bool {
        self.is_retired && self.voted == Some(RELAUNCHED)
    }
}

/// The vote history of a stopped validator, locked until this is dropped.
#[derive(Debug)]
pub struct OldHistory {
    /// The configured place, which a rescued history has left.
    at: HistoryAt,
    journal: StoredJournal,
    head: HistoryHead,
    tip: Height,
}

impl OldHistory {
    /// Opens a history of `network`. A missing one is created as incomplete (D-16). One that moved
    /// to another machine is refused, since the key may have signed more there.
    pub fn open(configured: &HistoryAt, network: GenesisHash) -> Result<Self, StoreError> {
        let at = &configured.current();
        if !at.path.exists() {
            create_file(&at.path, at.key, Some(Cause::Missing))?;
        }
        let journal = open_file(&at.path)?;
        let found = journal.head.as_ref().and_then(JournalHead::history).cloned();
        let mut head = found.unwrap_or_else(|| HistoryHead::new(at.key, Some(Cause::Missing)));
        if head.key != at.key {
            return Err(StoreError::OtherKey { path: at.path.clone(), found: head.key, expected: at.key });
        }
        if head.is_retired && !head.is_relaunched() {
            return Err(StoreError::Retired { path: at.path.clone() });
        }
        if let Some(found) = head.genesis.replace(network).filter(|found| *found != network) {
            return Err(StoreError::OtherGenesis { file: StoreFile::History, found, expected: network });
        }
        let tip = journal.head.as_ref().map_or(Height(0), |head| head.tip);
        Ok(Self { at: configured.clone(), journal, head, tip })
    }

    /// Returns the height of the last block that the validator is known to have had.
    pub fn tip(&self) -> Height {
        if self.head.is_retired {
            return self.tip;
        }
        let voted = self.head.voted.unwrap_or_default();
        self.tip.max(Height(voted.height.0.saturating_sub(1)))
    }

    /// Returns the records, in the order in which they were written.
    pub fn records(&self) -> impl Iterator<Item = &Record> + Clone {
        self.journal.records()
    }

    /// Returns whether an earlier export has ended the history.
    pub const fn is_retired(&self) -> bool {
        self.head.is_retired
    }

    /// Notes that the history is an old copy (D-16). That lasts, once it is retired.
    pub fn mark_stale(&mut self) {
        self.head.doubt.get_or_insert(Cause::OlderThanBlocks);
    }

    /// Returns the reason why the history may lack votes of its key, if there is one.
    pub fn doubt(&self) -> Option<Cause> {
        self.head.doubt.or(self.journal.suspension().map(|suspension| suspension.cause))
    }

    /// Ends the history for good, so that the key never signs on its network again. The records stay.
    pub fn retire(&mut self) -> Result<(), StoreError> {
        if self.head.is_retired {
            return Ok(());
        }
        self.head = HistoryHead { is_retired: true, voted: Some(RELAUNCHED), ..self.head.clone() };
        self.journal.update(self.head.clone())
    }

    /// Atomically replaces the history with a complete one for the `new` network. The key has
    /// signed nothing there, since this history has kept it on the old one.
    pub fn renew(self, new: GenesisHash) -> Result<(), StoreError> {
        let Self { at, journal, .. } = self;
        let failed = |source| StoreError::Io { what: "replace the vote history", path: at.path.clone(), source };
        let path = link_target(&at.path);
        let part = with_suffix(&path, ".part");
        if part.exists() {
            std::fs::remove_file(&part).map_err(failed)?;
        }
        create_file(&part, at.key, None)?;
        // Bind the new vote history to the new network before renaming it into place. An unbound one is accepted on any
        // network, so after a crash the validator could sign on the old one again, unaware of its votes there.
        open_file(&part)?.update(HistoryHead { genesis: Some(new), ..HistoryHead::new(at.key, None) })?;
        drop(journal); // Windows cannot replace an open file
        let old = link_target(&at.current().path);
        rename_durably(&part, &path).map_err(failed)?;
        if old == path { Ok(()) } else { std::fs::remove_file(old).map_err(failed) }
    }
}
