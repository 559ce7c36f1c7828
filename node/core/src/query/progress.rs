//! A payment's progress towards finality, and the causes of any delay. Shared by
//! `explaintransaction` and the payment's web page.

use super::error::{RpcError, reject_reason};
use super::reader::Reader;
use super::rejection;
use super::status::{RESTARTING_HINT, is_restarting, is_terminal, unless_stalled};
use super::text::{duration, percent};
use super::vote_fee::{Shortfall, WAITING_HINT};
use crate::clock::date;
use crate::status::liveness::Liveness;
use crate::status::quorum::Heard;
use crate::view::{Outcome, real_total, real_weight};
use std::sync::Arc;
use timecoin_api::{Cause, Step};
use timecoin_protocol::engine::{RejectReason, Status, Support, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::ValidatorSet;

/// Time after which a payment counts as late, in microseconds. Voting takes milliseconds locally,
/// and a second across the world.
const LATE_MICROS: u64 = 2_000_000;

/// The progress of a payment.
#[derive(Clone, Debug)]
pub struct Progress {
    /// Its status and timestamps.
    pub outcome: Outcome,
    /// All stages in order, including those not yet reached.
    pub steps: [Step; 5],
    /// Reasons the payment is not final. Empty if it is.
    pub causes: Vec<Cause>,
    /// Whether it or an ancestor conflicts with a final payment.
    pub is_never_final: bool,
}

fn cause(reason: &str, text: impl Into<String>, hint: &str) -> Cause {
    let text = text.into();
    let hint = hint.to_owned();
    Cause { reason: reason.to_owned(), text, hint, txid: None, validators: Vec::new() }
}

fn rejection_cause(reason: &RejectReason, is_never_final: bool) -> Cause {
    let other = match reason {
        RejectReason::Conflict(other) | RejectReason::Ancestor(other) => Some(*other),
        RejectReason::Evicted | RejectReason::Expired | RejectReason::Invalid(_) => None,
    };
    let text = match reason {
        RejectReason::Conflict(_) => "another payment spent the same money".to_owned(),
        RejectReason::Ancestor(_) if is_never_final => "a payment whose money it spends was rejected".to_owned(),
        RejectReason::Ancestor(_) => "this node dropped a payment whose money it spends".to_owned(),
        _ => rejection::text(reason),
    };
    Cause { txid: other, ..cause(&reject_reason(reason), text, rejection::hint(reason, is_never_final)) }
}

/// Facts that decide what a payment waits for.
#[derive(Debug)]
struct Facts<'a> {
    status: &'a Status,
    support: Option<&'a Support>,
    /// Parents that are not final.
    parents: Vec<Txid>,
    heard: Heard,
    validators: &'a ValidatorSet,
    is_synced: bool,
    is_sealing: bool,
    is_restarting: bool,
    is_late: bool,
    /// Whether a block is overdue.
    is_stalled: bool,
    shortfall: Option<Shortfall>,
}

impl Facts<'_> {
    fn causes(&self) -> Vec<Cause> {
        let mut causes = Vec::new();
        if self.is_restarting {
            let text = "this node is restarting and collects the votes again";
            causes.push(cause("restarting", text, RESTARTING_HINT));
        }
        if !self.heard.is_quorum() {
            let text = format!(
                "validators with only {} of the voting weight are reachable, but more than two \
                 thirds are required",
                percent(self.heard.weight.0, self.heard.total.0)
            );
            let hint = "their operators have to start them again; if other nodes reach them, check this \
                 node's connection";
            causes.push(Cause { validators: self.heard.missing.clone(), ..cause("validators", text, hint) });
        } else if !self.is_synced {
            let hint = "wait until it has caught up; other nodes know more";
            causes.push(cause("syncing", "this node is behind the network", unless_stalled(self.is_stalled, hint)));
        }
        if let Status::Contested(other) = self.status {
            let hint =
                "nothing needs to be done: validators agree on one of the two, with the next blocks at the latest";
            let hint = unless_stalled(self.is_stalled, hint);
            causes
                .push(Cause { txid: Some(*other), ..cause("conflict", "another payment spends the same money", hint) });
        }
        if let Some(parent) = self.support.and_then(|support| support.missing_parent) {
            let text = "it spends money of a payment that this node does not know";
            let hint = "send that payment, too; if it does not come within 30 seconds, this one \
                        expires";
            causes.push(Cause { txid: Some(parent), ..cause("unknown-parent", text, hint) });
        }
        for parent in &self.parents {
            let text = "it spends money of a payment that is not final yet";
            let hint = "validators vote as soon as that one is final";
            causes.push(Cause { txid: Some(*parent), ..cause("parent", text, hint) });
        }
        // Some validators may have voted before their room became short.
        if *self.status != Status::Prepared
            && let Some(shortfall) = self.shortfall
        {
            causes.push(cause("fee", shortfall.to_string(), unless_stalled(self.is_stalled, WAITING_HINT)));
        }
        if self.is_sealing {
            let hint = unless_stalled(self.is_stalled, "nothing needs to be done: it is voted on in a few seconds");
            causes.push(cause("epoch", "the epoch ends, and payments wait for the next one", hint));
        }
        if causes.is_empty() {
            causes.push(self.votes());
        }
        causes
    }

    /// Returns the default cause: the votes are still arriving.
    fn votes(&self) -> Cause {
        let (text, hint) = if self.is_late {
            let hint = "the missing validators may be busy with payments that pay higher fees, or \
                        may not be signing (see `masternodestatus` on their nodes); a later block \
                        settles it";
            ("too few validators have voted for it so far", unless_stalled(self.is_stalled, hint))
        } else {
            ("validators are voting on it", "this takes a few milliseconds")
        };
        let missing = self.support.map_or_else(Vec::new, |support| {
            let voted = if *self.status == Status::Prepared { &support.committed } else { &support.prepared };
            let members = self.validators.members().iter().filter(|member| !member.weight.is_seat());
            members.map(|member| member.key).filter(|key| !voted.contains(key)).collect()
        });
        Cause { validators: missing, ..cause("votes", text, hint) }
    }
}

/// Returns the stages of a payment. `prepared` is the share of the weight that voted for it, if
/// that is known.
fn steps(outcome: &Outcome, prepared: Option<String>) -> [Step; 5] {
    let stage = match &outcome.status {
        Status::Committed(_) => 5,
        Status::Final(_) => 4,
        Status::Prepared => 3,
        Status::Pending | Status::Contested(_) | Status::Rejected(_) if prepared.is_some() => 2,
        Status::Pending | Status::Contested(_) | Status::Rejected(_) => 1,
    };
    let step = |number, step: &str, at: Option<Time>, text: String| {
        let after = at.zip(outcome.admitted_at).map(|(at, received)| at.micros_since(received) / 1_000);
        let time_ms = at.map(Time::millis);
        Step { step: step.to_owned(), done: stage >= number, time_ms, after_ms: after, text }
    };
    let voted = match prepared {
        Some(share) => format!("validators with {share} of the voting weight voted for it"),
        None => "validators vote for it".to_owned(),
    };
    let committed = match &outcome.status {
        Status::Committed(height) => format!("block {height} holds it"),
        Status::Rejected(_) => "no block holds it".to_owned(),
        _ => "a block will hold it".to_owned(),
    };
    [
        step(1, "received", outcome.admitted_at, "this node received it".to_owned()),
        step(2, "voted", None, voted),
        step(3, "certified", outcome.prepared_at, "two thirds of the weight lock the money to it".to_owned()),
        step(4, "final", outcome.final_at, "it cannot be undone".to_owned()),
        step(5, "committed", None, committed),
    ]
}

impl Progress {
    /// Returns a payment's progress, or `None` if it is unknown to this node.
    ///
    /// # Errors
    /// Storage failed.
    pub async fn of(reader: &Reader, txid: Txid) -> Result<Option<Self>, RpcError> {
        let known = reader.look_up(txid).await?;
        let is_open = known.as_ref().is_none_or(|known| !is_terminal(&known.status));
        let support = if is_open { reader.driver.support(txid).await } else { None };
        let is_orphan = support.as_ref().is_some_and(|support| support.missing_parent.is_some());
        let Some(outcome) = known.or_else(|| is_orphan.then(|| Outcome::new(Status::Pending))) else { return Ok(None) };
        let state = reader.view.state.load_full();
        let is_never_final =
            matches!(&outcome.status, Status::Rejected(reason) if rejection::is_never_final(&reader.view, reason));
        let causes = match &outcome.status {
            Status::Final(_) | Status::Committed(_) => Vec::new(),
            Status::Rejected(reason) => vec![rejection_cause(reason, is_never_final)],
            status => facts(reader, &txid, status, support.as_ref(), &state).causes(),
        };
        let prepared = support.as_ref().and_then(|support| share(&support.prepared, &state.validators));
        Ok(Some(Self { steps: steps(&outcome, prepared), causes, outcome, is_never_final }))
    }

    /// Returns the time from its arrival at this node to its finality, in microseconds.
    #[must_use]
    pub(crate) fn finality_micros(&self) -> Option<u64> {
        let Outcome { admitted_at, final_at, .. } = &self.outcome;
        Some((*final_at)?.micros_since((*admitted_at)?))
    }

    /// Returns the payment's status in a few words.
    #[must_use]
    pub fn verdict(&self) -> String {
        match (&self.outcome.status, self.finality_micros()) {
            (Status::Final(_) | Status::Committed(_), Some(micros)) => format!("Final in {}", duration(micros)),
            (Status::Final(_) | Status::Committed(_), None) => "Final".to_owned(),
            (Status::Rejected(_), _) if self.is_never_final => "Rejected".to_owned(),
            (Status::Rejected(_), _) => "Dropped by this node".to_owned(),
            _ => "Not final yet".to_owned(),
        }
    }

    /// Returns the payment's status and its reason in one sentence.
    #[must_use]
    pub fn summary(&self) -> String {
        let why = self.causes.first().map_or("it cannot be undone", |cause| cause.text.as_str());
        format!("{}: {why}.", self.verdict())
    }
}

/// Returns these validators' share of the voting weight, or `None` if there are none.
fn share(keys: &[PublicKey], validators: &ValidatorSet) -> Option<String> {
    let weight = keys.iter().map(|key| real_weight(validators, key).0).sum();
    (weight > 0).then(|| percent(weight, real_total(validators).0))
}

fn facts<'a>(
    reader: &Reader,
    txid: &Txid,
    status: &'a Status,
    support: Option<&'a Support>,
    state: &'a ChainState,
) -> Facts<'a> {
    let pool = &reader.pinned().pool;
    let (spent, admitted_at) = pool.get(txid).map(|entry| (Arc::clone(&entry.transaction), entry.admitted_at)).unzip();
    let mut parents: Vec<Txid> = spent.iter().flat_map(|transaction| transaction.body.parents()).collect();
    parents.sort_unstable();
    parents.dedup();
    parents.retain(|parent| pool.get(parent).is_some_and(|entry| !matches!(entry.status, Status::Final(_))));
    Facts {
        status,
        support,
        shortfall: Shortfall::in_pool(&reader.view, txid),
        is_restarting: is_restarting(reader, txid, status),
        parents,
        heard: Heard::of(&reader.view),
        validators: &state.validators,
        is_synced: reader.synced(),
        is_sealing: state.is_sealing(&reader.view.genesis.params),
        is_late: admitted_at.is_some_and(|at| date().micros_since(at) > LATE_MICROS),
        is_stalled: Liveness::of(&reader.view) == Liveness::Stalled,
    }
}

#[cfg(test)]
mod tests {
    use super::super::status::STALLED_HINT;
    use super::*;
    use timecoin_protocol::address::Owner;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::engine::Path;
    use timecoin_protocol::validator::{Height, Validator, Weight};

    const OTHER: Txid = Txid([2; 32]);

    fn key(byte: u8) -> PublicKey {
        PublicKey([byte; 32])
    }

    fn validators() -> ValidatorSet {
        let member = |byte| Validator { key: key(byte), weight: Weight(10), payout: Owner([byte; 20]) };
        let absent_seat = Validator { weight: Weight::SEAT, ..member(5) };
        ValidatorSet::new((1..=4).map(member).chain([absent_seat]).collect())
    }

    fn facts<'a>(status: &'a Status, validators: &'a ValidatorSet) -> Facts<'a> {
        let heard = Heard { weight: Weight(40), total: Weight(40), quorum: Weight(27), missing: Vec::new() };
        Facts {
            status,
            support: None,
            parents: Vec::new(),
            heard,
            validators,
            is_synced: true,
            is_sealing: false,
            is_restarting: false,
            is_late: false,
            is_stalled: false,
            shortfall: None,
        }
    }

    fn reasons(facts: &Facts<'_>) -> Vec<String> {
        facts.causes().into_iter().map(|cause| cause.reason).collect()
    }

    #[test]
    fn a_pending_payment_names_the_validators_without_a_vote() {
        let validators = validators();
        let support = Support { prepared: vec![key(1), key(2), key(3)], committed: vec![key(1)], missing_parent: None };
        for (status, missing) in [(Status::Pending, vec![key(4)]), (Status::Prepared, vec![key(2), key(3), key(4)])] {
            let causes = Facts { support: Some(&support), ..facts(&status, &validators) }.causes();
            assert_eq!((causes.len(), causes[0].reason.as_str()), (1, "votes"));
            assert_eq!(causes[0].validators, missing);
        }
    }

    #[test]
    fn missing_validators_come_first_and_do_not_hide_a_conflict() {
        let validators = validators();
        let status = Status::Contested(OTHER);
        let heard = Heard { weight: Weight(20), total: Weight(40), quorum: Weight(27), missing: vec![key(3), key(4)] };
        let causes = Facts { heard, ..facts(&status, &validators) }.causes();
        assert_eq!(causes[0].validators, [key(3), key(4)]);
        assert!(causes[0].text.contains("only 50 % of the voting weight"), "{}", causes[0].text);
        assert_eq!((causes[1].reason.as_str(), causes[1].txid), ("conflict", Some(OTHER)));
    }

    #[test]
    fn each_obstacle_has_a_reason_of_its_own() {
        let (validators, status) = (validators(), Status::Pending);
        let orphan = Support { missing_parent: Some(OTHER), ..Support::default() };
        let plain = || facts(&status, &validators);
        assert_eq!(reasons(&Facts { is_synced: false, ..plain() }), ["syncing"]);
        assert_eq!(reasons(&Facts { parents: vec![OTHER], ..plain() }), ["parent"]);
        assert_eq!(reasons(&Facts { support: Some(&orphan), ..plain() }), ["unknown-parent"]);
        assert_eq!(reasons(&Facts { is_sealing: true, ..plain() }), ["epoch"]);
        let cases = [
            (Status::Pending, vec![], "fee"),
            (Status::Pending, vec![key(1)], "fee"),
            (Status::Prepared, vec![key(1)], "votes"),
        ];
        for (status, prepared, reason) in cases {
            let support = Support { prepared, ..Support::default() };
            assert_eq!(
                reasons(&Facts {
                    status: &status,
                    shortfall: Some(Shortfall::Fee(Amount(2_000))),
                    support: Some(&support),
                    ..plain()
                }),
                [reason]
            );
        }
    }

    /// Regression test: a halted network said that nothing needed to be done.
    #[test]
    fn no_hint_advises_waiting_for_a_block_that_is_not_coming() {
        let (validators, status) = (validators(), Status::Contested(OTHER));
        let waiting = Facts { is_sealing: true, shortfall: Some(Shortfall::Room), ..facts(&status, &validators) };
        assert!(waiting.causes().iter().all(|cause| cause.hint.starts_with("nothing needs")));
        let hints: Vec<_> =
            Facts { is_stalled: true, ..waiting }.causes().into_iter().map(|cause| cause.hint).collect();
        assert_eq!(hints, [STALLED_HINT; 3]);
    }

    #[test]
    fn each_step_says_how_long_it_took() {
        let outcome = Outcome {
            admitted_at: Some(Time(1_000_000)),
            prepared_at: Some(Time(1_008_000)),
            final_at: Some(Time(1_014_900)),
            path: Some(Path::Votes),
            ..Outcome::new(Status::Committed(Height(9)))
        };
        let steps = steps(&outcome, None);
        assert!(steps.iter().all(|step| step.done));
        assert_eq!(steps.each_ref().map(|step| step.after_ms), [Some(0), None, Some(8), Some(14), None]);
        let progress = Progress { outcome, steps, causes: Vec::new(), is_never_final: false };
        assert_eq!(progress.summary(), "Final in 14 ms: it cannot be undone.");
    }
}
