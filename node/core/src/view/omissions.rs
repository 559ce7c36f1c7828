//! Notices epochs in which this validator signed, but no block has its precommit (`SPEC.md` V-8.4).
//!
//! Only an epoch that the node mostly took part in counts, so the steps that a validator still
//! loses after an absence raise no alarm.

use super::{Counter, View, real_weight};
use arc_swap::ArcSwapOption;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use timecoin_protocol::engine::Signing;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;

/// Minimum number of blocks in which a validator must take part before one can hold its precommit.
const BLOCKS_MIN: u64 = 3;

/// The warnings about blocks that lack this validator's precommit.
#[derive(Debug, Default)]
pub(crate) struct OwnVotes {
    pub(crate) omissions: Omissions,
    /// The warning with the likely cause, while this validator misses many blocks.
    pub(crate) missed_blocks: ArcSwapOption<String>,
}

/// The epochs whose blocks left this validator out.
#[derive(Debug, Default)]
pub(crate) struct Omissions {
    /// Number of blocks of this epoch that arrived while the node was in sync and signing.
    attended: AtomicU64,
    /// The warning for the operator, if the last epoch was such an epoch.
    warning: ArcSwapOption<String>,
    /// Number of such epochs since the start.
    pub(crate) epochs: Counter,
}

impl Omissions {
    /// Returns the warning for the operator, if the blocks of the last epoch left this validator out.
    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.load().as_deref().cloned()
    }

    /// Notes a move of the tip, and logs a new warning.
    fn note(&self, key: &PublicKey, [before, after]: [&ChainState; 2], params: &Params, is_signing: bool) {
        let attended = self.attended.fetch_add(u64::from(is_signing), Ordering::Relaxed) + u64::from(is_signing);
        if after.epoch == before.epoch {
            return;
        }
        self.attended.store(0, Ordering::Relaxed);
        let took_part = attended >= params.epoch_blocks.div_ceil(2).max(BLOCKS_MIN);
        let warning = (took_part && is_omitted(key, before, after, params)).then(|| {
            format!(
                "this validator loses weight although it is connected and signs: no block of epoch {} has its \
                 precommit. Check its disk, CPU and round-trip time; if they are fine, other validators may be \
                 excluding it, so tell their operators now",
                before.epoch
            )
        });
        if let Some(warning) = &warning {
            tracing::warn!("{warning}");
            self.epochs.count();
        }
        self.warning.store(warning.map(Arc::new));
    }
}

/// Returns whether the epoch of `before`, which `after` follows, counted `key` as absent (V-6).
fn is_omitted(key: &PublicKey, before: &ChainState, after: &ChainState, params: &Params) -> bool {
    let is_assessed = before.rules.with(params).weight_steps().is_some() && before.validators.index_of(key).is_some();
    if !is_assessed || after.epoch != before.epoch.next() || before.has_signed(key) || after.offenders.contains_key(key)
    {
        return false;
    }
    // The closing block may have the only precommit, which then shows in the weight alone.
    let weight = real_weight(&after.next_validators, key);
    let is_below_bond = after.bonded().iter().any(|bonded| bonded.key == *key && weight < bonded.weight);
    is_below_bond && weight <= real_weight(&before.next_validators, key)
}

impl View {
    /// Notes that the tip has moved on from `before` to `after`.
    pub(crate) fn note_attendance(&self, before: &ChainState, after: &ChainState, is_synced: bool, signing: Signing) {
        let Some(key) = &self.validator else { return };
        let is_signing = is_synced && matches!(signing, Signing::Enabled);
        self.own_votes.omissions.note(key, [before, after], &self.genesis.params, is_signing);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::validators::tests::{Chain, key};
    use timecoin_protocol::rules::RuleSet;

    /// Runs an epoch of ten blocks. Key 1 signs from block `signs_from` on, and its precommits are in
    /// the blocks from `included_from` on. Returns whether its operator is warned afterwards.
    fn warns(chain: &mut Chain, omissions: &Omissions, signs_from: u64, included_from: u64) -> bool {
        let epoch = chain.state.epoch;
        for number in 1..=10 {
            let before = chain.state.clone();
            chain.block(if number < included_from { &[1] } else { &[] });
            omissions.note(&key(1), [&before, &chain.state], &chain.genesis.params, number >= signs_from);
        }
        assert_eq!(chain.state.epoch, epoch.next());
        omissions.warning().is_some()
    }

    const NEVER: u64 = 11;

    #[test]
    fn an_excluded_validator_is_warned_for_as_long_as_it_is_excluded_v_8() {
        let (mut chain, omissions) = (Chain::under(RuleSet::PRESENCE), Omissions::default());
        assert!((0..9).all(|_| warns(&mut chain, &omissions, 1, NEVER)));
        assert!(chain.state.validators.weight_of(&key(1)).is_seat());
        assert!(omissions.warning().unwrap().contains("no block of epoch 10 has its precommit"));
        assert!(!warns(&mut chain, &omissions, 1, 10), "the closing block is enough");
        assert_eq!(omissions.epochs.total(), 9);
    }

    #[test]
    fn a_validator_that_returns_is_not_warned_of_the_steps_that_it_still_loses() {
        let (mut chain, omissions) = (Chain::under(RuleSet::PRESENCE), Omissions::default());
        for (signs_from, included_from) in [(1, 10), (NEVER, NEVER), (9, NEVER), (1, 2), (1, 2), (1, 2)] {
            assert!(!warns(&mut chain, &omissions, signs_from, included_from));
        }
    }

    #[test]
    fn no_weight_is_at_stake_under_earlier_rules_or_without_a_bond() {
        let (mut chain, omissions) = (Chain::under(RuleSet::FIRST), Omissions::default());
        assert!(!warns(&mut chain, &omissions, 1, NEVER) && !warns(&mut chain, &omissions, 1, NEVER));
        chain.unbond(1);
        assert!(!warns(&mut chain, &omissions, 1, NEVER));
    }
}
