//! Books the slashing of stake as a loss, in the block that removes its validator.
//!
//! The ledger changes no output in that block. A tenth burns only when the withdrawn money is spent, which may be
//! years later, and then looks like a fee (L-12). So the books hold a provision, as for a bad debt:
//!
//! - The block that slashes gets an entry for a tenth of each output that the addresses then have at stake.
//! - A later transaction that brings or takes slashed stake gets a second entry, which corrects the provision.
//! - The transaction that burns the tenth uses the provision up, and keeps only its true fee.
//!
//! Each entry depends only on the chain up to its own block, so a closed period never changes. Older blocks are rarely
//! needed: a slashed output is either unspent, and the node names it, or a listed transaction has spent it.

use super::{Entry, Extent, Kind, Listing, Movement, PROOFS_AT_ONCE, Query};
use crate::rpc::{Backoff, Presence};
use crate::text::date;
use crate::{Chain, Error, RpcFailure};
use timecoin_api::{SlashedStake, Slashing};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{BURN_DIVISOR, UNBONDING_UNITS_MIN};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, TransactionBody};
use timecoin_protocol::validator::Height;

/// The height of a transaction that is in no block.
const IN_POOL: u64 = u64::MAX;

/// The slashed money that is still in the outputs of some addresses after the last block of a list.
#[derive(Clone, Copy, Default)]
pub(super) struct Provision {
    pub(super) units: u64,
    /// Whether the node has not listed the slashings, so that none is booked.
    pub(super) is_unlisted: bool,
    /// The last transaction that may have spent slashed stake from a block that the node lacks. Its fee then includes
    /// the burn, and earlier balances count that stake in full.
    pub(super) doubtful: Option<Txid>,
}

/// An own bond or unbonding output whose validator was slashed.
struct Stake {
    at: OutPoint,
    owner: Owner,
    amount: Amount,
    /// Height of the slashing.
    slashed: u64,
    /// Height of the output's block, or 0 if that is before the list.
    made: u64,
    spender: Option<Spender>,
}

#[derive(Clone, Copy)]
struct Spender {
    txid: Txid,
    height: u64,
    is_withdrawal: bool,
}

/// The slashed stake that some addresses have had during a list.
struct Stakes<'a> {
    chain: &'a Chain,
    owners: &'a [Owner],
    slashings: Vec<Slashing>,
    found: Vec<Stake>,
    /// As [`Provision::doubtful`].
    doubtful: Option<Txid>,
}

const fn penalty(amount: Amount) -> u64 {
    amount.units().div_ceil(BURN_DIVISOR)
}

/// Returns whether a sum, which may be unknown, is large enough to include stake (L-8).
fn may_be_stake(units: Option<u64>) -> bool {
    units.is_none_or(|units| units >= UNBONDING_UNITS_MIN)
}

fn height_of(entry: &Entry) -> u64 {
    entry.height.unwrap_or(IN_POOL)
}

impl Entry {
    /// Returns whether the addresses may get stake. `received` includes it only until the entry is checked.
    fn may_get_stake(&self) -> bool {
        let moved = self.booking.movements.iter().map(|movement| movement.amount);
        may_be_stake(moved.chain([self.received]).max())
    }
}

impl Stake {
    fn is_unspent_after(&self, height: u64) -> bool {
        self.made <= height && self.spender.is_none_or(|spender| spender.height > height)
    }

    fn loss(&self) -> (Owner, i128) {
        (self.owner, penalty(self.amount).into())
    }
}

fn total<'a>(stakes: impl Iterator<Item = &'a Stake>) -> u64 {
    stakes.fold(0, |sum, stake| sum.saturating_add(penalty(stake.amount)))
}

impl Chain {
    /// Adds the slashings to the `entries` of a list. Those from `until_ms` on are not proven. `money` is the total of
    /// the addresses at either end of the list.
    pub(super) async fn book_slashings(
        &self,
        entries: &mut Vec<Entry>,
        listing: &Listing,
        query: Query<'_>,
        until_ms: u64,
        money: Option<u64>,
    ) -> Result<Provision, Error> {
        let is_large = |entry: &Entry| may_be_stake(entry.spent) || entry.may_get_stake();
        if !may_be_stake(money) && !entries.iter().any(is_large) {
            return Ok(Provision::default());
        }
        let tip = listing.view.info.blocks.0;
        let Some(SlashedStake { height, mut slashings, .. }) = self.slashed_stake(listing).await? else {
            return Ok(Provision { is_unlisted: true, ..Provision::default() });
        };
        slashings.retain(|slashing| slashing.height.0 <= tip);
        if slashings.is_empty() {
            return Ok(Provision::default());
        }
        // Stake that was spent between the two answers is in neither of them.
        let mut later = Vec::new();
        if height.0 > tip {
            let rest = Query { from: tip + 1, tip_min: height.0, ..Query::new(query.owners, Extent::ALL) };
            later = self.list(rest).await?.entries;
        }
        let is_cut = entries.len() >= query.extent.count;
        let cut_at = if is_cut { entries.last().map_or(0, height_of) } else { 0 };
        let first = cut_at.max(listing.known_from);
        let known: Vec<&Entry> = later.iter().chain(&*entries).filter(|entry| height_of(entry) >= first).collect();
        let mut stakes = Stakes::unspent(self, query.owners, slashings);
        stakes.follow(&known, tip).await?;
        *entries = std::mem::take(entries).into_iter().flat_map(|entry| stakes.correct(entry)).collect();
        stakes.add_losses(entries, first, query.extent.since_ms, until_ms).await?;
        entries.truncate(query.extent.count);
        let units = total(stakes.found.iter().filter(|stake| stake.is_unspent_after(tip)));
        Ok(Provision { units, is_unlisted: false, doubtful: stakes.doubtful })
    }

    /// Asks a node that has reached the last block of a list. One that lags could miss a slashing.
    async fn slashed_stake(&self, listing: &Listing) -> Result<Option<SlashedStake>, Error> {
        let mut backoff = Backoff::new(self.host());
        loop {
            let answer = self.client().slashed_stake().await?;
            if answer.as_ref().is_none_or(|stake| stake.height >= listing.view.info.blocks) {
                return Ok(answer);
            }
            if !backoff.pause().await {
                return Ok(None);
            }
        }
    }
}

impl<'a> Stakes<'a> {
    fn unspent(chain: &'a Chain, owners: &'a [Owner], slashings: Vec<Slashing>) -> Self {
        let mut found = Vec::new();
        for slashing in &slashings {
            found.extend(slashing.outputs.iter().filter(|output| owners.contains(&output.owner)).map(|output| Stake {
                at: OutPoint { txid: output.txid, index: output.vout },
                owner: output.owner,
                amount: output.amount,
                slashed: slashing.height.0,
                made: output.height.0,
                spender: None,
            }));
        }
        Self { chain, owners, slashings, found, doubtful: None }
    }

    /// Returns the height at which the validator of a lock was slashed.
    fn slashed(&self, lock: Lock) -> Option<u64> {
        let (Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. }) = lock else { return None };
        self.slashings.iter().find(|slashing| slashing.validator == validator).map(|slashing| slashing.height.0)
    }

    /// Notes an output if it is slashed stake of the addresses, and not known yet.
    fn add(&mut self, at: OutPoint, output: Output, made: u64, spender: Option<Spender>) {
        let owner = *output.lock.owner();
        if let Some(slashed) = self.slashed(output.lock)
            && self.owners.contains(&owner)
            && !self.found.iter().any(|stake| stake.at == at)
        {
            self.found.push(Stake { at, owner, amount: output.amount, slashed, made, spender });
        }
    }

    /// Finds the stake that the `known` transactions have spent, or have made after the block `tip`.
    async fn follow(&mut self, known: &[&Entry], tip: u64) -> Result<(), Error> {
        let is_wanted = |entry: &&Entry| may_be_stake(entry.spent) || height_of(entry) > tip && entry.may_get_stake();
        let wanted: Vec<&Entry> = known.iter().rev().copied().filter(is_wanted).collect();
        for part in wanted.chunks(PROOFS_AT_ONCE) {
            let txids: Vec<Txid> = part.iter().map(|entry| entry.txid).collect();
            for (entry, body) in part.iter().zip(self.chain.bodies(&txids, Presence::Expected).await?) {
                let body = match body {
                    // It has left the pool.
                    Err(_) if !entry.is_final() => continue,
                    body => body?,
                };
                if entry.spent != Some(0) {
                    self.follow_inputs(entry, &body, known).await?;
                }
                for (index, output) in (0..).zip(&body.outputs) {
                    self.add(OutPoint { txid: entry.txid, index }, *output, height_of(entry), None);
                }
            }
        }
        Ok(())
    }

    async fn follow_inputs(&mut self, entry: &Entry, body: &TransactionBody, known: &[&Entry]) -> Result<(), Error> {
        let withdrawn =
            body.outputs.first().map(|first| first.lock).filter(|lock| matches!(lock, Lock::Unbonding { .. }));
        let spender = Some(Spender { txid: entry.txid, height: height_of(entry), is_withdrawal: withdrawn.is_some() });
        // Known stake comes first. Once it explains the fee, the blocks of the other inputs are not needed.
        let large = body.inputs.iter().filter(|input| may_be_stake(Some(input.amount.units())));
        let (first, others): (Vec<&Input>, _) =
            large.partition(|input| self.found.iter().any(|stake| stake.at == input.outpoint));
        let mut unexplained = body.fee().unwrap_or_default().units();
        for input in first.into_iter().chain(others) {
            let at = input.outpoint;
            let noted = self.found.iter().position(|stake| stake.at == at).map(|place| self.found.swap_remove(place));
            let may_be_slashed = match withdrawn {
                Some(lock) => self.slashed(lock).is_some(),
                None => unexplained >= penalty(input.amount),
            };
            if !may_be_slashed {
                continue;
            }
            if let Some(stake) = noted.filter(|stake| stake.amount == input.amount) {
                if stake.slashed < height_of(entry) {
                    unexplained = unexplained.saturating_sub(penalty(stake.amount));
                }
                self.found.push(Stake { spender, ..stake });
                continue;
            }
            let output = match (withdrawn, body.signers.as_slice()) {
                // A withdrawal spends only bonds of its validator (L-9), so their old blocks are not needed.
                (Some(Lock::Unbonding { validator, .. }), [signer]) => {
                    Ok(Output { amount: input.amount, lock: Lock::Bond { validator, owner: signer.into() } })
                }
                _ => self.chain.output(at).await,
            };
            let made = known.iter().find(|maker| maker.txid == at.txid).map_or(0, |maker| height_of(maker));
            match output {
                Err(Error::Rpc(RpcFailure::Refused(_))) => self.doubtful = Some(entry.txid),
                output => self.add(at, output?, made, spender),
            }
        }
        Ok(())
    }

    /// Takes the burn out of a transaction's fee. Returns it with its correction of the provision, newest first.
    fn correct(&self, mut entry: Entry) -> Vec<Entry> {
        let txid = entry.txid;
        let height = height_of(&entry);
        let slashed = || self.found.iter().filter(|stake| stake.slashed < height);
        let spent = |is_withdrawal| {
            let is_meant = move |spender: Spender| spender.txid == txid && spender.is_withdrawal == is_withdrawal;
            slashed().filter(move |stake| stake.spender.is_some_and(is_meant))
        };
        let burned = total(spent(false));
        let booking = &mut entry.booking;
        match booking.fee.checked_sub(burned) {
            Some(fee) => booking.fee = fee,
            // The amount includes a fee that is shared with others.
            None => booking.amount = booking.amount.and_then(|amount| amount.checked_add_unsigned(burned)),
        }
        let brought = slashed().filter(|stake| stake.at.txid == txid).map(Stake::loss);
        let taken = spent(true).map(Stake::loss).map(|(owner, units)| (owner, -units));
        let mut correction = Entry { received: 0, spent: Some(0), ..entry.clone() };
        correction.book(self.movements(brought.chain(taken).collect()));
        // The gain comes first, so that the balance between the two is never negative.
        match correction.booking.amount {
            Some(..=-1) => vec![correction, entry],
            Some(1..) => vec![entry, correction],
            _ => vec![entry],
        }
    }

    /// Adds an entry for each block from `first` on that has slashed stake. It has the txid of the block's coinbase.
    async fn add_losses(
        &self,
        entries: &mut Vec<Entry>,
        first: u64,
        since_ms: u64,
        until_ms: u64,
    ) -> Result<(), Error> {
        let hit = || self.found.iter().filter(|stake| stake.slashed >= first && stake.is_unspent_after(stake.slashed));
        let mut heights: Vec<u64> = hit().map(|stake| stake.slashed).collect();
        heights.sort_unstable();
        heights.dedup();
        for height in heights {
            let time_ms = self.chain.client().header(Height(height)).await?.header.time_ms;
            if time_ms < since_ms {
                continue;
            }
            let txid = self.chain.client().coinbase(height).await?;
            if time_ms < until_ms {
                let (_, proven) = self.chain.prove(txid).await?;
                if proven.height.map(|at| (at.0, proven.time_ms)) != Some((height, time_ms)) {
                    return Err(self.chain.unproven(format!("block {height} is not of {}", date(time_ms))));
                }
            }
            let mut entry = Entry::of_block(txid, height, time_ms);
            entry.book(self.movements(hit().filter(|stake| stake.slashed == height).map(Stake::loss).collect()));
            entries.insert(entries.iter().take_while(|later| height_of(later) > height).count(), entry);
        }
        Ok(())
    }

    /// Returns the sum of the losses at each address, in an order that does not depend on the node.
    fn movements(&self, mut losses: Vec<(Owner, i128)>) -> Vec<Movement> {
        losses.sort_unstable();
        let movement = |losses: &[(Owner, i128)]| {
            let loss: i128 = losses.iter().map(|(_, units)| units).sum();
            Some(Movement {
                kind: if loss > 0 { Kind::Slashing } else { Kind::SlashingReversed },
                address: self.chain.address(&losses.first()?.0),
                amount: loss.unsigned_abs().try_into().ok().filter(|units| *units > 0)?,
            })
        };
        losses.chunk_by(|one, other| one.0 == other.0).filter_map(movement).collect()
    }
}
