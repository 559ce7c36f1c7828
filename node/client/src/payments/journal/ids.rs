//! The ids of a journal: the transactions that have used them, and the traces of their tries.

use super::{Journal, Open, Record, record};
use crate::chain::history::memo_text;
use crate::codec::{digest, from_hex};
use crate::error::PAID_CONTENT;
use crate::keys::has_id_coin;
use crate::{Error, Paid};
use futures::future::try_join_all;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// Number of reads that are queued together. A wait for the storage thread takes longer than a read.
pub(crate) const READS_AT_ONCE: usize = 256;
/// The key under which a list keeps a payment that has paid some of its named rows, and may be another list's.
pub(crate) const BORROWED: &str = "borrowed";
const PARTS: &str = ".parts";
const FORGOTTEN: &str = ".forgotten";
const TRIED: &str = ".tried";
const NAMED_ROWS: &str = "named-rows";
const PUBLISHED: &str = "published";

/// The file of a transaction that has used an id.
#[derive(Serialize, Deserialize)]
pub(super) struct PaidId {
    pub(super) id: String,
    key: String,
    /// The transaction's body, in hexadecimal.
    pub(super) body: String,
    proof: record::Proof,
}

/// The payment or the cancellation of an id, or one transaction of a list.
pub(crate) struct IdPayment {
    pub(crate) id: String,
    /// The key of its order.
    pub(crate) key: String,
    pub(crate) paid: Paid,
    pub(crate) is_foreign: bool,
}

pub(super) fn id_name(id: &str) -> String {
    format!("id-{}", digest(&id))
}

fn memo_name(memo: &[u8]) -> String {
    format!("memo-{}", digest(&memo_text(memo)))
}

/// Returns whether a name in `done/` is that of an id's payment.
pub(super) fn is_paid_id(name: &str) -> bool {
    name.starts_with("id-") && !name.contains('.')
}

/// Returns whether a name in `done/` is that of the directory with the parts of a list.
pub(super) fn is_parts(name: &str) -> bool {
    name.ends_with(PARTS)
}

fn parse(path: &Path, text: &str, is_foreign: bool) -> Result<IdPayment, Error> {
    let payment = crate::json::parse(text).and_then(|PaidId { id, key, body, proof }| {
        Some(IdPayment { id, key, paid: Paid::earlier(from_hex(&body)?, proof.into()), is_foreign })
    });
    payment.ok_or_else(|| Error::malformed(path, PAID_CONTENT))
}

impl Journal {
    /// Records the proven transaction that has used an id, or one of the parts of a list.
    pub(crate) async fn close_id(&self, id: &str, key: &str, paid: &Paid, is_part: bool) -> Result<(), Error> {
        let Some(proven) = paid.proven else { return Ok(()) };
        let host = self.host();
        if !paid.body.memo.is_empty() {
            host.write(self.done(memo_name(&paid.body.memo)).join(digest(&id)), id.to_owned()).await?;
        }
        let body = hex::encode(encode(&paid.body));
        let text = json!(PaidId { id: id.to_owned(), key: key.to_owned(), body, proof: proven.into() }).to_string();
        let file = self.done(id_name(id));
        if is_part {
            host.write(self.done(id_name(id) + PARTS).join(paid.txid.to_string()), text.clone()).await?;
            if key == BORROWED || host.read(file.clone()).await?.is_some() {
                return Ok(());
            }
        }
        host.write(file, text).await
    }

    /// Notes that a command has tried an id, so that cancelling it is no typing mistake.
    pub(crate) async fn note_try(&self, id: &str) {
        // Without the note, a cancellation only asks once more.
        let _ = self.host().write(self.done(id_name(id) + TRIED), String::new()).await;
    }

    /// Saves the attempts of an id that is about to be forgotten, unless its coin rules them out later.
    pub(super) async fn keep_attempts(&self, record: &Record) -> Result<(), Error> {
        let Some(id) = record.facts.id.as_ref().filter(|_| !record.is_foreign) else { return Ok(()) };
        self.note_try(id).await;
        for attempt in record.live().iter().filter(|attempt| !has_id_coin(&attempt.body)) {
            let file = self.done(id_name(id) + FORGOTTEN).join(attempt.txid().to_string());
            self.host().write(file, hex::encode(encode(attempt))).await?;
        }
        Ok(())
    }

    /// Notes that a list names its rows' ids. Only their coins tell other payments of those, so a wallet that has come
    /// from another network or other keys must publish them first.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn note_named_rows(&self) -> Result<(), Error> {
        self.host().write(self.done(NAMED_ROWS).join(self.home.to_string()), self.home.to_string()).await
    }

    /// Notes that the chain has all ids of the journal.
    pub(crate) async fn note_published(&self) -> Result<(), Error> {
        let origins = self.peek().await?.origins_of_named_rows().await?;
        self.host().write(self.directory().join(PUBLISHED), origins.join("\n")).await
    }

    pub(crate) async fn is_published(&self) -> Result<bool, Error> {
        Ok(self.host().read(self.directory().join(PUBLISHED)).await?.is_some())
    }

    /// Returns the id of each transaction that has used one, or is an attempt to.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn ids(&self) -> Result<BTreeMap<Txid, String>, Error> {
        let open = self.peek().await?;
        let mut ids = BTreeMap::new();
        for record in &open.records {
            let Some(id) = &record.facts.id else { continue };
            ids.extend(record.live().iter().map(|attempt| (attempt.txid(), id.clone())));
        }
        open.for_each_payment(|done, _| drop(ids.insert(done.paid.txid, done.id))).await?;
        Ok(ids)
    }
}

impl Open<'_> {
    pub(crate) async fn payment_of_id(&self, id: &str) -> Result<Option<IdPayment>, Error> {
        let found = self.read(&id_name(id)).await?;
        found.map(|(path, text, is_foreign)| parse(&path, &text, is_foreign)).transpose()
    }

    /// Returns the files in a directory. Hidden ones are left by a kill during an atomic write.
    async fn files_in(&self, directory: PathBuf) -> Result<Vec<PathBuf>, Error> {
        let names = self.journal.host().list(directory.clone()).await?;
        Ok(names.iter().filter(|name| !name.starts_with('.')).map(|name| directory.join(name)).collect())
    }

    async fn visit(&self, files: &[PathBuf], is_foreign: bool, visit: &mut impl FnMut(IdPayment)) -> Result<(), Error> {
        for files in files.chunks(READS_AT_ONCE) {
            let texts = try_join_all(files.iter().map(|file| self.journal.host().read(file.clone()))).await?;
            for (file, text) in files.iter().zip(texts) {
                text.map(|text| parse(file, &text, is_foreign)).transpose()?.into_iter().for_each(&mut *visit);
            }
        }
        Ok(())
    }

    /// Returns whether a transaction was recorded as the part of a list with this id.
    pub(crate) async fn has_parts(&self, id: &str) -> Result<bool, Error> {
        for (directory, _) in &self.directories {
            if !self.files_in(directory.join("done").join(id_name(id) + PARTS)).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the transactions under an id on all networks.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn payments_of_id(&self, id: &str) -> Result<Vec<IdPayment>, Error> {
        let mut all = BTreeMap::new();
        for (directory, is_foreign) in &self.directories {
            let done = directory.join("done");
            let mut files = self.files_in(done.join(id_name(id) + PARTS)).await?;
            files.push(done.join(id_name(id)));
            self.visit(&files, *is_foreign, &mut |done| drop(all.insert(done.paid.txid, done))).await?;
        }
        Ok(all.into_values().collect())
    }

    /// Visits every transaction that has used an id, and says whether it is a part of a list. The first comes as both.
    pub(crate) async fn for_each_payment(&self, mut visit: impl FnMut(IdPayment, bool)) -> Result<(), Error> {
        for (directory, is_foreign) in &self.directories {
            let done = directory.join("done");
            let mut files = Vec::new();
            let mut parts = Vec::new();
            for name in self.journal.host().list(done.clone()).await? {
                if is_paid_id(&name) {
                    files.push(done.join(name));
                } else if is_parts(&name) {
                    parts.extend(self.files_in(done.join(name)).await?);
                }
            }
            self.visit(&files, *is_foreign, &mut |done| visit(done, false)).await?;
            self.visit(&parts, *is_foreign, &mut |done| visit(done, true)).await?;
        }
        Ok(())
    }

    /// Returns the ids that have paid with this memo.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn ids_with_memo(&self, memo: &[u8]) -> Result<Vec<String>, Error> {
        let mut ids = Vec::new();
        for (directory, _) in &self.directories {
            for file in self.files_in(directory.join("done").join(memo_name(memo))).await? {
                ids.extend(self.journal.host().read(file).await?);
            }
        }
        Ok(ids)
    }

    /// Returns whether a command has [tried](Journal::note_try) an id.
    pub(crate) async fn was_tried(&self, id: &str) -> Result<bool, Error> {
        let has_record = self.records.iter().any(|record| record.facts.id.as_deref() == Some(id));
        Ok(has_record || self.read(&(id_name(id) + TRIED)).await?.is_some())
    }

    /// Returns the attempts of an id on this network that were [kept](Journal::keep_attempts).
    pub(crate) async fn forgotten(&self, id: &str) -> Result<Vec<Transaction>, Error> {
        let mut attempts = Vec::new();
        for (directory, _) in self.directories.iter().filter(|(_, is_foreign)| !is_foreign) {
            for path in self.files_in(directory.join("done").join(id_name(id) + FORGOTTEN)).await? {
                let text = self.journal.host().read(path.clone()).await?.unwrap_or_default();
                attempts.push(from_hex(text.trim()).ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?);
            }
        }
        Ok(attempts)
    }

    /// Returns a name for each other network and key with which [named rows](Journal::note_named_rows) were paid.
    async fn origins_of_named_rows(&self) -> Result<Vec<String>, Error> {
        let own = self.journal.home.to_string();
        let mut origins = Vec::new();
        for (directory, is_foreign) in &self.directories {
            let files = self.files_in(directory.join("done").join(NAMED_ROWS)).await?;
            let network = directory.file_name().unwrap_or_default().to_string_lossy();
            let others =
                files.iter().filter_map(|file| file.file_name()?.to_str()).filter(|home| *is_foreign || *home != own);
            origins.extend(others.map(|home| format!("{network} {home}")));
        }
        Ok(origins)
    }

    /// Returns whether the journal has ids of rows that neither their files nor their coins would reveal.
    pub(crate) async fn has_unpublished_rows(&self) -> Result<bool, Error> {
        let origins = self.origins_of_named_rows().await?;
        if origins.is_empty() {
            return Ok(false);
        }
        let published = self.journal.host().read(self.journal.directory().join(PUBLISHED)).await?.unwrap_or_default();
        Ok(origins.iter().any(|origin| !published.lines().any(|line| line == origin)))
    }
}
