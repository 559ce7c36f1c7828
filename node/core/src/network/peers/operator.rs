//! The operator's changes to the peers of a running node: add, drop, ban and unban (`SPEC.md` N-17).
//!
//! [`PeerControl`] queues each change for the swarm task and waits for its result, so a success
//! means that the [`PeerManager`] has made the change.

use super::penalties::{Ban, OPERATOR_BANS_MAX};
use super::{Action, PeerManager};
use crate::bounds::ADDRESS_BYTES_MAX;
use crate::network::address_book::{ADDED_ADDRESSES_MAX, KnownPeer, split_peer, why_undialable};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{mpsc, oneshot};

/// Maximum number of the operator's orders that wait for the swarm. Further callers are told "busy".
const PEER_ORDERS_MAX: usize = 64;
/// Time that an order of the operator waits for the swarm's answer, in milliseconds.
const PEER_ORDER_TIMEOUT_MS: u64 = 5_000;

/// A change for the swarm task to make, including the sending of its result.
pub(in crate::network) type Order = Box<dyn FnOnce(&mut PeerManager, Instant) + Send>;

/// The reason a change to the peers failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    #[error("this node's network is not running")]
    NoNetwork,
    #[error("the network task is busy")]
    Busy,
    #[error("the network task did not answer in time, so the result is unknown")]
    Timeout,
    #[error("this is the node's own peer id")]
    OwnId,
    #[error("the address cannot be dialled: {0}")]
    Undialable(&'static str),
    #[error("the peer is banned")]
    Banned,
    #[error("network.reserved_only is set, and the peer is not in network.reserved")]
    NotReserved,
    #[error("{ADDED_ADDRESSES_MAX} addresses were added already")]
    TooManyAddresses,
    #[error("the operator has banned {OPERATOR_BANS_MAX} peers already")]
    TooManyBans,
}

/// The state of a peer just before a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PeerState {
    pub(crate) peer: PeerId,
    pub(crate) is_connected: bool,
    pub(crate) is_banned: bool,
    /// Whether the operator has added an address of it since the start.
    pub(crate) is_added: bool,
    /// Whether it is a bootstrap or reserved peer of the configuration.
    pub(crate) is_configured: bool,
}

/// The operator's additions and bans, for a node that restarts within its process.
#[derive(Debug)]
pub struct PeerChanges {
    added: Vec<(PeerId, Multiaddr)>,
    bans: Vec<(PeerId, Ban)>,
}

/// A handle for changing the peers of a running node. Calls fail until a behaviour has opened it.
#[derive(Clone, Debug, Default)]
pub struct PeerControl(Arc<OnceLock<mpsc::Sender<Order>>>);

impl PeerControl {
    /// Returns the queue of orders. Only the first caller receives any.
    pub(in crate::network) fn open(&self) -> mpsc::Receiver<Order> {
        let (sender, orders) = mpsc::channel(PEER_ORDERS_MAX);
        let _ = self.0.set(sender);
        orders
    }

    /// Dials an address that ends in a peer id, and redials it like a bootstrap address.
    pub(crate) async fn add(&self, address: Multiaddr) -> Result<PeerState, PeerError> {
        let (peer, address) = dialable(address).map_err(PeerError::Undialable)?;
        self.ask(move |manager, now| manager.add_peer(peer, address, now)).await?
    }

    /// Disconnects a peer, and forgets the addresses that were added for it.
    pub(crate) async fn remove(&self, peer: PeerId) -> Result<PeerState, PeerError> {
        self.ask(move |manager, _| manager.remove_peer(peer)).await?
    }

    /// Disconnects a peer and refuses it for `duration`, in place of any earlier ban.
    pub(crate) async fn ban(&self, peer: PeerId, duration: Duration) -> Result<PeerState, PeerError> {
        self.ask(move |manager, now| manager.ban_peer(peer, duration, now)).await?
    }

    /// Lifts a ban of either kind, and clears the peer's penalties.
    pub(crate) async fn unban(&self, peer: PeerId) -> Result<PeerState, PeerError> {
        self.ask(move |manager, _| manager.unban_peer(peer)).await?
    }

    /// Returns all bans, ordered by peer id.
    pub(crate) async fn bans(&self) -> Result<Vec<(PeerId, Ban)>, PeerError> {
        self.ask(|manager, _| manager.penalties.bans()).await
    }

    /// Returns the operator's additions and bans.
    pub async fn changes(&self) -> Result<PeerChanges, PeerError> {
        self.ask(|manager, _| manager.changes()).await
    }

    /// Repeats the additions and bans of the node's previous run.
    pub async fn restore(&self, changes: PeerChanges) -> Result<(), PeerError> {
        self.ask(move |manager, now| manager.restore(changes, now)).await
    }

    /// Returns whether a behaviour takes the orders. One that a program has connected by itself does not.
    pub(crate) fn is_open(&self) -> bool {
        self.0.get().is_some()
    }

    /// Names validators' nodes that a follower may dial, each with its weight, and peers that worked in an earlier run.
    /// Returns `false` if the swarm is busy.
    pub(crate) fn suggest(&self, nodes: Vec<(KnownPeer, u64)>, proven: Vec<KnownPeer>) -> bool {
        let order: Order = Box::new(|manager, now| manager.on_suggested(nodes, proven, now));
        self.0.get().is_some_and(|orders| orders.try_send(order).is_ok())
    }

    /// Names all nodes and relays in the announcements of the present validators. Returns `false` if the swarm is busy.
    pub(crate) fn name_announced(&self, named: std::collections::HashSet<PeerId>) -> bool {
        let order: Order = Box::new(move |manager, _| manager.on_named(&named));
        self.0.get().is_some_and(|orders| orders.try_send(order).is_ok())
    }

    /// Has the peer manager look at the shared state now, instead of at its next tick.
    pub(crate) fn wake(&self) {
        self.suggest(Vec::new(), Vec::new());
    }

    /// Runs `work` in the swarm task, and returns its result.
    async fn ask<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut PeerManager, Instant) -> T + Send + 'static,
    ) -> Result<T, PeerError> {
        let (reply, answer) = oneshot::channel();
        let order: Order = Box::new(move |manager, now| {
            // If the caller has timed out, skip the change, which would otherwise take effect unexpectedly late.
            if !reply.is_closed() {
                let _ = reply.send(work(manager, now));
            }
        });
        self.0.get().ok_or(PeerError::NoNetwork)?.try_send(order).map_err(|error| match error {
            TrySendError::Full(_) => PeerError::Busy,
            TrySendError::Closed(_) => PeerError::NoNetwork,
        })?;
        let answer = tokio::time::timeout(Duration::from_millis(PEER_ORDER_TIMEOUT_MS), answer).await;
        answer.map_err(|_| PeerError::Timeout)?.map_err(|_| PeerError::NoNetwork)
    }
}

/// Splits an address into its peer id and the rest, or returns why it leads to no node.
fn dialable(address: Multiaddr) -> Result<(PeerId, Multiaddr), &'static str> {
    let (address, peer) = split_peer(address);
    let peer = peer.ok_or("it does not end in /p2p/ID")?;
    if address.len() > ADDRESS_BYTES_MAX {
        return Err("its host name is too long");
    }
    let is_dnsaddr = matches!(address.iter().next(), Some(Protocol::Dnsaddr(_)));
    match why_undialable(&address) {
        Some(reason) if !is_dnsaddr => Err(reason),
        _ => Ok((peer, address)),
    }
}

impl PeerManager {
    fn state_of(&self, peer: PeerId) -> Result<PeerState, PeerError> {
        if peer == self.own {
            return Err(PeerError::OwnId);
        }
        Ok(PeerState {
            peer,
            is_connected: self.peers.contains_key(&peer),
            is_banned: self.penalties.is_banned(&peer),
            is_added: self.book.added().any(|(added, _)| added == peer),
            is_configured: self.book.is_configured(&peer),
        })
    }

    fn add_peer(&mut self, peer: PeerId, address: Multiaddr, now: Instant) -> Result<PeerState, PeerError> {
        let before = self.state_of(peer)?;
        if before.is_banned {
            return Err(PeerError::Banned);
        }
        if !self.admits(&peer, false) {
            return Err(PeerError::NotReserved);
        }
        if !self.book.add(peer, address.clone()) {
            return Err(PeerError::TooManyAddresses);
        }
        tracing::info!(%peer, %address, "the operator added a peer");
        self.dial(peer, Vec::new(), now);
        self.publish_bootstrap();
        Ok(before)
    }

    fn remove_peer(&mut self, peer: PeerId) -> Result<PeerState, PeerError> {
        let before = self.state_of(peer)?;
        self.book.remove_added(&peer);
        self.drop_peer(peer);
        self.publish_bootstrap();
        if before.is_connected || before.is_added {
            tracing::info!(%peer, "the operator dropped a peer");
        }
        Ok(before)
    }

    fn ban_peer(&mut self, peer: PeerId, duration: Duration, now: Instant) -> Result<PeerState, PeerError> {
        let before = self.state_of(peer)?;
        if !self.penalties.has_capacity_for(&peer) {
            return Err(PeerError::TooManyBans);
        }
        self.ban(peer, now.checked_add(duration));
        tracing::info!(%peer, ban_seconds = duration.as_secs(), "the operator banned a peer");
        Ok(before)
    }

    fn unban_peer(&mut self, peer: PeerId) -> Result<PeerState, PeerError> {
        let before = self.state_of(peer)?;
        if before.is_banned {
            self.unban(peer);
            tracing::info!(%peer, "the operator lifted a ban");
        }
        Ok(before)
    }

    fn changes(&self) -> PeerChanges {
        PeerChanges {
            added: self.book.added().map(|(peer, address)| (peer, address.clone())).collect(),
            bans: self.penalties.bans().into_iter().filter(|(_, ban)| !ban.is_automatic).collect(),
        }
    }

    fn restore(&mut self, changes: PeerChanges, now: Instant) {
        for (peer, ban) in changes.bans {
            self.ban(peer, ban.until);
        }
        for (peer, address) in changes.added {
            self.book.add(peer, address);
            self.dial(peer, Vec::new(), now);
        }
        self.publish_bootstrap();
    }

    /// Bans a peer for the operator until the given time, or without end.
    pub(in crate::network) fn ban(&mut self, peer: PeerId, until: Option<Instant>) {
        self.penalties.ban(peer, until);
        self.actions.push_back(Action::Block(peer));
    }

    /// Lifts a ban and clears all penalties.
    pub(in crate::network) fn unban(&mut self, peer: PeerId) {
        self.penalties.forgive(&peer);
        self.actions.extend([Action::Unblock(peer), Action::Score(peer, 0)]);
    }
}

#[cfg(test)]
mod tests;
