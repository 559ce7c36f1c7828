//! Health checks over the view. Each failure says what is wrong and what to do.

use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::clock;
use crate::platform::{DiskSpace, free_bytes};
use crate::quorum::Heard;
use crate::sync::SyncState;
use crate::view::View;
use axum::http::StatusCode;
use std::sync::atomic::Ordering;
use timecoin_protocol::keys::PublicKey;

/// Maximum age of the tip, in block intervals.
const TIP_AGE_INTERVALS_MAX: u64 = 10;
/// Lower bound on the maximum tip age, in milliseconds. With short intervals, an absent proposer
/// can cost more than ten of them.
const TIP_AGE_MS_MIN: u64 = 60_000;

/// Maximum number of validators that a check names.
const NAMES_MAX: usize = 5;

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CheckStatus {
    Passed,
    /// The operator should act, but clients are still served.
    Degraded,
    Failed,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Check {
    name: &'static str,
    outcome: CheckStatus,
    text: String,
}

impl Check {
    /// Creates a check that either passes or fails.
    fn new(name: &'static str, passed: bool, text: impl Into<String>) -> Self {
        Self { name, outcome: if passed { CheckStatus::Passed } else { CheckStatus::Failed }, text: text.into() }
    }
}

/// All checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report(Vec<Check>);

/// The inputs of the checks, separated so that they can be tested without a node.
#[derive(Clone, Debug)]
struct Facts {
    now_ms: u64,
    started_ms: u64,
    tip_ms: u64,
    height: u64,
    interval_ms: u64,
    sync: SyncState,
    peers: usize,
    /// Unreachable bootstrap addresses, each with the reason.
    unreachable: Vec<String>,
    heard: Heard,
    /// Whether this node is the only validator, and so needs no peers.
    alone: bool,
    clock_ahead_ms: i64,
}

impl Report {
    /// Checks the node; reads the database, so call it where that may block.
    pub fn of(view: &View) -> Self {
        let mut checks = vec![database(view)];
        checks.extend(view.chain.dir().and_then(free_bytes).map(disk));
        checks.extend(identity(view));
        checks.extend(Facts::of(view).checks());
        checks.extend(rules(view));
        checks.extend(signing(view));
        Self(checks)
    }

    /// Returns a report saying that the checks could not run.
    pub fn failed(text: &str) -> Self {
        Self(vec![Check::new("checks", false, text)])
    }

    /// Returns 503 if a check failed, else 200.
    pub fn status(&self) -> StatusCode {
        let failed = self.0.iter().any(|check| check.outcome == CheckStatus::Failed);
        if failed { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    }

    /// Returns the name of each check, and whether it passed.
    pub fn results(&self) -> impl Iterator<Item = (&'static str, bool)> {
        self.0.iter().map(|check| (check.name, check.outcome == CheckStatus::Passed))
    }

    /// Returns `ok`, or a list of the failures.
    pub fn summary(&self) -> String {
        let failed: Vec<String> = self
            .0
            .iter()
            .filter(|check| check.outcome == CheckStatus::Failed)
            .map(|check| format!("{}: {}\n", check.name, check.text))
            .collect();
        if failed.is_empty() { "ok\n".to_owned() } else { failed.concat() }
    }

    /// Returns one line for each check.
    pub fn lines(&self) -> String {
        let line = |check: &Check| {
            let mark = match check.outcome {
                CheckStatus::Passed => "[+]",
                CheckStatus::Degraded => "[-]",
                CheckStatus::Failed => "[!]",
            };
            format!("{mark} {}: {}\n", check.name, check.text)
        };
        self.0.iter().map(line).collect()
    }
}

/// Checks the database by reading the last block, or a genesis output at height 0.
fn database(view: &View) -> Check {
    let height = view.state.load().height;
    let read = if height.0 == 0 {
        let first = view.genesis.utxos().next();
        first.map_or(Ok(true), |(outpoint, _)| view.chain.utxo(&outpoint).map(|found| found.is_some()))
    } else {
        view.chain.block(height).map(|found| found.is_some())
    };
    match read {
        Ok(true) => Check::new("database", true, "readable"),
        Ok(false) => Check::new("database", false, format!("block {height} is missing")),
        Err(error) => Check::new("database", false, error.to_string()),
    }
}

/// Checks the free space on the data directory's disk.
fn disk(free_bytes: u64) -> Check {
    let left = format!("{} MB are left", free_bytes / 1_000_000);
    let (outcome, text) = match DiskSpace::of(free_bytes) {
        DiskSpace::Enough => (CheckStatus::Passed, left),
        DiskSpace::Low | DiskSpace::Exhausted => {
            let needed = DISK_FREE_BYTES_MIN / 1_000_000;
            (CheckStatus::Degraded, format!("{left}; make room, since the node stops below {needed} MB"))
        }
    };
    Check { name: "disk", outcome, text }
}

/// Reports a duplicate peer id. Peers can fake the symptom, so it fails only a node without quorum.
fn identity(view: &View) -> Option<Check> {
    let text = crate::quorum::duplicate_peer_id(view)?;
    let outcome = if Heard::of(view).is_quorum() { CheckStatus::Degraded } else { CheckStatus::Failed };
    Some(Check { name: "identity", outcome, text })
}

/// Returns the bootstrap addresses to which the last connection failed, each with the reason.
fn unreachable(view: &View) -> Vec<String> {
    let all = view.bootstrap.load();
    all.iter().filter_map(|one| Some(format!("{}: {}", one.address, one.error.as_ref()?))).collect()
}

/// Checks whether the validator signs. Returns `None` without a validator key.
fn signing(view: &View) -> Option<Check> {
    let key = view.validator?;
    let has_vote = view.state.load().validators.index_of(&key).is_some();
    let (word, reason) = view.signing();
    let (outcome, text) = match reason {
        Some(reason) => (CheckStatus::Degraded, format!("{word}: {reason}")),
        None if has_vote => (CheckStatus::Passed, word.to_owned()),
        None => (
            CheckStatus::Passed,
            format!("{word}, but this key has no vote in this epoch; `timed validator status` says what to do"),
        ),
    };
    Some(Check { name: "signing", outcome, text })
}

/// Returns warnings about this node's connection to the network. Does not read the database.
pub fn warnings(view: &View) -> Vec<String> {
    let checks =
        Facts::of(view).checks().into_iter().chain(rules(view)).filter(|check| check.outcome != CheckStatus::Passed);
    checks.map(|check| format!("{}: {}", check.name, check.text)).collect()
}

/// Warns of a coming change of the rules that this node is not ready for (U-4).
fn rules(view: &View) -> Option<Check> {
    let text = crate::upgrade::warning(view.upgrade.load().as_deref()?)?;
    Some(Check { name: "rules", outcome: CheckStatus::Degraded, text })
}

impl Facts {
    fn of(view: &View) -> Self {
        let state = view.state.load();
        let now_ms = clock::date().millis();
        let own = view.validator.is_some_and(|key| state.validators.index_of(&key).is_some());
        Self {
            now_ms,
            started_ms: now_ms.saturating_sub(view.uptime_ms()),
            tip_ms: state.time_ms,
            height: state.height.0,
            interval_ms: view.genesis.params.block_interval_ms,
            sync: SyncState::of(view),
            peers: view.peers.load().len(),
            unreachable: unreachable(view),
            heard: Heard::of(view),
            alone: own && state.validators.len() == 1,
            clock_ahead_ms: view.clock_ahead_ms.load(Ordering::Relaxed),
        }
    }

    fn checks(&self) -> [Check; 5] {
        [self.sync(), self.tip(), self.connected(), self.quorum(), self.clock()]
    }

    fn clock(&self) -> Check {
        match clock::problem(self.clock_ahead_ms, self.tip_ms, self.now_ms) {
            Some(text) => Check { name: "clock", outcome: CheckStatus::Degraded, text },
            None => Check::new("clock", true, "agrees with those of the validators"),
        }
    }

    fn sync(&self) -> Check {
        let text = match &self.sync {
            SyncState::FetchingBlocks if self.peers == 0 => "unknown without a peer".to_owned(),
            state => state.to_string(),
        };
        Check::new("sync", self.sync == SyncState::Following, text)
    }

    fn tip(&self) -> Check {
        // Count from startup at the earliest, to give a restarted node time to catch up.
        let age_ms = self.now_ms.saturating_sub(self.tip_ms.max(self.started_ms));
        let most_ms = self.interval_ms.saturating_mul(TIP_AGE_INTERVALS_MAX).max(TIP_AGE_MS_MIN);
        let passed = age_ms <= most_ms;
        let since = self.now_ms.saturating_sub(self.tip_ms) / 1_000;
        let mut text = format!("block {} is {since} s old", self.height);
        if !passed {
            text.push_str(&format!(", a new one was due after {} s", self.interval_ms.div_ceil(1_000)));
        }
        Check::new("tip", passed, text)
    }

    fn connected(&self) -> Check {
        let passed = self.peers > 0 || self.alone;
        let text = match self.peers {
            0 if self.alone => "none, and none needed: this is the only validator".to_owned(),
            0 if self.unreachable.is_empty() => "none yet; `network.bootstrap` names peers to join through".to_owned(),
            0 => format!("none; {}", self.unreachable.join("; ")),
            peers => format!("{peers} connected"),
        };
        Check::new("peers", passed, text)
    }

    fn quorum(&self) -> Check {
        let Heard { weight, total, missing, .. } = &self.heard;
        let percent = u128::from(weight.0) * 100 / u128::from(total.0.max(1));
        let mut text = format!("{percent} % of the voting weight is heard from");
        if self.heard.is_quorum() {
            return Check::new("quorum", true, text);
        }
        let name = |key: &PublicKey| key.to_string().chars().take(12).collect();
        let names: Vec<String> = missing.iter().take(NAMES_MAX).map(name).collect();
        let more = missing.len().saturating_sub(names.len());
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        text.push_str(&format!(
            ", more than two thirds are needed: no payment becomes final until then; not heard: validators {}{more}; if \
             other nodes hear them, check this node's connection, else ask their operators",
            names.join(", ")
        ));
        Check::new("quorum", false, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::validator::{Height, Weight};

    const NOW_MS: u64 = 1_000_000_000;

    fn well() -> Facts {
        Facts {
            now_ms: NOW_MS,
            started_ms: 0,
            tip_ms: NOW_MS - 10_000,
            height: 7,
            interval_ms: 30_000,
            sync: SyncState::Following,
            peers: 3,
            unreachable: Vec::new(),
            heard: Heard { weight: Weight(4), total: Weight(4), quorum: Weight(3), missing: Vec::new() },
            alone: false,
            clock_ahead_ms: 900,
        }
    }

    fn report(facts: Facts) -> Report {
        Report(facts.checks().to_vec())
    }

    #[test]
    fn a_node_that_is_well_passes_every_check() {
        let report = report(well());
        assert_eq!((report.status(), report.summary().as_str()), (StatusCode::OK, "ok\n"));
        assert_eq!(
            report.lines(),
            "[+] sync: level with the network\n[+] tip: block 7 is 10 s old\n[+] peers: 3 connected\n\
             [+] quorum: 100 % of the voting weight is heard from\n[+] clock: agrees with those of the validators\n"
        );
    }

    /// Regression test: the validator's blocks were refused without explanation.
    #[test]
    fn a_validator_with_a_wrong_clock_is_told() {
        let report = report(Facts { clock_ahead_ms: -3_600_000, ..well() });
        assert_eq!(report.status(), StatusCode::OK, "clients are served");
        assert!(report.lines().contains("[-] clock: 3600 s behind those of the validators"), "{}", report.lines());
    }

    #[test]
    fn a_chain_that_waits_for_the_date_of_its_last_block_says_so() {
        let lines = report(Facts { tip_ms: NOW_MS + 7_200_000, ..well() }).lines();
        assert!(lines.contains("[-] clock: 7200 s behind the date of the last block"), "{lines}");
    }

    #[test]
    fn a_node_without_peers_is_unready_unless_it_is_the_only_validator() {
        assert_eq!(report(Facts { peers: 0, ..well() }).status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(report(Facts { peers: 0, alone: true, ..well() }).status(), StatusCode::OK);
    }

    #[test]
    fn a_node_without_peers_names_the_reason_for_each_bootstrap_address() {
        let unreachable =
            vec!["/ip4/192.0.2.1/tcp/1: Connection refused".to_owned(), "/dns/a/tcp/1: no such host".to_owned()];
        let summary = report(Facts { peers: 0, unreachable, ..well() }).summary();
        assert_eq!(summary, "peers: none; /ip4/192.0.2.1/tcp/1: Connection refused; /dns/a/tcp/1: no such host\n");
    }

    #[test]
    fn a_tip_is_too_old_after_ten_intervals_but_never_within_a_minute() {
        let aged = |interval_ms, age_ms| Facts { interval_ms, tip_ms: NOW_MS - age_ms, ..well() };
        assert_eq!(report(aged(30_000, 300_000)).status(), StatusCode::OK);
        assert_eq!(report(aged(30_000, 300_001)).status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(report(aged(1_000, 60_000)).status(), StatusCode::OK);
        assert_eq!(report(aged(1_000, 60_001)).status(), StatusCode::SERVICE_UNAVAILABLE);
    }

    #[test]
    fn a_node_that_has_just_started_is_given_time_to_see_a_block() {
        let facts = Facts { started_ms: NOW_MS - 1_000, tip_ms: 0, ..well() };
        assert_eq!(report(facts).status(), StatusCode::OK);
    }

    #[test]
    fn what_is_wrong_is_in_the_answer() {
        let report = report(Facts { sync: SyncState::FetchingBlocks, ..well() });
        assert_eq!(report.summary(), "sync: catching up with the network\n");
        assert!(report.lines().starts_with("[!] sync"));
        let sync = SyncState::FetchingSnapshot(crate::view::Fetching {
            height: Height(9),
            parts: 256,
            fetched: 255,
            bytes: 0,
        });
        let summary = self::report(Facts { sync, ..well() }).summary();
        assert_eq!(summary, "sync: fetching a snapshot, 99 % is here\n");
    }

    /// Regression test: an isolated node reported that it was catching up, so its operator waited.
    #[test]
    fn a_node_without_peers_does_not_claim_to_catch_up() {
        let summary = report(Facts { sync: SyncState::FetchingBlocks, peers: 0, ..well() }).summary();
        assert!(summary.starts_with("sync: unknown without a peer"), "{summary}");
    }

    /// Regression test: with half of the weight cut off, nodes stayed ready for a minute.
    #[test]
    fn without_a_quorum_a_node_is_not_ready_and_says_who_is_missing() {
        let missing = (1..=7).map(|byte| PublicKey([byte; 32])).collect();
        let heard = Heard { weight: Weight(2), total: Weight(4), quorum: Weight(3), missing };
        let report = report(Facts { heard, ..well() });
        assert_eq!(report.status(), StatusCode::SERVICE_UNAVAILABLE);
        let summary = report.summary();
        assert!(
            summary.starts_with("quorum: 50 % of the voting weight is heard from, more than two thirds"),
            "{summary}"
        );
        assert!(
            summary.contains("not heard: validators 010101010101, ") && summary.contains(" and 2 more;"),
            "{summary}"
        );
    }

    #[test]
    fn an_operator_is_told_to_make_room_while_the_node_still_serves() {
        assert_eq!(disk(3_000_000_000), Check::new("disk", true, "3000 MB are left"));
        let report = Report(vec![disk(300_000_000)]);
        assert_eq!(report.status(), StatusCode::OK);
        assert_eq!(report.lines(), "[-] disk: 300 MB are left; make room, since the node stops below 268 MB\n");
    }

    #[test]
    fn a_degraded_node_is_ready() {
        let degraded = Check { name: "signing", outcome: CheckStatus::Degraded, text: "why".to_owned() };
        let report = Report(vec![degraded]);
        assert_eq!((report.status(), report.lines().as_str()), (StatusCode::OK, "[-] signing: why\n"));
        assert_eq!(report.results().collect::<Vec<_>>(), [("signing", false)]);
    }
}
