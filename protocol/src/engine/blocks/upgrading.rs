//! The decision to vote for the next rule set (`SPEC.md` U-5). It is each validator's own, so a
//! wrong one can delay blocks but never splits the chain.

use super::Blocks;
use crate::engine::context::StepContext;
use crate::keys::PublicKey;
use crate::mutation::{Mutation, is_broken};
use crate::rules::RuleSet;
use crate::validator::{Round, ValidatorSet, Weight};

impl Blocks {
    /// Returns the rules that this validator wants after a closing block of `round`.
    pub(super) fn wanted_rules(&self, round: Round, cx: &StepContext<'_>) -> RuleSet {
        let present = cx.chain.state.rules;
        let is_wanted = |next: &RuleSet| {
            round == Round(0)
                && *next <= cx.tuning.rules_max
                && cx.date_ms() >= next.first_date_ms(cx.chain.network)
                && (self.is_supported(*next, cx) || is_broken(Mutation::ChangeWithoutSupport))
        };
        present.next().filter(is_wanted).unwrap_or(present)
    }

    /// Returns whether the ready validators are a quorum of the next epoch, and five sixths of the
    /// weight that precommitted in this one.
    fn is_supported(&self, rules: RuleSet, cx: &StepContext<'_>) -> bool {
        let state = &cx.chain.state;
        let is_ready = |key: &PublicKey| cx.signer.is_own(key) || cx.chain.ready.get(key) >= Some(&rules);
        // The commit of the last block is not on the chain yet.
        let blocks = state.height.0.saturating_sub(state.epoch_start.0).max(1);
        let is_active = |key: &PublicKey| !self.attendance.was_absent(key, blocks);
        let active = weight(&state.validators, is_active);
        let active_and_ready = weight(&state.validators, |key| is_active(key) && is_ready(key));
        let next = state.set_of_next_epoch();
        // Validators that are not ready stop at the change. With a bare quorum, one more failure would then halt the
        // chain, so five sixths leave a reserve.
        next.is_quorum(weight(&next, is_ready)) && u128::from(active_and_ready.0) * 6 >= u128::from(active.0) * 5
    }
}

fn weight(validators: &ValidatorSet, counts: impl Fn(&PublicKey) -> bool) -> Weight {
    let members = validators.members().iter().filter(|member| counts(&member.key));
    Weight(members.map(|member| member.weight.0).fold(0, u64::saturating_add))
}
