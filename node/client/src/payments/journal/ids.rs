//! The ids of a journal, for exports and for `cancel --id`.

use super::{Journal, Open, PaidId, id_name};
use crate::Error;
use crate::codec::from_hex;
use crate::error::PAID_CONTENT;
use futures::future::try_join_all;
use std::collections::BTreeMap;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::Transaction;

/// Number of reads that are queued together. A wait for the storage thread takes longer than a read.
const READS_AT_ONCE: usize = 256;

fn forgotten_name(id: &str) -> String {
    format!("{}.forgotten", id_name(id))
}

/// Returns whether a name in `done/` is that of an id's payment.
pub(super) fn is_paid_id(name: &str) -> bool {
    name.starts_with("id-") && !name.contains('.')
}

impl Journal {
    /// Returns the id of each transaction that has paid one, or is an attempt to.
    pub(crate) async fn ids(&self) -> Result<BTreeMap<Txid, String>, Error> {
        let open = self.peek().await?;
        let mut ids = BTreeMap::new();
        for record in &open.records {
            let Some(id) = &record.facts.id else { continue };
            ids.extend(record.live().iter().map(|attempt| (attempt.txid(), id.clone())));
        }
        for (directory, _) in &open.directories {
            let done = directory.join("done");
            let mut names = self.host().list(done.clone()).await?;
            names.retain(|name| is_paid_id(name));
            for names in names.chunks(READS_AT_ONCE) {
                let texts = try_join_all(names.iter().map(|name| self.host().read(done.join(name)))).await?;
                for (name, text) in names.iter().zip(texts) {
                    let Some(text) = text else { continue };
                    let damaged = || Error::malformed(&done.join(name), PAID_CONTENT);
                    let paid: PaidId = crate::json::parse(&text).ok_or_else(damaged)?;
                    ids.insert(Proven::from(paid.proof).txid, paid.id);
                }
            }
        }
        Ok(ids)
    }

    /// Saves the live attempts of a payment that is about to be forgotten, if it has an id. They may still pay that.
    pub(crate) async fn keep_attempts(&self, txid: Txid) -> Result<(), Error> {
        let open = self.peek().await?;
        for record in open.records.iter().filter(|record| record.has(txid) && !record.is_foreign) {
            let Some(id) = &record.facts.id else { continue };
            for attempt in record.live() {
                let file = self.done(forgotten_name(id)).join(attempt.txid().to_string());
                self.host().write(file, hex::encode(encode(attempt))).await?;
            }
        }
        Ok(())
    }
}

impl Open<'_> {
    /// Returns the attempts of an id on this network that were [kept](Journal::keep_attempts).
    pub(crate) async fn forgotten(&self, id: &str) -> Result<Vec<Transaction>, Error> {
        let host = self.journal.host();
        let mut attempts = Vec::new();
        for (directory, _) in self.directories.iter().filter(|(_, is_foreign)| !is_foreign) {
            let directory = directory.join("done").join(forgotten_name(id));
            for name in host.list(directory.clone()).await?.iter().filter(|name| !name.starts_with('.')) {
                let path = directory.join(name);
                let text = host.read(path.clone()).await?.unwrap_or_default();
                attempts.push(from_hex(text.trim()).ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?);
            }
        }
        Ok(attempts)
    }
}
