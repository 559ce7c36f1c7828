//! The ways in which money reaches, leaves or moves within a set of addresses.
//!
//! The table, the exports and the watcher all read a transaction through [`classify`].

use serde::{Serialize, Serializer};
use timecoin_protocol::address::Owner;
use timecoin_protocol::transaction::{Lock, Output, TransactionBody};

/// Largest difference between pieces of change. The last takes the remainder, and gives the salt of a fee.
const PIECES_DIFFER_UNITS_MAX: u64 = 10_000;

/// The reason why money has moved. Bonded and unbonding money counts as its owner's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Money with which the network began.
    Genesis,
    /// A payment from somebody else.
    Income,
    /// A validator's reward.
    Reward,
    /// A payment to somebody else.
    Payment,
    /// A payment to an own address.
    Internal,
    /// The rest of the spent coins.
    Change,
    /// Own money that goes into an own bond.
    Bond,
    /// Own money that goes into the bond of another owner.
    BondForOther,
    /// An own bond that somebody else has paid.
    BondFromOther,
    /// An own bond that is withdrawn to an own address.
    Withdrawal,
    /// An own bond that is withdrawn to somebody else.
    WithdrawalToOther,
    /// Somebody else's bond that is withdrawn to an own address.
    WithdrawalFromOther,
    /// The loss of a tenth of the stake for a validator that has signed twice.
    Slashing,
    /// The reversal of such a loss, for stake that has left the addresses.
    SlashingReversed,
    /// A transaction that has only change, such as a merge of coins.
    #[default]
    Fee,
}

impl Kind {
    /// Returns the name in exports, and the sign of the effect on the balance.
    const fn facts(self) -> (&'static str, i8) {
        match self {
            Self::Genesis => ("genesis", 1),
            Self::Income => ("income", 1),
            Self::Reward => ("reward", 1),
            Self::Payment => ("payment", -1),
            Self::Internal => ("internal", 0),
            Self::Change => ("change", 0),
            Self::Bond => ("bond", 0),
            Self::BondForOther => ("bond-for-other", -1),
            Self::BondFromOther => ("bond-from-other", 1),
            Self::Withdrawal => ("withdrawal", 0),
            Self::WithdrawalToOther => ("withdrawal-to-other", -1),
            Self::WithdrawalFromOther => ("withdrawal-from-other", 1),
            Self::Slashing => ("slashing", -1),
            Self::SlashingReversed => ("slashing-reversed", 1),
            Self::Fee => ("fee", 0),
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        self.facts().0
    }
}

impl Serialize for Kind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// Money that has gone to an address, or was slashed there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Movement {
    /// The reason.
    pub kind: Kind,
    /// The address.
    pub address: String,
    /// The amount in units, also if it remains its owner's.
    pub amount: u64,
}

impl Movement {
    /// Returns the change of the balance.
    pub(crate) fn effect(&self) -> i128 {
        i128::from(self.kind.facts().1) * i128::from(self.amount)
    }
}

/// Returns whether a transaction has one payee, and then change in pieces. Those have one lock and nearly one amount,
/// which the rows of a list and its change practically never have.
pub(crate) fn has_split_change(body: &TransactionBody) -> bool {
    let [_, pieces @ .., last] = body.outputs.as_slice() else { return false };
    let is_like_last = |piece: &Output| {
        piece.lock == last.lock && piece.amount.units().abs_diff(last.amount.units()) <= PIECES_DIFFER_UNITS_MAX
    };
    !pieces.is_empty() && pieces.iter().all(is_like_last)
}

/// Returns the outputs that concern a set of addresses, in order. `is_paying` says whether the set has made the
/// transaction.
///
/// Nothing marks change on the chain. A wallet puts it last, so a signer's output is a payment only if change follows it.
pub(crate) fn classify(
    body: &TransactionBody,
    is_own: &dyn Fn(&Owner) -> bool,
    is_paying: bool,
) -> Vec<(Kind, Output)> {
    let signers: Vec<Owner> = body.signers.iter().map(Owner::from).collect();
    let last = body.outputs.last().map(|output| output.lock.owner());
    let ends_in_change = body.outputs.len() > 1 && last.is_some_and(|last| signers.contains(last) || is_own(last));
    let first_change = if has_split_change(body) { 2 } else { body.outputs.len() };
    let mut kinds = Vec::new();
    for (number, output) in (1..).zip(&body.outputs) {
        let owner = output.lock.owner();
        let is_change = if ends_in_change { number >= first_change } else { signers.contains(owner) };
        let kind = match (output.lock, is_paying, is_own(owner)) {
            (_, false, false) => continue,
            (Lock::Address(_), false, true) if signers.is_empty() => Kind::Reward,
            (Lock::Address(_), false, true) => Kind::Income,
            (Lock::Address(_), true, false) => Kind::Payment,
            (Lock::Address(_), true, true) if is_change => Kind::Change,
            (Lock::Address(_), true, true) => Kind::Internal,
            (Lock::Bond { .. }, false, true) => Kind::BondFromOther,
            (Lock::Bond { .. }, true, false) => Kind::BondForOther,
            (Lock::Bond { .. }, true, true) => Kind::Bond,
            (Lock::Unbonding { .. }, false, true) => Kind::WithdrawalFromOther,
            (Lock::Unbonding { .. }, true, false) => Kind::WithdrawalToOther,
            (Lock::Unbonding { .. }, true, true) => Kind::Withdrawal,
        };
        kinds.push((kind, *output));
    }
    kinds
}
