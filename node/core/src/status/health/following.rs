//! The checks of whether a node follows the network: `sync`, `tip`, `peers`, `quorum` and `clock`.

use super::check::{Check, CheckStatus};
use super::margin;
use crate::clock;
use crate::status::liveness::Liveness;
use crate::status::quorum::{Heard, Names, is_alone, is_cut_off};
use crate::status::sync_state::{SyncState, losing_ground, trend};
use crate::view::{GapCause, TipAge, View};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::bounds::{DATE_GRACE_MS, date_patience_ms, tip_age_ms_max};

/// The inputs of the checks, separated so that they can be tested without a node.
#[derive(Clone, Debug)]
pub(super) struct Facts {
    pub(super) now_ms: u64,
    pub(super) tip_ms: u64,
    pub(super) tip_age: TipAge,
    pub(super) height: u64,
    pub(super) interval_ms: u64,
    pub(super) sync: SyncState,
    /// The reason for which a node that fetches blocks comes no closer.
    pub(super) losing: Option<String>,
    pub(super) gap: Option<GapCause>,
    pub(super) peers: usize,
    /// Unreachable bootstrap addresses, each with the reason.
    pub(super) unreachable: Vec<String>,
    pub(super) heard: Heard,
    /// Names of the validators that are not heard.
    pub(super) unheard: String,
    /// Names of the validators that are online and do not vote; empty if there are none.
    pub(super) silent: String,
    /// Whether this node is the only validator with weight, and so needs no peers.
    pub(super) alone: bool,
    pub(super) is_cut_off: bool,
    pub(super) clock_ahead_ms: i64,
}

/// Returns the reason why this node may not know the latest payments, or `None` if it is current.
///
/// RPC, pages and the public `/readyz` show it, so it names no address or path. It rests on the checks of
/// [`Report`](super::Report): a node that is ready is current.
pub fn why_not_current(view: &View) -> Option<String> {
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

/// Returns the bootstrap addresses to which the last connection failed, each with the reason.
fn unreachable(view: &View) -> Vec<String> {
    let all = view.bootstrap.load();
    all.iter().filter_map(|one| Some(format!("{}: {}", one.address, one.error.as_ref()?))).collect()
}

impl Facts {
    pub(super) fn of(view: &View) -> Self {
        let state = view.state.load();
        let heard = Heard::of(view);
        let names = Names::of(view);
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
            // Strangers can read the check `quorum`, so it lacks the operator's own names.
            unheard: Names { watched: Arc::default(), ..names.clone() }.list(&heard.missing),
            heard,
            silent: names.list(&margin::silent(view)),
            alone: is_alone(&state.validators, view.validator),
            is_cut_off: is_cut_off(view),
            clock_ahead_ms: view.clock_ahead_ms.load(Ordering::Relaxed),
        }
    }

    pub(super) fn why_not_current(&self) -> Option<String> {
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

    pub(super) fn clock(&self) -> Check {
        match clock::problem(self.clock_ahead_ms, (self.height > 0).then_some(self.tip_ms), self.now_ms) {
            Some(text) => Check::degraded(text),
            None => Check::new(true, "agrees with those of the validators"),
        }
    }

    /// Explains new blocks with dates so far back that validators wait for over a minute before they leap (B-12).
    pub(super) fn date(&self, kind: NetworkKind) -> Option<Check> {
        let lead_ms = self.now_ms.saturating_sub(self.tip_ms);
        let patience_ms = date_patience_ms(lead_ms);
        let is_new = self.tip_age.max_ms.is_some_and(|max_ms| max_ms <= tip_age_ms_max(self.interval_ms));
        (kind != NetworkKind::Devnet && is_new && self.height > 0 && patience_ms > DATE_GRACE_MS).then(|| {
            Check::degraded(format!(
                "this machine's date is {} weeks ahead of the new blocks. Validators date blocks by such a clock once \
                 they have run with it for {}, which cannot be undone. If it is wrong, correct it before; otherwise wait",
                patience_ms / DATE_GRACE_MS,
                clock::span_text(patience_ms)
            ))
        })
    }

    pub(super) fn sync(&self) -> Check {
        // During an outage, another text has the cause, and waiting may not help.
        if let Some(cause) = self.gap
            && self.outage().is_none()
        {
            return Check::new(false, format!("{cause}; it waits for the validators' votes or a new block"));
        }
        let text = match &self.sync {
            SyncState::FetchingBlocks if self.peers == 0 => "unknown without a peer".to_owned(),
            // The check `peers` fails for this.
            SyncState::Following if self.is_cut_off => "level until it lost its peers".to_owned(),
            state => self.losing.as_ref().map_or_else(|| state.to_string(), |losing| format!("{state}, but {losing}")),
        };
        Check::new(self.sync == SyncState::Following, text)
    }

    pub(super) fn tip(&self) -> Check {
        let age_ms = self.tip_age.millis();
        let most_ms = tip_age_ms_max(self.interval_ms);
        let early_ms = self.tip_ms.saturating_sub(self.now_ms.saturating_sub_signed(self.clock_ahead_ms));
        if self.height == 0 && self.tip_ms > self.now_ms {
            return Check::new(true, "no block is due yet");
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
            return Check::new(false, text);
        }
        let passed = age_ms <= most_ms;
        let mut text = format!("block {} is {} s old", self.height, age_ms / 1_000);
        if !passed {
            text.push_str(&format!(", a new one was due after {} s", self.interval_ms.div_ceil(1_000)));
            if self.heard.is_quorum() && self.sync == SyncState::Following {
                text.push_str(&format!("; {}", self.too_few_sign()));
            }
        }
        Check::new(passed, text)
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

    pub(super) fn connected(&self) -> Check {
        let passed = self.peers > 0 || self.alone;
        let text = match self.peers {
            0 if self.alone => "none, and none needed: this is the only validator".to_owned(),
            0 if self.unreachable.is_empty() => "none yet; `network.bootstrap` names peers to join through".to_owned(),
            0 => format!("none; {}", self.unreachable.join("; ")),
            peers => format!("{peers} connected"),
        };
        Check::new(passed, text)
    }

    pub(super) fn quorum(&self) -> Check {
        let mut text = format!("{} % of the voting weight is heard from", self.heard.percent());
        if self.heard.is_quorum() {
            return Check::new(true, text);
        }
        text.push_str(&format!(
            ", more than two thirds are needed: no payment becomes final until then; not heard: validators {}; if other \
             nodes hear them, check this node's connection, else ask their operators",
            self.unheard
        ));
        Check::new(false, text)
    }
}
