//! The chain state between blocks, and the changes that a block makes.

use super::coinbase::{BlockReward, Rewards};
use super::execution::Effect;
use super::{Signers, UtxoSetHash, bonds, closing, validators_from_bonds};
use crate::amount::Amount;
use crate::block::{Closing, Commit, EvidenceKind};
use crate::bounds::FEE_RATE_MIN;
use crate::codec::{Decode, Encode};
use crate::genesis::{Genesis, GenesisError, Params};
use crate::hash::{BlockHash, Domain, Hash, Txid, hash_of};
use crate::keys::PublicKey;
use crate::rules::RuleSet;
use crate::transaction::{Lock, OutPoint, Utxo};
use crate::validator::{Epoch, Height, ProposerSchedule, Round, Validator, ValidatorSet};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

/// The state needed to validate the next block, besides the UTXO set.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct ChainState {
    /// Height of the last block; 0 is genesis.
    pub height: Height,
    /// Hash of the last block; the genesis hash at height 0.
    pub hash: BlockHash,
    /// Time of the last block, in milliseconds since 1970 UTC.
    pub time_ms: u64,
    /// Time at which the last block was due, in milliseconds since 1970 UTC. Only a closing block
    /// may be dated earlier (B-5).
    pub due_ms: u64,
    /// Epoch of the next height.
    pub epoch: Epoch,
    /// Height of the first block of `epoch`.
    pub epoch_start: Height,
    /// Seed for drawing proposers (V-3): the parent hash of the last closing block, or the genesis
    /// hash in epoch 0.
    pub seed: BlockHash,
    /// Validators of the next height.
    pub validators: Arc<ValidatorSet>,
    /// Validators of the next epoch, unless they lose their vote before then (E-6).
    pub next_validators: Arc<ValidatorSet>,
    /// The validators that sign the commit of the last block.
    pub signers: Signers,
    /// All unspent bonds and unbonding outputs. Each holds at least 500 TIME (L-8), so there are
    /// never many.
    pub bonds: Arc<BTreeMap<OutPoint, Utxo>>,
    /// Validators that lost their vote: no later epoch has them in its set (E-6, X-7).
    pub offenders: Arc<BTreeMap<PublicKey, Offender>>,
    /// Transfers in this epoch's blocks since sealing began (E-5). All are certified (B-11), so
    /// they number at most three times one validator's Prepare limit (P-6).
    pub sealed_txids: Arc<Vec<Txid>>,
    /// Hash of the UTXO set (H-4).
    pub utxo_set: UtxoSetHash,
    /// Number of entries in the UTXO set: unspent outputs, and used ids (L-14).
    pub utxo_count: u64,
    /// Unpaid rewards: those of this epoch, and earlier ones that were too small to pay (B-6).
    pub rewards: Arc<Rewards>,
    /// Minimum fee rate at the next height, in units per byte (L-11).
    pub fee_rate: u64,
    /// Total size of the transfers in the current epoch's blocks, in bytes (L-11).
    pub epoch_bytes: u64,
    /// Total supply: unspent outputs plus unpaid rewards.
    pub supply: Amount,
    /// Rule set of the next height. It is not encoded, since the last block names it (U-3): after
    /// decoding, set it with [`RuleSet::after`].
    pub rules: RuleSet,
}

/// Keeps [`ChainState::rules`] out of the stored state, whose bytes are the same under all rules.
impl Encode for RuleSet {
    fn encode<E: bincode::enc::Encoder>(&self, _: &mut E) -> Result<(), bincode::error::EncodeError> {
        Ok(())
    }
}

impl<C> Decode<C> for RuleSet {
    fn decode<D: bincode::de::Decoder<Context = C>>(_: &mut D) -> Result<Self, bincode::error::DecodeError> {
        Ok(Self::FIRST)
    }
}

bincode::impl_borrow_decode!(RuleSet);

/// The part of [`ChainState`] that cannot be derived from the UTXO set or the header (B-8).
/// Together, the three let a node continue from a block.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CarriedState {
    /// Time at which the block was due.
    pub due_ms: u64,
    /// First height of the epoch that contains the next height.
    pub epoch_start: Height,
    /// Seed by which proposers are drawn at the next height (V-3).
    pub seed: BlockHash,
    /// The validators that sign the commit of the block.
    pub signers: Signers,
    /// Validators of the epoch after the one that contains the next height.
    pub next_validators: Arc<ValidatorSet>,
    /// Validators that lost their vote.
    pub offenders: Arc<BTreeMap<PublicKey, Offender>>,
    /// Transfers in the blocks of the epoch since sealing began.
    pub sealed_txids: Arc<Vec<Txid>>,
    /// Unpaid rewards.
    pub rewards: Arc<Rewards>,
    /// Minimum fee rate at the next height, in units per byte.
    pub fee_rate: u64,
    /// Total size of the transfers so far in the epoch of the next height, in bytes.
    pub epoch_bytes: u64,
}

impl CarriedState {
    /// Returns the commitment stored in the header.
    #[must_use]
    pub fn hash(&self) -> Hash {
        Hash(hash_of(Domain::State, self))
    }
}

/// The offence that cost a validator its vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Offender {
    /// The kind of message that it signed twice.
    pub kind: EvidenceKind,
    /// Height of the block with the evidence.
    pub height: Height,
}

impl ChainState {
    /// Returns the part of this state that headers commit to as `state` (B-8).
    #[must_use]
    pub fn carried(&self) -> CarriedState {
        CarriedState {
            due_ms: self.due_ms,
            epoch_start: self.epoch_start,
            seed: self.seed,
            signers: self.signers.clone(),
            next_validators: Arc::clone(&self.next_validators),
            offenders: Arc::clone(&self.offenders),
            sealed_txids: Arc::clone(&self.sealed_txids),
            rewards: Arc::clone(&self.rewards),
            fee_rate: self.fee_rate,
            epoch_bytes: self.epoch_bytes,
        }
    }

    /// Returns the earliest time for the next block, unless it closes its epoch (B-5). A closing
    /// block may come early, and the block after it then waits correspondingly longer.
    #[must_use]
    pub fn next_due_ms(&self, params: &Params) -> u64 {
        self.time_ms.max(self.due_ms).saturating_add(self.rules.with(params).params.block_interval_ms)
    }

    /// Returns the earliest time that the next block may have (B-5).
    pub(super) fn earliest_ms(&self, params: &Params, closes: bool) -> u64 {
        let after_parent = self.time_ms.saturating_add(1);
        if closes { after_parent } else { after_parent.max(self.next_due_ms(params)) }
    }

    /// Returns the first height whose block can close the epoch, and pay the rewards (E-1, B-6).
    #[must_use]
    pub fn closes_from(&self, params: &Params) -> Height {
        self.sealed_from(params).max(self.height).next()
    }

    /// Returns the minimum fee rate for a payment sent now. During sealing, blocks take no new
    /// payments (B-11), so the payment must meet the next epoch's rate (L-11).
    #[must_use]
    pub fn fee_rate_now(&self, params: &Params) -> u64 {
        if self.is_sealing(params) { self.fee_rate.max(self.fee_rate_after(self.height)) } else { self.fee_rate }
    }

    /// Returns the next epoch's minimum fee rate if this epoch ends with the block at `last`.
    fn fee_rate_after(&self, last: Height) -> u64 {
        self.rules.limits().next_fee_rate(
            self.fee_rate,
            self.epoch_bytes,
            last.next().0.saturating_sub(self.epoch_start.0),
        )
    }

    /// Returns the sum of the unpaid rewards.
    #[must_use]
    pub fn rewards_due(&self) -> Amount {
        // Part of the supply, so the sum fits.
        Amount::checked_sum(self.rewards.values().copied()).unwrap_or_default()
    }

    /// Returns the height of the block after which validators seal this epoch (E-3).
    #[must_use]
    pub(crate) const fn sealed_from(&self, params: &Params) -> Height {
        Height(self.epoch_start.0.saturating_add(self.rules.with(params).params.epoch_blocks).saturating_sub(2))
    }

    /// Returns whether the next block may close the epoch: Prepare and Commit votes in it have
    /// ended (E-3).
    #[must_use]
    pub const fn is_sealing(&self, params: &Params) -> bool {
        self.height.0 >= self.sealed_from(params).0
    }

    /// Returns the proposer schedule for `height`, which must be in this epoch (V-3).
    #[must_use]
    pub const fn proposer_schedule(&self, height: Height) -> ProposerSchedule {
        ProposerSchedule { seed: self.seed, height }
    }

    /// Returns the proposer of a round of the next height (V-3).
    #[must_use]
    pub fn proposer(&self, round: Round) -> Option<&Validator> {
        self.validators.proposer(self.proposer_schedule(self.height.next()), round)
    }

    /// Returns the validators of the next epoch, as far as they are known (E-6).
    #[must_use]
    pub fn set_of_next_epoch(&self) -> Arc<ValidatorSet> {
        closing::without(&self.next_validators, &self.offenders)
    }

    /// Returns the validators of an epoch, if it is the present one, the next one, or that of the
    /// last block.
    #[must_use]
    pub fn set_of(&self, epoch: Epoch) -> Option<Arc<ValidatorSet>> {
        if epoch == self.epoch {
            Some(Arc::clone(&self.validators))
        } else if epoch == self.epoch.next() {
            Some(self.set_of_next_epoch())
        } else {
            (epoch == self.signers.epoch).then(|| Arc::clone(&self.signers.validators))
        }
    }

    /// Returns whether a key belongs to a validator of this epoch or the next.
    #[must_use]
    pub fn is_validator(&self, key: &PublicKey) -> bool {
        self.validators.index_of(key).is_some() || self.next_validators.index_of(key).is_some()
    }

    /// Returns every bonded key in ascending order, with the sum of its bonds as its weight and
    /// with its payout (V-5). Keys without a vote are included.
    #[must_use]
    pub fn bonded(&self) -> Vec<Validator> {
        let bonds = self.bonds.iter().map(|(outpoint, utxo)| (*outpoint, *utxo));
        bonds::backings(bonds).into_iter().map(|key| key.validator).collect()
    }

    /// Returns whether a block of this epoch carries a precommit that `key` made in it (V-6). Always
    /// false before rule set 3, which keeps no such record.
    #[must_use]
    pub fn has_signed(&self, key: &PublicKey) -> bool {
        let signers = &self.signers;
        signers.epoch == self.epoch && signers.validators.index_of(key).is_some_and(|index| signers.has_signed(index))
    }

    /// Returns whether a key can be punished. It must not be an offender already, and must
    /// have bonded money or be a validator of this epoch or the next.
    #[must_use]
    pub fn is_accusable(&self, key: &PublicKey) -> bool {
        let has_stake = || self.is_validator(key) || self.bonded_keys().any(|bonded| bonded == key);
        !self.offenders.contains_key(key) && has_stake()
    }

    /// Returns all keys that can be punished, in ascending order.
    #[must_use]
    pub fn accusable(&self) -> BTreeSet<PublicKey> {
        let sets = self.validators.members().iter().chain(self.next_validators.members()).map(|member| &member.key);
        sets.chain(self.bonded_keys()).filter(|key| !self.offenders.contains_key(key)).copied().collect()
    }

    /// Returns the validator keys of all unspent bonds and unbonding outputs.
    fn bonded_keys(&self) -> impl Iterator<Item = &PublicKey> {
        self.bonds.values().filter_map(|utxo| match &utxo.output.lock {
            Lock::Bond { validator, .. } | Lock::Unbonding { validator, .. } => Some(validator),
            Lock::Address(_) => None,
        })
    }

    /// Returns the signers of the next block, which carries `parent_commit`.
    fn signers_after(&self, params: &Params, parent_commit: Option<&Commit>) -> Signers {
        // The first block of an epoch carries a commit of the epoch before, which does not count.
        if self.signers.epoch == self.epoch && self.rules.with(params).weight_steps().is_some() {
            self.signers.with_commit(parent_commit)
        } else {
            Signers::new(self.epoch, Arc::clone(&self.validators))
        }
    }

    /// Returns the state after a block with these parts (B-6, B-7, E-1, E-6). Leaves height, hash
    /// and time unchanged.
    pub(super) fn advance(
        &self,
        params: &Params,
        effect: &Effect,
        parent_commit: Option<&Commit>,
        closing: &Closing,
        reward: &BlockReward,
    ) -> Self {
        let due_ms = self.next_due_ms(params);
        let mut next = Self { due_ms, rewards: Arc::clone(&reward.due), ..self.clone() };
        // Burned money leaves the supply (L-12).
        next.supply = Amount(reward.supply.units().saturating_sub(effect.burned.units()));
        next.epoch_bytes = self.epoch_bytes.saturating_add(u64::try_from(effect.bytes).unwrap_or(u64::MAX));
        // Update the multiset hash (H-4).
        next.utxo_set = self.utxo_set.after(&effect.created, &effect.spent);
        let count = |entries: &[_]| u64::try_from(entries.len()).unwrap_or(u64::MAX);
        next.utxo_count = self.utxo_count.saturating_add(count(&effect.created)).saturating_sub(count(&effect.spent));
        next.signers = self.signers_after(params, parent_commit);
        let is_bond = |(_, utxo): &&(OutPoint, Utxo)| utxo.output.lock.validator().is_some();
        if effect.created.iter().chain(&effect.spent).any(|entry| is_bond(&entry)) {
            let bonds = Arc::make_mut(&mut next.bonds);
            effect.spent.iter().for_each(|(outpoint, _)| _ = bonds.remove(outpoint));
            bonds.extend(effect.created.iter().filter(is_bond).copied());
        }
        if closing.closes() {
            next.fee_rate = next.fee_rate_after(self.height.next()); // adjust to the load (L-11)
            next.epoch_bytes = 0;
            next.offenders = closing::offenders_after(self, closing);
            next.epoch = self.epoch.next();
            next.epoch_start = self.height.next().next();
            next.seed = self.hash; // the closing block's parent seeds the proposer draw (V-3)
            next.validators = closing::without(&self.next_validators, &next.offenders);
            next.next_validators = closing::set_after_next(&next, params, self.height.next());
            next.sealed_txids = Arc::default();
        } else if self.is_sealing(params) && !effect.txids.is_empty() {
            Arc::make_mut(&mut next.sealed_txids).extend_from_slice(&effect.txids);
        }
        next
    }
}

/// The effect of one block. All lists are in execution order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BlockDelta {
    /// Outputs created and not spent by this block, with the coinbase's last, and the entries of the ids that it used.
    pub created: Vec<(OutPoint, Utxo)>,
    /// Spent outputs that existed before this block.
    pub spent: Vec<(OutPoint, Utxo)>,
    /// Outputs both made and spent by this block.
    pub ephemeral: Vec<(OutPoint, Utxo)>,
    /// Ids of the transfers, in order.
    pub txids: Vec<Txid>,
    /// Id of the coinbase.
    pub coinbase: Txid,
    /// Sum of all fees.
    pub fees: Amount,
    /// The chain state after this block.
    pub state: ChainState,
}

/// Returns the chain state before the first block. Its UTXO set is [`Genesis::utxos`].
///
/// # Errors
/// [`GenesisError`] if the description is invalid (G-3).
pub fn genesis_state(genesis: &Genesis) -> Result<ChainState, GenesisError> {
    let supply = genesis.check()?;
    let utxos: Vec<_> = genesis.utxos().collect();
    let validators = Arc::new(validators_from_bonds(utxos.iter().copied()));
    let bonds = utxos.iter().filter(|(_, utxo)| matches!(utxo.output.lock, Lock::Bond { .. })).copied().collect();
    Ok(ChainState {
        height: Height(0),
        hash: genesis.hash().as_block(),
        time_ms: genesis.time_ms,
        due_ms: genesis.time_ms,
        epoch: Epoch(0), // epoch 0 starts at height 1 (E-1)
        epoch_start: Height(1),
        seed: genesis.hash().as_block(),
        validators: Arc::clone(&validators),
        next_validators: Arc::clone(&validators), // epochs 0 and 1 share a set (E-6)
        signers: Signers::new(Epoch(0), validators),
        bonds: Arc::new(bonds),
        offenders: Arc::default(),
        sealed_txids: Arc::default(),
        utxo_set: UtxoSetHash::default().after(&utxos, &[]),
        utxo_count: utxos.len() as u64,
        rewards: Arc::default(),
        fee_rate: FEE_RATE_MIN,
        epoch_bytes: 0,
        supply,
        rules: genesis.first_rules()?,
    })
}
