//! Transactions that await signatures. A draft travels as a small JSON file between a wallet that
//! knows the coins and machines that hold keys.
//!
//! Whoever wrote the file may lie. Signatures cover the transactions and the genesis hash, and that hash covers the
//! network's description, which the file carries. The names of its id coins can be checked too, and nothing else.

use super::build::BuildError;
use super::sign::fee_limit_of_all;
use crate::Error;
use crate::codec::from_hex;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::group::{ABSENT, Entry, member_digest, slot_count};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature, SignatureCheck, verify};
use timecoin_protocol::transaction::{Transaction, TransactionBody, spend_digest};

/// Version of the format, unless a group signs.
const VERSION: u32 = 1;
/// Version of a file with the entries of groups. Earlier programs would otherwise call the file damaged.
const VERSION_GROUPS: u32 = 2;
/// Whether this build reads the drafts of groups. The JavaScript package has no room for that.
const HAS_GROUPS: bool = cfg!(not(target_family = "wasm"));
/// Number of genesis outputs up to which a file describes its network. A relaunched one may have millions.
const DESCRIBED_OUTPUTS_MAX: usize = 4_096;

/// Transactions with some or all of their signatures. Inputs state their amounts, so a signer can
/// show the fee without a node.
///
/// A group's entry holds only valid signatures. A damaged one would spoil the payment even if enough others are there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    network: NetworkKind,
    genesis: GenesisHash,
    /// The description whose hash is `genesis`. Releases up to 0.7.0 neither write nor keep one.
    description: Option<Genesis>,
    transactions: Vec<Transaction>,
    pub(crate) remarks: Remarks,
    /// Whether to submit it even if that halts the chain. No file can say so.
    pub(crate) may_halt: bool,
}

/// Statements of the drafting wallet. No signature covers them, and earlier releases drop them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Remarks {
    /// The file of the drafting wallet, unless it is the default one.
    pub(crate) keystore: Option<String>,
    /// The deadline of the request, in milliseconds since 1970 UTC.
    pub(crate) deadline_ms: Option<u64>,
    /// The request, if it is for one order.
    pub(crate) request: Option<OneOrder>,
    /// The id that the file pays or cancels.
    pub(crate) id: Option<String>,
    /// Whether that is the id of a list.
    #[serde(default)]
    pub(crate) is_list: bool,
    /// For each transaction, the names of its id coins. A holder of the [`IdKey`](super::IdKey) can check them.
    #[serde(default)]
    pub(crate) coins: Vec<Vec<String>>,
}

/// The facts about a request that show whether others have paid it while the draft was away.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OneOrder {
    pub(crate) due: Amount,
    /// The date of the request, in milliseconds since 1970 UTC.
    pub(crate) since_ms: u64,
}

#[derive(Serialize, Deserialize)]
struct Stored {
    draft: u32,
    network: NetworkKind,
    genesis: GenesisHash,
    /// Canonical bytes of the genesis, in hexadecimal.
    description: Option<String>,
    /// Canonical bytes in hexadecimal, with zeros for each missing signature.
    transactions: Vec<String>,
    #[serde(flatten)]
    remarks: Remarks,
}

/// Returns a body as a transaction of its final size and txid, without valid signatures.
pub(crate) fn unsigned(body: TransactionBody) -> Transaction {
    let signatures = vec![ABSENT; body.signers.iter().map(slot_count).sum()];
    Transaction::new(body, signatures)
}

fn entry_in(signer: &PublicKey, slots: &[Signature]) -> Option<Entry> {
    if HAS_GROUPS { Entry::read(signer, slots) } else { None }
}

fn is_valid(key: &PublicKey, digest: [u8; 32], signature: Signature) -> bool {
    signature != ABSENT && verify(&SignatureCheck { key: *key, digest, signature })
}

fn version_for(transactions: &[Transaction]) -> u32 {
    if transactions.iter().any(Transaction::has_entries) { VERSION_GROUPS } else { VERSION }
}

/// Returns keys in the order of a transaction's signers, and each once.
pub(crate) fn sorted(mut keys: Vec<PublicKey>) -> Vec<PublicKey> {
    keys.sort();
    keys.dedup();
    keys
}

impl Draft {
    /// Returns a draft for the network `genesis`, whose hash is `hash`.
    pub(crate) fn new(genesis: &Genesis, hash: GenesisHash, transactions: Vec<Transaction>, remarks: Remarks) -> Self {
        // The JavaScript package writes no files, and has no room for this.
        let is_described = cfg!(not(target_family = "wasm")) && genesis.outputs.len() <= DESCRIBED_OUTPUTS_MAX;
        let description = is_described.then(|| genesis.clone());
        Self { network: genesis.network, genesis: hash, description, transactions, remarks, may_halt: false }
    }

    /// Returns the network's description, if the file has one. Its hash is that which gets signed.
    #[must_use]
    pub const fn description(&self) -> Option<&Genesis> {
        self.description.as_ref()
    }

    /// Returns the kind of network. Without a [`description`](Self::description), it is only the file's claim.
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

    /// Returns the keys whose signatures are missing or invalid. For a group with too few, these are all members that
    /// have not signed.
    #[must_use]
    pub fn missing(&self) -> Vec<PublicKey> {
        let mut missing = Vec::new();
        for transaction in &self.transactions {
            let digest = spend_digest(&transaction.txid(), &self.genesis);
            for (signer, slots) in transaction.slots_by_signer() {
                match (entry_in(signer, slots), slots) {
                    (Some(entry), _) if entry.is_complete() => {}
                    (Some(entry), _) => {
                        missing.extend(entry.group().members().iter().filter(|key| entry.signature_of(key).is_none()));
                    }
                    (None, [signature]) if is_valid(signer, digest, *signature) => {}
                    (None, _) => missing.push(*signer),
                }
            }
        }
        sorted(missing)
    }

    /// Returns whether any signature has been added.
    #[must_use]
    pub(crate) fn has_signatures(&self) -> bool {
        self.transactions.iter().flat_map(Transaction::slots_by_signer).any(|(signer, slots)| {
            match entry_in(signer, slots) {
                Some(entry) => entry.signed().next().is_some(),
                None => slots.iter().any(|signature| *signature != ABSENT),
            }
        })
    }

    /// Returns the number of signatures of a group that has too few, as a text.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let entries = self.transactions.iter().flat_map(Transaction::slots_by_signer);
        let entry = entries.filter_map(|(signer, slots)| entry_in(signer, slots)).find(|entry| !entry.is_complete())?;
        Some(format!("{} of {} signatures", entry.signed().count(), entry.group().threshold().need))
    }

    /// Writes a group's members into the blank entries of [`unsigned`].
    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn name_members(&mut self, group: &timecoin_protocol::group::Group) {
        let key = group.key();
        let blank = Entry::new(group.clone(), |_| ABSENT).slots();
        for transaction in &mut self.transactions {
            let mut signatures = Vec::new();
            for (signer, slots) in transaction.slots_by_signer() {
                let is_blank = *signer == key && slots.len() == blank.len() && Entry::read(signer, slots).is_none();
                signatures.extend_from_slice(if is_blank { &blank } else { slots });
            }
            *transaction = Transaction::new(transaction.body.clone(), signatures);
        }
    }

    /// Returns the sum of all fees.
    #[must_use]
    pub fn fee(&self) -> Amount {
        Amount::checked_sum(self.transactions.iter().filter_map(|one| one.body.fee())).unwrap_or(Amount(u64::MAX))
    }

    /// Fails unless the draft is for the network that the signer's own settings name.
    pub fn check_network(&self, expected: GenesisHash) -> Result<(), Error> {
        if self.genesis == expected {
            return Ok(());
        }
        Err(Error::input(format!("the payment is for the network {}, not {expected}", self.genesis)))
    }

    /// Fails if all fees together are above `max_fee`. With a limit for each transaction, a long file could burn any sum.
    /// The default is ten times the lowest fees, and at least 0.1 TIME.
    pub fn check_fee(&self, max_fee: Option<Amount>) -> Result<(), BuildError> {
        let max = max_fee.unwrap_or_else(|| fee_limit_of_all(&self.transactions));
        let fee = self.fee();
        let first_outputs = self.transactions.iter().filter_map(|one| Some(one.body.outputs.first()?.amount));
        let paid = Amount::checked_sum(first_outputs).unwrap_or(Amount(u64::MAX));
        if fee > max { Err(BuildError::FeeTooHigh { paid, fee, max }) } else { Ok(()) }
    }

    /// Adds the signatures of those `keys` that the transactions need. Of a draft from elsewhere, first check the
    /// [network](Self::check_network), the [fees](Self::check_fee), and the outputs of all [`transactions`](Self::transactions).
    pub fn sign(&mut self, keys: &[SecretKey]) {
        self.sign_with(|signer, digest| keys.iter().find(|key| key.public() == *signer).map(|key| key.sign(digest)));
    }

    /// Adds the signatures that `sign` returns for a key and a digest. It is asked for each member of a group.
    pub fn sign_with(&mut self, mut sign: impl FnMut(&PublicKey, &[u8; 32]) -> Option<Signature>) {
        for transaction in &mut self.transactions {
            let digest = spend_digest(&transaction.txid(), &self.genesis);
            let mut signatures = Vec::new();
            for (signer, slots) in transaction.slots_by_signer() {
                match (entry_in(signer, slots), slots) {
                    (Some(known), _) => {
                        let digest = member_digest(&digest, signer);
                        let entry = Entry::new(known.group().clone(), |member| {
                            let mut offered = sign(member, &digest).into_iter().chain(known.signature_of(member));
                            offered.find(|signature| is_valid(member, digest, *signature)).unwrap_or(ABSENT)
                        });
                        signatures.extend(entry.slots());
                    }
                    (None, [known]) => signatures.push(sign(signer, &digest).unwrap_or(*known)),
                    (None, _) => signatures.extend_from_slice(slots),
                }
            }
            *transaction = Transaction::new(transaction.body.clone(), signatures);
        }
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let transactions = self.transactions.iter().map(|transaction| hex::encode(encode(transaction))).collect();
        let stored = Stored {
            draft: version_for(&self.transactions),
            network: self.network,
            genesis: self.genesis,
            description: self.description.as_ref().map(|genesis| hex::encode(encode(genesis))),
            transactions,
            remarks: self.remarks.clone(),
        };
        f.write_str(&serde_json::to_string_pretty(&stored).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for Draft {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let damaged = || Error::input("this is not a payment file, or it is damaged");
        let Stored { draft, network, genesis, description, transactions, remarks } =
            serde_json::from_str(text).map_err(|_| damaged())?;
        let newest = if HAS_GROUPS { VERSION_GROUPS } else { VERSION };
        if !(VERSION..=newest).contains(&draft) {
            return Err(Error::input(format!("the payment file has version {draft}; this program reads {newest}")));
        }
        let is_sound = |transaction: &Transaction| {
            let is_readable =
                |(signer, slots): (_, &[Signature])| slots.len() == 1 || entry_in(signer, slots).is_some();
            transaction.body.fee().is_some()
                && !transaction.body.signers.is_empty()
                && transaction.slots_by_signer().all(is_readable)
        };
        let transactions: Option<Vec<_>> = transactions.iter().map(|text| from_hex(text).filter(is_sound)).collect();
        let transactions = transactions.filter(|all| !all.is_empty()).ok_or_else(damaged)?;
        let description = description.map(|text| from_hex::<Genesis>(&text).ok_or_else(damaged)).transpose()?;
        if description.as_ref().is_some_and(|described| described.hash() != genesis || described.network != network) {
            return Err(Error::input(
                "the payment file names another network than it is for, so it was altered; draft it again",
            ));
        }
        let mut draft = Self { network, genesis, description, transactions, remarks, may_halt: false };
        if HAS_GROUPS && version_for(&draft.transactions) == VERSION_GROUPS {
            draft.sign_with(|_, _| None); // drops the damaged signatures of members
        }
        Ok(draft)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_draft_is_read_and_signed() {
        let mut draft: Draft = include_str!("../../tests/data/draft.json").parse().unwrap();
        let phrase = crate::keys::Phrase::from_entropy(crate::networks::DEV_ENTROPY).unwrap();
        let keys = phrase.keys(draft.network(), 0, 0..10);
        assert_eq!(draft.missing().len(), 1);
        assert!(draft.check_network(GenesisHash([7; 32])).unwrap_err().to_string().contains("for the network"));
        let twice = Draft { transactions: [draft.transactions(); 2].concat(), ..draft.clone() };
        assert!(matches!(twice.check_fee(Some(draft.fee())), Err(BuildError::FeeTooHigh { .. })));
        draft.check_fee(Some(draft.fee())).unwrap();
        draft.sign(&keys);
        assert!(draft.to_string().parse::<Draft>().unwrap().missing().is_empty());
    }

    #[test]
    fn a_stored_draft_still_describes_its_network() {
        let draft: Draft = include_str!("../../tests/data/draft-described.json").parse().unwrap();
        assert_eq!(draft.description().map(|genesis| genesis.name.as_str()), Some("dev"));
    }
}
