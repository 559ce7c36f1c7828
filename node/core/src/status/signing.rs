//! The signing state of this node's validator key in words, for logs, health checks, RPC and the
//! command line (`SPEC.md` D-15, D-18).

use super::liveness::Liveness;
use crate::clock::{date, date_text};
use crate::view::View;
use timecoin_protocol::bounds::LISTENING_MS;
use timecoin_protocol::engine::{Cause, Signing, Suspension};
use timecoin_protocol::validator::{Height, Weight};

/// Returns the name of the signing state, and the reason if signing is not enabled.
pub fn state(view: &View) -> (&'static str, Option<String>) {
    let outlook = Outlook::of(view);
    match view.catch_up.hold.load().as_deref() {
        Some(reason) if view.validator.is_some() => ("disabled", Some(reason.clone())),
        _ => (word(&outlook.signing), outlook.reason()),
    }
}

/// Returns the name of the state as RPC and metrics use it.
#[must_use]
pub const fn word(signing: &Signing) -> &'static str {
    match signing {
        Signing::NoKey => "no_key",
        Signing::Enabled => "enabled",
        Signing::Recovering { .. } => "recovering",
        Signing::Disabled(_) => "disabled",
    }
}

/// Returns why signing is not enabled and when it will be; `None` if it is, or if there is no
/// validator key.
#[must_use]
pub fn reason(signing: &Signing) -> Option<String> {
    match signing {
        Signing::NoKey | Signing::Enabled => None,
        Signing::Recovering { heard, total } if is_listening(*heard, *total) => Some(format!(
            "this node first listens for up to {} s, in case a peer has later blocks that this key has signed",
            LISTENING_MS / 1_000
        )),
        Signing::Recovering { heard, total } => Some(format!(
            "waiting for other validators to report what this key has signed: {} % of the voting weight has answered, more \
             than two thirds are needed",
            u128::from(heard.0) * 100 / u128::from(total.0.max(1))
        )),
        Signing::Disabled(suspension) => Some(format!("{}; {}", why(suspension.cause), until(suspension))),
    }
}

/// Returns whether a recovery goes on although a quorum has answered, because the validator listens (D-18).
const fn is_listening(heard: Weight, total: Weight) -> bool {
    heard.0 as u128 * 3 > total.0 as u128 * 2
}

/// Longest wait for the date of a suspension that needs no action, in milliseconds.
const WAIT_MS_MAX: u64 = 3_600_000;

/// Returns what the operator has to do while signing is not enabled, whatever the state of the
/// network.
#[must_use]
pub const fn remedy(signing: &Signing) -> &'static str {
    match signing {
        Signing::NoKey | Signing::Enabled => "Nothing needs to be done.",
        Signing::Recovering { heard, total } if is_listening(*heard, *total) => "Wait for that.",
        Signing::Recovering { .. } => {
            "This takes seconds once enough validators can be reached; if too few are connected, \
             `timed healthcheck --verbose` names the missing ones. A validator that is still fetching its own \
             blocks cannot answer; its status says why."
        }
        Signing::Disabled(Suspension { cause: Cause::OwnSignature, .. }) => {
            "Stop every other node that has this key. Waiting helps only while blocks are decided. Otherwise bring the real \
             vote history with `timed history export` and `import`, which loses nothing. If it is lost, let this node fetch \
             the last block, stop all nodes of the network, followers too, remove this vote history, and vouch with `timed \
             history create --never-signed`. That forgets final payments that are in no block, and any node that ran on can \
             get the key slashed. Or relaunch: that keeps such payments if an export or a receipt has them, but all nodes and \
             wallets must move. RECOVERY.md has the steps."
        }
        Signing::Disabled(_) => "Waiting helps only while blocks are decided; otherwise follow RECOVERY.md.",
    }
}

/// The facts that decide whether waiting brings signing back.
#[derive(Clone, Copy, Debug)]
pub struct Outlook {
    /// Whether the validator signs now.
    pub signing: Signing,
    /// The tip of a vote history that is ahead of the chain (D-16).
    pub awaited_tip: Option<Height>,
    /// The height that peers claim.
    pub peers_height: Height,
    /// Whether the network makes progress.
    pub liveness: Liveness,
    /// The date, in milliseconds since 1970 UTC.
    pub date_ms: u64,
}

impl Outlook {
    /// Reads the facts from one state of the node.
    pub fn of(view: &View) -> Self {
        let standing = view.standing.load();
        Self {
            signing: standing.gauges.signing,
            awaited_tip: standing.awaited_tip,
            peers_height: standing.peers_height,
            liveness: Liveness::of(view),
            date_ms: date().millis(),
        }
    }

    /// Returns why signing is not enabled. It says that signing resumes only if waiting is known to help.
    pub fn reason(&self) -> Option<String> {
        const BLOCKS_LOST: &str = "the data directory is empty or older than the vote history, which is intact";
        match (self.awaited_tip, self.signing) {
            (Some(tip), _) if self.is_fetching(tip) => {
                Some(format!("{BLOCKS_LOST}; signing resumes once block {tip} is fetched"))
            }
            (Some(tip), _) => Some(format!("{BLOCKS_LOST}; signing needs block {tip}")),
            (None, Signing::Disabled(suspension)) if self.liveness != Liveness::Deciding => {
                Some(format!("{}; {}, and this node sees no new blocks", why(suspension.cause), needs(&suspension)))
            }
            (None, signing) => reason(&signing),
        }
    }

    /// Returns whether only listening could prolong the recovery. Every start of a quorum by itself passes that state.
    pub(crate) fn needs_no_answer(&self) -> bool {
        let has_quorum = matches!(self.signing, Signing::Recovering { heard, total } if is_listening(heard, total));
        has_quorum && self.awaited_tip.is_none()
    }

    /// Returns whether the blocks up to `tip` are arriving.
    fn is_fetching(&self, tip: Height) -> bool {
        self.peers_height >= tip && matches!(self.liveness, Liveness::Deciding | Liveness::Fetching)
    }

    /// Returns what the operator has to do. It says "nothing" only if waiting is known to help.
    pub fn advice(&self) -> &'static str {
        match (self.awaited_tip, self.signing) {
            (Some(tip), _) if self.is_fetching(tip) => "Nothing needs to be done.",
            (Some(tip), _) if self.peers_height >= tip => {
                "Peers claim that block, but nothing is arriving. After a minute of that, `timed healthcheck` names the cause."
            }
            (Some(_), _) => {
                "If no peer has that block, waiting does not help: stop this node and put its data directory back \
                 (RECOVERY.md)."
            }
            (None, Signing::Disabled(suspension)) if suspension.after_ms > self.date_ms.saturating_add(WAIT_MS_MAX) => {
                "A wrong date has made this wait long; RECOVERY.md has shorter ways."
            }
            (None, Signing::Disabled(suspension)) if self.liveness == Liveness::Deciding => match suspension.cause {
                Cause::OwnSignature => "Stop every other node that has this key; if there is none, wait.",
                _ => "Nothing needs to be done.",
            },
            (None, signing) => remedy(&signing),
        }
    }
}

/// Returns why signing was disabled.
#[must_use]
pub const fn why(cause: Cause) -> &'static str {
    match cause {
        Cause::Missing => "there was no vote history for this key, which may have voted elsewhere",
        Cause::OlderThanBlocks => "the vote history is an old copy: the key may have voted since",
        Cause::NewerThanBlocks => "the blocks are older than the vote history and are fetched again",
        Cause::OwnSignature => {
            "a peer holds a signature of this key that is not in its vote history: the history is old, or \
             the key is in use on another node, which must be stopped"
        }
    }
}

/// Returns the epoch that signing waits for, without a promise that it will come.
pub fn needs(suspension: &Suspension) -> String {
    let epoch = suspension.after_epoch.next();
    match suspension.after_ms {
        0 => format!("signing needs epoch {epoch} to begin"),
        date_ms => format!("signing needs an epoch from {epoch} on that begins after {}", date_text(date_ms)),
    }
}

/// Returns when signing resumes, if the network decides blocks.
#[must_use]
pub fn until(suspension: &Suspension) -> String {
    let epoch = suspension.after_epoch.next();
    match suspension.after_ms {
        0 => format!("signing resumes when epoch {epoch} begins"),
        date_ms => {
            format!("signing resumes with the first epoch from {epoch} on that begins after {}", date_text(date_ms))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Liveness::{Deciding, Fetching, Stalled, Uncertain};
    use super::*;
    use timecoin_protocol::validator::Epoch;

    /// Regression test: validators of a halted network said that nothing needed to be done.
    #[test]
    fn nothing_needs_to_be_done_only_if_waiting_helps() {
        let disabled = |cause, after_ms| Signing::Disabled(Suspension { cause, after_epoch: Epoch(3), after_ms });
        let recovering = Signing::Recovering { heard: Weight(1), total: Weight(4) };
        let cases = [
            (disabled(Cause::Missing, 10_000), None, Deciding, "Nothing needs"),
            (disabled(Cause::Missing, 10_000), None, Fetching, "Waiting helps only while blocks are decided"),
            (disabled(Cause::Missing, 10_000), None, Uncertain, "Waiting helps only while blocks are decided"),
            (disabled(Cause::Missing, 2 * WAIT_MS_MAX), None, Deciding, "A wrong date"),
            (disabled(Cause::OwnSignature, 0), None, Deciding, "Stop every other node"),
            (disabled(Cause::OwnSignature, 0), None, Stalled, "Stop every other node"),
            (recovering, None, Deciding, "This takes seconds once"),
            (Signing::Recovering { heard: Weight(3), total: Weight(4) }, None, Stalled, "Wait for that"),
            (recovering, Some(Height(7)), Fetching, "Nothing needs"),
            (recovering, Some(Height(7)), Stalled, "Peers claim that block"),
            (recovering, Some(Height(8)), Fetching, "If no peer has that block"),
        ];
        for (signing, awaited_tip, liveness, expected) in cases {
            let outlook = Outlook { signing, awaited_tip, peers_height: Height(7), liveness, date_ms: 0 };
            assert!(outlook.advice().starts_with(expected), "{outlook:?}: {}", outlook.advice());
            let is_promised = outlook.reason().unwrap().contains("resumes");
            assert!(!is_promised || liveness == Deciding || expected == "Nothing needs", "{outlook:?}");
        }
    }
}
