//! Receipts: proofs of payment that can be verified offline (`SPEC.md` T-7, T-8).

use crate::address::NetworkKind;
use crate::block::{Commit, Header};
use crate::bounds::RECEIPT_BYTES_MAX;
use crate::codec::{Decode, Encode, decode_file, encode, encoded_len, first_bytes};
use crate::finality::{Certificate, CertificateVote};
use crate::genesis::Genesis;
use crate::hash::{Domain, GenesisHash, MerklePath, Txid, hash_bytes};
use crate::transaction::TransactionBody;
use crate::trust::{Checkpoint, SignedHeader, TrustError, TrustedSet};
use crate::validator::{Epoch, Height, ValidatorSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use bech32::primitives::decode::CheckedHrpstring;
use bech32::{Hrp, NoChecksum};

/// Text before the separator `1` of every receipt.
const PREFIX: &str = "timereceipt";
/// Length of the checksum at the end of a receipt, in bytes.
const CHECKSUM_BYTES: usize = 8;

/// The network of a receipt.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReceiptNetwork {
    /// Hash of its genesis description, for readers that have the description.
    Hash(GenesisHash),
    /// Its genesis description, for readers that know only the hash.
    Description(Genesis),
}

impl ReceiptNetwork {
    /// Returns the genesis hash.
    #[must_use]
    pub fn hash(&self) -> GenesisHash {
        match self {
            Self::Hash(hash) => *hash,
            Self::Description(genesis) => genesis.hash(),
        }
    }
}

/// One header in the path from a trusted validator set to the proof.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Link {
    /// The header.
    pub header: Header,
    /// Precommits of a quorum for its block.
    pub commit: Commit,
    /// Validators of the next height, if they differ from the previously trusted set.
    pub next_validators: Option<Arc<ValidatorSet>>,
}

/// The proof that a receipt's payment is final.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ReceiptProof {
    /// Commit votes of a quorum of the last trusted validators, as in a [`Certificate`].
    Votes(Vec<CertificateVote>),
    /// Merkle path from the payment to the `transactions_root` of the last header.
    Block(MerklePath),
}

/// A payment with the proof that it is final (T-7).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Receipt {
    /// The network.
    pub network: ReceiptNetwork,
    /// The payment.
    pub payment: TransactionBody,
    /// The proof that the payment is final.
    pub proof: ReceiptProof,
    /// Headers that lead from the genesis validators, or from a checkpoint, to the proof (T-5).
    pub path: Vec<Link>,
}

/// Facts that a receipt has proved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proven {
    /// The payment.
    pub txid: Txid,
    /// Epoch in which it became final.
    pub epoch: Epoch,
    /// Height of the payment's block; `None` for a proof by votes.
    pub height: Option<Height>,
    /// Time of the payment's block. For a proof by votes, a lower bound on the time of finality.
    pub time_ms: u64,
}

/// An error from parsing or verifying a receipt.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReceiptError {
    /// The text is not a receipt, or was changed.
    #[error("not a receipt, or a damaged one: the checksum does not match")]
    Damaged,
    /// The receipt belongs to another network.
    #[error("the receipt is of another network, whose genesis hash is {0}")]
    OtherNetwork(GenesisHash),
    /// A header contradicts a checkpoint.
    #[error("the receipt is of another history than the checkpoint {0}")]
    OtherHistory(Checkpoint),
    /// The header path or the votes are invalid.
    #[error(transparent)]
    Trust(#[from] TrustError),
    /// The payment is not in the block.
    #[error("the payment is not in the block of the receipt")]
    NotInBlock,
}

impl Receipt {
    /// Returns the receipt of a payment. The headers in `path` lead to the proof, beginning with
    /// the validators in `first`.
    #[must_use]
    pub fn new(
        network: ReceiptNetwork,
        payment: TransactionBody,
        proof: ReceiptProof,
        first: &TrustedSet,
        path: Vec<SignedHeader>,
    ) -> Self {
        let mut trusted = Arc::clone(&first.validators);
        let link = |SignedHeader { header, commit, next_validators }| {
            let next_validators = (next_validators != trusted).then(|| Arc::clone(&next_validators));
            if let Some(validators) = &next_validators {
                trusted = Arc::clone(validators);
            }
            Link { header, commit, next_validators }
        };
        Self { network, payment, proof, path: path.into_iter().map(link).collect() }
    }

    /// Returns whether readers accept a receipt of this size (T-7).
    #[must_use]
    pub fn fits(&self) -> bool {
        encoded_len(self) <= RECEIPT_BYTES_MAX
    }

    /// Puts the description of the network in the place of its hash, unless the receipt would then be too long.
    pub fn describe(&mut self, genesis: &Genesis) {
        let before = core::mem::replace(&mut self.network, ReceiptNetwork::Description(genesis.clone()));
        if !self.fits() {
            self.network = before;
        }
    }

    /// Checks that the payment is final on the network of `genesis`, as of `now_ms` (T-8).
    ///
    /// # Errors
    /// [`ReceiptError`] describes the first problem.
    pub fn check(&self, genesis: &Genesis, checkpoints: &[Checkpoint], now_ms: u64) -> Result<Proven, ReceiptError> {
        let hash = self.network.hash();
        if genesis.hash() != hash {
            return Err(ReceiptError::OtherNetwork(hash));
        }
        let now_ms = (genesis.network == NetworkKind::Mainnet).then_some(now_ms);
        let mut trusted = TrustedSet::of_genesis(genesis);
        for link in &self.path {
            let signed = SignedHeader {
                header: link.header.clone(),
                commit: link.commit.clone(),
                next_validators: Arc::clone(link.next_validators.as_ref().unwrap_or(&trusted.validators)),
            };
            trusted = match checkpoints.iter().find(|checkpoint| checkpoint.height == link.header.height) {
                Some(known) if known.hash != link.header.hash() => return Err(ReceiptError::OtherHistory(*known)),
                Some(_) => signed.checked_names()?,
                None => trusted.follow(&signed, &hash, &genesis.params, now_ms)?,
            };
        }
        let txid = self.payment.txid();
        let TrustedSet { epoch, time_ms, .. } = trusted;
        match (&self.proof, self.path.last()) {
            (ReceiptProof::Votes(votes), _) => {
                let certificate = Certificate { epoch, txid, votes: votes.clone() };
                trusted.check_certificate(&certificate, &hash, &genesis.params, now_ms)?;
                Ok(Proven { txid, epoch, height: None, time_ms })
            }
            (ReceiptProof::Block(path), Some(Link { header, .. }))
                if path.root(&txid) == Some(header.transactions_root) =>
            {
                Ok(Proven { txid, epoch: header.epoch, height: Some(header.height), time_ms: header.time_ms })
            }
            (ReceiptProof::Block(_), _) => Err(ReceiptError::NotInBlock),
        }
    }

    /// Returns the receipt as text. Upper case is equivalent, and more compact in a QR code.
    #[must_use]
    pub fn text(&self) -> String {
        let mut bytes = encode(self);
        bytes.extend(checksum(&bytes));
        // Without a bech32 checksum, the encoding has no length limit.
        bech32::encode::<NoChecksum>(Hrp::parse_unchecked(PREFIX), &bytes).unwrap_or_default()
    }

    /// Parses the text of a receipt.
    ///
    /// # Errors
    /// [`ReceiptError::Damaged`]
    pub fn parse(text: &str) -> Result<Self, ReceiptError> {
        let read = CheckedHrpstring::new::<NoChecksum>(text).map_err(|_| ReceiptError::Damaged)?;
        let bytes: Vec<u8> = read.byte_iter().take(RECEIPT_BYTES_MAX + CHECKSUM_BYTES).collect();
        let (record, sum) = bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(ReceiptError::Damaged)?;
        if *sum != checksum(record) {
            return Err(ReceiptError::Damaged);
        }
        let receipt: Self = decode_file(record, RECEIPT_BYTES_MAX).map_err(|_| ReceiptError::Damaged)?;
        // Require the canonical text, since the checksum covers neither prefix nor padding.
        if receipt.text().eq_ignore_ascii_case(text) { Ok(receipt) } else { Err(ReceiptError::Damaged) }
    }
}

fn checksum(record: &[u8]) -> [u8; CHECKSUM_BYTES] {
    first_bytes(hash_bytes(Domain::Receipt, record))
}
