//! The check `margin`: whether the network survives the failure of one more validator.

use super::check::{Check, CheckStatus};
use crate::status::quorum::{Heard, Names, online};
use crate::status::sync_state::SyncState;
use crate::status::validators::{ValidatorStatuses, Vote};
use crate::view::View;
use timecoin_protocol::genesis::Params;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::{Height, Validator, ValidatorSet};

/// Time without a vote after which an online validator counts as missing, in milliseconds.
const SILENCE_MS: u64 = 15_000;
/// Minimum number of blocks without a vote after which an online validator counts as missing.
const SILENT_BLOCKS_MIN: u64 = 3;

/// The voting weight that takes part, and the validators that do not.
#[derive(Debug)]
pub(crate) struct Margin {
    /// Share of the weight that is online and votes, in whole percent.
    percent: u128,
    /// Whether that weight is a quorum.
    is_quorum: bool,
    /// Whether it stays a quorum without its largest validator.
    has_spare: bool,
    /// Validators with more than a seat that are offline.
    offline: Vec<PublicKey>,
    /// Validators with more than a seat that are online and do not vote.
    silent: Vec<PublicKey>,
    /// Absent keys with a bond and no weight, if their return would restore the margin.
    faded: Vec<PublicKey>,
}

impl Margin {
    /// Returns the margin as this node sees it.
    pub(crate) fn of(view: &View) -> Self {
        Self::among(&view.state.load_full(), &view.genesis.params, online(view), is_silent(view))
    }

    fn among(
        state: &ChainState,
        params: &Params,
        is_online: impl Fn(&PublicKey) -> bool,
        is_silent: impl Fn(&PublicKey) -> bool,
    ) -> Self {
        let validators = &state.validators;
        let is_present = |key: &PublicKey| is_online(key) && !is_silent(key);
        let (present, mut absent): (Vec<Validator>, Vec<Validator>) =
            validators.members().iter().partition(|member| is_present(&member.key));
        absent.retain(|member| !member.weight.is_seat());
        let (silent, offline) = absent.iter().map(|member| member.key).partition(|key| is_online(key));
        let weight = sum(&present);
        let has_spare = survives_a_failure(&present, validators);
        Self {
            percent: u128::from(weight) * 100 / u128::from(weight.saturating_add(sum(&absent)).max(1)),
            is_quorum: weight >= validators.quorum().0,
            has_spare,
            offline,
            silent,
            faded: if has_spare { Vec::new() } else { faded(state, params, is_present) },
        }
    }

    /// Returns the missing validators.
    pub(crate) fn missing(&self) -> impl Iterator<Item = PublicKey> {
        self.offline.iter().chain(&self.silent).chain(&self.faded).copied()
    }

    fn check(&self, names: &Names) -> Check {
        let is_complete = self.missing().next().is_none();
        let (outcome, verdict) = match (self.is_quorum, self.has_spare) {
            (_, true) => (CheckStatus::Passed, "any one validator may fail"),
            (true, false) if is_complete => (CheckStatus::Passed, "all validators are present, but none may fail"),
            (true, false) => (CheckStatus::Degraded, "one more failure stops the network"),
            (false, false) => (CheckStatus::Degraded, "too few validators vote"),
        };
        let mut text = format!("{verdict}: {} % of the voting weight is present", self.percent);
        let lists = [
            ("offline", &self.offline),
            ("online, but not voting", &self.silent),
            ("bonded, but absent and without weight", &self.faded),
        ];
        for (label, keys) in lists.into_iter().filter(|(_, keys)| !keys.is_empty()) {
            text.push_str(&format!("; {label}: {}", names.list(keys)));
        }
        Check { outcome, text }
    }
}

/// Checks the margin. Returns `None` without a quorum, which the check `quorum` reports.
pub(super) fn check(view: &View) -> Option<Check> {
    Heard::of(view).is_quorum().then(|| Margin::of(view).check(&Names::of(view)))
}

/// Returns the text of the check `margin` unless it passes. Does not read the disk.
pub fn margin_warning(view: &View) -> Option<String> {
    check(view).filter(|check| check.outcome != CheckStatus::Passed).map(|check| check.text)
}

/// Returns the validators with more than a seat that are online and do not vote.
pub(super) fn silent(view: &View) -> Vec<PublicKey> {
    Margin::of(view).silent
}

/// Returns a test of whether a member has stopped voting, as far as this node can tell.
fn is_silent(view: &View) -> impl Fn(&PublicKey) -> bool {
    let interval_ms = view.genesis.params.block_interval_ms.max(1);
    let next = view.state.load().height.next();
    // In a halt, all working validators vote for the next height. Without any such vote, the cause is another.
    let is_halted = view.tip_age().millis() > SILENCE_MS.saturating_add(interval_ms)
        && view.last_votes.has_reached(next)
        && Heard::of(view).is_quorum();
    let blocks = if is_halted { 0 } else { SILENCE_MS.div_ceil(interval_ms).max(SILENT_BLOCKS_MIN) };
    let expected = Height(next.0.saturating_sub(blocks));
    let is_following = SyncState::of(view) == SyncState::Following;
    let hung_key = if view.storage_stall().is_some() { view.validator } else { None };
    move |key| hung_key == Some(*key) || (is_following && view.last_votes.is_below(key, expected))
}

/// Returns the absent keys with a bond and no weight (V-6), if the return of some would let the
/// network survive a failure.
fn faded(state: &ChainState, params: &Params, is_present: impl Fn(&PublicKey) -> bool) -> Vec<PublicKey> {
    let all = ValidatorStatuses::of(state, params);
    let has_no_weight =
        |key: &PublicKey| matches!(all.status(key).and_then(|status| status.vote), Some(Vote::Waiting | Vote::Seat));
    let (mut absent, mut returned): (Vec<Validator>, Vec<Validator>) =
        all.validators().into_iter().partition(|validator| has_no_weight(&validator.key));
    absent.retain(|validator| all.steps.is_some() && !is_present(&validator.key));
    // Small bonds return first: a very large one would be a single point of failure itself.
    absent.sort_by_key(|validator| all.bond(&validator.key));
    let helps = absent.iter().take(all.places()).any(|validator| {
        returned.push(Validator { weight: all.bond(&validator.key), ..*validator });
        let total = u128::from(sum(&returned));
        3 * (total - u128::from(largest(&returned))) > 2 * total
    });
    if !helps {
        return Vec::new();
    }
    absent.iter().take(all.places()).map(|validator| validator.key).collect()
}

/// Returns whether `present` without its largest validator is a quorum of `validators`.
fn survives_a_failure(present: &[Validator], validators: &ValidatorSet) -> bool {
    sum(present).saturating_sub(largest(present)) >= validators.quorum().0
}

fn sum(validators: &[Validator]) -> u64 {
    validators.iter().fold(0, |sum, validator| sum.saturating_add(validator.weight.0))
}

fn largest(validators: &[Validator]) -> u64 {
    validators.iter().map(|validator| validator.weight.0).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::WatchedValidator;
    use crate::status::validators::tests::{BOND, Chain, key};
    use timecoin_protocol::rules::RuleSet;

    /// Returns whether the check passes, and its text.
    fn said(chain: &Chain, offline: &[u16], silent: &[u16]) -> (bool, String) {
        let is_in = |numbers: &[u16], other: &PublicKey| numbers.iter().any(|number| key(*number) == *other);
        let margin =
            Margin::among(&chain.state, &chain.genesis.params, |key| !is_in(offline, key), |key| is_in(silent, key));
        let watched = vec![WatchedValidator { name: "berlin".to_owned(), key: key(4) }].into();
        let check = margin.check(&Names { watched, ..Names::default() });
        assert_ne!(check.outcome, CheckStatus::Failed);
        (check.outcome == CheckStatus::Passed, check.text)
    }

    fn thin(rest: &str) -> (bool, String) {
        (false, format!("one more failure stops the network: {rest}"))
    }

    #[test]
    fn four_validators_have_a_margin_until_one_is_offline_or_silent() {
        let chain = Chain::under(RuleSet::PRESENCE);
        let well = "any one validator may fail: 100 % of the voting weight is present";
        assert_eq!(said(&chain, &[], &[]), (true, well.to_owned()));
        assert_eq!(said(&chain, &[4], &[]), thin("75 % of the voting weight is present; offline: berlin"));
        let silent = thin("75 % of the voting weight is present; online, but not voting: berlin");
        assert_eq!(said(&chain, &[], &[4]), silent);
        assert!(said(&chain, &[3], &[4]).1.starts_with("too few validators vote: 50 %"));
    }

    #[test]
    fn the_warning_stays_after_the_weight_has_faded_v_6() {
        let mut chain = Chain::under(RuleSet::PRESENCE);
        // The return of this key would not help, and must not hide that of the other.
        chain.bond(9, 10 * BOND);
        for _ in 0..10 {
            chain.epochs(1, &[4, 9]);
            assert!(!said(&chain, &[4, 9], &[]).0);
        }
        let faded =
            thin("100 % of the voting weight is present; bonded, but absent and without weight: berlin, 000900000000");
        assert_eq!(said(&chain, &[4, 9], &[]), faded);
        assert_eq!(said(&chain, &[9], &[4]), faded);

        chain.unbond(4);
        let small = "all validators are present, but none may fail: 100 % of the voting weight is present";
        assert_eq!(said(&chain, &[4, 9], &[]), (true, small.to_owned()));
    }

    #[test]
    fn a_missing_validator_is_no_warning_while_another_may_fail() {
        let mut chain = Chain::under(RuleSet::PRESENCE);
        (5..=7).for_each(|number| chain.bond(number, BOND));
        chain.epochs(12, &[]);
        let text = "any one validator may fail: 85 % of the voting weight is present; offline: berlin";
        assert_eq!(said(&chain, &[4], &[]), (true, text.to_owned()));
        assert!(!said(&chain, &[3, 4], &[]).0);
    }
}
