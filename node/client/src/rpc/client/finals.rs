//! Remembers the payments that a client has just seen final.
//!
//! A server may ask for the receipt of any txid that a stranger names, and must not wait for [nodes that
//! lag](super::lag) each time. A payment that the client has proven itself is worth that wait.

use crate::locks::locked;
use crate::rpc::Presence;
use std::sync::Mutex;
use timecoin_protocol::hash::Txid;

/// Number of final payments that a client remembers. It covers [`LAG_WAIT`](super::LAG_WAIT) at 800 payments a second.
const FINALS_MAX: usize = 4_000;

/// The payments whose receipts a client has checked last, oldest first.
#[derive(Debug, Default)]
pub(crate) struct RecentFinals(Mutex<Vec<Txid>>);

impl RecentFinals {
    pub(crate) fn note(&self, txid: Txid) {
        let mut txids = locked(&self.0);
        if txids.len() == FINALS_MAX {
            txids.remove(0);
        }
        txids.push(txid);
    }

    /// Returns whether a node that lacks this payment must be lagging.
    pub(crate) fn presence_of(&self, txid: Txid) -> Presence {
        if locked(&self.0).contains(&txid) { Presence::Expected } else { Presence::Possible }
    }
}
