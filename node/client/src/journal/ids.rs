//! The ids of a journal, for exports and for `cancel --id`.

use super::{Journal, Open, PaidId, id_name};
use crate::Error;
use crate::error::PAID_CONTENT;
use crate::rpc::from_hex;
use std::collections::BTreeMap;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::receipt::Proven;
use timecoin_protocol::transaction::Transaction;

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
            let names = self.host().list(directory.join("done")).await?;
            for path in names.iter().filter(|name| is_paid_id(name)).map(|name| directory.join("done").join(name)) {
                let Some(text) = self.host().read(path.clone()).await? else { continue };
                let paid: PaidId = crate::json::parse(&text).ok_or_else(|| Error::malformed(&path, PAID_CONTENT))?;
                ids.insert(Proven::from(paid.proof).txid, paid.id);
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
        let (host, mut attempts) = (self.journal.host(), Vec::new());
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
