//! Proves that a header is on the chain, by following the validators to it (`SPEC.md` T-5, T-6).
//!
//! The ways are tried in the order of their cost:
//!
//! 1. A quorum of the trusted set has signed the header or its parent. That needs no call.
//! 2. The node names the headers between, in pieces. If it names none, the wallet bisects instead.
//! 3. On a testnet, whose sets never expire, the path from genesis leads over blocks that the node has pruned.
//! 4. Parent hashes lead down to an old header, block by block.
//!
//! The node only suggests headers. Each one is checked against the set before it.

use super::Chain;
use crate::host::Stopwatch;
use crate::locks::locked;
use crate::rpc::CommittedHeader;
use crate::{Error, RpcFailure};
use std::time::Duration;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::Header;
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustError, TrustedSet};
use timecoin_protocol::validator::{Epoch, Height};

/// Number of headers that one call asks for.
const HEADERS_PER_CALL: u64 = 1_000;
/// Number of pieces after which the wallet bisects, since a liar could lead it through every block. They hold twice
/// the longest path that a snapshot can have (D-20).
const PIECES_MAX: u32 = 256;
/// Maximum number of passed sets in memory.
const PASSED_MAX: usize = 256;
/// Interval between reports of a bisection's progress.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Returns whether a header that failed may pass after one between.
const fn is_too_far(error: TrustError) -> bool {
    matches!(error, TrustError::ClosesLaterEpoch | TrustError::TooFewTrusted { .. })
}

const fn is_refused(result: &Result<(), Error>) -> bool {
    matches!(result, Err(Error::Rpc(RpcFailure::Refused(_))))
}

impl Chain {
    pub(super) fn latest(&self) -> Option<SignedHeader> {
        locked(&self.latest).clone()
    }

    pub(crate) fn trusted(&self) -> TrustedSet {
        self.latest().map_or_else(|| self.first.clone(), |latest| latest.names())
    }

    /// Returns the newest set below a height that this connection has passed.
    fn passed_below(&self, height: Height) -> TrustedSet {
        let passed = locked(&self.passed);
        passed.iter().filter(|set| set.height < height).max_by_key(|set| set.height).unwrap_or(&self.first).clone()
    }

    /// Returns whether a set's signatures prove nothing any more, since its bonds may be released (T-1).
    fn has_expired(&self, set: &TrustedSet) -> bool {
        self.network.kind == NetworkKind::Mainnet && !set.is_trusted(&self.genesis.params, self.now_ms())
    }

    pub(super) fn follow(&self, trusted: &TrustedSet, signed: &SignedHeader) -> Result<TrustedSet, TrustError> {
        let contradicts =
            |known: &Checkpoint| known.height == signed.header.height && known.hash != signed.header.hash();
        if self.trust.checkpoints.iter().any(contradicts) {
            return Err(TrustError::OtherBlock);
        }
        // Without a time a quorum of the set must have signed. Callers check the set's age.
        trusted.follow(signed, &self.network.genesis_hash, &self.genesis.params, None)
    }

    /// Returns whether a header is the latest known one, or a quorum of the trusted set signed it.
    fn vouches_for(&self, signed: &SignedHeader) -> bool {
        if self.latest().is_some_and(|latest| latest.header == signed.header) {
            return true;
        }
        // The argument for T-5 holds for older headers too: a validator that is still bonded and
        // honest signed the block, so it names its true validators, and their quorum decided it.
        let mut trusted = TrustedSet { height: Height(0), time_ms: 0, ..self.trusted() };
        if signed.header.epoch < trusted.epoch {
            if signed.header.epoch == Epoch(0) && trusted.validators != self.first.validators {
                return false;
            }
            trusted.epoch = Epoch(0);
        }
        self.ensure_current().is_ok() && self.follow(&trusted, signed).is_ok()
    }

    /// Returns whether the trusted set vouches for the last header of a path, or for the one that leads to it.
    pub(super) fn vouches_for_end(&self, path: &[SignedHeader]) -> bool {
        match path {
            [.., last] if self.vouches_for(last) => true,
            [.., parent, last] if self.vouches_for(parent) => {
                parent.checked_names().is_ok_and(|set| !self.has_expired(&set) && self.follow(&set, last).is_ok())
            }
            _ => false,
        }
    }

    /// Proves that a header is on the chain, fetching the headers between it and a trusted set.
    pub(super) async fn confirm(&self, wanted: &SignedHeader) -> Result<(), Error> {
        if self.vouches_for(wanted) {
            return Ok(());
        }
        let is_mainnet = self.network.kind == NetworkKind::Mainnet;
        let latest = self.latest();
        let descendant = latest.as_ref().filter(|latest| latest.header.height >= wanted.header.height);
        let start = match descendant {
            Some(latest) if is_mainnet => return self.confirm_ancestor(&wanted.header, &latest.header).await,
            Some(_) => self.passed_below(wanted.header.height),
            None => latest.as_ref().map_or_else(|| self.first.clone(), SignedHeader::names),
        };
        let can_restart = !is_mainnet && start.height > Height(0);
        let mut result = Box::pin(self.walk(start, wanted)).await;
        if can_restart && is_refused(&result) {
            result = Box::pin(self.walk(self.first.clone(), wanted)).await;
        }
        match descendant {
            Some(latest) if is_refused(&result) => self.confirm_ancestor(&wanted.header, &latest.header).await,
            _ => result,
        }
    }

    /// Follows the validators from `trusted` until they vouch for `wanted`. Each step is saved, so that an interrupted
    /// wallet continues there.
    async fn walk(&self, mut trusted: TrustedSet, wanted: &SignedHeader) -> Result<(), Error> {
        let (start, goal) = (trusted.height, wanted.header.height);
        let mut pieces_left = PIECES_MAX;
        let mut since_report = Stopwatch::start(self.host());
        loop {
            self.ensure_current()?;
            match self.follow(&trusted, wanted) {
                Ok(_) => return Ok(()),
                Err(error) if is_too_far(error) && trusted.height.next() < goal => {}
                Err(error) => return Err(self.unproven(error)),
            }
            if trusted.height > start && (pieces_left > 0 || since_report.elapsed() >= PROGRESS_INTERVAL) {
                self.host()
                    .notify(&format!("checking how the validators have changed: block {} of {goal}", trusted.height));
                since_report = Stopwatch::start(self.host());
            }
            let end = if pieces_left > 0 { self.follow_piece(trusted.clone(), goal).await? } else { None };
            pieces_left = if end.is_some() { pieces_left - 1 } else { 0 };
            let end = match end {
                Some(end) => end,
                None => self.bisect(&trusted, goal).await?,
            };
            self.remember(&end).await?;
            trusted = end.names();
        }
    }

    /// Checks the next piece of the node's path to `goal`. Returns the last header that it proves, if any.
    async fn follow_piece(&self, mut trusted: TrustedSet, goal: Height) -> Result<Option<SignedHeader>, Error> {
        let mut end = None;
        for signed in self.client.header_path(trusted.height, goal).await? {
            trusted = match self.pass(&trusted, &signed) {
                // A pruned node does not know the trusted set, so it may suggest a header in vain.
                Err(error) if is_too_far(error) => continue,
                passed => passed.map_err(|error| self.unproven(error))?,
            };
            end = Some(signed);
            if self.has_expired(&trusted) {
                break;
            }
        }
        Ok(end)
    }

    /// Returns a header below `goal` that `trusted` vouches for, halving the distance until there is one.
    async fn bisect(&self, trusted: &TrustedSet, goal: Height) -> Result<SignedHeader, Error> {
        let mut height = Height(goal.0.saturating_sub(1));
        loop {
            let signed = self.header(height).await?;
            match self.pass(trusted, &signed) {
                Ok(_) => return Ok(signed),
                Err(error) if is_too_far(error) && trusted.height.next() < height => {
                    height = Height(trusted.height.0.midpoint(height.0));
                }
                Err(error) => return Err(self.unproven(error)),
            }
        }
    }

    /// Follows one header, and keeps its set, so that a history needs the path only once.
    fn pass(&self, trusted: &TrustedSet, signed: &SignedHeader) -> Result<TrustedSet, TrustError> {
        let set = self.follow(trusted, signed)?;
        let mut passed = locked(&self.passed);
        if passed.len() >= PASSED_MAX {
            passed.remove(0);
        }
        passed.push(set.clone());
        Ok(set)
    }

    /// Proves an old header by the parent hashes that lead down to it from a trusted one (T-6).
    async fn confirm_ancestor(&self, old: &Header, latest: &Header) -> Result<(), Error> {
        let broken = || self.unproven("its block is not on the trusted chain");
        let mut height = old.height.0;
        let mut hash = old.hash();
        while height < latest.height.0 {
            let count = HEADERS_PER_CALL.min(latest.height.0 - height);
            let page = self.client.headers(Height(height + 1), count).await?;
            for CommittedHeader { header, .. } in Some(page).filter(|page| !page.is_empty()).ok_or_else(broken)? {
                if header.parent != hash {
                    return Err(broken());
                }
                (height, hash) = (height + 1, header.hash());
            }
            // Trusted validators may have signed a block on the way, which saves the rest of it.
            let reached = self.header(Height(height)).await?;
            if reached.header.hash() == hash && self.vouches_for(&reached) {
                return Ok(());
            }
        }
        if hash == latest.hash() { Ok(()) } else { Err(broken()) }
    }

    /// Fetches a header with its commit and validators. Signatures are not checked.
    pub(super) async fn header(&self, height: Height) -> Result<SignedHeader, Error> {
        self.with_validators(height, self.client.header(height).await?).await
    }

    /// Completes a node's header of `height` with the validators that it names, which are fetched unless they are known.
    pub(super) async fn with_validators(&self, height: Height, entry: CommittedHeader) -> Result<SignedHeader, Error> {
        let commit = entry.commit()?;
        let header = entry.header;
        if header.height != height {
            return Err(self.unproven("it sent another header"));
        }
        let mut next_validators = self.trusted().validators;
        if next_validators.hash() != header.next_validators {
            next_validators = self.client.validator_set(height.next()).await?;
        }
        Ok(SignedHeader { header, commit, next_validators })
    }

    /// Trusts the validators that a proven header names, if it is the newest one.
    pub(super) async fn remember(&self, signed: &SignedHeader) -> Result<(), Error> {
        signed.checked_names().map_err(|error| self.unproven(error))?;
        let before = {
            let mut latest = locked(&self.latest);
            if latest.as_ref().is_some_and(|latest| latest.header.height >= signed.header.height) {
                return Ok(());
            }
            latest.replace(signed.clone())
        };
        // Validators change only between epochs, so one write per epoch is enough.
        if before.is_some_and(|before| before.header.next_epoch() == signed.header.next_epoch()) {
            return Ok(());
        }
        self.save(Some(signed)).await
    }
}
