//! The files of a list, in `lists/HASH` of the wallet's journal. `HASH` is that of the id.
//!
//! | name | content |
//! |---|---|
//! | `rows.json` | the id and the rows |
//! | `stopped` | empty. If it exists, no further part is paid |
//! | `drafts/TXID.json` | the transactions of the `--unsigned` file that begins with `TXID`, each with its part |
//! | `drafts/TXID.recorded` | empty. The drafted transaction has entered the journal, which has decided about it since |
//!
//! The lock is `lists/HASH.lock`, so that it outlasts the removal of a cancelled list.

use super::{Payroll, Row};
use crate::codec::{digest, from_hex};
use crate::error::PAID_CONTENT;
use crate::host::Claim;
use crate::keys::{create_private_directory, replace_private};
use crate::{Error, Wallet};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

const LISTS: &str = "lists";
const ROWS: &str = "rows.json";
const STOPPED: &str = "stopped";
const DRAFTS: &str = "drafts";

#[derive(Serialize, Deserialize)]
struct StoredRows {
    id: String,
    rows: Vec<Row>,
}

impl StoredRows {
    fn text(&self) -> Result<String, Error> {
        serde_json::to_string(self).map_err(|_| Error::internal("a list has no JSON"))
    }
}

/// The transactions of one file, each with the number of its part.
pub(super) type Drafted = Vec<(usize, Transaction)>;

/// The files of a list on which only this process works.
pub(crate) struct ListFiles<'a> {
    pub(super) wallet: &'a Wallet,
    directory: PathBuf,
    _lock: Box<dyn Claim>,
}

/// Reads a file that may be larger than the host allows.
fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    match std::fs::read(path) {
        Ok(bytes) => serde_json::from_slice(&bytes).map_err(|_| Error::malformed(path, PAID_CONTENT)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::io("read", path)(error)),
    }
}

fn exists(path: &Path) -> Result<bool, Error> {
    path.try_exists().map_err(Error::io("read", path))
}

/// Returns the directories that may hold the wallet's lists. New lists go into the first.
async fn shelves(wallet: &Wallet) -> Result<Vec<PathBuf>, Error> {
    Ok(wallet.journal.directories().await?.into_iter().map(|(directory, _)| directory.join(LISTS)).collect())
}

/// Copies the lists of a replaced wallet's journal into that of its heir, which may then pay their rest.
pub(crate) fn inherit_lists(old: &Path, new: &Path) -> Result<(), Error> {
    let shelf = old.join(LISTS);
    if !exists(&shelf)? {
        return Ok(());
    }
    for entry in shelf.read_dir().map_err(Error::io("read", &shelf))? {
        let name = entry.map_err(Error::io("read", &shelf))?.file_name();
        let (from, to) = (shelf.join(&name), new.join(LISTS).join(&name));
        if !from.is_dir() {
            continue;
        }
        let Some(stored) = read_json::<StoredRows>(&from.join(ROWS))? else { continue };
        let is_stopped = exists(&from.join(STOPPED))?;
        // Only the old wallet can find out which parts of a signed file were submitted elsewhere.
        if !is_stopped && exists(&from.join(DRAFTS))? {
            return Err(Error::Limit(format!(
                "the old wallet has drafted the list {:?} for offline signing; `cancel --id` must stop that first",
                stored.id
            )));
        }
        create_private_directory(&to).map_err(Error::io("create", &to))?;
        if is_stopped {
            replace_private(&to.join(STOPPED), b"")?;
        }
        if !exists(&to.join(ROWS))? {
            replace_private(&to.join(ROWS), stored.text()?.as_bytes())?;
        }
    }
    Ok(())
}

impl<'a> ListFiles<'a> {
    async fn lock(wallet: &'a Wallet, directory: PathBuf) -> Result<Self, Error> {
        let lock = wallet.chain().host().claim(directory.with_extension("lock"), true).await?;
        let busy = || Error::Limit("another process is working on this list; repeat this when it has ended".to_owned());
        Ok(Self { wallet, directory, _lock: lock.ok_or_else(busy)? })
    }

    /// Returns the files of the list with this id, if its rows are saved.
    pub(crate) async fn find(wallet: &'a Wallet, id: &str) -> Result<Option<Self>, Error> {
        for directory in shelves(wallet).await?.iter().map(|shelf| shelf.join(digest(&id))) {
            if exists(&directory.join(ROWS))? {
                return Self::lock(wallet, directory).await.map(Some);
            }
        }
        Ok(None)
    }

    /// Returns the files of a list that may be new.
    pub(crate) async fn of(wallet: &'a Wallet, id: &str) -> Result<Self, Error> {
        match Self::find(wallet, id).await? {
            Some(files) => Ok(files),
            None => Self::lock(wallet, wallet.journal.directory().join(LISTS).join(digest(&id))).await,
        }
    }

    /// Returns the files of the unfinished list for which a file that begins with this transaction was drafted.
    pub(crate) async fn of_draft(wallet: &'a Wallet, first: Txid) -> Result<Option<Self>, Error> {
        for shelf in shelves(wallet).await? {
            for name in wallet.chain().host().list(shelf.clone()).await?.iter().filter(|name| !name.contains('.')) {
                if exists(&shelf.join(name).join(DRAFTS).join(format!("{first}.json")))? {
                    return Self::lock(wallet, shelf.join(name)).await.map(Some);
                }
            }
        }
        Ok(None)
    }

    async fn write(&self, path: PathBuf, text: String) -> Result<(), Error> {
        self.wallet.chain().host().write(path, text).await
    }

    pub(crate) fn payroll(&self) -> Result<Option<Payroll>, Error> {
        Ok(read_json(&self.directory.join(ROWS))?.map(|StoredRows { id, rows }| Payroll::new(&id, rows)))
    }

    pub(super) async fn save(&self, payroll: &Payroll) -> Result<(), Error> {
        // A kill while a cancelled list was removed may have left files, which are not of this one.
        self.remove_directory(&self.directory)?;
        let stored = StoredRows { id: payroll.id.clone(), rows: payroll.rows.clone() };
        self.write(self.directory.join(ROWS), stored.text()?).await
    }

    pub(crate) fn is_stopped(&self) -> Result<bool, Error> {
        exists(&self.directory.join(STOPPED))
    }

    pub(crate) async fn stop(&self) -> Result<(), Error> {
        self.write(self.directory.join(STOPPED), String::new()).await
    }

    /// Frees the id of a list of which no part can ever be final.
    pub(crate) async fn remove(&self) -> Result<(), Error> {
        self.wallet.chain().host().remove(self.directory.join(ROWS)).await?;
        self.remove_directory(&self.directory)
    }

    pub(super) fn remove_drafts(&self) -> Result<(), Error> {
        self.remove_directory(&self.directory.join(DRAFTS))
    }

    fn remove_directory(&self, directory: &Path) -> Result<(), Error> {
        match std::fs::remove_dir_all(directory) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::io("remove", &self.directory)(error)),
            _ => Ok(()),
        }
    }

    /// Saves the transactions of a file. Only then may that be written.
    pub(crate) async fn save_draft(&self, drafted: &[(usize, Transaction)]) -> Result<(), Error> {
        let Some((_, first)) = drafted.first() else { return Ok(()) };
        let path = self.directory.join(DRAFTS).join(format!("{}.json", first.txid()));
        // An earlier file may begin alike and go on with other coins, and may have been signed.
        let mut stored: Vec<(usize, String)> = read_json(&path)?.unwrap_or_default();
        let known: BTreeSet<String> = stored.iter().map(|(_, text)| text.clone()).collect();
        let added = drafted.iter().map(|(part, transaction)| (*part, hex::encode(encode(transaction))));
        stored.extend(added.filter(|(_, text)| !known.contains(text)));
        self.write(path, json!(stored).to_string()).await
    }

    pub(super) async fn drafts(&self) -> Result<Vec<Drafted>, Error> {
        let directory = self.directory.join(DRAFTS);
        let mut drafts = Vec::new();
        for name in self.wallet.chain().host().list(directory.clone()).await? {
            let path = directory.join(&name);
            if name.starts_with('.') || path.extension().is_none_or(|ending| ending != "json") {
                continue;
            }
            let stored: Vec<(usize, String)> = read_json(&path)?.unwrap_or_default();
            let drafted: Option<Drafted> = stored.iter().map(|(part, text)| Some((*part, from_hex(text)?))).collect();
            drafts.push(drafted.ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?);
        }
        Ok(drafts)
    }

    fn recorded(&self, txid: Txid) -> PathBuf {
        self.directory.join(DRAFTS).join(format!("{txid}.recorded"))
    }

    pub(super) fn is_recorded(&self, txid: Txid) -> Result<bool, Error> {
        exists(&self.recorded(txid))
    }

    pub(super) async fn mark_recorded(&self, txid: Txid) -> Result<(), Error> {
        self.write(self.recorded(txid), String::new()).await
    }
}
