//! Finds the payments with one memo among listed transactions, and proves them.

use super::Entry;
use crate::locks::locked;
use crate::rpc::Presence;
use crate::{Chain, Error};
use std::collections::BTreeMap;
use std::sync::Mutex;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::TransactionBody;

/// A transaction with the wanted memo.
#[derive(Clone, Debug)]
pub(crate) struct Sighting {
    pub(crate) txid: Txid,
    pub(crate) body: TransactionBody,
    /// `None` if it is not final.
    pub(crate) proven: Option<Proven>,
    /// Time of its block. Without a block, the time of its arrival according to the node.
    pub(crate) time_ms: u64,
}

/// Results that cannot change: `None` for another memo, else a payment in a block.
#[derive(Debug, Default)]
pub(crate) struct Sightings(Mutex<BTreeMap<Txid, Option<Sighting>>>);

impl Sightings {
    /// Returns those `entries` that have the memo, oldest first. The entries are newest first.
    ///
    /// # Errors
    /// The node calls a transaction final, and does not prove it.
    pub(crate) async fn check(&self, chain: &Chain, entries: Vec<&Entry>, memo: &[u8]) -> Result<Vec<Sighting>, Error> {
        let unknown = |is_wanted: fn(&Entry) -> bool| -> Vec<&Entry> {
            let known = locked(&self.0);
            let unknown = entries.iter().rev().filter(|entry| !known.contains_key(&entry.txid));
            unknown.filter(|entry| is_wanted(entry)).copied().collect()
        };
        // A body is cheaper than a receipt.
        let unread = unknown(|entry| entry.listed_memo.is_none() || !entry.is_final());
        let unread: Vec<Txid> = unread.iter().map(|entry| entry.txid).collect();
        // The same type as `known` keeps the WebAssembly module smaller. The dates follow below.
        let mut found = BTreeMap::new();
        let undated = |txid, body, proven| Some(Sighting { txid, body, proven, time_ms: 0 });
        for (txid, body) in unread.iter().zip(chain.bodies(&unread, Presence::Expected).await?) {
            match body {
                Ok(body) if body.memo != memo => drop(locked(&self.0).insert(*txid, None)),
                Ok(body) => drop(found.insert(*txid, undated(*txid, body, None))),
                // It may have left the pool. If it is final, its receipt is asked for.
                Err(_) => {}
            }
        }
        let finals = unknown(Entry::is_final);
        for (body, proven) in chain.prove_listed(&finals).await? {
            found.insert(proven.txid, undated(proven.txid, body, Some(proven)));
        }
        let mut known = locked(&self.0);
        let mut sightings = Vec::new();
        for entry in entries.iter().rev() {
            let seen = found.get(&entry.txid).cloned().flatten();
            let Some(Sighting { body, proven, .. }) = seen.filter(|seen| seen.body.memo == memo) else {
                sightings.extend(known.get(&entry.txid).cloned().flatten());
                continue;
            };
            let block_ms = proven.filter(|proven| proven.height.is_some()).map(|proven| proven.time_ms);
            let arrival_ms = entry.admitted_ms.unwrap_or_else(|| chain.now_ms());
            let sighting = Sighting { txid: entry.txid, body, proven, time_ms: block_ms.unwrap_or(arrival_ms) };
            if block_ms.is_some() {
                known.insert(entry.txid, Some(sighting.clone()));
            }
            sightings.push(sighting);
        }
        Ok(sightings)
    }
}
