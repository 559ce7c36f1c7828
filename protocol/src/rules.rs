//! Rule sets: everything that nodes must agree on and that a running network can change
//! (`SPEC.md` U-1, U-3). Quorums, signatures, headers and receipts never change (U-2).
//!
//! Each set is the one before it plus one change. Released sets are never edited, because old
//! blocks are validated by the rules of their time; a test holds the fingerprint of each.

use crate::address::NetworkKind;
use crate::bounds;
use crate::codec::{Encode, append, encode};
use crate::genesis::{Genesis, Params};
use crate::group;
use crate::transaction::{ID_INDEX, ID_TAG_BYTES, Transaction, TransactionBody};
use crate::validator::Height;
use alloc::vec::Vec;
use core::fmt;

/// Number of a rule set that this program knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
pub struct RuleSet(u32);

/// Limits and prices of the ledger. Each field starts as the constant of its name in [`bounds`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, serde::Serialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "documented in `bounds`")]
pub struct Limits {
    pub transaction_bytes_max: usize,
    pub inputs_max: usize,
    pub outputs_max: usize,
    pub memo_bytes_max: usize,
    pub dust_units: u64,
    pub priced_bytes_min: u64,
    pub priced_bytes_per_new_output: u64,
    pub fee_rate_min: u64,
    pub busy_block_bytes: u64,
    pub calm_block_bytes: u64,
    pub bond_units_min: u64,
    pub unbonding_units_min: u64,
    pub burn_divisor: u64,
    pub block_transactions_max: usize,
    pub block_bytes_max: usize,
}

const LIMITS_1: Limits = Limits {
    transaction_bytes_max: bounds::TRANSACTION_BYTES_MAX,
    inputs_max: bounds::INPUTS_MAX,
    outputs_max: bounds::OUTPUTS_MAX,
    memo_bytes_max: bounds::MEMO_BYTES_MAX,
    dust_units: bounds::DUST_UNITS,
    priced_bytes_min: bounds::PRICED_BYTES_MIN,
    priced_bytes_per_new_output: bounds::PRICED_BYTES_PER_NEW_OUTPUT,
    fee_rate_min: bounds::FEE_RATE_MIN,
    busy_block_bytes: bounds::BUSY_BLOCK_BYTES,
    calm_block_bytes: bounds::CALM_BLOCK_BYTES,
    bond_units_min: bounds::BOND_UNITS_MIN,
    unbonding_units_min: bounds::UNBONDING_UNITS_MIN,
    burn_divisor: bounds::BURN_DIVISOR,
    block_transactions_max: bounds::BLOCK_TRANSACTIONS_MAX,
    block_bytes_max: bounds::BLOCK_BYTES_MAX,
};

/// Set 2: a memo holds the 140 characters of a bank transfer's remittance text.
const LIMITS_2: Limits = Limits { memo_bytes_max: 256, ..LIMITS_1 };

/// Set 3: weight follows presence. Its constants stand beside [`Limits`], whose encoding is part
/// of the fingerprints of sets 1 and 2.
const PRESENCE_CONSTANTS: (u64, u64, usize, usize) =
    (bounds::WEIGHT_STEPS_MIN, bounds::UNBONDING_EPOCHS_PER_WEIGHT_STEP, bounds::SEATS, bounds::SEATS_FOR_NEW_BONDS);

impl RuleSet {
    /// The first rules, with which a network begins unless its genesis names others.
    pub const FIRST: Self = Self(1);
    /// The latest rules that this program knows.
    pub const NEWEST: Self = Self(5);
    /// The first rules under which voting weight follows presence (V-6).
    pub const PRESENCE: Self = Self(3);
    /// The first rules under which a group of keys can spend (L-13).
    pub const GROUPS: Self = Self(4);
    /// The first rules under which id coins can be spent (L-14).
    pub const IDS: Self = Self(5);

    /// Returns the set with this number, if this program knows it.
    #[must_use]
    pub fn new(number: u32) -> Option<Self> {
        (Self::FIRST.0..=Self::NEWEST.0).contains(&number).then_some(Self(number))
    }

    /// Returns the number, from 1.
    #[must_use]
    pub const fn number(self) -> u32 {
        self.0
    }

    /// Returns the following set, if this program knows one.
    #[must_use]
    pub fn next(self) -> Option<Self> {
        Self::new(self.0 + 1)
    }

    /// Returns the limits and prices of the set.
    #[must_use]
    pub const fn limits(self) -> &'static Limits {
        match self.0 {
            1 => &LIMITS_1,
            _ => &LIMITS_2,
        }
    }

    /// Returns the date from which validators vote for the set, in milliseconds since 1970 UTC.
    #[must_use]
    pub const fn first_date_ms(self, network: NetworkKind) -> u64 {
        match (self.0, network) {
            (1, _) | (_, NetworkKind::Devnet) => 0,
            (2 | 3, NetworkKind::Testnet) => 1_799_668_800_000, // 2027-01-11 12:00
            (2, NetworkKind::Mainnet) => 1_801_483_200_000,     // 2027-02-01 12:00
            (3, NetworkKind::Mainnet) => 1_803_902_400_000,     // 2027-03-01 12:00
            (4 | 5, NetworkKind::Testnet) => 1_800_273_600_000, // 2027-01-18 12:00
            (4 | 5, NetworkKind::Mainnet) => 1_806_580_800_000, // 2027-04-01 12:00
            // A new set must get dates of its own; a test fails until it has them.
            _ => u64::MAX,
        }
    }

    /// Returns the rules of the set on a network with these genesis parameters.
    #[must_use]
    pub const fn with(self, genesis: &Params) -> Rules {
        Rules { set: self, params: Params { ..*genesis }, limits: self.limits() }
    }

    /// Returns the rules after the block with this coinbase, if this program knows them (U-3).
    #[must_use]
    pub fn after(coinbase: &TransactionBody) -> Option<Self> {
        match coinbase.memo.get(size_of::<Height>()..).unwrap_or_default() {
            [] => Some(Self::FIRST),
            mark => Self::new(u32::from_le_bytes(mark.try_into().ok()?)),
        }
    }

    /// Returns whether every program that follows this set can decode a transaction (U-6).
    pub(crate) fn can_decode(self, transaction: &Transaction) -> bool {
        self >= Self::GROUPS || !transaction.has_entries()
    }

    /// Returns the coinbase memo of a block after which this set holds (U-3).
    pub(crate) fn coinbase_memo(self, height: Height) -> Vec<u8> {
        let mark = (self != Self::FIRST).then(|| self.0.to_le_bytes());
        height.0.to_le_bytes().into_iter().chain(mark.into_iter().flatten()).collect()
    }
}

impl fmt::Display for RuleSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The rules of one epoch.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct Rules {
    /// Number of the set.
    pub set: RuleSet,
    /// Block interval, reward, and the lengths of epochs and unbonding. No set has changed them
    /// since genesis yet.
    #[serde(flatten)]
    pub params: Params,
    /// Limits and prices.
    #[serde(flatten)]
    pub limits: &'static Limits,
}

impl Rules {
    /// Returns rule set `number` of a network, if this program knows it.
    #[must_use]
    pub fn of(number: u32, genesis: &Genesis) -> Option<Self> {
        Some(RuleSet::new(number)?.with(&genesis.params))
    }

    /// Returns the number of epochs in which a weight goes from 0 to the bond, or back (V-6). `None`
    /// if weight does not follow presence under these rules.
    #[must_use]
    pub fn weight_steps(&self) -> Option<u64> {
        let unbonding_epochs = self.params.unbonding_blocks.checked_div(self.params.epoch_blocks).unwrap_or(0);
        let steps = (unbonding_epochs / bounds::UNBONDING_EPOCHS_PER_WEIGHT_STEP).max(bounds::WEIGHT_STEPS_MIN);
        (self.set >= RuleSet::PRESENCE).then_some(steps)
    }

    /// Returns a short hash, by which programs notice that they mean different rules (U-4).
    #[must_use]
    pub fn fingerprint(&self) -> u64 {
        let mut bytes = encode(&(self.set.0, &self.params, self.limits));
        if self.set >= RuleSet::PRESENCE {
            append(&PRESENCE_CONSTANTS, &mut bytes);
        }
        if self.set >= RuleSet::GROUPS {
            append(&(group::MARKER, group::MEMBERS_MAX), &mut bytes);
        }
        if self.set >= RuleSet::IDS {
            append(&(ID_INDEX, ID_TAG_BYTES), &mut bytes);
        }
        let [a, b, c, d, e, f, g, h, ..] = blake3::derive_key("timecoin 1 rules", &bytes);
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}
