//! Validators and bonds, as a node lists them.

use crate::account::{LockShape, unspent};
use crate::{Chain, Error, Wallet};
use std::collections::BTreeMap;
use timecoin_api::ListedMasternode;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::Input;
use timecoin_protocol::validator::Weight;

/// Number of addresses with which a bisection begins. They fit one call.
const SURVEYED_MAX: usize = 800;
/// Number of addresses at which a bisection ends, since listing them takes no more calls.
const LISTED_MAX: usize = 4;

/// The facts about a validator that decide what a bond does.
pub(super) struct Listed {
    pub key: PublicKey,
    /// The receiver of the rewards. It follows a change of the bonds within two epochs.
    pub payout: String,
    pub status: Option<String>,
    /// Whether it is in this epoch's set.
    pub is_member: bool,
    /// Weight in the next epoch.
    pub next_weight: Weight,
    /// Projected weight in the epoch after the next.
    pub bonded: Amount,
    /// Sum of all bonds. Nodes without rule set 3 lack this field and `vote`.
    pub bond: Option<Amount>,
    pub vote: Option<String>,
    /// The part of the bonds whose withdrawal waits for a block.
    pub withdrawing: Amount,
    /// Whether its node seems to be off.
    pub is_absent: bool,
}

impl Listed {
    pub async fn all(chain: &Chain) -> Result<Vec<Self>, Error> {
        let list = chain.client().validators().await?;
        // Only a validator connects to all others. The public endpoint names no peer ids.
        let own = chain.client().network_info().await.ok().map(|info| info.peer_id);
        let sees_all = own.is_some()
            && list.iter().map(|it| &it.masternode).any(|entry| entry.index.is_some() && entry.peer_id == own);
        let listed = |ListedMasternode { masternode: entry, silent, withdrawing, .. }| Self {
            withdrawing: Amount(withdrawing.unwrap_or_default().0),
            is_absent: silent == Some(true)
                || match (&entry.participation, entry.connected) {
                    (Some(seen), true) => {
                        seen.blocks > 0 && seen.signed == 0 && entry.vote.as_deref() == Some("fading")
                    }
                    (None, true) => false,
                    (seen, false) => sees_all || seen.as_ref().is_none_or(|seen| seen.signed < seen.blocks / 2),
                },
            key: entry.validator.key,
            payout: entry.validator.payout,
            is_member: entry.index.is_some(),
            status: entry.status,
            next_weight: entry.next_weight,
            bonded: Amount(entry.bonded.0),
            bond: entry.bond.map(|bond| Amount(bond.0)),
            vote: entry.vote,
        };
        Ok(list.into_iter().map(listed).collect())
    }

    /// Returns the sum of all bonds, which is the projected weight before rule set 3.
    pub fn bond(&self) -> Amount {
        self.bond.unwrap_or(self.bonded)
    }

    pub fn is_removed(&self) -> bool {
        self.status.as_deref() == Some("removed")
    }

    /// Returns whether the key is expected to have weight in the epoch after the next.
    pub fn will_vote(&self) -> bool {
        self.bonded > Amount::ZERO && !self.is_removed()
    }
}

/// Returns the owners that may have bonds, in order. The first, which `bond` uses, is always among them.
///
/// A node sums up many addresses in one call, but lists the outputs of only one. So the others are
/// found by bisection.
pub(super) async fn holders(wallet: &Wallet) -> Result<Vec<Owner>, Error> {
    let chain = wallet.chain();
    let (owners, survey) = wallet.search().await?;
    let may_be_funded = |(_, units): &(Owner, Option<u64>)| units.is_some() || survey.height.is_none();
    let others: Vec<Owner> =
        owners.into_iter().zip(survey.spendable).skip(1).filter(may_be_funded).map(|(owner, _)| owner).collect();
    let mut holders = vec![wallet.home()];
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
    for output in unspent(chain.client(), owner, chain.network().kind).await? {
        if let LockShape::Bond { validator } = output.lock {
            bonds.entry(validator).or_default().push(output.input());
        }
    }
    Ok(bonds)
}
