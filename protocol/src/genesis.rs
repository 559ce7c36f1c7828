//! The genesis description, which defines a network and identifies it by hash (`SPEC.md` G-1…G-4).

use crate::address::{NetworkKind, Owner};
use crate::amount::Amount;
use crate::bounds::{BOND_UNITS_MIN, DUST_UNITS, EPOCH_BLOCKS_MIN, UNBONDING_EPOCHS_MIN};
use crate::codec::{Decode, Encode};
use crate::hash::{Domain, GenesisHash, Txid, hash_of};
use crate::keys::PublicKey;
use crate::rules::RuleSet;
use crate::transaction::{Lock, OutPoint, Output, Utxo};
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

/// Start of the owner of the mark, the output that names the first rule set (G-4). The set's number follows.
///
/// A field of its own would change the frozen encoding (U-2), and wallets that skip it in a file would compute another
/// hash. The mark holds nothing, so a node that does not know it refuses the network (G-3), instead of running set 1.
const RULES_MARK: [u8; 16] = *b"timecoin 1 rules";

/// Rules that each network chooses at genesis.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// Minimum time between two blocks, in milliseconds.
    pub block_interval_ms: u64,
    /// Amount minted by each block, in units.
    pub block_reward_units: u64,
    /// Number of blocks before a withdrawn bond can be spent.
    pub unbonding_blocks: u64,
    /// Minimum epoch length, in blocks. An epoch lasts longer if it must wait for seals (E-1).
    pub epoch_blocks: u64,
}

/// Everything that defines a network.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Genesis {
    /// Human-readable name.
    pub name: String,
    /// Kind of network, which determines the address prefix.
    pub network: NetworkKind,
    /// Start time of the network, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// Fixed rules.
    pub params: Params,
    /// Initial outputs, including the bonds of the first validators, and any mark of the first rules (G-4).
    pub outputs: Vec<Output>,
}

/// An error in a genesis description (G-3). Output indices start at 0.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GenesisError {
    /// The outputs hold more than 2^64 - 1 units.
    #[error("the genesis outputs add up to more than 2^64 - 1 units; lower their amounts")]
    AmountOverflow,
    /// An output is too small (L-4).
    #[error("genesis output {output} holds {found} units, at least {DUST_UNITS} are needed")]
    Dust {
        /// Index of the output.
        output: usize,
        /// Its amount, in units.
        found: u64,
    },
    /// A bond is too small (L-8).
    #[error("genesis output {output} is a bond of {found} units, at least {BOND_UNITS_MIN} are needed")]
    BondTooSmall {
        /// Index of the output.
        output: usize,
        /// Its amount, in units.
        found: u64,
    },
    /// An output is unbonding, which only the withdrawal of a bond may make (L-9).
    #[error("genesis output {output} is unbonding; use an address or a bond")]
    Unbonding {
        /// Index of the output.
        output: usize,
    },
    /// This program does not know the first rule set.
    #[error("the network begins with rule set {0}, and this program knows the sets 1 to {newest}; install a newer one", newest = RuleSet::NEWEST)]
    UnknownRules(u32),
    /// The epochs are too short.
    #[error("epochs of {0} blocks; at least {EPOCH_BLOCKS_MIN} are needed")]
    EpochTooShort(u64),
    /// Money could be withdrawn while its validator still votes.
    #[error(
        "unbonding_blocks is {found}, less than {UNBONDING_EPOCHS_MIN} epochs; write unbonding_blocks = {needed} or more (--unbonding-blocks)"
    )]
    UnbondingTooShort {
        /// Configured number of blocks.
        found: u64,
        /// Minimum number of blocks.
        needed: u64,
    },
    /// Too few validators have a bond.
    #[error("the genesis outputs hold bonds of {found} validators, a {network:?} network needs at least {needed}")]
    TooFewValidators {
        /// Distinct validator keys.
        found: usize,
        /// Minimum number of validators.
        needed: usize,
        /// Kind of the network.
        network: NetworkKind,
    },
}

impl NetworkKind {
    /// Returns the minimum number of genesis validators for this kind of network (G-3).
    #[must_use]
    pub const fn validators_min(self) -> usize {
        match self {
            Self::Mainnet | Self::Testnet => 3,
            Self::Devnet => 1,
        }
    }
}

fn mark(number: u32) -> Output {
    let mut owner = Owner([0; 20]);
    let (start, end) = owner.0.split_at_mut(RULES_MARK.len());
    start.copy_from_slice(&RULES_MARK);
    end.copy_from_slice(&number.to_le_bytes());
    Output { amount: Amount::ZERO, lock: Lock::Address(owner) }
}

/// Returns the number of the rule set that an output names, if it is a mark.
fn marked_rules(output: &Output) -> Option<u32> {
    let number = u32::from_le_bytes(*output.lock.owner().0.last_chunk()?);
    (*output == mark(number)).then_some(number)
}

impl Genesis {
    /// Returns the genesis hash, which is part of every signature, protocol name and topic.
    #[must_use]
    pub fn hash(&self) -> GenesisHash {
        GenesisHash(hash_of(Domain::Genesis, self))
    }

    /// Returns the UTXO set before the first block (G-2): output `i` has the outpoint
    /// `(genesis hash, i)`.
    pub fn utxos(&self) -> impl Iterator<Item = (OutPoint, Utxo)> + '_ {
        let txid = Txid(self.hash().0);
        (0_u32..).zip(&self.outputs).filter(|(_, output)| marked_rules(output).is_none()).map(move |(index, output)| {
            (OutPoint { txid, index }, Utxo { output: *output, height: 0, coinbase: false })
        })
    }

    /// Returns the rule set of the first epoch (G-4).
    ///
    /// # Errors
    /// This program does not know it.
    pub fn first_rules(&self) -> Result<RuleSet, GenesisError> {
        let Some(number) = self.outputs.iter().find_map(marked_rules) else { return Ok(RuleSet::FIRST) };
        RuleSet::new(number).ok_or(GenesisError::UnknownRules(number))
    }

    /// Makes `rules` the rule set of the first epoch (G-4). That changes the hash.
    pub fn begin_with(&mut self, rules: RuleSet) {
        self.outputs.retain(|output| marked_rules(output).is_none());
        if rules != RuleSet::FIRST {
            self.outputs.push(mark(rules.number()));
        }
    }

    /// Validates the description (G-3) and returns the sum of all outputs.
    ///
    /// # Errors
    /// [`GenesisError`] describes the first problem.
    pub fn check(&self) -> Result<Amount, GenesisError> {
        self.first_rules()?;
        if self.params.epoch_blocks < EPOCH_BLOCKS_MIN {
            return Err(GenesisError::EpochTooShort(self.params.epoch_blocks));
        }
        let needed = self.params.epoch_blocks.saturating_mul(UNBONDING_EPOCHS_MIN);
        if self.params.unbonding_blocks < needed {
            return Err(GenesisError::UnbondingTooShort { found: self.params.unbonding_blocks, needed });
        }
        let mut validators: BTreeSet<PublicKey> = BTreeSet::new();
        // A second mark is dust.
        let mark = self.outputs.iter().position(|output| marked_rules(output).is_some());
        for (output, Output { amount, lock }) in self.outputs.iter().enumerate() {
            let found = amount.units();
            match lock {
                _ if Some(output) == mark => {}
                // No dust (L-4).
                _ if found < DUST_UNITS => return Err(GenesisError::Dust { output, found }),
                // Only a withdrawal creates unbonding outputs (L-9).
                Lock::Unbonding { .. } => return Err(GenesisError::Unbonding { output }),
                Lock::Bond { .. } if found < BOND_UNITS_MIN => {
                    return Err(GenesisError::BondTooSmall { output, found }); // minimum bond (L-8)
                }
                Lock::Bond { validator, .. } => _ = validators.insert(*validator),
                Lock::Address(_) => {}
            }
        }
        let (found, needed) = (validators.len(), self.network.validators_min());
        if found < needed {
            return Err(GenesisError::TooFewValidators { found, needed, network: self.network });
        }
        self.supply().ok_or(GenesisError::AmountOverflow) // sums must fit 64 bits (L-3)
    }

    /// Returns the sum of all outputs, or `None` on overflow.
    #[must_use]
    pub fn supply(&self) -> Option<Amount> {
        Amount::checked_sum(self.outputs.iter().map(|output| output.amount))
    }
}
