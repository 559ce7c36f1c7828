//! Everyday accidents that may hit any number of validators at once.

use super::chance::mix;
use super::strangers::{self, Step};
use timecoin_protocol::rules::RuleSet;

/// The accidents of a run, in addition to the faults of its [`Scenario`](super::Scenario). Those
/// hit only as many validators as the network can spare; these may need an operator's remedy.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Accidents {
    /// Number of times that several validators start with an empty data directory.
    pub lost_data: u32,
    /// Number of times that several validators start without their vote history, as after a move
    /// without `timed history import`.
    pub histories_left_behind: u32,
    /// Number of times that the date of several validators is wrong for a few seconds.
    pub date_steps: u32,
    /// Whether the power fails just after a heaviest validator alone has stored a block, and its data
    /// is gone for good. Runs with liars, strangers or other lost files skip this.
    pub lost_tip: bool,
    /// Time for which the validators wait for the launch, in milliseconds. Halfway, their date is a
    /// year ahead for a few seconds.
    pub launch_wait_ms: u64,
    /// Largest pool, in transactions; each node draws its own limit. `None` is the default pool.
    pub pool_transactions_max: Option<u64>,
    /// Number of payments whose memo only rule set 2 allows.
    pub long_memos: usize,
    /// Whether payments with id coins race each other. They are valid only from rule set 5 on.
    pub ids: bool,
    /// The rule set with which the network begins, if its genesis names one.
    pub first_rules: Option<RuleSet>,
    /// The steps of each stranger. With strangers the nodes always list their rules, which then
    /// change.
    pub strangers: Vec<Vec<Step>>,
    /// Newest rule set that any node's program knows. `None` is [`RuleSet::NEWEST`].
    pub rules_max: Option<RuleSet>,
    /// Number of times that several validators go down, and their operators prune, back up or run them without
    /// the key. Together with `lost_data`, some also lose their data directory or restore a backup.
    pub upkeep_jobs: u32,
    /// Whether a separate network of two nodes checks catching up over a long line.
    pub(super) far_newcomer: bool,
}

impl Accidents {
    /// Draws the accidents of a seed.
    #[must_use]
    pub fn from_seed(seed: u64) -> Self {
        // Each kind hits one run in `odds`, once or twice.
        let count = |salt: u64, odds: u64| match mix(seed, salt) % (2 * odds) {
            0 => 1,
            1 => 2,
            _ => 0,
        };
        let first_rules = match count(213, 3) {
            1 => Some(RuleSet::GROUPS),
            2 => Some(RuleSet::NEWEST),
            _ => None,
        };
        Self {
            lost_data: count(200, 3),
            histories_left_behind: count(201, 6),
            date_steps: count(202, 3),
            lost_tip: true,
            launch_wait_ms: u64::from(count(207, 8)) * 12_000,
            pool_transactions_max: (count(203, 4) > 0).then_some(12),
            long_memos: if count(204, 2) > 0 { 3 } else { 0 },
            ids: count(212, 2) > 0 || first_rules.is_some(),
            first_rules,
            strangers: strangers::draw(seed),
            rules_max: None,
            upkeep_jobs: 2 * count(208, 3),
            far_newcomer: count(211, 10) > 0,
        }
    }

    /// Returns whether all operators prune or delete their data at once. That needs both kinds of event.
    pub(super) const fn has_full_disks(&self) -> bool {
        self.upkeep_jobs > 0 && self.lost_data > 0
    }
}
