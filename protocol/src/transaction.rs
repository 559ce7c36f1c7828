//! Transactions, with their inputs, outputs and signatures (`SPEC.md` L-1).

use crate::address::Owner;
use crate::amount::Amount;
use crate::codec::{Decode, Encode, encoded_len};
use crate::group;
use crate::hash::{Domain, GenesisHash, Txid, hash_of, signing_digest};
use crate::keys::{PublicKey, SecretKey, Signature, SignatureCheck, Signed};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Deref;

/// The index that makes an outpoint an id coin (L-14). No transaction has so many outputs.
pub const ID_INDEX: u32 = u32::MAX - 1;
/// Length of the tag that tells one owner's id coins apart, in bytes.
pub const ID_TAG_BYTES: usize = 12;

/// A reference to a transaction output, or to an [id coin](Self::id).
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, serde::Serialize, serde::Deserialize,
)]
pub struct OutPoint {
    /// Transaction that made the output.
    pub txid: Txid,
    /// Position among its outputs, from 0.
    pub index: u32,
}

impl OutPoint {
    /// Returns an id coin (L-14): a coin of no value that `owner` has from the start, and can spend once like any other.
    /// Of all payments that spend it, at most one becomes final, so it is an idempotency key that the network enforces.
    #[must_use]
    pub fn id(tag: [u8; ID_TAG_BYTES], owner: &Owner) -> Self {
        let mut txid = Txid([0; 32]);
        let (start, end) = txid.0.split_at_mut(ID_TAG_BYTES);
        start.copy_from_slice(&tag);
        end.copy_from_slice(&owner.0);
        Self { txid, index: ID_INDEX }
    }

    /// Returns whether this is an id coin, whose `txid` names no transaction.
    #[must_use]
    pub const fn is_id(&self) -> bool {
        self.index == ID_INDEX
    }

    /// Returns the output that this stands for, if it is an id coin.
    #[must_use]
    pub fn id_output(&self) -> Option<Output> {
        let owner = Owner(*self.txid.0.last_chunk()?);
        self.is_id().then_some(Output { amount: Amount::ZERO, lock: Lock::Address(owner) })
    }
}

impl fmt::Display for OutPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.txid, self.index)
    }
}

/// An output to be spent, and the amount that it holds.
///
/// Signatures cover both. A wallet that was told a wrong amount therefore signs an invalid
/// transaction (L-10), instead of losing the difference as a fee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Input {
    /// The output.
    pub outpoint: OutPoint,
    /// Its amount.
    pub amount: Amount,
}

/// The condition under which an output can be spent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Lock {
    /// Spendable by the owner at any time.
    Address(Owner),
    /// Collateral of a validator (L-8): the owner may withdraw it into [`Lock::Unbonding`].
    Bond {
        /// The key that votes with this bond's weight.
        validator: PublicKey,
        /// Owner that receives the rewards and may withdraw.
        owner: Owner,
    },
    /// Withdrawn collateral. The owner may spend it once the unbonding time has passed, counted
    /// from its block (L-9).
    Unbonding {
        /// The key that voted with the bond. If it equivocated, part of the amount is
        /// burned (L-12).
        validator: PublicKey,
        /// Owner of the money.
        owner: Owner,
    },
}

impl Lock {
    /// Returns the owner that must sign to spend.
    #[must_use]
    pub const fn owner(&self) -> &Owner {
        match self {
            Self::Address(owner) | Self::Bond { owner, .. } | Self::Unbonding { owner, .. } => owner,
        }
    }

    /// Returns the validator whose collateral this is, bonded or unbonding.
    pub(crate) const fn validator(&self) -> Option<&PublicKey> {
        match self {
            Self::Address(_) => None,
            Self::Bond { validator, .. } | Self::Unbonding { validator, .. } => Some(validator),
        }
    }

    /// Returns the name of its kind: `address`, `bond` or `unbonding`.
    #[must_use]
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Address(_) => "address",
            Self::Bond { .. } => "bond",
            Self::Unbonding { .. } => "unbonding",
        }
    }
}

/// An amount under a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Output {
    /// The amount.
    pub amount: Amount,
    /// Condition for spending it.
    pub lock: Lock,
}

/// A transaction without its signatures. Its hash is the txid.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct TransactionBody {
    /// Outputs spent, in any order, without duplicates. A coinbase has one input that names no
    /// output.
    pub inputs: Vec<Input>,
    /// Outputs created.
    pub outputs: Vec<Output>,
    /// A short note; a coinbase has its height here, 8 bytes little-endian.
    pub memo: Vec<u8>,
    /// Keys that must sign, strictly ascending (L-6). Empty in a coinbase.
    pub signers: Vec<PublicKey>,
}

impl TransactionBody {
    /// Returns the transaction's id (L-1), which covers the signers but not their signatures.
    #[must_use]
    pub fn txid(&self) -> Txid {
        Txid(hash_of(Domain::Txid, self))
    }

    /// Returns the outputs that it spends, in the order of its inputs.
    pub fn outpoints(&self) -> impl Iterator<Item = &OutPoint> + Clone {
        self.inputs.iter().map(|input| &input.outpoint)
    }

    /// Returns the transactions whose outputs it spends, once for each output.
    pub fn parents(&self) -> impl Iterator<Item = Txid> + Clone {
        self.outpoints().filter(|outpoint| !outpoint.is_id()).map(|outpoint| outpoint.txid)
    }

    /// Returns the sum of the amounts that the inputs state, or `None` on overflow.
    #[must_use]
    pub fn input_sum(&self) -> Option<Amount> {
        Amount::checked_sum(self.inputs.iter().map(|input| input.amount))
    }

    /// Returns the sum of the outputs, or `None` on overflow.
    #[must_use]
    pub fn output_sum(&self) -> Option<Amount> {
        Amount::checked_sum(self.outputs.iter().map(|output| output.amount))
    }

    /// Returns the number of entries by which the UTXO set grows (L-5). An id coin adds one, and removes none.
    #[must_use]
    pub fn new_outputs(&self) -> usize {
        let removed = self.parents().count();
        let ids = self.inputs.len() - removed;
        (self.outputs.len() + ids).saturating_sub(removed)
    }

    /// Returns the fee: inputs minus outputs (L-5). `None` if a sum overflows or the outputs hold
    /// more than the inputs.
    #[must_use]
    pub fn fee(&self) -> Option<Amount> {
        self.input_sum()?.checked_sub(self.output_sum()?)
    }
}

/// The body and signatures of a [`Transaction`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct TransactionParts {
    /// Inputs, outputs, memo and signers.
    pub body: TransactionBody,
    /// One signature per signer over [`spend_digest`], in signer order. From rule set 4 on, a group key has several
    /// slots instead, with its members and their signatures (K-6).
    pub signatures: Vec<Signature>,
}

/// An immutable transaction with its id and size cached. Clones share its parts, so the pool and the block
/// hold the one copy that was decoded.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(from = "TransactionParts", into = "TransactionParts")]
pub struct Transaction {
    txid: Txid,
    bytes: usize,
    parts: Arc<TransactionParts>,
}

// The signers fix the number of slots, so that validity depends only on what the txid covers.
crate::codec::encode_as_field!(Transaction, parts: TransactionParts, |parts: TransactionParts| {
    let fits = group::slots_by_signer(&parts.body.signers, &parts.signatures).is_some();
    fits.then(|| Self::from(parts))
});

impl From<TransactionParts> for Transaction {
    fn from(parts: TransactionParts) -> Self {
        Self { txid: parts.body.txid(), bytes: encoded_len(&parts), parts: Arc::new(parts) }
    }
}

impl From<Transaction> for TransactionParts {
    fn from(transaction: Transaction) -> Self {
        Arc::unwrap_or_clone(transaction.parts)
    }
}

impl Deref for Transaction {
    type Target = TransactionParts;

    fn deref(&self) -> &TransactionParts {
        &self.parts
    }
}

impl Transaction {
    /// Creates a transaction without validating it.
    #[must_use]
    pub fn new(body: TransactionBody, signatures: Vec<Signature>) -> Self {
        TransactionParts { body, signatures }.into()
    }

    /// Makes `keys` the signers of `body`, sorted and without repeats (L-6), and signs it.
    #[must_use]
    pub fn sign(mut body: TransactionBody, keys: &[&SecretKey], genesis: &GenesisHash) -> Self {
        let mut keys = keys.to_vec();
        keys.sort_by_key(|key| key.public());
        keys.dedup_by_key(|key| key.public());
        body.signers = keys.iter().map(|key| key.public()).collect();
        let digest = spend_digest(&body.txid(), genesis);
        Self::new(body, keys.iter().map(|key| key.sign(&digest)).collect())
    }

    /// Returns the id of the body.
    #[must_use]
    pub const fn txid(&self) -> Txid {
        self.txid
    }

    /// Returns the size of the encoded transaction, in bytes.
    #[must_use]
    pub const fn encoded_len(&self) -> usize {
        self.bytes
    }

    /// Returns whether it has the long list of signatures, in which groups have their entries (L-1).
    #[doc(hidden)]
    #[must_use]
    pub fn has_entries(&self) -> bool {
        self.signatures.len() > self.body.signers.len()
    }

    /// Returns each signer with its slots, or nothing if their number is wrong.
    #[doc(hidden)]
    pub fn slots_by_signer(&self) -> impl Iterator<Item = (&PublicKey, &[Signature])> {
        group::slots_by_signer(&self.body.signers, &self.signatures).into_iter().flatten()
    }

    /// Returns the entries of its groups, except malformed ones.
    #[doc(hidden)]
    pub fn entries(&self) -> impl Iterator<Item = group::Entry> {
        self.slots_by_signer().filter_map(|(signer, slots)| group::Entry::read(signer, slots))
    }
}

/// Returns the digest that each owner signs (L-1).
#[must_use]
pub fn spend_digest(txid: &Txid, genesis: &GenesisHash) -> [u8; 32] {
    signing_digest(Domain::Spend, genesis, txid)
}

impl Signed for Transaction {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        group::append_checks(&self.body.signers, &self.signatures, spend_digest(&self.txid, genesis), checks);
    }
}

/// An entry of the UTXO set: an output and where it came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
pub struct Utxo {
    /// The output.
    pub output: Output,
    /// Height of the block that made it; 0 for genesis.
    pub height: u64,
    /// Whether a coinbase made it.
    pub coinbase: bool,
}
