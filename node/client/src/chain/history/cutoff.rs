//! Tells the payments of a dated request from earlier ones with the same reference, without trusting a clock.
//!
//! A request's date comes from the device that made it. If that clock is fast, a prompt payment looks older than
//! its request. A wide allowance is no cure, since the previous customer's payment would then pay this order.
//! A payment's own date is coarse too: once it is in a block, only the later date of that block is known.
//!
//! So the first query about a request fixes its cutoff. The request exists by then, so a payment that arrives later
//! counts. One that the node already has counts only if it is not older than the request's date.

use super::{Entry, Extent, Listing, Query, Sighting};
use crate::codec::digest;
use crate::locks::locked;
use crate::{Chain, Error};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;

/// Time before the date of a request from which payments count, since even good clocks differ.
pub(crate) const CLOCK_SLACK_MS: u64 = 2_000;
/// Time before the date of a request in which payments are listed as earlier ones.
const EARLIER_MS: u64 = 3_600_000;
/// Number of requests whose cutoff is kept in memory.
const REMEMBERED_MAX: usize = 10_000;

/// The rule that separates the payments of a request from earlier ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cutoff {
    /// The date from which payments count, in milliseconds since 1970 UTC.
    pub(crate) from_ms: u64,
    /// Payments that came before the request, although their blocks may be later than `from_ms`.
    earlier: Vec<Txid>,
}

impl Cutoff {
    /// Returns the cutoff that the request's date alone gives.
    fn of_date(issued_ms: u64) -> Self {
        Self { from_ms: issued_ms.saturating_sub(CLOCK_SLACK_MS), earlier: Vec::new() }
    }

    /// Returns the cutoff that follows from the answer to the first query about a request.
    fn of_first_listing(issued_ms: u64, listing: &Listing) -> Self {
        let dated_ms = Self::of_date(issued_ms).from_ms;
        let from_ms = dated_ms.min(listing.view.info.time_ms);
        let needs_exclusion = |entry: &&Entry| match entry.time_ms {
            Some(block_ms) => (from_ms..dated_ms).contains(&block_ms),
            None => entry.admitted_ms.is_some_and(|arrival_ms| arrival_ms < dated_ms),
        };
        Self { from_ms, earlier: listing.entries.iter().filter(needs_exclusion).map(|entry| entry.txid).collect() }
    }

    /// Returns whether a payment belongs to the request.
    pub(crate) fn admits(&self, payment: &Sighting) -> bool {
        payment.time_ms >= self.from_ms && !self.earlier.contains(&payment.txid)
    }
}

/// The cutoffs of the requests that a program has asked about.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cutoffs {
    /// The directory that keeps them for later processes and tabs.
    pub(crate) directory: Option<PathBuf>,
    /// The cutoffs with their names, sorted by those.
    memory: Arc<Mutex<Vec<(String, Cutoff)>>>,
}

/// Returns the cutoff of a name in a sorted list, or else the place where it belongs.
fn find(sorted: &[(String, Cutoff)], name: &str) -> Result<Cutoff, usize> {
    let at = sorted.binary_search_by(|(other, _)| other.as_str().cmp(name))?;
    sorted.get(at).map(|(_, cutoff)| cutoff.clone()).ok_or(at)
}

impl Chain {
    /// Lists the transactions that may pay a request to `payee`, with those of the hour before it, and returns its
    /// cutoff. The query has the reference as its memo. `issued_ms` is 0 for a request without a date.
    pub(crate) async fn list_for_request(
        &self,
        payee: Owner,
        issued_ms: u64,
        query: Query<'_>,
    ) -> Result<(Listing, Cutoff), Error> {
        if issued_ms == 0 {
            return Ok((self.list(query).await?, Cutoff::default()));
        }
        let name = self.name_of_request(payee, query.memo, issued_ms);
        let known = self.known_cutoff(&name).await;
        let since_ms = known.as_ref().map_or(issued_ms.min(self.now_ms()), |cutoff| cutoff.from_ms);
        let listing = self.list_hour_before(since_ms, query).await?;
        let cutoff = match known {
            Some(cutoff) => cutoff,
            None => self.fix_cutoff(payee, query.memo, issued_ms, &listing).await,
        };
        Ok((listing, cutoff))
    }

    /// Lists the transactions from an hour before `time_ms` on.
    pub(crate) async fn list_hour_before(&self, time_ms: u64, query: Query<'_>) -> Result<Listing, Error> {
        let extent = Extent { since_ms: time_ms.saturating_sub(EARLIER_MS), ..query.extent };
        self.list(Query { extent, ..query }).await
    }

    /// Returns the cutoff of a request, and remembers it.
    pub(crate) async fn fix_cutoff(&self, payee: Owner, memo: &[u8], issued_ms: u64, listing: &Listing) -> Cutoff {
        let dated = Cutoff::of_date(issued_ms);
        // A node that is behind would show the previous customer's payment later, as if it were new.
        if self.ensure_recent(&listing.view).is_err() {
            return dated;
        }
        let name = self.name_of_request(payee, memo, issued_ms);
        let cutoff = Cutoff::of_first_listing(issued_ms, listing);
        // With short blocks and a good clock, the date gives the same cutoff, and no file is needed.
        let differs_from_date = cutoff.from_ms < dated.from_ms || !cutoff.earlier.is_empty();
        if differs_from_date && let Some(directory) = &self.cutoffs.directory {
            // A failure is ignored, since a later process can fall back on the date.
            let _ = self.host().write(directory.join(&name), crate::json::text(&json!(cutoff))).await;
        }
        let mut memory = locked(&self.cutoffs.memory);
        if memory.len() >= REMEMBERED_MAX {
            memory.remove(0);
        }
        find(&memory, &name).unwrap_or_else(|at| {
            memory.insert(at, (name, cutoff.clone()));
            cutoff
        })
    }

    async fn known_cutoff(&self, name: &str) -> Option<Cutoff> {
        let remembered = find(&locked(&self.cutoffs.memory), name).ok();
        if remembered.is_some() {
            return remembered;
        }
        let file = self.cutoffs.directory.as_ref()?.join(name);
        crate::json::parse(&self.host().read(file).await.ok()??)
    }

    /// Returns a name that begins with the date, so that the oldest request is forgotten first.
    fn name_of_request(&self, payee: Owner, memo: &[u8], issued_ms: u64) -> String {
        format!("{issued_ms:015}-{}", digest(&(self.network().genesis_hash, payee, memo.to_vec())))
    }
}
