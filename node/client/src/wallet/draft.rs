//! Transactions that await signatures. A draft travels as a small JSON file between a wallet that
//! knows the coins and machines that hold keys.

use crate::Error;
use crate::rpc::from_hex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature, SignatureCheck, verify};
use timecoin_protocol::transaction::{Transaction, TransactionBody, spend_digest};

/// Version of the format.
const VERSION: u32 = 1;
/// The placeholder for a missing signature.
const MISSING: Signature = Signature([0; 64]);

/// Transactions with some or all of their signatures. Inputs state their amounts, so a signer can
/// show the fee without a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    network: NetworkKind,
    genesis: GenesisHash,
    transactions: Vec<Transaction>,
    pub(crate) remarks: Remarks,
}

/// Statements of the drafting wallet. No signature covers them, and earlier releases drop them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remarks {
    /// The network's name.
    pub(crate) name: Option<String>,
    /// The file of the drafting wallet, unless it is the default one.
    pub(crate) keystore: Option<String>,
    /// The deadline of the request, in milliseconds since 1970 UTC.
    pub(crate) deadline_ms: Option<u64>,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    draft: u32,
    network: NetworkKind,
    genesis: GenesisHash,
    /// Canonical bytes in hexadecimal, with zeros for each missing signature.
    transactions: Vec<String>,
    #[serde(flatten)]
    remarks: Remarks,
}

/// Returns a body as a transaction of its final size and txid, without valid signatures.
pub(crate) fn unsigned(body: TransactionBody) -> Transaction {
    let signatures = vec![MISSING; body.signers.len()];
    Transaction::new(body, signatures)
}

impl Draft {
    pub(crate) const fn new(
        network: NetworkKind,
        genesis: GenesisHash,
        transactions: Vec<Transaction>,
        remarks: Remarks,
    ) -> Self {
        Self { network, genesis, transactions, remarks }
    }

    /// Returns the kind of network, which only decides how addresses are shown.
    #[must_use]
    pub const fn network(&self) -> NetworkKind {
        self.network
    }

    /// Returns the network that the signatures are for.
    #[must_use]
    pub const fn genesis(&self) -> GenesisHash {
        self.genesis
    }

    /// Returns the transactions.
    #[must_use]
    pub fn transactions(&self) -> &[Transaction] {
        &self.transactions
    }

    /// Returns the keys whose signatures are missing or invalid.
    #[must_use]
    pub fn missing(&self) -> BTreeSet<PublicKey> {
        let mut missing = BTreeSet::new();
        for transaction in &self.transactions {
            let digest = spend_digest(&transaction.txid(), &self.genesis);
            for (&key, &signature) in transaction.body.signers.iter().zip(&transaction.signatures) {
                if signature == MISSING || !verify(&SignatureCheck { key, digest, signature }) {
                    missing.insert(key);
                }
            }
        }
        missing
    }

    /// Returns whether any signature has been added.
    #[must_use]
    pub fn has_signatures(&self) -> bool {
        self.transactions.iter().flat_map(|transaction| &transaction.signatures).any(|signature| *signature != MISSING)
    }

    /// Adds the signatures of those `keys` that the transactions need. It checks nothing else.
    pub fn sign(&mut self, keys: &[SecretKey]) {
        self.sign_with(|signer, digest| keys.iter().find(|key| key.public() == *signer).map(|key| key.sign(digest)));
    }

    /// Adds the signatures that `sign` returns for a key and a digest.
    pub fn sign_with(&mut self, mut sign: impl FnMut(&PublicKey, &[u8; 32]) -> Option<Signature>) {
        for transaction in &mut self.transactions {
            let digest = spend_digest(&transaction.txid(), &self.genesis);
            let pairs = transaction.body.signers.iter().zip(&transaction.signatures);
            let signatures = pairs.map(|(signer, known)| sign(signer, &digest).unwrap_or(*known)).collect();
            *transaction = Transaction::new(transaction.body.clone(), signatures);
        }
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transactions = self.transactions.iter().map(|transaction| hex::encode(encode(transaction))).collect();
        let stored = Stored {
            draft: VERSION,
            network: self.network,
            genesis: self.genesis,
            transactions,
            remarks: self.remarks.clone(),
        };
        f.write_str(&serde_json::to_string_pretty(&stored).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for Draft {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let damaged = || Error::input("this is not a payment file of --unsigned, or it is damaged");
        let Stored { draft, network, genesis, transactions, remarks } =
            serde_json::from_str(text).map_err(|_| damaged())?;
        if draft != VERSION {
            return Err(Error::input(format!("the payment file has version {draft}; this program reads {VERSION}")));
        }
        let is_sound =
            |transaction: &Transaction| transaction.body.fee().is_some() && !transaction.body.signers.is_empty();
        let transactions: Option<Vec<_>> = transactions.iter().map(|text| from_hex(text).filter(is_sound)).collect();
        Ok(Self {
            network,
            genesis,
            transactions: transactions.filter(|all| !all.is_empty()).ok_or_else(damaged)?,
            remarks,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_draft_is_read_and_signed() {
        let mut draft: Draft = include_str!("../../tests/data/draft.json").parse().unwrap();
        let phrase = crate::wallet::Phrase::from_entropy(crate::networks::DEV_ENTROPY).unwrap();
        let keys = phrase.keys(draft.network(), 0, 0..10);
        assert_eq!(draft.missing().len(), 1);
        draft.sign(&keys);
        assert!(draft.to_string().parse::<Draft>().unwrap().missing().is_empty());
    }
}
