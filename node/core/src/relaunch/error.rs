//! Errors of a relaunch, with advice for the operator.

use crate::store::{LINKED_EPOCHS, StoreError};
use std::path::PathBuf;
use timecoin_common::amount::format_time;
use timecoin_common::text::quoted;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::receipt::ReceiptError;
use timecoin_protocol::validator::Height;

/// A defect of one export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Defect {
    /// The checksum, the signature or the encoding is wrong.
    #[error("it is incomplete, or was changed after it was written")]
    Damaged,
    /// The headers do not prove the last block.
    #[error("the validators did not sign its last block")]
    Unproven,
    /// The named part contradicts the last header.
    #[error("its {0} are not those of its last block")]
    Ledger(&'static str),
    /// A vote batch is malformed or has a bad signature.
    #[error("it has a forged vote")]
    Vote,
    /// The locked block lacks its proof or a payment, or is not the next one.
    #[error("its locked block is not proven")]
    Locked,
}

/// A reason why a relaunch cannot go on.
#[derive(Debug, thiserror::Error)]
pub enum RelaunchError {
    /// An export cannot be read, or its outputs cannot be sorted.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The node's blocks end below those that its validator has seen.
    #[error(
        "the blocks of this node end at {blocks}, but its vote history has seen block {history}, so its last votes \
         cannot be read; nothing was changed. Bring back the node's data directory, or run the node until it has \
         fetched the blocks from another one; then export again"
    )]
    Behind {
        /// Height of the last stored block.
        blocks: Height,
        /// Height of the last block according to the vote history.
        history: Height,
    },
    /// The vote history was exported to another machine.
    #[error(
        "the vote history {} was exported and ended, so this machine cannot speak for the validator: run this command \
         where the history was imported. To relaunch this node too, without a vote, empty validator.key_file and repeat \
         the command",
        .0.display()
    )]
    Moved(PathBuf),
    /// The node has left the network that was to be exported. It holds the old chain's directory.
    #[error(
        "this node has switched to the new network, and its old chain is in {}; nothing was changed. Use the export \
         from before the switch. If that is lost, `timed relaunch export --config {}` writes one that has the blocks, \
         but no votes and no weight",
        .0.display(), quoted(&.0.join("config.toml").to_string_lossy())
    )]
    Switched(PathBuf),
    /// The node's own files give an invalid export.
    #[error("this node's files give no valid export: {0}; nothing was changed. `timed db verify` checks them")]
    OwnFiles(Defect),
    /// An export is invalid.
    #[error("{} is not a valid export: {defect}; ask for a new copy, or leave it out", path.display())]
    Export {
        /// Its file.
        path: PathBuf,
        /// Its defect.
        defect: Defect,
    },
    /// A receipt is invalid.
    #[error("{}: {source}", path.display())]
    Receipt {
        /// Its file.
        path: PathBuf,
        /// Its defect.
        source: ReceiptError,
    },
    /// No file of the named kind was given.
    #[error("none of the files is {0}")]
    Missing(&'static str),
    /// Two exports are of different networks.
    #[error("{} and {} are exports of different networks; leave out the wrong one", .0.display(), .1.display())]
    OtherNetworks(PathBuf, PathBuf),
    /// The validators of one export do not vouch for the last block of another.
    #[error(
        "{} and {} are not provably of one chain: one is forged, or they are more than {LINKED_EPOCHS} epochs apart; \
         compare last blocks with the other operators, and leave out the wrong or outdated one",
        .0.display(), .1.display()
    )]
    OtherChains(PathBuf, PathBuf),
    /// The validators without a complete export are a quorum.
    #[error(
        "complete exports stand for {0} % of the weight. The other validators are a quorum: they may have finalized \
         payments that no export has, and could continue the old chain. Add exports; or add the payees' receipts, and \
         pass --accept-loss"
    )]
    TooLittleWeight(String),
    /// The declarations are for the old name.
    #[error(
        "the declarations are for \"{0}\", the name of the old network; declare again with `timed genesis join` and a \
         new name"
    )]
    OldName(String),
    /// The declarations are for another kind of network.
    #[error("the payout addresses of the declarations are not those of the old network, which is a {0:?}")]
    OtherKind(timecoin_protocol::address::NetworkKind),
    /// A declared key has lost its vote.
    #[error("validator {0} lost its vote for signing twice; declare a new key")]
    Offender(PublicKey),
    /// A declared key has no bond of its payout address.
    #[error(
        "{address} has no bond for validator {validator} on the old network; if its owner agrees, pass --bond \
         {address}=AMOUNT"
    )]
    NoBond {
        /// The declared key.
        validator: PublicKey,
        /// Its payout address.
        address: String,
    },
    /// An owner's money does not cover its bonds.
    #[error("{address} has {} TIME left, too little for a bond of {} TIME", format_time(*left), format_time(*bond))]
    TooPoor {
        /// The owner.
        address: String,
        /// Its balance after earlier bonds.
        left: Amount,
        /// The bond.
        bond: Amount,
    },
    /// A `--bond` is repeated, or fits no declaration.
    #[error("--bond: name {0} once, and only if it is the payout address of a declaration")]
    StrayBond(String),
    /// Nodes, newcomers or wallets could not read the genesis.
    #[error(
        "the genesis for {0} owners would be larger than nodes and wallets can read; agree on a --min-balance, which \
         leaves out small balances and lists them"
    )]
    TooLarge(usize),
    /// The list of carried payments does not belong to the genesis file.
    #[error("{} is damaged, or not the one that `timed relaunch build` wrote with this genesis file", .0.display())]
    Carried(PathBuf),
    /// The node is not on the network that was relaunched.
    #[error(
        "this relaunch continues the network with genesis {expected}, but this node is on {found}; if that is a build \
         which the operators have given up, follow \"A testnet is reset\" in RECOVERY.md"
    )]
    NotOnOld {
        /// The node's network.
        found: GenesisHash,
        /// The relaunched network.
        expected: GenesisHash,
    },
    /// The configuration names blocks of the old chain.
    #[error("network.checkpoints names blocks of the old chain, which would stop the new one; remove them first")]
    Checkpoints,
}
