//! Health checks over the view. Each failure says what is wrong and what to do.

mod check;
mod margin;
mod storage;

pub(crate) use margin::{Margin, margin_warning};
pub(crate) use storage::{file_warnings, ledger_warning};

use crate::bounds::RELAYS_WANTED;
use crate::clock;
use crate::network::{Reach, full_text};
use crate::status::liveness::Liveness;
use crate::status::quorum::{Heard, is_alone, is_cut_off, names, unconnected};
use crate::status::signing;
use crate::status::sync_state::{SyncState, losing_ground, trend};
use crate::view::{GapCause, TipAge, View};
use axum::http::StatusCode;
use check::{Check, CheckStatus};
use std::sync::atomic::Ordering;
use timecoin_protocol::bounds::tip_age_ms_max;

/// Time after a start in which a lack of relays is no fault of the peers, in milliseconds.
const RELAY_SEARCH_MS: u64 = 10_000;

/// All checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report(Vec<Check>);

/// The inputs of the checks, separated so that they can be tested without a node.
#[derive(Clone, Debug)]
struct Facts {
    now_ms: u64,
    tip_ms: u64,
    tip_age: TipAge,
    height: u64,
    interval_ms: u64,
    sync: SyncState,
    /// The reason for which a node that fetches blocks comes no closer.
    losing: Option<String>,
    gap: Option<GapCause>,
    peers: usize,
    /// Unreachable bootstrap addresses, each with the reason.
    unreachable: Vec<String>,
    heard: Heard,
    /// Names of the validators that are online and do not vote; empty if there are none.
    silent: String,
    /// Whether this node is the only validator with weight, and so needs no peers.
    alone: bool,
    is_cut_off: bool,
    clock_ahead_ms: i64,
}

impl Report {
    /// Checks the node. Waits briefly for the disk, so call it where that may block.
    pub fn of(view: &View) -> Self {
        let mut checks = storage::checks(view);
        checks.extend(identity(view));
        checks.extend(key(view));
        checks.extend(Facts::of(view).checks());
        checks.extend(margin::check(view));
        checks.extend(launch(view));
        checks.extend(rules(view));
        checks.extend(signing(view));
        checks.extend(votes(view));
        checks.extend(weight(view));
        checks.extend(reachable(view));
        checks.extend(places(view));
        checks.extend(relays(view));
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

/// Reports a duplicate peer id. Peers can fake the symptom, so it fails only a node without quorum.
fn identity(view: &View) -> Option<Check> {
    let text = crate::status::quorum::duplicate_peer_id(view)?;
    let outcome = if Heard::of(view).is_quorum() { CheckStatus::Degraded } else { CheckStatus::Failed };
    Some(Check { name: "identity", outcome, text })
}

/// Warns if the validator key runs on another node too.
fn key(view: &View) -> Option<Check> {
    Some(Check { name: "key", outcome: CheckStatus::Degraded, text: crate::status::key_elsewhere::warning(view)? })
}

/// Returns the bootstrap addresses to which the last connection failed, each with the reason.
fn unreachable(view: &View) -> Vec<String> {
    let all = view.bootstrap.load();
    all.iter().filter_map(|one| Some(format!("{}: {}", one.address, one.error.as_ref()?))).collect()
}

/// Checks whether the validator signs. Returns `None` without a validator key.
fn signing(view: &View) -> Option<Check> {
    let key = view.validator?;
    let weight = view.state.load().validators.weight_of(&key);
    let (word, reason) = signing::state(view);
    let (outcome, text) = match reason {
        Some(reason) => match unconnected(view).as_slice() {
            missing @ [_, ..] if word == "recovering" => {
                let missing = names(&view.watched.load(), missing);
                (CheckStatus::Degraded, format!("{word}: {reason}; not connected: validators {missing}"))
            }
            _ => (CheckStatus::Degraded, format!("{word}: {reason}")),
        },
        None if weight.is_seat() => (
            CheckStatus::Passed,
            format!("{word}, but this key has only a seat; `timed validator status` says when it votes"),
        ),
        None if weight.0 > 0 => (CheckStatus::Passed, word.to_owned()),
        None => (
            CheckStatus::Passed,
            format!("{word}, but this key has no vote in this epoch; `timed validator status` says what to do"),
        ),
    };
    Some(Check { name: "signing", outcome, text })
}

/// Warns if this validator's votes come too late for many blocks.
fn votes(view: &View) -> Option<Check> {
    Some(Check {
        name: "votes",
        outcome: CheckStatus::Degraded,
        text: view.own_votes.missed_blocks.load().as_deref()?.clone(),
    })
}

/// Warns if the blocks of the last epoch left this validator out (V-8).
fn weight(view: &View) -> Option<Check> {
    Some(Check { name: "weight", outcome: CheckStatus::Degraded, text: view.own_votes.omissions.warning()? })
}

/// Checks whether other validators can dial this one (N-40). Returns `None` while that is unknown.
fn reachable(view: &View) -> Option<Check> {
    let own = view.swarm.local_addresses.load();
    let is_member = view.validator.is_some_and(|key| view.state.load().is_validator(&key));
    let (relays, sentries) = (own.circuits.len(), own.sentries());
    let through = format!("through {relays} of its {sentries} reserved peers");
    let (outcome, text) = match (own.is_hidden(), own.reach) {
        _ if !is_member => return None,
        (true, _) if relays >= sentries.clamp(1, RELAYS_WANTED) => (CheckStatus::Passed, through),
        (true, _) => (
            CheckStatus::Degraded,
            format!(
                "{through}; a sentry must be connected, in sync and up to date, and must not itself set \
                 network.reserved_only (NETWORK.md)"
            ),
        ),
        (false, Reach::Reachable) => (CheckStatus::Passed, "other nodes can dial this validator".to_owned()),
        (false, _) => (CheckStatus::Degraded, own.warning()?),
    };
    Some(Check { name: "reachable", outcome, text })
}

/// Warns if all places for inbound peers are taken (N-19).
fn places(view: &View) -> Option<Check> {
    let position = view.swarm.position.load();
    let is_full = position.places > 0 && position.free_places == 0;
    is_full.then(|| Check { name: "places", outcome: CheckStatus::Degraded, text: full_text(position.places) })
}

/// Names the cause if this node has peers, and misses votes because none of them relays any (N-36).
fn relays(view: &View) -> Option<Check> {
    let is_unserved = view.swarm.position.load().is_unserved && view.gap().is_some() && !view.peers.load().is_empty();
    let text = "no peer relays votes to this node, since each is full or hears none itself; the node keeps looking for \
                others (NETWORK.md)";
    let has_searched = view.uptime_ms() >= RELAY_SEARCH_MS;
    (is_unserved && has_searched).then(|| Check {
        name: "relays",
        outcome: CheckStatus::Degraded,
        text: text.to_owned(),
    })
}

/// Returns warnings about this node's connection to the network. Does not read the database.
pub fn warnings(view: &View) -> Vec<String> {
    let checks = Facts::of(view).checks().into_iter().chain(launch(view)).chain(rules(view));
    let checks = checks.filter(|check| check.outcome != CheckStatus::Passed);
    checks.map(|check| format!("{}: {}", check.name, check.text)).collect()
}

/// Returns the reason why this node may not know the latest payments, or `None` if it is current.
///
/// RPC, pages and the public `/readyz` show it, so it names no address or path. It rests on the checks of
/// [`Report`]: a node that is ready is current.
pub(crate) fn why_not_current(view: &View) -> Option<String> {
    Facts::of(view).why_not_current()
}

/// Returns the cause and the remedy if this node is in sync with its peers, and no block is being decided.
pub(crate) fn halt_warning(view: &View) -> Option<String> {
    if Liveness::of(view) != Liveness::Stalled || SyncState::of(view) != SyncState::Following {
        return None;
    }
    let facts = Facts::of(view);
    let cause = if facts.heard.is_quorum() { facts.too_few_sign() } else { facts.quorum().text };
    let age = clock::span_text(facts.tip_age.millis());
    Some(format!("no block has been decided for {age}, so no epoch ends and no bond changes; {cause}"))
}

/// Reports a network whose start time lies ahead.
fn launch(view: &View) -> Option<Check> {
    let text = crate::status::quorum::launch(view, &Heard::of(view))?;
    Some(Check { name: "launch", outcome: CheckStatus::Degraded, text })
}

/// Warns of a coming change of the rules that this node is not ready for (U-4).
fn rules(view: &View) -> Option<Check> {
    let text = crate::status::upgrade::warning(view.upgrade.load().as_deref()?)?;
    Some(Check { name: "rules", outcome: CheckStatus::Degraded, text })
}

impl Facts {
    fn of(view: &View) -> Self {
        let state = view.state.load();
        Self {
            now_ms: clock::date().millis(),
            tip_ms: state.time_ms,
            tip_age: view.tip_age(),
            height: state.height.0,
            interval_ms: view.genesis.params.block_interval_ms,
            sync: SyncState::of(view),
            losing: trend(view).and_then(losing_ground),
            gap: view.gap(),
            peers: view.peers.load().len(),
            unreachable: unreachable(view),
            heard: Heard::of(view),
            silent: names(&view.watched.load(), &margin::silent(view)),
            alone: is_alone(&state.validators, view.validator),
            is_cut_off: is_cut_off(view),
            clock_ahead_ms: view.clock_ahead_ms.load(Ordering::Relaxed),
        }
    }

    fn checks(&self) -> [Check; 5] {
        [self.sync(), self.tip(), self.connected(), self.quorum(), self.clock()]
    }

    fn why_not_current(&self) -> Option<String> {
        self.outage().or_else(|| self.gap.map(|cause| cause.to_string()))
    }

    /// Returns the reason for which this node does not follow the network, if there is one.
    fn outage(&self) -> Option<String> {
        let fails = |check: Check| check.outcome == CheckStatus::Failed;
        if self.is_cut_off {
            Some("it has no peers".to_owned())
        } else if self.sync != SyncState::Following {
            Some(format!("it is {}", self.sync))
        } else if fails(self.quorum()) {
            Some(format!("it hears only {} % of the voting weight", self.heard.percent()))
        } else {
            fails(self.tip()).then(|| format!("no block has followed block {} in time", self.height))
        }
    }

    fn clock(&self) -> Check {
        match clock::problem(self.clock_ahead_ms, (self.height > 0).then_some(self.tip_ms), self.now_ms) {
            Some(text) => Check { name: "clock", outcome: CheckStatus::Degraded, text },
            None => Check::new("clock", true, "agrees with those of the validators"),
        }
    }

    fn sync(&self) -> Check {
        // During an outage, another text has the cause, and waiting may not help.
        if let Some(cause) = self.gap.filter(|_| self.outage().is_none()) {
            return Check::new("sync", false, format!("{cause}; it waits for the validators' votes or a new block"));
        }
        let text = match &self.sync {
            SyncState::FetchingBlocks if self.peers == 0 => "unknown without a peer".to_owned(),
            // The check `peers` fails for this.
            SyncState::Following if self.is_cut_off => "level until it lost its peers".to_owned(),
            state => self.losing.as_ref().map_or_else(|| state.to_string(), |losing| format!("{state}, but {losing}")),
        };
        Check::new("sync", self.sync == SyncState::Following, text)
    }

    fn tip(&self) -> Check {
        let age_ms = self.tip_age.millis();
        let most_ms = tip_age_ms_max(self.interval_ms);
        let early_ms = self.tip_ms.saturating_sub(self.now_ms.saturating_sub_signed(self.clock_ahead_ms));
        if self.height == 0 && self.tip_ms > self.now_ms {
            return Check::new("tip", true, "no block is due yet");
        }
        // While blocks arrive, it is this machine's date that is wrong.
        let is_new = self.tip_age.max_ms.is_some_and(|max_ms| max_ms <= most_ms);
        if early_ms > most_ms && !is_new {
            let text = format!(
                "block {} is dated {} in the future, and no block comes before then; if this machine's date is right, \
                 wait or relaunch the network (RELAUNCH.md)",
                self.height,
                clock::span_text(early_ms)
            );
            return Check::new("tip", false, text);
        }
        let passed = age_ms <= most_ms;
        let mut text = format!("block {} is {} s old", self.height, age_ms / 1_000);
        if !passed {
            text.push_str(&format!(", a new one was due after {} s", self.interval_ms.div_ceil(1_000)));
            if self.heard.is_quorum() && self.sync == SyncState::Following {
                text.push_str(&format!("; {}", self.too_few_sign()));
            }
        }
        Check::new("tip", passed, text)
    }

    /// Explains a halt in which a quorum is online.
    fn too_few_sign(&self) -> String {
        let cause = "too few validators sign (RECOVERY.md)";
        if self.silent.is_empty() {
            cause.to_owned()
        } else {
            format!("{cause}; online, but not voting: {}", self.silent)
        }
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
        let mut text = format!("{} % of the voting weight is heard from", self.heard.percent());
        if self.heard.is_quorum() {
            return Check::new("quorum", true, text);
        }
        text.push_str(&format!(
            ", more than two thirds are needed: no payment becomes final until then; not heard: validators {}; if other \
             nodes hear them, check this node's connection, else ask their operators",
            names(&[], &self.heard.missing)
        ));
        Check::new("quorum", false, text)
    }
}

#[cfg(test)]
mod tests;
