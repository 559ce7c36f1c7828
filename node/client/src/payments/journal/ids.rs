//! The ids of a journal: the transactions that have used them, and the traces of their tries.

use super::log::{DONE, Entries, below};
use super::{Journal, Open, Record, done, record};
use crate::chain::history::memo_text;
use crate::codec::{digest, from_hex};
use crate::error::PAID_CONTENT;
use crate::keys::has_id_coin;
use crate::{Error, Paid};
use serde::{Deserialize, Serialize};
use serde_json::json;
#[cfg(not(target_family = "wasm"))]
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;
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
pub(super) const NAMED_ROWS: &str = "named-rows";
const PUBLISHED: &str = "published";

/// The entry of a transaction that has used an id.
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

/// Returns the name of the entry that keeps the txid of an attempt which may have spent an id's coin.
pub(crate) fn doubt_topic(id: &str) -> String {
    format!("doubt-{}", digest(&id))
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

/// Returns whether a name in `done/` is that of a directory.
pub(super) fn is_directory(name: &str) -> bool {
    name.contains('.') && !name.ends_with(TRIED) || name.starts_with("memo-") || name == NAMED_ROWS
}

/// Adds the attempts of an id that is about to be forgotten to some changes, unless its coin rules them out later.
pub(super) fn keep_attempts(record: &Record, entries: &mut Entries) {
    let Some(name) = record.facts.id.as_deref().filter(|_| !record.is_foreign).map(id_name) else { return };
    done(entries, &format!("{name}{TRIED}"), "");
    for attempt in record.live().iter().filter(|attempt| !has_id_coin(&attempt.body)) {
        done(entries, &format!("{name}{FORGOTTEN}/{}", attempt.txid()), &hex::encode(encode(attempt)));
    }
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
        let mut entries = Entries::new();
        self.closing(id, key, paid, is_part, &mut entries).await?;
        self.log.change(entries).await
    }

    /// Adds the entries of [`close_id`](Self::close_id) to some changes.
    pub(super) async fn closing(
        &self,
        id: &str,
        key: &str,
        paid: &Paid,
        is_part: bool,
        entries: &mut Entries,
    ) -> Result<(), Error> {
        let Some(proven) = paid.proven else { return Ok(()) };
        if !paid.body.memo.is_empty() {
            done(entries, &format!("{}/{}", memo_name(&paid.body.memo), digest(&id)), id);
        }
        let body = hex::encode(encode(&paid.body));
        let text =
            crate::json::text(&json!(PaidId { id: id.to_owned(), key: key.to_owned(), body, proof: proven.into() }));
        let name = id_name(id);
        // WebAssembly has no lists.
        if cfg!(not(target_family = "wasm")) && is_part {
            done(entries, &format!("{name}{PARTS}/{}", paid.txid), &text);
            self.log.refresh().await?;
            if key == BORROWED || self.log.read(&name).await?.is_some() {
                return Ok(());
            }
        }
        done(entries, &name, &text);
        Ok(())
    }

    /// Notes that a command has tried an id, so that cancelling it is no typing mistake.
    pub(crate) async fn note_try(&self, id: &str) {
        let mut entries = Entries::new();
        done(&mut entries, &(id_name(id) + TRIED), "");
        // Without the note, a cancellation only asks once more. The call has failed, and its time may be up.
        let _ = self.log.stage(entries, Vec::new()).commit_within(Duration::ZERO).await;
    }

    /// Notes that a list names its rows' ids. Only their coins tell other payments of those, so a wallet that has come
    /// from another network or other keys must publish them first.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn note_named_rows(&self) -> Result<(), Error> {
        self.note(&format!("{NAMED_ROWS}/{}", self.home), &self.home.to_string()).await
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

    /// Returns whether a transaction was recorded as the part of a list with this id.
    pub(crate) async fn has_parts(&self, id: &str) -> Result<bool, Error> {
        for (log, _) in &self.logs {
            if !log.list(&(id_name(id) + PARTS)).await?.is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the transactions under an id on all networks.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn payments_of_id(&self, id: &str) -> Result<Vec<IdPayment>, Error> {
        let mut all = BTreeMap::new();
        let name = id_name(id);
        for (log, is_foreign) in &self.logs {
            let parts = log.list(&format!("{name}{PARTS}")).await?;
            let parts = below(&parts, "").map(|(txid, text)| (format!("{name}{PARTS}/{txid}"), text.to_owned()));
            for (name, text) in parts.chain(log.read(&name).await?.map(|text| (name.clone(), text))) {
                let payment = parse(&log.directory.join(DONE).join(name), &text, *is_foreign)?;
                all.insert(payment.paid.txid, payment);
            }
        }
        Ok(all.into_values().collect())
    }

    /// Visits every transaction that has used an id, and says whether it is a part of a list. The first comes as both.
    pub(crate) async fn for_each_payment(&self, mut visit: impl FnMut(IdPayment, bool) + Send) -> Result<(), Error> {
        for (log, is_foreign) in &self.logs {
            let done = log.directory.join(DONE);
            let mut each = |name: &str, text: &str| {
                parse(&done.join(name), text, *is_foreign).map(|payment| visit(payment, name.contains('/')))
            };
            log.visit(&|name| is_paid_id(name) || is_parts(name), &mut each).await?;
        }
        Ok(())
    }

    /// Returns the ids that have paid with this memo.
    #[cfg(not(target_family = "wasm"))]
    pub(crate) async fn ids_with_memo(&self, memo: &[u8]) -> Result<Vec<String>, Error> {
        let mut ids = Vec::new();
        for (log, _) in &self.logs {
            ids.extend(below(&log.list(&memo_name(memo)).await?, "").map(|(_, id)| id.to_owned()));
        }
        Ok(ids)
    }

    /// Returns whether a command has [tried](Journal::note_try) an id.
    pub(crate) async fn was_tried(&self, id: &str) -> Result<bool, Error> {
        let has_record = self.records.iter().any(|record| record.facts.id.as_deref() == Some(id));
        Ok(has_record || self.read(&(id_name(id) + TRIED)).await?.is_some())
    }

    /// Returns the attempts of an id on this network that were [kept](keep_attempts).
    pub(crate) async fn forgotten(&self, id: &str) -> Result<Vec<Transaction>, Error> {
        let mut attempts = Vec::new();
        let name = id_name(id) + FORGOTTEN;
        for (log, _) in self.logs.iter().filter(|(_, is_foreign)| !is_foreign) {
            for (txid, text) in below(&log.list(&name).await?, "") {
                let path = log.directory.join(DONE).join(&name).join(txid);
                attempts.push(from_hex(text.trim()).ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?);
            }
        }
        Ok(attempts)
    }

    /// Returns a name for each other network and key with which [named rows](Journal::note_named_rows) were paid.
    async fn origins_of_named_rows(&self) -> Result<Vec<String>, Error> {
        let own = self.journal.home.to_string();
        let mut origins = Vec::new();
        for (log, is_foreign) in &self.logs {
            let homes = log.list(NAMED_ROWS).await?;
            let network = log.directory.file_name().unwrap_or_default().to_string_lossy();
            let others = homes.keys().filter(|home| *is_foreign || **home != own);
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
