//! The budgets of one peer (`SPEC.md` N-13, N-16), which libp2p lacks: a token bucket for each kind of request and one
//! for txids, and limits on the bytes that wait for verification or for the peer to read them.
//!
//! The quotas exceed an honest node's needs, except for a validator facing thousands of double
//! spends. Its excess requests are refused and retried.

use crate::bounds;
use crate::network::{Bucket, Load, Permit, RequestKind};
use std::time::Instant;

/// Size of a peer's unread blocks and snapshot pieces from which its next request for them waits, in bytes. Three
/// full blocks must overlap to fill a long link, since each stream starts slowly.
const DOWNLOAD_UNREAD_BYTES_MAX: usize = 8 * 1024 * 1024;

#[derive(Debug)]
pub(in crate::network) struct Budgets {
    requests: [Bucket; RequestKind::ALL.len()],
    txids: Bucket,
    pub(super) loads: Loads,
}

#[derive(Debug, Default)]
pub(super) struct Loads {
    /// Bytes of its votes awaiting verification.
    votes: Load,
    /// Bytes of its transactions awaiting a verdict.
    transactions: Load,
    /// Bytes of answers that it has not read yet.
    pub(super) unread: Load,
    /// Bytes of unread responses to the kinds of request that may run concurrently.
    answers: Load,
    /// Bytes of unread blocks and snapshot pieces.
    downloads: Load,
    /// Certificate requests with unread responses. Not counted for validators.
    certificates: Load,
}

/// Returns the allowed requests per second for a kind. The burst is twice that (N-16).
const fn per_second(kind: RequestKind) -> u32 {
    match kind {
        RequestKind::Query => bounds::QUERIES_PER_SECOND_MAX,
        RequestKind::Transactions | RequestKind::Certificates => bounds::REPAIRS_PER_SECOND_MAX,
        RequestKind::Blocks | RequestKind::Snapshot => bounds::BLOCK_REQUESTS_PER_SECOND_MAX,
        RequestKind::Status => bounds::STATUS_REQUESTS_PER_SECOND_MAX,
    }
}

/// Number of response bytes charged as one txid.
const ANSWER_BYTES_PER_TXID: usize = 256;

/// Returns the maximum number of txids in a request of this size.
const fn txids(kind: RequestKind, bytes: usize) -> usize {
    match kind {
        RequestKind::Query | RequestKind::Transactions | RequestKind::Certificates => bytes / 32,
        RequestKind::Blocks | RequestKind::Status | RequestKind::Snapshot => 0,
    }
}

/// Returns whether a kind is for blocks or snapshots, whose answers cost no more than reading them from the disk.
pub(in crate::network) const fn is_download(kind: RequestKind) -> bool {
    matches!(kind, RequestKind::Blocks | RequestKind::Snapshot)
}

impl Budgets {
    /// Creates full budgets.
    pub(super) fn new(now: Instant) -> Self {
        Self {
            requests: RequestKind::ALL.map(|kind| Bucket::full(f64::from(per_second(kind)) * 2.0, now)),
            txids: Bucket::full(f64::from(bounds::STRANGER_TXIDS_PER_SECOND_MAX) * 2.0, now),
            loads: Loads::default(),
        }
    }

    /// Counts a request of this size against the quota, and returns whether it is allowed.
    pub(crate) fn allow(&mut self, kind: RequestKind, bytes: usize, is_validator: bool, now: Instant) -> bool {
        let rate = f64::from(per_second(kind));
        let index = RequestKind::ALL.iter().position(|each| *each == kind);
        let bucket = index.and_then(|index| self.requests.get_mut(index));
        if !bucket.is_some_and(|bucket| bucket.take(now, rate, rate * 2.0)) {
            return false;
        }
        let rate = f64::from(if is_validator {
            bounds::VALIDATOR_TXIDS_PER_SECOND_MAX
        } else {
            bounds::STRANGER_TXIDS_PER_SECOND_MAX
        });
        let txids = u32::try_from(txids(kind, bytes)).unwrap_or(u32::MAX);
        is_download(kind) || self.txids.take_many(f64::from(txids), now, rate, rate * 2.0)
    }

    /// Charges the size of a response to the quota, since one txid can yield many bytes.
    fn charge(&mut self, kind: RequestKind, bytes: usize) {
        if !is_download(kind) {
            self.txids.charge(f64::from(u32::try_from(bytes / ANSWER_BYTES_PER_TXID).unwrap_or(u32::MAX)));
        }
    }

    /// Reserves queue space for votes, unless too many await verification.
    pub(crate) fn permit_for_votes(&self, bytes: usize) -> Option<Permit> {
        self.loads.votes.try_acquire(bytes.max(bounds::VOTES_ROOM_BYTES_MIN), bounds::VOTES_PEER_BYTES_MAX)
    }

    /// Reserves queue space for transactions, unless too many await a verdict.
    pub(crate) fn permit_for_transactions(&self, bytes: usize) -> Option<Permit> {
        let bytes = bytes.max(bounds::TRANSACTIONS_ROOM_BYTES_MIN);
        self.loads.transactions.try_acquire(bytes, bounds::TRANSACTIONS_PEER_BYTES_MAX)
    }

    /// Admits a request for certificates, unless the answer to the last one is unread.
    pub(crate) fn permit_for_certificates(&self) -> Option<Permit> {
        self.loads.certificates.try_acquire(1, 1)
    }

    /// Admits a request for blocks or a snapshot, unless too much of them is unread. Until the size of its answer is
    /// known, it takes all the room.
    pub(crate) fn permit_for_download(&self) -> Option<Permit> {
        if self.loads.downloads.amount() >= DOWNLOAD_UNREAD_BYTES_MAX {
            return None;
        }
        self.loads.downloads.try_acquire(DOWNLOAD_UNREAD_BYTES_MAX, usize::MAX)
    }

    /// Reserves space for a response, unless too many bytes are unread. The response takes over its request's
    /// reservation, and is charged to the quota.
    pub(crate) fn permits_for_answer(
        &mut self,
        kind: RequestKind,
        bytes: usize,
        only: Option<Permit>,
        is_validator: bool,
    ) -> Option<Vec<Permit>> {
        let max = if is_validator { bounds::VALIDATOR_ANSWERS_BYTES_MAX } else { bounds::STRANGER_ANSWERS_BYTES_MAX };
        let own = match only {
            Some(_) if is_download(kind) => self.loads.downloads.try_acquire(bytes, usize::MAX)?,
            Some(only) => only,
            None => self.loads.answers.try_acquire(bytes, max)?,
        };
        self.charge(kind, bytes);
        Some(vec![own, self.loads.unread.try_acquire(bytes, usize::MAX)?])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_burst_is_allowed_and_then_the_rate() {
        let start = Instant::now();
        let mut quotas = Budgets::new(start);
        let burst = bounds::STATUS_REQUESTS_PER_SECOND_MAX * 2;
        assert!((0..burst).all(|_| quotas.allow(RequestKind::Status, 9, false, start)));
        assert!(!quotas.allow(RequestKind::Status, 9, false, start));
        let later = start + Duration::from_secs(1);
        let allowed = (0..burst).filter(|_| quotas.allow(RequestKind::Status, 9, false, later)).count();
        assert_eq!(allowed, bounds::STATUS_REQUESTS_PER_SECOND_MAX as usize);
    }

    #[test]
    fn each_kind_of_request_has_a_quota_of_its_own() {
        let now = Instant::now();
        let mut quotas = Budgets::new(now);
        while quotas.allow(RequestKind::Status, 9, false, now) {}
        assert!(quotas.allow(RequestKind::Query, 33, false, now));
    }

    /// Regression test: status responses of several megabytes did not count against the quota.
    #[test]
    fn the_next_request_waits_for_a_long_answer_n_16() {
        let start = Instant::now();
        let mut quotas = Budgets::new(start);
        assert!(quotas.allow(RequestKind::Status, 9, false, start));
        quotas.charge(RequestKind::Status, 4 * 1024 * 1024);
        let allows_after = |seconds| quotas.allow(RequestKind::Status, 9, false, start + Duration::from_secs(seconds));
        assert_eq!([1, 3].map(allows_after), [false, true]);
    }

    /// Regression test: a hundred queries of 4,096 txids per second kept a core busy.
    #[test]
    fn txids_have_a_quota_and_nodes_of_validators_a_larger_one_n_16() {
        let start = Instant::now();
        let answered = |is_validator| {
            let mut quotas = Budgets::new(start);
            let times = (0..1_000).map(|number| start + Duration::from_millis(10 * number));
            times.filter(|now| quotas.allow(RequestKind::Query, 4_096 * 32, is_validator, *now)).count()
        };
        assert_eq!([answered(false), answered(true)], [11, 101], "in ten seconds");
    }
}
