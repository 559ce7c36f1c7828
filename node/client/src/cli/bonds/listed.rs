//! A wallet's bonds, as a node lists them.

use crate::rpc::unproven::largest_unspent;
use crate::{Chain, Error, Wallet};
use std::collections::BTreeMap;
use timecoin_api::LockKind;
use timecoin_protocol::address::Owner;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::Input;

/// Number of addresses with which a bisection begins. They fit one call.
const SURVEYED_MAX: usize = 800;
/// Number of addresses at which a bisection ends, since listing them takes no more calls.
const LISTED_MAX: usize = 4;

/// Returns the owners that may have bonds, in order. The first, which `bond` uses, is always among them.
///
/// A node sums up many addresses in one call, but lists the outputs of only one. So the others are
/// found by bisection.
pub(super) async fn holders(wallet: &Wallet) -> Result<Vec<Owner>, Error> {
    let chain = wallet.chain();
    let (owners, survey) = wallet.search().await?;
    let may_be_funded = |(_, units): &(Owner, Option<u64>)| units.is_some();
    let others: Vec<Owner> =
        owners.into_iter().zip(survey.spendable).skip(1).filter(may_be_funded).map(|(owner, _)| owner).collect();
    let mut holders = vec![wallet.home()];
    // Usually the first address has all bonds, which one small call shows.
    if others.len() > LISTED_MAX && chain.survey(&holders).await?.balance.bonded == survey.balance.bonded {
        return Ok(holders);
    }
    let mut open: Vec<&[Owner]> = others.chunks(SURVEYED_MAX).rev().collect();
    while let Some(part) = open.pop() {
        if part.len() <= LISTED_MAX {
            holders.extend(part);
        } else if chain.survey(part).await?.balance.bonded > 0 {
            open.extend(part.chunks(part.len().div_ceil(2)).rev());
        }
    }
    Ok(holders)
}

/// Returns the bonds of an owner, by validator.
pub(super) async fn bonds_of(chain: &Chain, owner: &Owner) -> Result<BTreeMap<PublicKey, Vec<Input>>, Error> {
    let mut bonds: BTreeMap<PublicKey, Vec<Input>> = BTreeMap::new();
    for output in largest_unspent(chain.client(), &chain.address(owner), BOND_UNITS_MIN).await? {
        if let (LockKind::Bond, Some(validator)) = (output.lock.kind, output.lock.validator) {
            bonds.entry(validator).or_default().push(output.input());
        }
    }
    Ok(bonds)
}
