//! Predicts the receiver of a validator's rewards: the owner of its largest bond (`SPEC.md` V-5).

use super::listed::{bonds_of, holders};
use crate::chain::halt_forecast::Listed;
use crate::keys::{format_time, read_address};
use crate::{Error, Wallet};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;

/// The bonds for one validator, as far as a wallet can list them.
#[derive(Debug, Default)]
struct Bonds {
    /// The wallet's largest bond, including the new one.
    own: Amount,
    /// The largest bond of the present receiver, with its address, unless that is the wallet.
    other: Option<(Amount, String)>,
    /// Sum of the bonds of further owners, and of those whose withdrawal is in no block yet.
    unlisted: Amount,
}

/// Returns a note on who gets the rewards once `wallet` has bonded `amount` for `validator`, or
/// `None` if the validator has no bonds of other owners.
pub(super) async fn note(
    wallet: &Wallet,
    list: &[Listed],
    validator: PublicKey,
    amount: Amount,
) -> Result<Option<String>, Error> {
    let chain = wallet.chain();
    let Some(listed) = list.iter().find(|listed| listed.key == validator) else { return Ok(None) };
    let payout = chain.owner(read_address(&listed.payout)?)?;
    let own = wallet.owners().await?;
    let foreign = Some(payout).filter(|payout| !own.contains(payout));
    let mut bonds = Bonds { own: amount, other: None, unlisted: listed.bond() };
    for owner in holders(wallet).await?.iter().chain(&foreign) {
        for bond in bonds_of(chain, owner).await?.remove(&validator).unwrap_or_default() {
            bonds.unlisted = bonds.unlisted.checked_sub(bond.amount).unwrap_or_default();
            if Some(*owner) == foreign {
                bonds.other = bonds.other.max(Some((bond.amount, listed.payout.clone())));
            } else {
                bonds.own = bonds.own.max(bond.amount);
            }
        }
    }
    Ok(bonds.note())
}

impl Bonds {
    fn note(&self) -> Option<String> {
        let largest = self.other.as_ref().map_or(self.own, |(other, _)| self.own.max(*other));
        let outcome = match &self.other {
            _ if self.unlisted >= largest => {
                format!(
                    "further bonds hold {} TIME as of the last block, so this wallet may get none",
                    format_time(self.unlisted)
                )
            }
            Some((other, address)) if *other > self.own => {
                format!("{address} gets them for its bond of {} TIME, and this wallet gets none", format_time(*other))
            }
            Some((other, address)) if *other == self.own => {
                format!("{address} has an equal one, so the txids decide between it and this wallet")
            }
            Some((_, address)) => format!("this wallet takes them from {address}"),
            None if self.unlisted > Amount::ZERO => "this wallet gets them all".to_owned(),
            None => return None,
        };
        Some(format!("all rewards of this validator go to the owner of its largest single bond: {outcome}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::amount::UNITS_PER_TIME;

    #[test]
    fn no_receiver_is_promised_while_an_unlisted_bond_may_be_the_largest_v_5() {
        let time = |whole: u64| Amount(whole * UNITS_PER_TIME);
        for (own, other, unlisted, end) in [
            (
                1_000,
                Some(2_000),
                2_000,
                "further bonds hold 2000 TIME as of the last block, so this wallet may get none",
            ),
            (3_000, None, 3_000, "so this wallet may get none"),
            (3_000, None, 2_999, "this wallet gets them all"),
            (1_000, Some(2_000), 1_999, "Ann gets them for its bond of 2000 TIME, and this wallet gets none"),
            (2_000, Some(2_000), 0, "Ann has an equal one, so the txids decide between it and this wallet"),
        ] {
            let other = other.map(|other| (time(other), "Ann".to_owned()));
            let note = Bonds { own: time(own), other, unlisted: time(unlisted) }.note().unwrap();
            assert!(note.ends_with(end), "{note}");
        }
        assert_eq!(Bonds { own: time(1_000), ..Bonds::default() }.note(), None);
    }
}
