//! Validation errors for transactions and blocks.

use crate::address::Owner;
use crate::amount::Amount;
use crate::bounds::{
    BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, DUST_UNITS, INPUTS_MAX, MEMO_BYTES_MAX, OUTPUTS_MAX, TRANSACTION_BYTES_MAX,
};
use crate::hash::{BlockHash, Hash, MerkleRoot, Txid};
use crate::keys::PublicKey;
use crate::rules::RuleSet;
use crate::transaction::OutPoint;
use crate::validator::{Epoch, Height};

/// A rule that a transaction breaks. Input and output indices start at 0.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactionError {
    /// L-2: no inputs, or too many.
    #[error("{0} inputs; there must be 1 to {INPUTS_MAX}")]
    InputCount(usize),
    /// L-2: no outputs, or too many.
    #[error("{0} outputs; there must be 1 to {OUTPUTS_MAX}")]
    OutputCount(usize),
    /// L-2: the memo is too long.
    #[error("the memo has {0} bytes, at most {MEMO_BYTES_MAX} are allowed, or {max} under the newest rules", max = RuleSet::NEWEST.limits().memo_bytes_max)]
    MemoTooLong(usize),
    /// L-2: the encoded transaction is too long.
    #[error("the transaction has {0} bytes, at most {TRANSACTION_BYTES_MAX} are allowed; spend fewer outputs at once")]
    TooLong(usize),
    /// L-2: an input that only a coinbase has.
    #[error("input {input} is a coinbase input")]
    CoinbaseInput {
        /// Index of the input.
        input: usize,
    },
    /// L-2: the same output is spent twice.
    #[error("{0} is spent twice by the same transaction")]
    RepeatedInput(OutPoint),
    /// L-3: a sum of amounts is above 2^64 - 1 units.
    #[error("the sum of the amounts is too large")]
    AmountOverflow,
    /// L-4: an output is too small.
    #[error("output {output} holds {found} units, at least {DUST_UNITS} are needed")]
    Dust {
        /// Index of the output.
        output: usize,
        /// Its amount, in units.
        found: u64,
    },
    /// L-5: the outputs exceed the inputs.
    #[error("the outputs hold {outputs}, but the inputs only {inputs}")]
    OutputsAboveInputs {
        /// Sum of the inputs.
        inputs: Amount,
        /// Sum of the outputs.
        outputs: Amount,
    },
    /// L-5: the fee is too low.
    #[error(
        "the fee is {} units, at least {} are needed for {bytes} bytes and {new_outputs} outputs more than inputs, at \
         a rate of {rate}",
        found.units(), needed.units()
    )]
    FeeTooLow {
        /// Inputs minus outputs.
        found: Amount,
        /// The minimum fee.
        needed: Amount,
        /// Size of the transaction, in bytes.
        bytes: usize,
        /// Number of outputs in excess of the inputs.
        new_outputs: usize,
        /// Minimum fee rate of the epoch, in units per byte (L-11).
        rate: u64,
    },
    /// L-12: the surplus does not cover the burned amount and the fee.
    #[error(
        "the outputs leave {left}, but {burned} burns, because the validator of a bond contradicted itself, and the fee is \
         at least {fee}"
    )]
    Unburned {
        /// Inputs minus outputs.
        left: Amount,
        /// Amount burned.
        burned: Amount,
        /// The minimum fee.
        fee: Amount,
    },
    /// L-6: the signers are unsorted or contain a duplicate.
    #[error("the signers are not sorted, each key once: see {0}")]
    SignerOrder(PublicKey),
    /// L-6: an owner of a spent output did not sign.
    #[error("input {input} belongs to owner {owner}, who did not sign")]
    SignerMissing {
        /// The first input of that owner.
        input: usize,
        /// Hash of the key that must sign.
        owner: Owner,
    },
    /// L-6: a signer is not needed.
    #[error("key {0} signed, but owns no input and is not the validator of an output")]
    SignerSuperfluous(PublicKey),
    /// L-6, L-13: a group signs under rules that have none, or without owning an input.
    #[error("key {0} is a group's, which can sign only from rule set 4 on, and only for inputs that it owns")]
    GroupNotAllowed(PublicKey),
    /// L-7: the validator of a bond did not sign.
    #[error("output {output} is a bond of validator {validator}, whose key did not sign")]
    ValidatorSignerMissing {
        /// Index of the output.
        output: usize,
        /// The validator's key.
        validator: PublicKey,
    },
    /// L-8: a bond or unbonding output is too small.
    #[error("output {output} is a bond of {found} units, at least {least} are needed")]
    BondTooSmall {
        /// Index of the output.
        output: usize,
        /// Its amount, in units.
        found: u64,
        /// Minimum amount, in units.
        least: u64,
    },
    /// L-9: bonds are spent together with something else.
    #[error("input {input} is not a bond of the same validator; nothing else can be spent along with bonds")]
    WithdrawalInput {
        /// Index of the first offending input.
        input: usize,
    },
    /// L-9: a withdrawal has an output that is not unbonding.
    #[error("output {output} must be unbonding and name the validator, because its bond is spent")]
    WithdrawalOutput {
        /// The first output that is not unbonding.
        output: usize,
    },
    /// L-9: an unbonding output is created without spending a bond.
    #[error("output {output} is unbonding, but no bond is spent")]
    UnbondingWithoutBond {
        /// Index of the output.
        output: usize,
    },
    /// L-9: an unbonding output is spent before it is in a block.
    #[error("input {input} is unbonding and not in a block yet")]
    UnbondingUncommitted {
        /// Index of the input.
        input: usize,
    },
    /// L-9: an unbonding output is spent too early.
    #[error("input {input} is unbonding until height {until}; the next height is {next}")]
    Unbonding {
        /// Index of the input.
        input: usize,
        /// First height at which it can be spent.
        until: Height,
        /// The next height.
        next: Height,
    },
    /// L-10: an input's amount differs from that of the output it spends.
    #[error("input {outpoint} is said to hold {stated}, but it holds {actual}")]
    WrongAmount {
        /// The output to be spent.
        outpoint: OutPoint,
        /// Its amount, as the transaction states it.
        stated: Amount,
        /// Its amount.
        actual: Amount,
    },
    /// L-14: an id coin is spent before rule set 5.
    #[error("input {input} is an id coin, which needs rule set 5")]
    IdNotAllowed {
        /// Index of the input.
        input: usize,
    },
    /// An output to be spent is unknown, or spent already.
    #[error("input {0} is not known or already spent")]
    MissingInput(OutPoint),
}

impl BlockError {
    /// Returns whether the fault is in `listed` (E-5) or in the kind of a list of signatures (L-13). No hash covers
    /// these, so any peer can change them (N-24).
    pub(crate) const fn blames_lists(&self) -> bool {
        use super::ClosingError::{List, ListBytes, ListCount};
        matches!(self, Self::Closing(ListCount { .. } | ListBytes(_) | List(_)))
            || matches!(self, Self::Transaction { error: TransactionError::GroupNotAllowed(_), .. })
    }

    /// Returns whether this error, in a block decided by a quorum, means that the local UTXO set is
    /// damaged. Txids cover the spent outpoints and their amounts (L-10).
    #[must_use]
    pub(crate) const fn blames_utxo_set(&self) -> bool {
        let Self::Transaction { error, .. } = self else { return false };
        matches!(error, TransactionError::MissingInput(_) | TransactionError::WrongAmount { .. })
    }
}

impl TransactionError {
    /// Returns whether later rules allow this, so that the sender may only be ahead (U-6).
    #[must_use]
    pub const fn may_be_valid_later(&self) -> bool {
        match self {
            Self::MemoTooLong(bytes) => *bytes <= RuleSet::NEWEST.limits().memo_bytes_max,
            Self::GroupNotAllowed(_) | Self::IdNotAllowed { .. } => true,
            _ => false,
        }
    }

    /// Returns a stable, machine-readable name for the error.
    #[must_use]
    pub const fn code(&self) -> &'static str {
        match self {
            Self::InputCount(_) => "input_count",
            Self::OutputCount(_) => "output_count",
            Self::MemoTooLong(_) => "memo_too_long",
            Self::TooLong(_) => "too_long",
            Self::CoinbaseInput { .. } => "coinbase_input",
            Self::RepeatedInput(_) => "repeated_input",
            Self::AmountOverflow => "amount_overflow",
            Self::Dust { .. } => "dust",
            Self::OutputsAboveInputs { .. } => "outputs_above_inputs",
            Self::FeeTooLow { .. } => "fee_too_low",
            Self::Unburned { .. } => "unburned",
            Self::SignerOrder(_) => "signer_order",
            Self::SignerMissing { .. } => "signer_missing",
            Self::SignerSuperfluous(_) | Self::GroupNotAllowed(_) => "signer_superfluous",
            Self::ValidatorSignerMissing { .. } => "validator_signer_missing",
            Self::BondTooSmall { .. } => "bond_too_small",
            Self::WithdrawalInput { .. } => "withdrawal_input",
            Self::WithdrawalOutput { .. } => "withdrawal_output",
            Self::UnbondingWithoutBond { .. } => "unbonding_without_bond",
            Self::UnbondingUncommitted { .. } => "unbonding_uncommitted",
            Self::Unbonding { .. } => "unbonding",
            Self::WrongAmount { .. } => "wrong_amount",
            Self::IdNotAllowed { .. } => "id_not_allowed",
            Self::MissingInput(_) => "missing_input",
        }
    }
}

/// The reason a block is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// B-4: too many transfers.
    #[error("{0} transfers, at most {BLOCK_TRANSACTIONS_MAX} are allowed")]
    TooManyTransactions(usize),
    /// B-4: too many bytes.
    #[error("the transfers have {0} bytes or more, at most {BLOCK_BYTES_MAX} are allowed")]
    TooManyBytes(usize),
    /// B-5: not the next height.
    #[error("expected height {expected}, found {found}")]
    Height {
        /// Height in the header.
        found: Height,
        /// The next height of the chain.
        expected: Height,
    },
    /// B-5: the parent is not the last block.
    #[error("expected parent {expected}, found {found}")]
    Parent {
        /// Parent in the header.
        found: BlockHash,
        /// The last block.
        expected: BlockHash,
    },
    /// B-5: wrong epoch.
    #[error("expected epoch {expected}, found {found}")]
    Epoch {
        /// Epoch in the header.
        found: Epoch,
        /// Current epoch of the chain.
        expected: Epoch,
    },
    /// B-5: the block is dated before it is due.
    #[error("time {found_ms} ms is too early, it must be {earliest_ms} ms or later")]
    Time {
        /// Time in the header, in milliseconds since 1970 UTC.
        found_ms: u64,
        /// Earliest allowed time, in milliseconds since 1970 UTC.
        earliest_ms: u64,
    },
    /// B-5: the proposer is not in the validator set.
    #[error("proposer {0} is not a validator of this epoch")]
    Proposer(PublicKey),
    /// B-5: the parent commit is missing.
    #[error("the commit of the last block is missing")]
    ParentCommitMissing,
    /// B-5: the first block has a parent commit.
    #[error("the first block must not have a parent commit")]
    ParentCommitUnexpected,
    /// B-5: the parent commit is for a different block.
    #[error("the commit is for block {block} at height {height}, which is not the last block")]
    ParentCommitTarget {
        /// Height of the commit.
        height: Height,
        /// Its block.
        block: BlockHash,
    },
    /// B-5: the parent commit does not match the header.
    #[error("the header names parent commit {found}, which should be {expected}")]
    ParentCommitHash {
        /// Hash in the header.
        found: Hash,
        /// Hash of the commit that came with the block.
        expected: Hash,
    },
    /// B-5: the next validator set does not match the header.
    #[error("the header names next validators {found}, which should be {expected}")]
    NextValidators {
        /// Hash in the header.
        found: Hash,
        /// Hash of the validator set of the next height.
        expected: Hash,
    },
    /// E-5: the closing does not match the header.
    #[error("the header names closing {found}, which should be {expected}")]
    ClosingHash {
        /// Hash in the header.
        found: Hash,
        /// Hash of the closing that came with the block.
        expected: Hash,
    },
    /// E-5: the block cannot close the epoch as it claims to.
    #[error(transparent)]
    Closing(super::ClosingError),
    /// B-6: the coinbase is not the one that every node computes.
    #[error("expected coinbase {expected}, found {found}")]
    Coinbase {
        /// Id of the block's coinbase.
        found: Txid,
        /// Id of the computed coinbase.
        expected: Txid,
    },
    /// B-7: a transaction breaks a rule.
    #[error("transaction {txid}: {error}")]
    Transaction {
        /// The invalid transaction.
        txid: Txid,
        /// The rule.
        error: TransactionError,
    },
    /// B-7: two transactions of the block spend the same output.
    #[error("transaction {txid} spends {outpoint}, which transaction {by} of the same block spends before it")]
    DoubleSpend {
        /// The later transaction.
        txid: Txid,
        /// The output that both spend.
        outpoint: OutPoint,
        /// The earlier transaction.
        by: Txid,
    },
    /// B-7: the transactions do not match the header.
    #[error("the header names transactions root {found}, which should be {expected}")]
    TransactionsRoot {
        /// Root in the header.
        found: MerkleRoot,
        /// Root of the block's transactions.
        expected: MerkleRoot,
    },
    /// B-7: the resulting UTXO set does not match the header.
    #[error("the header names UTXO set {found}, which should be {expected}")]
    UtxoSet {
        /// Hash in the header.
        found: Hash,
        /// Commitment to the UTXO set after this block.
        expected: Hash,
    },
    /// B-8: the resulting state does not match the header.
    #[error("the header names state {found}, which should be {expected}")]
    State {
        /// Hash in the header.
        found: Hash,
        /// Commitment to the state after this block.
        expected: Hash,
    },
}
