//! Errors of the client. Each says what has happened and who is at fault; the front ends add what to do.

use crate::RpcFailure;
use crate::exit::Exit;
use crate::keys::{AmountError, BuildError, PhraseError, RequestError, format_time};
#[cfg(not(target_family = "wasm"))]
use crate::keys::{KeystoreError, PrivateFileError};
use crate::text::{date, in_quotes};
use std::path::{Path, PathBuf};
use timecoin_api::Gap;
use timecoin_protocol::address::AddressError;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::receipt::ReceiptError;

/// Expected content of the file that remembers a network.
pub(crate) const TRUST_CONTENT: &str = "a genesis hash and a header";
/// Expected content of the files that remember a paid id, request, refund or list.
pub(crate) const PAID_CONTENT: &str = "a payment";

/// An error of the client.
///
/// If [`Wallet::pay`](crate::Wallet::pay) fails while an attempt of its order may still become final, even one of an
/// earlier call, the error is [`NotFinal`](Self::NotFinal). There are two exceptions:
///
/// - [`Unfinished`](Self::Unfinished), [`AlreadyPaid`](Self::AlreadyPaid), [`PartlyPaid`](Self::PartlyPaid),
///   [`PaidByCopy`](Self::PaidByCopy) and [`IdUsed`](Self::IdUsed) name a payment that has to be looked at first.
/// - A wallet that cannot read its state directory does not know its attempts.
///
/// An error before that call, as from [`Chain::connect`](crate::Chain::connect), says nothing about any order.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The caller's input is wrong: an address, an amount, a flag, the content of a file.
    #[error("{0}")]
    Input(String),
    /// The caller's input is wrong, and each front end has its own words for the remedy.
    #[error("{fact}")]
    Usage {
        /// The mistake.
        fact: String,
        /// The way to mend it.
        remedy: Remedy,
    },
    /// A private file on this machine cannot be used.
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    File(#[from] PrivateFileError),
    /// Another file on this machine cannot be used.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// A verb, such as "read".
        action: &'static str,
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: std::io::Error,
    },
    /// The keystore cannot be opened or written.
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    Keystore(#[from] KeystoreError),
    /// The wallet cannot make this payment. Nothing was sent.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// The order breaks a limit of the network's present rules. Nothing was sent.
    #[error("{0}")]
    Limit(String),
    /// A receipt that the caller supplied proves nothing.
    #[error(transparent)]
    Receipt(#[from] ReceiptError),
    /// The node is unreachable, or refused a call.
    #[error(transparent)]
    Rpc(#[from] RpcFailure),
    /// The node is faulty or lies: its proof does not hold.
    #[error("the node at {url} gave no valid proof: {why}")]
    Unproven {
        /// URL of the node.
        url: String,
        /// The defect of the proof.
        why: String,
        /// `true` if it has failed at the caller's checkpoint, which may be wrong too.
        is_at_checkpoint: bool,
    },
    /// The node is not on the network that was given or remembered.
    #[error("WRONG NETWORK: the node at {url} has the genesis hash {found}, not {expected}; it may be an impostor")]
    OtherNetwork {
        /// URL of the node.
        url: String,
        /// The node's network.
        found: GenesisHash,
        /// The caller's network.
        expected: GenesisHash,
    },
    /// The caller has not followed a mainnet for too long, and needs a recent checkpoint (T-1).
    #[error("the trusted validators are older than the unbonding time, so no proof can be checked")]
    TrustExpired,
    /// The wallet has paid this order before. Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    AlreadyPaid(Txid),
    /// Other payments hold the money that this one needs. Nothing was sent.
    #[error("{}; nothing was sent, try again later", self.without_assurance())]
    Busy,
    /// A signed payment has left this machine, and its outcome is unknown.
    #[error("{reason}; {txid} may still become final")]
    NotFinal {
        /// The payment.
        txid: Txid,
        /// The node's answer, or why there was none.
        reason: String,
        /// `true` if a node said that it accepted the payment.
        was_accepted: bool,
    },
    /// A payment that will never be final.
    #[error("the payment {txid} was rejected: {reason}")]
    Rejected {
        /// The payment.
        txid: Txid,
        /// The cause.
        reason: String,
    },
    /// The answer depends on blocks that no node has.
    #[error("the answer is unknown: the node at {url} lacks {}", missing(*below, gap.as_ref()))]
    MissingBlocks {
        /// URL of the last node that was asked.
        url: String,
        /// The height from which it has all blocks.
        below: u64,
        /// The last range that it lacks, if it has older blocks too.
        gap: Option<Gap>,
    },
    /// No node has the whole history that was asked for.
    #[error("the history would be incomplete: {why}")]
    Incomplete {
        /// The missing part.
        why: String,
        /// The time from which the node has all payments, in milliseconds since 1970 UTC.
        since_ms: Option<u64>,
    },
    /// The wallet may be a restored one, and no node has the blocks that show which addresses it has handed out.
    #[error("this wallet may have been restored, and no node shows all addresses that it has used")]
    UnknownAddresses,
    /// The answer depends on the latest payments, and no node is up to date.
    #[error("the answer is unknown: the node at {url} is behind the network or cut off from it, at block {height} of {}", date(*time_ms))]
    Behind {
        /// URL of the last node that was asked.
        url: String,
        /// Height of its last block.
        height: u64,
        /// Time of that block, in milliseconds since 1970 UTC.
        time_ms: u64,
    },
    /// The order's id belongs to a payment with other contents. Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    IdInUse(String),
    /// The order depends on the outcome of another payment. Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    Unfinished {
        /// The other payment.
        txid: Txid,
        /// Its bearing on the order.
        why: String,
    },
    /// The wallet has paid a part of this request or refund before. Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    PartlyPaid {
        /// One of the wallet's payments.
        txid: Txid,
        /// The sum of all earlier payments.
        paid: Amount,
        /// The remainder.
        rest: Amount,
    },
    /// A payment of this wallet that the state directory lacks. It may have paid the order's id without that id's coin.
    /// Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    PaidByCopy(Txid),
    /// An id may have been paid without its coin, in blocks that no node shows. Nothing was sent.
    #[error("{}; nothing was sent", self.without_assurance())]
    Unaccounted(String),
    /// This final transaction has cancelled the order's id for good.
    #[error("this id was cancelled by {0}, and can never be paid")]
    Cancelled(Txid),
    /// A node says that an id is used, and no receipt shows whether it was paid. **Book it neither way.**
    #[error("{what} is used{}, and the outcome is unknown", height.map(|at| format!(" in block {at}")).unwrap_or_default())]
    IdUsed {
        /// The id, or the rows of a list.
        what: String,
        /// The block that has spent its coin, if that is known.
        height: Option<u64>,
    },
}

/// The way to mend an [`Error::Usage`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// Pay the text as a request, and not as an address.
    PayRequest,
    /// Give the amount that a request leaves open.
    GiveAmount,
    /// Give the part of a payment that is to be refunded.
    GiveRefundAmount,
    /// Look for the payment in the history, and then delete its damaged record.
    DeleteRecord,
    /// Give a watcher the first block to report.
    GiveFirstBlock,
    /// Keep a watcher's progress in another file.
    RenameProgress,
    /// Check a watcher's network, or begin anew on this one.
    RestartProgress,
    /// Give a watcher a node with older blocks, or this first block.
    SkipBlocksBelow(u64),
    /// Let a signer sign, or write a draft.
    SignElsewhere,
    /// Add the signature of a missing key to a draft.
    AddSignature,
    /// Let another member of the group sign a draft.
    AskMember,
    /// Give up a payment that cannot be cancelled.
    Forget,
    /// Bond less, or through the validator's own node.
    BondLess,
    /// Withdraw once the other validators are a quorum.
    WithdrawLater,
    /// Name the state directory of the other wallet.
    NameState,
    /// Give a watch-only wallet the key of its ids.
    GiveIdKey,
    /// Confirm that an id which was never tried is to be cancelled.
    ForceCancel,
    /// Write the journal's ids to the chain.
    Publish,
}

macro_rules! input_errors {
    ($($source:ty),*) => {$(
        impl From<$source> for Error {
            fn from(error: $source) -> Self {
                Self::Input(error.to_string())
            }
        }
    )*};
}
input_errors!(AddressError, AmountError, PhraseError, RequestError);

/// Names the blocks that a node lacks.
pub(crate) fn missing(below: u64, gap: Option<&Gap>) -> String {
    gap.map_or_else(|| format!("the blocks below {below}"), |gap| format!("blocks {} to {}", gap.first, gap.last))
}

impl Error {
    pub(crate) fn input(text: impl Into<String>) -> Self {
        Self::Input(text.into())
    }

    pub(crate) fn usage(fact: impl Into<String>, remedy: Remedy) -> Self {
        Self::Usage { fact: fact.into(), remedy }
    }

    #[cfg(not(target_family = "wasm"))]
    pub(crate) fn io(action: &'static str, path: impl AsRef<Path>) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { action, path: path.as_ref().to_owned(), source }
    }

    /// Returns the error for a state that this crate's own rules exclude.
    pub(crate) fn internal(state: &str) -> Self {
        Self::Limit(format!("internal error: {state}; please report this"))
    }

    /// Returns the message without the assurance that nothing was sent, which is false if an earlier try has left.
    pub(crate) fn without_assurance(&self) -> String {
        match self {
            Self::AlreadyPaid(txid) => format!("this was already paid by {txid}"),
            Self::Busy => "the wallet's money is tied up in payments that are not final yet".to_owned(),
            Self::IdInUse(id) => {
                format!("the id {} belongs to a payment with another payee, amount or memo", in_quotes(id))
            }
            Self::Unfinished { txid, why } => format!("the payment {txid} is unfinished, and {why}"),
            Self::PartlyPaid { txid, paid, .. } => {
                format!("{} TIME of this were already paid, as by {txid}", format_time(*paid))
            }
            Self::PaidByCopy(txid) => {
                format!(
                    "this wallet has made payments that are not recorded here and may be for any id, such as {txid}"
                )
            }
            Self::Unaccounted(why) => format!("a copy or an earlier state of this wallet may have paid any id: {why}"),
            _ => self.to_string(),
        }
    }

    /// Returns the error for a file of the wallet that cannot be understood.
    pub(crate) fn malformed(path: &Path, expected: &'static str) -> Self {
        #[cfg(not(target_family = "wasm"))]
        return PrivateFileError::Malformed { path: path.to_owned(), expected }.into();
        #[cfg(target_family = "wasm")]
        Self::input(format!("{} does not hold {expected}", path.display()))
    }

    /// Returns whether another node may give a better answer.
    pub(crate) const fn is_of_one_node(&self) -> bool {
        matches!(self, Self::Rpc(_) | Self::Unproven { .. } | Self::MissingBlocks { .. } | Self::Behind { .. })
    }

    /// Returns the exit code of a program that ends with this error.
    #[must_use]
    pub const fn exit(&self) -> Exit {
        match self {
            Self::Input(_) | Self::Usage { .. } | Self::OtherNetwork { .. } | Self::TrustExpired => Exit::Usage,
            Self::IdInUse(_) | Self::Cancelled(_) => Exit::Usage,
            Self::IdUsed { .. } => Exit::OutcomeUnknown,
            #[cfg(not(target_family = "wasm"))]
            Self::File(_) | Self::Keystore(_) => Exit::Usage,
            Self::Rpc(error) => error.exit(),
            _ => Exit::Runtime,
        }
    }
}
