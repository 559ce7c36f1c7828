//! The files of a list, in `lists/HASH` of the wallet's journal. `HASH` is that of the id.
//!
//! | name | content |
//! |---|---|
//! | `list.json` | the id, and the rows as they were last given |
//! | `ended` | empty. If it exists, each of those rows is paid or cancelled |
//! | `drafts/TXID.json` | the transactions of the file that begins with `TXID`, each with its position |
//! | `drafts/TXID.recorded` | empty. The drafted transaction has entered the journal, which has decided about it since |
//! | `rows.json` | the rows of versions up to 0.7.0. `list.json` replaces it, and those versions then refuse the id |
//! | `stopped` | empty. One of those versions has ruled the unpaid rows out |
//!
//! The lock is `lists/HASH.lock`.

use super::Row;
use crate::codec::{digest, from_hex};
use crate::error::PAID_CONTENT;
use crate::host::{Claim, Host};
use crate::keys::PAYEES_MAX;
use crate::{Error, Wallet};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

const LISTS: &str = "lists";
const LIST: &str = "list.json";
const ENDED: &str = "ended";
const DRAFTS: &str = "drafts";
const OLD_ROWS: &str = "rows.json";
const STOPPED: &str = "stopped";

/// The content of `list.json`.
#[derive(Serialize, Deserialize)]
pub(super) struct Saved {
    pub(super) id: String,
    pub(super) rows: Vec<Row>,
    /// Number of parts into which a version up to 0.7.0 has cut the list. Each had an id of its own.
    #[serde(default)]
    pub(super) old_parts: usize,
}

/// The use of a list's files.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    /// Nothing is locked or written, so another process may be paying the list.
    Read,
    Write,
}

/// The files of one list.
pub(crate) struct ListFiles<'a> {
    pub(super) wallet: &'a Wallet,
    pub(super) id: String,
    directory: PathBuf,
    /// `None` for [`Access::Read`].
    pub(super) lock: Option<Box<dyn Claim>>,
}

async fn read_json<T: DeserializeOwned>(host: &dyn Host, path: PathBuf) -> Result<Option<T>, Error> {
    let text = host.read(path.clone()).await?;
    text.map(|text| serde_json::from_str(&text).map_err(|_| Error::malformed(&path, PAID_CONTENT))).transpose()
}

async fn read_saved(host: &dyn Host, directory: &Path) -> Result<Option<Saved>, Error> {
    if let Some(saved) = read_json(host, directory.join(LIST)).await? {
        return Ok(Some(saved));
    }
    Ok(read_json(host, directory.join(OLD_ROWS)).await?.map(|old: Saved| {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        old.rows.iter().for_each(|row| *counts.entry(&row.memo).or_default() += 1);
        Saved { old_parts: counts.values().map(|count| count.div_ceil(PAYEES_MAX)).sum(), ..old }
    }))
}

/// Returns the directories of all lists of the wallet, each with the names in it.
async fn all_lists(host: &dyn Host, journals: &[PathBuf]) -> Result<Vec<(PathBuf, Vec<String>)>, Error> {
    let mut lists = Vec::new();
    for shelf in journals.iter().map(|journal| journal.join(LISTS)) {
        for name in host.list(shelf.clone()).await?.iter().filter(|name| !name.contains('.')) {
            lists.push((shelf.join(name), host.list(shelf.join(name)).await?));
        }
    }
    Ok(lists)
}

async fn journals(wallet: &Wallet) -> Result<Vec<PathBuf>, Error> {
    Ok(wallet.journal.directories().await?.into_iter().map(|(directory, _)| directory).collect())
}

fn has(names: &[String], wanted: &[&str]) -> bool {
    names.iter().any(|name| wanted.contains(&name.as_str()))
}

/// Copies the lists of a replaced wallet's journal into that of its heir, which may then pay their rest.
pub(crate) async fn inherit_lists(host: &dyn Host, old: &Path, new: &Path) -> Result<(), Error> {
    for (from, names) in all_lists(host, &[old.to_owned()]).await? {
        let Some(saved) = read_saved(host, &from).await? else { continue };
        // Only the old wallet can find out which parts of a signed file were submitted elsewhere.
        if !has(&names, &[ENDED, STOPPED]) && !host.list(from.join(DRAFTS)).await?.is_empty() {
            return Err(Error::Limit(format!(
                "the old wallet has drafted the list {:?} for offline signing; `cancel --id` must stop that first",
                saved.id
            )));
        }
        let to = new.join(LISTS).join(from.file_name().unwrap_or_default());
        if has(&names, &[STOPPED]) {
            host.write(to.join(STOPPED), String::new()).await?;
        }
        if read_saved(host, &to).await?.is_none() {
            host.write(to.join(LIST), json!(saved).to_string()).await?;
        }
    }
    Ok(())
}

impl<'a> ListFiles<'a> {
    /// Returns the files of the list with this id, which may be new.
    pub(crate) async fn of(wallet: &'a Wallet, id: &str, access: Access) -> Result<Self, Error> {
        let host = wallet.chain().host();
        let place = |journal: &Path| journal.join(LISTS).join(digest(&id));
        let mut directory = place(&wallet.journal.directory());
        for journal in journals(wallet).await?.iter().rev() {
            if has(&host.list(place(journal)).await?, &[LIST, OLD_ROWS]) {
                directory = place(journal);
            }
        }
        let mut lock = None;
        if access == Access::Write {
            let busy = "another process is working on this list; repeat this when it has ended";
            lock =
                Some(host.claim(directory.with_extension("lock"), true).await?.ok_or(Error::Limit(busy.to_owned()))?);
        }
        Ok(Self { wallet, id: id.to_owned(), directory, lock })
    }

    /// Returns the ids of the saved lists, or only of those that are not known to have ended.
    pub(crate) async fn ids(wallet: &Wallet, only_open: bool) -> Result<BTreeSet<String>, Error> {
        let host = wallet.chain().host();
        let mut ids = BTreeSet::new();
        for (directory, names) in all_lists(host, &journals(wallet).await?).await? {
            if !(only_open && has(&names, &[ENDED, STOPPED])) {
                ids.extend(read_saved(host, &directory).await?.map(|saved| saved.id));
            }
        }
        Ok(ids)
    }

    /// Returns the id of the list for which a file that begins with this transaction was drafted here.
    pub(crate) async fn id_of_draft(wallet: &Wallet, first: Txid) -> Result<Option<String>, Error> {
        let host = wallet.chain().host();
        for (directory, names) in all_lists(host, &journals(wallet).await?).await? {
            if has(&names, &[DRAFTS]) && host.list(directory.join(DRAFTS)).await?.contains(&format!("{first}.json")) {
                return Ok(read_saved(host, &directory).await?.map(|saved| saved.id));
            }
        }
        Ok(None)
    }

    fn host(&self) -> &dyn Host {
        self.wallet.chain().host()
    }

    async fn has(&self, wanted: &[&str]) -> Result<bool, Error> {
        Ok(has(&self.host().list(self.directory.clone()).await?, wanted))
    }

    /// Returns whether the rows of a list with this id are saved.
    pub(crate) async fn exist(&self) -> Result<bool, Error> {
        self.has(&[LIST, OLD_ROWS]).await
    }

    /// Returns the saved rows. A writer takes them over from a version up to 0.7.0, which would miss its parts.
    pub(super) async fn saved(&self) -> Result<Option<Saved>, Error> {
        let saved = read_saved(self.host(), &self.directory).await?;
        if let Some(saved) = &saved
            && self.lock.is_some()
            && self.has(&[OLD_ROWS]).await?
        {
            self.save(saved).await?;
        }
        Ok(saved)
    }

    pub(super) async fn save(&self, saved: &Saved) -> Result<(), Error> {
        let text = serde_json::to_string(saved).map_err(|_| Error::internal("a list has no JSON"))?;
        self.host().remove(self.directory.join(ENDED)).await?;
        self.host().write(self.directory.join(LIST), text).await?;
        self.host().remove(self.directory.join(OLD_ROWS)).await
    }

    pub(super) async fn was_stopped(&self) -> Result<bool, Error> {
        self.has(&[STOPPED]).await
    }

    /// Notes that each row is paid or cancelled, so that no drafted transaction matters any more.
    pub(super) async fn end(&self) -> Result<(), Error> {
        if self.lock.is_none() || self.has(&[ENDED]).await? {
            return Ok(());
        }
        let drafts = self.directory.join(DRAFTS);
        for name in self.host().list(drafts.clone()).await? {
            self.host().remove(drafts.join(name)).await?;
        }
        self.host().write(self.directory.join(ENDED), String::new()).await
    }

    /// Saves the transactions of a file. Only then may that be written or sent.
    pub(super) async fn save_draft(&self, transactions: &[Transaction]) -> Result<(), Error> {
        let Some(first) = transactions.first() else { return Ok(()) };
        let path = self.directory.join(DRAFTS).join(format!("{}.json", first.txid()));
        // An earlier file may begin alike and go on with other coins, and may have been signed.
        let mut stored: Vec<(usize, String)> = read_json(self.host(), path.clone()).await?.unwrap_or_default();
        let known: BTreeSet<Txid> =
            stored.iter().filter_map(|(_, text)| from_hex(text)).map(|it: Transaction| it.txid()).collect();
        let added = (0..).zip(transactions).filter(|(_, transaction)| !known.contains(&transaction.txid()));
        stored.extend(added.map(|(at, transaction)| (at, hex::encode(encode(transaction)))));
        self.host().write(path, json!(stored).to_string()).await
    }

    /// Returns the drafted transactions that spend the change of another, and have not entered the journal yet.
    pub(super) async fn successors(&self) -> Result<Vec<Transaction>, Error> {
        let directory = self.directory.join(DRAFTS);
        let names = BTreeSet::from_iter(self.host().list(directory.clone()).await?);
        let mut successors = Vec::new();
        for name in names.iter().filter(|name| !name.starts_with('.') && name.ends_with(".json")) {
            let path = directory.join(name);
            let stored: Vec<(usize, String)> = read_json(self.host(), path.clone()).await?.unwrap_or_default();
            for (_, text) in stored.iter().skip(1) {
                successors.push(from_hex::<Transaction>(text).ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?);
            }
        }
        successors.retain(|transaction| !names.contains(&format!("{}.recorded", transaction.txid())));
        Ok(successors)
    }

    pub(super) async fn mark_recorded(&self, txid: Txid) -> Result<(), Error> {
        self.host().write(self.directory.join(DRAFTS).join(format!("{txid}.recorded")), String::new()).await
    }
}
