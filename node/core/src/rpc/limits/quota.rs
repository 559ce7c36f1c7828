//! A bounded resource that clients share. When it runs out, the client that holds the most gives
//! way, so no number of heavy users locks a light one out.

use crate::mutex::lock;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use tokio_util::sync::CancellationToken;

/// An amount of a resource, and its holders.
#[derive(Debug)]
pub(in crate::rpc) struct Quota {
    total_max: usize,
    client_max: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    total: usize,
    last_id: u64,
    holders: HashMap<IpAddr, Holder>,
}

#[derive(Debug, Default)]
struct Holder {
    total: usize,
    /// Amount and connection of each lease, oldest first.
    leases: BTreeMap<u64, (usize, CancellationToken)>,
    lock: Arc<tokio::sync::Mutex<()>>,
}

/// A part of a [`Quota`], returned on drop.
#[derive(Debug)]
pub(in crate::rpc) struct Lease {
    quota: Arc<Quota>,
    client: IpAddr,
    id: u64,
    /// A lock that all leases of the client share.
    pub(in crate::rpc) client_lock: Arc<tokio::sync::Mutex<()>>,
}

impl Quota {
    pub(in crate::rpc) fn new(total_max: usize, client_max: usize) -> Arc<Self> {
        Arc::new(Self { total_max, client_max, state: Mutex::default() })
    }

    /// Leases `amount` to a connection, unless its client would exceed its maximum. While the
    /// total is exceeded, cancels the token of the oldest lease of the largest holder.
    pub(in crate::rpc) fn take(
        self: &Arc<Self>,
        client: IpAddr,
        amount: usize,
        evicted: &CancellationToken,
    ) -> Option<Lease> {
        let mut state = lock(&self.state);
        let held = state.holders.get(&client).map_or(0, |holder| holder.total);
        if held.saturating_add(amount) > self.client_max {
            return None;
        }
        state.total += amount;
        state.last_id += 1;
        let id = state.last_id;
        let holder = state.holders.entry(client).or_default();
        holder.total += amount;
        holder.leases.insert(id, (amount, evicted.clone()));
        let client_lock = Arc::clone(&holder.lock);
        while state.total > self.total_max
            && let Some(connection) = state.remove_oldest_of_largest()
        {
            connection.cancel();
        }
        Some(Lease { quota: Arc::clone(self), client, id, client_lock })
    }
}

impl State {
    fn remove_oldest_of_largest(&mut self) -> Option<CancellationToken> {
        let oldest = |(client, holder): (&IpAddr, &Holder)| {
            Some((holder.total, Reverse(*holder.leases.keys().next()?), *client))
        };
        let (_, Reverse(id), client) = self.holders.iter().filter_map(oldest).max()?;
        self.remove(client, id)
    }

    fn remove(&mut self, client: IpAddr, id: u64) -> Option<CancellationToken> {
        let holder = self.holders.get_mut(&client)?;
        let (amount, connection) = holder.leases.remove(&id)?;
        holder.total -= amount;
        self.total -= amount;
        if holder.leases.is_empty() {
            self.holders.remove(&client);
        }
        Some(connection)
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        lock(&self.quota.state).remove(self.client, self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn take(quota: &Arc<Quota>, client: u8, amount: usize) -> (Option<Lease>, CancellationToken) {
        let evicted = CancellationToken::new();
        (quota.take([10, 0, 0, client].into(), amount, &evicted), evicted)
    }

    #[test]
    fn the_largest_holder_loses_its_oldest_lease() {
        let quota = Quota::new(10, usize::MAX);
        let leases = [(1, 2), (2, 4), (2, 4), (3, 1)].map(|(client, amount)| take(&quota, client, amount));
        assert_eq!(leases.each_ref().map(|(_, evicted)| evicted.is_cancelled()), [false, true, false, false]);
        assert_eq!(lock(&quota.state).total, 7);
        drop(leases);
        assert!(lock(&quota.state).total == 0 && lock(&quota.state).holders.is_empty());
    }

    #[test]
    fn among_equal_holders_the_newcomer_stays() {
        let quota = Quota::new(2, 1);
        let leases = [1, 2, 3].map(|client| take(&quota, client, 1));
        assert_eq!(leases.each_ref().map(|(_, evicted)| evicted.is_cancelled()), [true, false, false]);
    }

    #[test]
    fn a_client_at_its_maximum_is_refused_and_evicts_nothing() {
        let quota = Quota::new(1, 1);
        let (lease, evicted) = take(&quota, 1, 1);
        assert!(take(&quota, 1, 1).0.is_none() && !evicted.is_cancelled());
        drop(lease);
        assert!(take(&quota, 1, 1).0.is_some());
    }
}
