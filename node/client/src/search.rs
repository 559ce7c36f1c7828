//! The search for the addresses that a wallet has in use.
//!
//! A restored wallet does not know how many addresses it has handed out. So it searches all of them, and afterwards
//! looks only [`GAP`] beyond the last used one, like the gap limit of BIP 44. But an address that was emptied leaves its
//! trace only in old blocks, and its customer will pay it again. So the gap limit applies only once a node with all
//! blocks has answered. Until then, balances and watchers cover every address, which the [cache](crate::funded) makes
//! cheap.

use crate::address::OwnerSet;
use crate::balance::{ADDRESSES_MAX, GAP, Survey};
use crate::funded::Recheck;
use crate::host::{Host, lock};
use crate::rpc::View;
use crate::safeguard::{Safeguard, is_removed};
use crate::{Chain, Error};
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner};

/// Start of a line of the [`Counter`] that holds the extent of a complete search. Versions up to 0.5.0 skip it.
const SEARCHED: &str = "searched ";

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
        mut derive: impl FnMut(usize) -> Vec<Owner>,
    ) -> Result<(Vec<Owner>, Survey), Error> {
        let noted = counter.read(self.host()).await?;
        let searched = counter.searched(self.host()).await?;
        let mut used = listed.max(noted.unwrap_or_default());
        let mut wanted = if is_removed(Safeguard::FullSearch) { used + GAP } else { extent.max(used + GAP) };
        loop {
            let mut owners = derive(wanted.min(ADDRESSES_MAX));
            let may_complete =
                counter.0.is_some() && searched < extent.min(owners.len()) && !self.predates_chain(&owners);
            let is_archive = |view: &View| view.info.first_block.0 <= 1 && self.ensure_recent(view).is_ok();
            let mut archive = None;
            if may_complete && is_archive(&self.client().prefer(self.client().view().await?, &is_archive).await) {
                // The cache does not know emptied addresses, and the next node may not either.
                archive = Some(Box::new(self.patient()));
                recheck = Recheck::All;
            }
            let survey = archive.as_deref().unwrap_or(self).survey_wallet(counter.cache(), &owners, recheck).await?;
            used = used.max(survey.used);
            if owners.len() >= wanted && owners.len() < (used + GAP).min(ADDRESSES_MAX) {
                wanted = 2 * used + GAP;
                continue;
            }
            // A first search that finds nothing is repeated, since the node may have been wrong.
            if (noted.is_some() || survey.used > 0) && self.ensure_recent(&survey.view).is_ok() {
                // The notes only save time, and the directory may be read-only.
                let is_noted = noted >= Some(used) || counter.raise(self.host(), |_| used).await.is_ok();
                let saw_all = recheck == Recheck::All && survey.shows_emptied || is_removed(Safeguard::SearchBlocks);
                if is_noted && may_complete && saw_all {
                    let _ = counter.note_searched(self.host(), owners.len()).await;
                }
            }
            owners.truncate(used);
            return Ok((owners, survey));
        }
    }

    /// Returns whether a wallet has money in the genesis. After a relaunch, no node has the blocks that led there.
    fn predates_chain(&self, owners: &[Owner]) -> bool {
        let own = OwnerSet::of(owners);
        self.network().kind != NetworkKind::Devnet
            && self.genesis().outputs.iter().any(|output| own.contains(output.lock.owner()))
    }
}

/// The file that counts the addresses which a wallet has handed out or found in use. Without it,
/// the wallet may be a restored one.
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

    /// Returns the numbers of the lines that begin with `label`, oldest first.
    async fn lines(&self, host: &dyn Host, label: &str) -> Result<Vec<usize>, Error> {
        let Some(file) = self.0.clone() else { return Ok(Vec::new()) };
        let text = host.read(file).await?.unwrap_or_default();
        let counts = text.lines().filter_map(|line| line.trim().strip_prefix(label)?.strip_suffix(';')?.parse().ok());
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
        Ok(self.lines(host, SEARCHED).await?.into_iter().max().unwrap_or_default())
    }

    pub(crate) async fn note_searched(&self, host: &dyn Host, count: usize) -> Result<(), Error> {
        let Some(file) = self.0.clone() else { return Ok(()) };
        lock(host, file).await?.append(format!("\n{SEARCHED}{count};")).await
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
}
