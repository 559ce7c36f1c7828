//! The journals of other wallets, one of which this wallet may have replaced.
//!
//! Ids belong to a wallet's keys, but their user goes on with them after a leak has forced new keys. A journal that lies
//! in this wallet's state directory shows such a replacement. Its ids are refused until this wallet inherits them, by a
//! copy of the entries in `done/`, which it then reads as its own.

use super::ids::{PaidId, is_paid_id, is_parts};
use super::log::Entries;
use super::{Journal, MOVED, done};
use crate::payments::payroll::inherit_lists;
use crate::{Chain, Error, Remedy};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::{GenesisHash, Txid};

/// Number of inherited entries in one line of the log, which is read as a whole.
const ENTRIES_PER_LINE: usize = 200;

/// The outcome of [`Journal::inherit`].
#[derive(Default)]
pub(crate) struct Inheritance {
    /// Number of the other wallet's paid ids.
    pub(crate) ids: usize,
    /// The other wallet's payments whose outcome is unknown.
    pub(crate) unfinished: Vec<Txid>,
    /// Ids for which this wallet has a payment of its own.
    pub(crate) clashes: Vec<String>,
}

impl Journal {
    fn of(&self, state: &Path, genesis: GenesisHash, home: Owner) -> Self {
        Self::new(self.client.clone(), state.to_owned(), genesis, home)
    }

    /// Returns the journals of other wallets in a state directory, of all networks.
    async fn strangers_in(&self, state: &Path) -> Result<Vec<Self>, Error> {
        let parse = |name: &String| {
            let (genesis, home) = name.split_once('-')?;
            Some(self.of(state, genesis.parse().ok()?, Owner(hex::decode(home).ok()?.try_into().ok()?)))
        };
        let names = self.host().list(state.to_owned()).await?;
        Ok(names.iter().filter_map(parse).filter(|other| other.home != self.home).collect())
    }

    /// Returns a payment that another wallet in `state` has made or begun for an id, with the key of its order, unless
    /// this wallet has paid or inherited the id.
    pub(crate) async fn payment_by_stranger(&self, state: &Path, id: &str) -> Result<Option<(Txid, String)>, Error> {
        let strangers = self.strangers_in(state).await?;
        if strangers.is_empty() || self.peek().await?.payment_of_id(id).await?.is_some() {
            return Ok(None);
        }
        let has_moved = self.host().read(self.directory().join(MOVED)).await?.is_some();
        for stranger in strangers.iter().filter(|other| has_moved || other.genesis == self.genesis) {
            let open = stranger.peek().await?;
            if let Some(done) = open.payment_of_id(id).await? {
                return Ok(Some((done.paid.txid, done.key)));
            }
            for record in open.records.iter().filter(|record| record.facts.id.as_deref() == Some(id)) {
                if let Some(attempt) = record.live().last() {
                    return Ok(Some((attempt.txid(), record.facts.key.clone())));
                }
            }
        }
        Ok(None)
    }

    /// Returns whether another wallet in `state` has made one of these transactions.
    pub(crate) async fn stranger_made_any(&self, state: &Path, txids: &BTreeSet<String>) -> Result<bool, Error> {
        let mut is_found = false;
        for stranger in self.strangers_in(state).await? {
            stranger.log.refresh().await?;
            let mut found = |_: &str, _: &str| {
                is_found = true;
                Ok(())
            };
            stranger.log.visit(&|name| txids.contains(name), &mut found).await?;
        }
        Ok(is_found)
    }

    /// Makes the payments of the other wallets in `state` count as this one's. Repeating it is safe.
    pub(crate) async fn inherit(&self, state: &Path, chain: &Chain) -> Result<Inheritance, Error> {
        let strangers = self.strangers_in(state).await?;
        if strangers.is_empty() {
            let fact = format!("{} holds no payments of another wallet", state.display());
            return Err(Error::usage(fact, Remedy::NameState));
        }
        let mut inheritance = Inheritance::default();
        for stranger in &strangers {
            if stranger.genesis == self.genesis {
                inheritance.unfinished.extend(stranger.settle(chain).await?);
            }
            // Each network keeps its journal, so payments before a relaunch count as they did for the other wallet.
            let mut heir = self.of(&self.state, stranger.genesis, self.home);
            heir.others.clone_from(&self.others);
            if inheritance.unfinished.is_empty() {
                inherit_lists(self.host(), &stranger.directory(), &heir.directory()).await?;
            }
            heir.copy_from(stranger, &mut inheritance).await?;
        }
        Ok(inheritance)
    }

    /// Records the payments that have become final. Returns those that may still do so.
    async fn settle(&self, chain: &Chain) -> Result<Vec<Txid>, Error> {
        let mut open = self.lock().await?;
        let mut unfinished = Vec::new();
        for record in open.records.iter_mut().filter(|record| record.facts.proof.is_none()) {
            match chain.winner(record.live()).await {
                Some(paid) if record.is_idle() => self.prove(record, &paid).await?,
                _ => unfinished.extend(record.live().last().map(|attempt| attempt.txid())),
            }
        }
        Ok(unfinished)
    }

    /// Copies the entries of paid orders, and replaces none.
    async fn copy_from(&self, stranger: &Self, inheritance: &mut Inheritance) -> Result<(), Error> {
        let (host, open) = (self.host(), self.lock().await?);
        if host.read(stranger.directory().join(MOVED)).await?.is_some() {
            self.take_over().await?;
        }
        let mut texts = BTreeMap::new();
        let mut collect = |name: &str, text: &str| {
            texts.insert(name.to_owned(), text.to_owned());
            Ok(())
        };
        stranger.log.refresh().await?;
        // Without its parts, the id of a list is that of a payment, so the heir cannot pay an unfinished part again.
        stranger.log.visit(&|name| !is_parts(name) || inheritance.unfinished.is_empty(), &mut collect).await?;
        let mut entries = Entries::new();
        // Empty entries are about transactions and refunds that only the other keys can make.
        for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            let own = open.read(&name).await?.map(|(_, own, _)| own);
            if is_paid_id(&name) {
                inheritance.ids += 1;
                let read = |text: &str| crate::json::parse(text).map(|paid: PaidId| (paid.id, paid.body));
                let (id, body) = read(&text).unzip();
                let is_begun = open
                    .records
                    .iter()
                    .any(|record| id.is_some() && record.facts.id == id && !record.live().is_empty());
                if is_begun || own.as_deref().is_some_and(|own| read(own).unzip().1 != body) {
                    inheritance.clashes.extend(id);
                    continue;
                }
            }
            if own.is_none() {
                done(&mut entries, &name, &text);
            }
            if entries.len() == ENTRIES_PER_LINE {
                self.log.change(std::mem::take(&mut entries)).await?;
            }
        }
        self.log.change(entries).await
    }
}
