//! The files in which payments travel to their signers.

use super::output::{GOOD, Output, styled};
use super::program::quoted;
use crate::keys::{Draft, PrivateFileError, replace_private};
use crate::text::{printable, read_text};
use crate::{Error, Wallet};
use serde_json::json;
use std::path::Path;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{Lock, Transaction};

/// Number of bytes of transactions from which an `--unsigned` file ends. In hexadecimal they fit a text file.
pub(super) const DRAFT_BYTES_MAX: usize = 7 << 20;

/// Longest path of the drafting wallet that the next step repeats, in bytes.
const KEYSTORE_BYTES_MAX: usize = 200;

/// The author of a draft's remarks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// This process.
    Wallet,
    /// Anybody.
    File,
}

/// A file that a draft may be written to.
pub struct DraftFile<'a>(pub &'a Path);

pub fn read_draft(path: &Path) -> Result<Draft, Error> {
    let text = read_text(path).map_err(Error::io("read", path))?;
    text.parse().map_err(|error| Error::input(format!("{}: {error}", path.display())))
}

pub fn txids(draft: &Draft) -> Vec<Txid> {
    draft.transactions().iter().map(Transaction::txid).collect()
}

impl<'a> DraftFile<'a> {
    /// Refuses an existing file, unless it holds a draft.
    pub fn new(path: &'a Path) -> Result<Self, Error> {
        if path.exists() && read_draft(path).is_err() {
            return Err(PrivateFileError::Exists(path.to_owned()).into());
        }
        Ok(Self(path))
    }

    /// Writes a wallet's new draft, unless that would lose the signatures of an unfinished payment.
    pub async fn export(&self, wallet: &Wallet, draft: &Draft, output: Output) -> Result<(), Error> {
        let Some(signed) = read_draft(self.0).ok().filter(Draft::has_signatures) else {
            return self.write(draft, Origin::Wallet, output);
        };
        if txids(&signed) == txids(draft) && signed.genesis() == draft.genesis() {
            return self.write(&signed, Origin::File, output);
        }
        if let Some(payment) = wallet.unfinished().await?.iter().find(|payment| txids(&signed).contains(&payment.txid))
        {
            let file = self.0.display();
            let txid = payment.txid;
            return Err(Error::input(format!(
                "{file} holds the signed payment {txid}, which is unfinished; repeat this command with another file"
            )));
        }
        self.write(draft, Origin::Wallet, output)
    }

    /// Writes a draft, and prints the next step.
    pub fn write(&self, draft: &Draft, origin: Origin, output: Output) -> Result<(), Error> {
        replace_private(self.0, format!("{draft}\n").as_bytes())?;
        let txids: Vec<String> =
            draft.transactions().iter().map(|transaction| transaction.txid().to_string()).collect();
        let missing = draft.missing();
        let file = quoted(&self.0.to_string_lossy());
        let status = match (missing.is_empty(), draft.has_signatures()) {
            (true, _) => "signed",
            (false, true) => "partly signed",
            (false, false) => "unsigned",
        };
        output.result(&json!({"file": self.0, "txids": txids, "status": status, "missing": missing}), || {
            let is_validator =
                |key: &PublicKey| draft.transactions().iter().any(|transaction| is_bonded(transaction, key));
            let (validators, owners): (Vec<&PublicKey>, Vec<_>) = missing.iter().partition(|key| is_validator(key));
            let shortfall = draft.shortfall();
            let holder = if shortfall.is_some() { "a further member's" } else { "the wallet's" };
            let mut steps = Vec::from_iter(
                owners.first().map(|_| format!("`time-cli sign {file}` where {holder} keystore or --signer is")),
            );
            steps.extend(
                validators
                    .first()
                    .map(|_| format!("`time-cli sign {file} --validator-key FILE` where the validator key is")),
            );
            let keystore = draft.remarks.keystore.as_ref().filter(|path| path.len() <= KEYSTORE_BYTES_MAX);
            let wallet = keystore.map(|path| format!(" --keystore {}", quoted(&printable(path)))).unwrap_or_default();
            let is_claim = keystore.is_some() && origin == Origin::File;
            let caveat = if is_claim { " (the file names that wallet, unchecked)" } else { "" };
            steps.push(format!("`time-cli{wallet} submit {file}` where a node is{caveat}"));
            let count = shortfall.map(|shortfall| format!(" ({shortfall})")).unwrap_or_default();
            format!("{}\n{}{count}, not sent; next: {}", txids.join("\n"), styled(GOOD, status), steps.join(", then "))
        });
        Ok(())
    }
}

/// Returns whether a transaction bonds money for a key.
pub fn is_bonded(transaction: &Transaction, key: &PublicKey) -> bool {
    transaction
        .body
        .outputs
        .iter()
        .any(|output| matches!(output.lock, Lock::Bond { validator, .. } if validator == *key))
}
