//! The search for the addresses that a wallet has in use.
//!
//! A restored wallet does not know how many addresses it has handed out. So it searches all of them, and afterwards
//! looks only [`GAP`] beyond the last used one, like the gap limit of BIP 44. But an address that was emptied leaves its
//! trace only in old blocks. Its customer will pay it again, and it may have paid an id that must not be paid twice.
//!
//! So the [`Counter`] records which addresses were searched from which block on, and all decisions read that record:
//!
//! | question | answer |
//! |---|---|
//! | How many addresses do balances and watchers cover? | All, until a search has reached the wallet's birth since the last [doubt](Counter::doubt). |
//! | Must an id's payment, or a search of all addresses, ask about each anew? | If the node has older blocks than the last search saw. |
//! | May the wallet hand out a new address? | If the last search has reached its birth, or the user has stated the count since the last doubt. |

use crate::chain::balance_cache::Recheck;
use crate::host::{Host, lock};
use crate::keys::{ADDRESSES_MAX, GAP, OwnerSet};
use crate::rpc::{Survey, View};
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error};
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner};

/// Start of a line of the [`Counter`] with a number of addresses that were searched back to the wallet's birth. Versions
/// up to 0.5.0 skip it.
const SEARCHED: &str = "searched ";
/// Start of a line with a number of addresses and the first block of their search. Versions up to 0.6.0 skip it.
const SEEN: &str = "seen ";
/// Start of a line with the user's own count of the addresses that were handed out. Versions up to 0.7.0 skip it.
const STATED: &str = "stated ";
/// Start of a line with the date at which the phrase was made, in milliseconds. Versions up to 0.7.0 skip it.
const BORN: &str = "born ";
/// The first block of a search that has missed nothing. Block 1 is later for a wallet that a relaunch has carried over.
pub(crate) const BIRTH: u64 = 0;
/// The first block of a search that has not taken place.
const NEVER: u64 = u64::MAX;

/// Returns the first block of which a node shows all addresses. It may hold the block of its snapshot without an index.
pub(crate) const fn shown_from(first_block: u64) -> u64 {
    if first_block <= 1 { 1 } else { first_block.saturating_add(1) }
}

impl Chain {
    /// Returns the addresses that a wallet has in use, and their money.
    ///
    /// `derive` returns the wallet's first addresses, as many of the wanted number as it can. The
    /// search covers `extent` of them, and at least [`GAP`] beyond the last used one.
    pub(crate) async fn search(
        &self,
        counter: &Counter,
        listed: usize,
        extent: usize,
        mut recheck: Recheck,
        mut derive: impl FnMut(usize) -> Result<Vec<Owner>, Error>,
    ) -> Result<(Vec<Owner>, Survey), Error> {
        let notes = counter.notes(self.host()).await?;
        let noted = notes.count();
        let mut used = listed.max(noted.unwrap_or_default());
        let mut wanted = if is_removed(Safeguard::FullSearch) { used + GAP } else { extent.max(used + GAP) };
        loop {
            let mut owners = derive(wanted.min(ADDRESSES_MAX))?;
            let covered = extent.min(owners.len());
            let known_from = notes.searched_from(covered);
            // A search within the gap limit adds nothing to the record.
            let may_learn = counter.0.is_some() && (notes.searched() < covered || extent >= ADDRESSES_MAX);
            // A wallet without a sign of use gets no record. It needs the cache then, unless an archive can settle it.
            let doubted_below = if noted.is_some() { known_from } else { known_from.min(2) };
            let mut thorough = None;
            if may_learn && self.can_show_more(doubted_below).await? {
                // The cache does not know emptied addresses, and the next node may not either.
                thorough = Some(Box::new(self.patient()));
                recheck = Recheck::All;
            }
            let survey = thorough.as_deref().unwrap_or(self).survey_wallet(counter.cache(), &owners, recheck).await?;
            used = used.max(survey.used);
            if owners.len() >= wanted && owners.len() < (used + GAP).min(ADDRESSES_MAX) {
                wanted = 2 * used + GAP;
                continue;
            }
            // A first search that finds nothing is repeated, since the node may have been wrong.
            if (noted.is_some() || survey.used > 0) && self.ensure_recent(&survey.view).is_ok() {
                // The notes only save time, and the directory may be read-only.
                let is_noted = noted >= Some(used) || counter.raise(self.host(), used, 0).await.is_ok();
                let first = survey.known_from.map(|first| first.max(shown_from(survey.view.info.first_block.0)));
                let first = match first {
                    _ if is_removed(Safeguard::SearchBlocks) => BIRTH,
                    Some(1) if !self.predates_chain(&owners) => BIRTH,
                    first => first.unwrap_or(NEVER),
                };
                if is_noted && may_learn && first < known_from {
                    let _ = counter.note_search(self.host(), owners.len(), first).await;
                }
            }
            owners.truncate(used);
            return Ok((owners, survey));
        }
    }

    /// Returns whether a node has blocks below `known_from`, and turns to an archive if there is one.
    pub(crate) async fn can_show_more(&self, known_from: u64) -> Result<bool, Error> {
        if known_from <= 1 {
            return Ok(false);
        }
        let shows_from = |view: &View| self.ensure_recent(view).map_or(NEVER, |()| shown_from(view.info.first_block.0));
        let view = self.client().prefer(self.client().view().await?, &|view| shows_from(view) == 1).await;
        Ok(shows_from(&view) < known_from)
    }

    /// Returns whether a wallet has money in the genesis. After a relaunch, no node has the blocks that led there.
    fn predates_chain(&self, owners: &[Owner]) -> bool {
        let own = OwnerSet::of(owners);
        self.network().kind != NetworkKind::Devnet
            && self.genesis().outputs.iter().any(|output| own.contains(output.lock.owner()))
    }
}

/// The file that counts the addresses which a wallet has handed out or found in use, and records its searches.
///
/// Counts are appended as lines that end with `;`, so that a torn one is not read as a smaller one.
#[derive(Clone, Debug)]
pub(crate) struct Counter(Option<PathBuf>);

impl Counter {
    /// Returns the counter of the wallet with this first address.
    pub(crate) fn new(state: Option<&Path>, home: Owner) -> Self {
        Self(state.map(|state| state.join(format!("{home}.used"))))
    }

    /// Returns the file beside it that caches the wallet's [funded addresses](crate::chain::balance_cache).
    pub(crate) fn cache(&self) -> Option<PathBuf> {
        self.0.as_ref().map(|file| file.with_extension("funded"))
    }

    /// Reads the file.
    pub(crate) async fn notes(&self, host: &dyn Host) -> Result<Notes, Error> {
        let Some(file) = self.0.clone() else { return Ok(Notes(String::new())) };
        Ok(Notes(host.read(file).await?.unwrap_or_default()))
    }

    async fn append(&self, host: &dyn Host, text: String) -> Result<(), Error> {
        let Some(file) = self.0.clone() else { return Ok(()) };
        lock(host, file).await?.append(text).await
    }

    /// Records that the phrase is new, and so has neither used addresses nor earlier payments.
    pub(crate) async fn note_birth(&self, host: &dyn Host) -> Result<(), Error> {
        self.append(host, format!("\n1;\n{SEARCHED}{ADDRESSES_MAX};\n{BORN}{};", host.now_ms())).await
    }

    /// Records the user's word that at most `count` addresses were handed out. Searches do not rely on it.
    pub(crate) async fn state(&self, host: &dyn Host, count: usize) -> Result<(), Error> {
        self.append(host, format!("\n{count};\n{STATED}{count};")).await
    }

    /// Records that the first `count` addresses were searched from the block `first` on.
    pub(crate) async fn note_search(&self, host: &dyn Host, count: usize, first: u64) -> Result<(), Error> {
        let line = if first == BIRTH { format!("\n{SEARCHED}{count};") } else { format!("\n{SEEN}{count} {first};") };
        self.append(host, line).await
    }

    /// Records that earlier searches are in doubt, since the user asks for a new one. The state directory may be from a
    /// backup, and then lacks the addresses that were used since.
    pub(crate) async fn doubt(&self, host: &dyn Host) {
        // A read-only directory pays no ids, and must not keep the search from running.
        let _ = self.note_search(host, ADDRESSES_MAX, NEVER).await;
    }

    /// Applies the gap limit from now on, without taking any address for searched.
    #[cfg(target_family = "wasm")]
    pub(crate) async fn limit(&self, host: &dyn Host) -> Result<(), Error> {
        let notes = self.notes(host).await?;
        if notes.searched() == ADDRESSES_MAX {
            return Ok(());
        }
        // `NEVER` would be read as a doubt.
        let first = notes.searched_from(ADDRESSES_MAX).min(NEVER - 1);
        self.append(host, format!("\n{SEARCHED}{ADDRESSES_MAX};\n{SEEN}{ADDRESSES_MAX} {first};")).await
    }

    /// Raises the count to at least `used`, adds `new` to it, and returns the result.
    pub(crate) async fn raise(&self, host: &dyn Host, used: usize, new: usize) -> Result<usize, Error> {
        let Some(file) = self.0.clone() else { return Ok(used + new) };
        let claim = lock(host, file).await?;
        let count = self.notes(host).await?.count().unwrap_or_default().max(used) + new;
        claim.append(format!("\n{count};")).await?;
        Ok(count)
    }
}

/// The content of a [`Counter`] at one moment.
pub(crate) struct Notes(String);

impl Notes {
    /// Returns the number of addresses that were handed out or found in use.
    pub(crate) fn count(&self) -> Option<usize> {
        highest(&self.0, "")
    }

    /// Returns the lines after the last [doubt](Counter::doubt).
    fn undoubted(&self) -> &str {
        self.0.split(&format!("{SEEN}{ADDRESSES_MAX} {NEVER};")).last().unwrap_or_default()
    }

    /// Returns the number of first addresses among which none was used beyond the count.
    pub(crate) fn searched(&self) -> usize {
        highest(self.undoubted(), SEARCHED).unwrap_or_default()
    }

    /// Returns the first block of the latest search that covered the first `addresses`.
    pub(crate) fn searched_from(&self, addresses: usize) -> u64 {
        let search = |line: &str| {
            let whole = content(line, SEARCHED).map(|count| (count, "0"));
            let (count, first) = whole.or_else(|| content(line, SEEN)?.split_once(' '))?;
            if count.parse::<usize>().ok()? < addresses { None } else { first.parse().ok() }
        };
        self.0.lines().rev().find_map(search).unwrap_or(NEVER)
    }

    /// Returns the number of addresses at which money may arrive, for a wallet that has `listed` some of its `capacity`.
    pub(crate) fn extent(&self, listed: usize, capacity: usize) -> usize {
        if self.searched() < capacity { capacity } else { listed.max(self.count().unwrap_or_default()) + GAP }
    }

    /// Fails unless the count includes every used address of a wallet with this `capacity`.
    pub(crate) fn ensure_counted(&self, capacity: usize) -> Result<(), Error> {
        let is_known = self.searched_from(capacity) == BIRTH || highest(self.undoubted(), STATED).is_some();
        if is_known { Ok(()) } else { Err(Error::UnknownAddresses) }
    }

    /// Returns the date of [`Counter::note_birth`].
    pub(crate) fn born_ms(&self) -> Option<u64> {
        self.0.lines().find_map(|line| content(line, BORN)?.parse().ok())
    }

    /// Returns whether the file began with one address, and has only counts.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn has_only_counted(&self) -> bool {
        !self.0.contains(char::is_alphabetic) && self.0.lines().find_map(|line| content(line, "")) == Some("1")
    }
}

/// Returns the highest number of addresses in the lines that begin with `label`.
fn highest(text: &str, label: &str) -> Option<usize> {
    let counts = text.lines().filter_map(|line| content(line, label)?.parse().ok());
    counts.max().map(|count: usize| count.min(ADDRESSES_MAX))
}

/// Returns the content of a complete line of the [`Counter`] that begins with `label`.
fn content<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    line.trim().strip_prefix(label)?.strip_suffix(';')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::System;

    /// Regression test: the beginning of 126 was read as 12, and a restored wallet missed its money.
    #[tokio::test]
    async fn a_torn_count_is_no_count() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        counter.raise(host, 126, 0).await.unwrap();
        let file = counter.0.as_ref().unwrap();
        let text = std::fs::read_to_string(file).unwrap();
        assert_eq!((text.as_str(), counter.notes(host).await.unwrap().count()), ("\n126;", Some(126)));
        for length in (0..text.len()).rev() {
            std::fs::write(file, &text[..length]).unwrap();
            assert_eq!(counter.notes(host).await.unwrap().count(), None);
        }
    }

    #[tokio::test]
    async fn the_latest_search_tells_the_blocks_and_a_doubt_lifts_the_gap_limit() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        let known = async || {
            let first = counter.notes(host).await.unwrap().searched_from(ADDRESSES_MAX);
            (first, counter.notes(host).await.unwrap().extent(1, ADDRESSES_MAX))
        };
        counter.note_search(host, 300, BIRTH).await.unwrap();
        assert_eq!(known().await, (NEVER, ADDRESSES_MAX));
        counter.note_search(host, ADDRESSES_MAX, 70).await.unwrap();
        assert_eq!(known().await, (70, ADDRESSES_MAX));
        counter.note_search(host, ADDRESSES_MAX, BIRTH).await.unwrap();
        assert_eq!(known().await, (BIRTH, 1 + GAP));
        counter.doubt(host).await;
        assert_eq!((known().await, counter.notes(host).await.unwrap().count()), ((NEVER, ADDRESSES_MAX), None));
        counter.note_search(host, ADDRESSES_MAX, 70).await.unwrap();
        assert_eq!(known().await, (70, ADDRESSES_MAX));
    }

    #[tokio::test]
    async fn a_stated_count_holds_until_the_next_doubt_and_narrows_no_search() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        std::fs::copy("tests/data/stated.used", counter.0.as_ref().unwrap()).unwrap();
        counter.notes(host).await.unwrap().ensure_counted(ADDRESSES_MAX).unwrap();
        assert_eq!(counter.notes(host).await.unwrap().born_ms(), Some(1_799_179_200_000));
        let extent = counter.notes(host).await.unwrap().extent(1, ADDRESSES_MAX);
        assert_eq!((counter.notes(host).await.unwrap().count(), extent), (Some(8), ADDRESSES_MAX));
        counter.doubt(host).await;
        assert!(matches!(
            counter.notes(host).await.unwrap().ensure_counted(ADDRESSES_MAX),
            Err(Error::UnknownAddresses)
        ));
    }
}
