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

use crate::address::OwnerSet;
use crate::balance::{ADDRESSES_MAX, GAP, Survey};
use crate::funded::Recheck;
use crate::host::{Host, lock};
use crate::rpc::View;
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
        let noted = counter.read(self.host()).await?;
        let searched = counter.searched(self.host()).await?;
        let mut used = listed.max(noted.unwrap_or_default());
        let mut wanted = if is_removed(Safeguard::FullSearch) { used + GAP } else { extent.max(used + GAP) };
        loop {
            let mut owners = derive(wanted.min(ADDRESSES_MAX))?;
            let covered = extent.min(owners.len());
            let known_from = counter.searched_from(self.host(), covered).await?;
            // A search within the gap limit adds nothing to the record.
            let may_learn = counter.0.is_some() && (searched < covered || extent >= ADDRESSES_MAX);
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
                let is_noted = noted >= Some(used) || counter.raise(self.host(), |_| used).await.is_ok();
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

    /// Returns the file beside it that caches the wallet's [funded addresses](crate::funded).
    pub(crate) fn cache(&self) -> Option<PathBuf> {
        self.0.as_ref().map(|file| file.with_extension("funded"))
    }

    async fn text(&self, host: &dyn Host) -> Result<String, Error> {
        let Some(file) = self.0.clone() else { return Ok(String::new()) };
        Ok(host.read(file).await?.unwrap_or_default())
    }

    async fn append(&self, host: &dyn Host, text: String) -> Result<(), Error> {
        let Some(file) = self.0.clone() else { return Ok(()) };
        lock(host, file).await?.append(text).await
    }

    /// Returns the numbers of the lines that begin with `label`, oldest first.
    async fn lines(&self, host: &dyn Host, label: &str) -> Result<Vec<usize>, Error> {
        let text = self.text(host).await?;
        let counts = text.lines().filter_map(|line| content(line, label)?.parse().ok());
        Ok(counts.map(|count: usize| count.min(ADDRESSES_MAX)).collect())
    }

    pub(crate) async fn read(&self, host: &dyn Host) -> Result<Option<usize>, Error> {
        Ok(self.lines(host, "").await?.into_iter().max())
    }

    /// Returns the count with which the file began.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn first(&self, host: &dyn Host) -> Result<Option<usize>, Error> {
        Ok(self.lines(host, "").await?.first().copied())
    }

    /// Returns the number of first addresses among which none was used beyond the count.
    pub(crate) async fn searched(&self, host: &dyn Host) -> Result<usize, Error> {
        Ok(self.undoubted(host, SEARCHED).await?.unwrap_or_default())
    }

    /// Returns the highest number in the lines that begin with `label`, and follow the last [doubt](Self::doubt).
    async fn undoubted(&self, host: &dyn Host, label: &str) -> Result<Option<usize>, Error> {
        let text = self.text(host).await?;
        let doubt = format!("{ADDRESSES_MAX} {NEVER}");
        let lines = text.lines().rev().take_while(|line| content(line, SEEN) != Some(&doubt));
        Ok(lines
            .filter_map(|line| content(line, label)?.parse().ok())
            .map(|count: usize| count.min(ADDRESSES_MAX))
            .max())
    }

    /// Fails unless the count includes every used address of a wallet with this `capacity`.
    pub(crate) async fn ensure_counted(&self, host: &dyn Host, capacity: usize) -> Result<(), Error> {
        let is_known =
            self.searched_from(host, capacity).await? == BIRTH || self.undoubted(host, STATED).await?.is_some();
        if is_known { Ok(()) } else { Err(Error::UnknownAddresses) }
    }

    /// Records the user's word that at most `count` addresses were handed out. Searches do not rely on it.
    pub(crate) async fn state(&self, host: &dyn Host, count: usize) -> Result<(), Error> {
        self.append(host, format!("\n{count};\n{STATED}{count};")).await
    }

    /// Returns the first block of the latest search that covered the first `addresses`.
    pub(crate) async fn searched_from(&self, host: &dyn Host, addresses: usize) -> Result<u64, Error> {
        let search = |line: &str| {
            let whole = content(line, SEARCHED).map(|count| (count, "0"));
            let (count, first) = whole.or_else(|| content(line, SEEN)?.split_once(' '))?;
            if count.parse::<usize>().ok()? < addresses { None } else { first.parse().ok() }
        };
        Ok(self.text(host).await?.lines().rev().find_map(search).unwrap_or(NEVER))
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
        if self.searched(host).await? == ADDRESSES_MAX {
            return Ok(());
        }
        // `NEVER` would be read as a doubt.
        let first = self.searched_from(host, ADDRESSES_MAX).await?.min(NEVER - 1);
        self.append(host, format!("\n{SEARCHED}{ADDRESSES_MAX};\n{SEEN}{ADDRESSES_MAX} {first};")).await
    }

    /// Returns the number of addresses at which money may arrive, for a wallet that has `listed` some of its `capacity`.
    pub(crate) async fn extent(&self, host: &dyn Host, listed: usize, capacity: usize) -> Result<usize, Error> {
        // Read before the count, which a search raises before it notes its end.
        if self.searched(host).await? < capacity {
            return Ok(capacity);
        }
        Ok(listed.max(self.read(host).await?.unwrap_or_default()) + GAP)
    }

    /// Raises the count to what `next` makes of the present one, and returns that.
    pub(crate) async fn raise(&self, host: &dyn Host, next: impl FnOnce(usize) -> usize) -> Result<usize, Error> {
        let Some(file) = self.0.clone() else { return Ok(next(0)) };
        let claim = lock(host, file).await?;
        let count = next(self.read(host).await?.unwrap_or_default());
        claim.append(format!("\n{count};")).await?;
        Ok(count)
    }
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
        counter.raise(host, |_| 126).await.unwrap();
        let file = counter.0.as_ref().unwrap();
        let text = std::fs::read_to_string(file).unwrap();
        assert_eq!((text.as_str(), counter.read(host).await.unwrap()), ("\n126;", Some(126)));
        for length in (0..text.len()).rev() {
            std::fs::write(file, &text[..length]).unwrap();
            assert_eq!(counter.read(host).await.unwrap(), None);
        }
    }

    #[tokio::test]
    async fn the_latest_search_tells_the_blocks_and_a_doubt_lifts_the_gap_limit() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        let known = async || {
            let first = counter.searched_from(host, ADDRESSES_MAX).await.unwrap();
            (first, counter.extent(host, 1, ADDRESSES_MAX).await.unwrap())
        };
        counter.note_search(host, 300, BIRTH).await.unwrap();
        assert_eq!(known().await, (NEVER, ADDRESSES_MAX));
        counter.note_search(host, ADDRESSES_MAX, 70).await.unwrap();
        assert_eq!(known().await, (70, ADDRESSES_MAX));
        counter.note_search(host, ADDRESSES_MAX, BIRTH).await.unwrap();
        assert_eq!(known().await, (BIRTH, 1 + GAP));
        counter.doubt(host).await;
        assert_eq!((known().await, counter.read(host).await.unwrap()), ((NEVER, ADDRESSES_MAX), None));
        counter.note_search(host, ADDRESSES_MAX, 70).await.unwrap();
        assert_eq!(known().await, (70, ADDRESSES_MAX));
    }

    #[tokio::test]
    async fn a_stated_count_holds_until_the_next_doubt_and_narrows_no_search() {
        let (state, host) = (tempfile::tempdir().unwrap(), &System::without_nodes());
        let counter = Counter::new(Some(state.path()), Owner([1; 20]));
        std::fs::copy("tests/data/stated.used", counter.0.as_ref().unwrap()).unwrap();
        counter.ensure_counted(host, ADDRESSES_MAX).await.unwrap();
        let extent = counter.extent(host, 1, ADDRESSES_MAX).await.unwrap();
        assert_eq!((counter.read(host).await.unwrap(), extent), (Some(8), ADDRESSES_MAX));
        counter.doubt(host).await;
        assert!(matches!(counter.ensure_counted(host, ADDRESSES_MAX).await, Err(Error::UnknownAddresses)));
    }
}
