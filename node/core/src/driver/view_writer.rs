//! Updates the view's payments, standing and events, in order and only after the changes are
//! durable.

use super::consensus::Consensus;
use super::missed_blocks::MissedBlocks;
use super::settled::{Report, Settled};
use super::summary::Summary;
use crate::status::quorum::is_own_quorum;
use crate::status::signing::{Outlook, remedy};
use crate::sync::PeerHeights;
use crate::view::{Arrival, Outcome, Payments, PoolEntry, Standing, View, ViewEvent};
use hashbrown::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::bounds::tip_age_ms_max;
use timecoin_protocol::engine::{Admitted, Event, Path, RejectReason, Signing, Status, Time};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::ValidatorSet;

/// Maximum number of events that are sent to subscribers together.
const EVENT_BATCH_MAX: usize = 1_024;

/// The only writer of the view's payments, state and standing.
#[derive(Debug)]
pub struct ViewWriter {
    view: Arc<View>,
    /// The published chain state.
    state: Arc<ChainState>,
    /// Final payments that are not shown as such yet, by the parent that they wait for. All are in the pool.
    awaiting_parent: HashMap<Txid, Vec<Txid>>,
    /// The transaction finalized by the last event.
    just_final: Option<(Txid, Outcome)>,
    settled: Settled,
    /// The events that queries show, and that [`announce`](Self::announce) has yet to send.
    unsent_events: Vec<ViewEvent>,
    /// The validators that decided the last reported block.
    signers: Arc<ValidatorSet>,
    /// The date minus the time of the engine, in milliseconds.
    pub(super) date_offset_ms: i64,
    pub(super) missed_blocks: MissedBlocks,
}

impl ViewWriter {
    /// Creates the writer of `view`.
    #[must_use]
    pub fn new(view: Arc<View>) -> Self {
        let state = view.state.load_full();
        Self {
            view,
            signers: Arc::clone(&state.signers.validators),
            state,
            awaiting_parent: HashMap::new(),
            just_final: None,
            settled: Settled::default(),
            unsent_events: Vec::new(),
            date_offset_ms: 0,
            missed_blocks: MissedBlocks::default(),
        }
    }

    /// Returns a transaction of the published pool, and its status.
    pub(super) fn pooled(&self, txid: &Txid) -> Option<(Arc<Transaction>, Status)> {
        self.view.payments().pooled(txid).map(|entry| (Arc::clone(&entry.transaction), entry.status.clone()))
    }

    /// Publishes the consensus state. Called before the turn's events, so that a block is readable
    /// by the time it is announced.
    pub fn refresh(&mut self, now: Time, consensus: &Consensus, peer_heights: &PeerHeights) {
        self.show(&Summary::of(now, consensus.engine(), Arc::new(peer_heights.clone())));
    }

    /// Like [`refresh`](Self::refresh), for an engine on another thread.
    pub(super) fn show(&mut self, summary: &Summary) {
        let Summary { state, peer_heights, gauges, .. } = summary;
        let moved = self.state.hash != state.hash;
        if self.state.rules != state.rules {
            tracing::info!(rule_set = %state.rules, height = %state.height, "the network changed its rules");
        }
        let before = moved.then(|| std::mem::replace(&mut self.state, Arc::clone(state)));
        if moved {
            self.view.arrival.store(Arc::new(self.arrival(state, peer_heights)));
            self.view.last_votes.follow(state);
            self.view.state.store(Arc::clone(&self.state));
            self.view.accused.retain(|validator, _| state.is_accusable(validator));
        }
        let own = Standing {
            gauges: *gauges,
            participation: Arc::clone(&summary.participation),
            awaited_tip: summary.awaited_tip,
            ..Standing::default()
        };
        peer_heights.publish(&self.view, own, state, self.date(summary.at).millis());
        if let Some(before) = before {
            self.view.note_attendance(&before, state, self.view.is_synced(), gauges.signing);
        }
    }

    /// Returns the arrival of the last block of `state`, which has just become the tip.
    fn arrival(&self, state: &ChainState, peer_heights: &PeerHeights) -> Arrival {
        let at = Instant::now();
        let signers = &state.signers.validators;
        // Work out the earliest time at which the block can have been made. Normally that is the last time at which our
        // peers were not ahead of us. But if our validator is a quorum by itself, it may have no peers, and no block is
        // decided without it. A block that the peers lack was then made just now.
        let is_own = is_own_quorum(signers, self.view.validator) && peer_heights.height() < Some(state.height);
        Arrival { at, made_after: if is_own { Some(at) } else { peer_heights.none_ahead_at() }, is_since_start: true }
    }

    /// Notes the precommits that come with a block. `state` is the chain state after it.
    fn note_signers(&mut self, block: &CommittedBlock, state: &ChainState) {
        let parent_signers = std::mem::replace(&mut self.signers, Arc::clone(&state.signers.validators));
        if let Some(commit) = &block.block.parent_commit {
            self.view.last_votes.note_commit(commit, &parent_signers);
        }
        self.view.last_votes.note_commit(&block.commit, &self.signers);
        self.missed_blocks.note(&self.view, block, &parent_signers);
    }

    /// Converts a time of the engine to a date.
    const fn date(&self, at: Time) -> Time {
        Time(at.0.saturating_add_signed(self.date_offset_ms.saturating_mul(1_000)))
    }

    /// Returns the time at which [`catch_up`](Self::catch_up) has work.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.settled.deadline()
    }

    /// Applies the next statuses of a large block.
    pub(super) fn catch_up(&mut self, now: Time) {
        self.settled.take_due(now).into_iter().for_each(|report| self.status(report));
    }

    /// Sends the applied events to subscribers. Sent together, they wake each subscriber once, and share its
    /// writes to a socket.
    pub(super) fn announce(&mut self) {
        if !self.unsent_events.is_empty() {
            self.view.announce(&self.unsent_events.drain(..).collect());
        }
    }

    /// Queues an event that queries already show.
    fn queue(&mut self, event: ViewEvent) {
        self.unsent_events.push(event);
        // A node that catches up produces more events in one go than a subscriber's queue holds. Send them in
        // portions, so that subscribers can keep up instead of losing events.
        if self.unsent_events.len() >= EVENT_BATCH_MAX {
            self.announce();
        }
    }

    /// Applies one event of a turn. Statuses of a large block wait for [`catch_up`](Self::catch_up).
    ///
    /// A status is dated `now`, when it may be shown. The engine gives all events of a turn the time at
    /// which that turn began, which leaves out the signing and the disk sync. A sole validator admits and
    /// finalizes a payment in one turn, and would claim to need no time at all.
    pub(super) fn tell_soon(&mut self, now: Time, event: Event) {
        match event {
            Event::Status { txid, status, at } => {
                // Decide whether to apply this status at once. The statuses from a large block are normally queued and
                // applied in portions, so that they do not delay new payments. But a status must not wait if clients
                // would meanwhile see a payment that is in the ledger as undecided or as evicted (P-9).
                let is_urgent = match status {
                    Status::Final(Path::Block(_)) => self.view.payments().outcome(&txid).is_some(),
                    Status::Committed(_) => self.view.payments().left_with(&txid).is_some(),
                    // The other statuses do not come from blocks, so they never arrive in bulk.
                    _ => true,
                };
                let report = (txid, status, self.date(now.max(at)));
                let report = if is_urgent { Some(report) } else { self.settled.pass(report) };
                report.into_iter().for_each(|report| self.status(report));
            }
            event => self.event(event),
        }
    }

    /// Applies one event to the view.
    pub fn tell(&mut self, event: Event) {
        self.event(event);
        self.announce();
    }

    fn event(&mut self, event: Event) {
        match event {
            Event::Admitted { transaction, admitted, at } => self.admitted(transaction, admitted, self.date(at)),
            Event::Status { txid, status, at } => self.status((txid, status, self.date(at))),
            Event::Block { block, delta } => {
                self.note_signers(&block, &delta.state);
                self.settled.next_block(delta.txids.len()).into_iter().for_each(|report| self.status(report));
                tracing::debug!(
                    height = delta.state.height.0,
                    hash = %delta.state.hash,
                    transactions = delta.txids.len(),
                    "block committed"
                );
                self.view.show_block(&delta);
                self.queue(ViewEvent::Block(block, delta));
            }
            Event::Evidence(evidence) => {
                let validator = evidence.offender();
                let kind = evidence.kind();
                let epoch = evidence.epoch();
                tracing::warn!(%validator, %kind, %epoch, "a validator signed messages that contradict each other");
                self.view.accused.insert(validator, kind);
            }
            Event::Epoch { epoch, start } => tracing::info!(%epoch, %start, "epoch began"),
            Event::FinalityLost { txid, epoch } => {
                tracing::error!(%txid, %epoch, "a final transaction is in no block: a third of the weight is faulty");
                self.queue(ViewEvent::FinalityLost);
            }
            Event::Signing(signing) => self.signing(&signing),
            // The publisher stops the node on a fork before it passes on any event.
            Event::Fork(_) => {}
            Event::Round { height, round } => tracing::debug!(%height, %round, "round"),
        }
    }

    /// Reports a change of the signing state to the operator.
    fn signing(&self, signing: &Signing) {
        let outlook = Outlook { signing: *signing, ..Outlook::of(&self.view) };
        let genesis = &self.view.genesis;
        let is_stale = self.view.tip_age().millis() > tip_age_ms_max(genesis.params.block_interval_ms);
        match (outlook.reason(), signing) {
            // Log nothing if signing is about to begin. After a start, a validator waits until a quorum has told it
            // what it signed before (D-18). Here it has that quorum already. If its last block is old, though, it must
            // wait some seconds more (except on a devnet), which is worth logging.
            _ if outlook.needs_no_answer() && (!is_stale || genesis.network == NetworkKind::Devnet) => {}
            (Some(reason), Signing::Disabled(_)) => {
                tracing::warn!(reason, remedy = remedy(signing), "signing disabled")
            }
            (Some(reason), _) => tracing::info!(reason, "signing not enabled yet"),
            (None, _) => tracing::info!("signing enabled"),
        }
    }

    fn admitted(&mut self, transaction: Arc<Transaction>, admitted: Admitted, at: Time) {
        let status = admitted.conflict.map_or(Status::Pending, Status::Contested);
        let fee_rate =
            self.state.rules.limits().fee_rate_milli(admitted.fee, admitted.bytes, transaction.body.new_outputs());
        let ticket = self.view.backlog.admitted(fee_rate, self.view.now());
        let entry = PoolEntry {
            transaction: Arc::clone(&transaction),
            admitted: admitted.clone(),
            admitted_at: at,
            status,
            prepared_at: None,
            final_at: None,
        };
        self.view.payments().admit(entry, Some(ticket));
        self.queue(ViewEvent::Admitted(transaction, admitted));
    }

    /// Applies a status, but shows no payment as final before its parents (P-9).
    ///
    /// Validators vote for a payment only once its parents are final (F-8), but its votes may reach this
    /// node first, or overtake the parent's on their way to the disk (D-1). A sum of final money would
    /// then have both the payment's outputs and the inputs of its parent.
    fn status(&mut self, report: Report) {
        // Apply the report, and then those of any children that were waiting for this payment. Few payments have such
        // children, so the first report stays outside the `Vec`, which then rarely allocates.
        let mut first = Some(report);
        let mut due = Vec::new();
        while let Some((txid, status, at)) = first.take().or_else(|| due.pop()) {
            if status == Status::Final(Path::Votes)
                && let Some(parent) = undecided_parent(&self.view.payments(), &txid)
            {
                self.awaiting_parent.entry(parent).or_default().push(txid);
                continue;
            }
            let children = if is_undecided(&status) { None } else { self.awaiting_parent.remove(&txid) };
            self.apply((txid, status, at));
            let still_waiting = children.into_iter().flatten().filter(|child| is_open(&self.view.payments(), child));
            due.extend(still_waiting.map(|child| (child, Status::Final(Path::Votes), at)));
        }
    }

    fn apply(&mut self, (txid, status, at): Report) {
        let mut payments = self.view.payments();
        // Do not overwrite an earlier outcome with "expired". A rejected payment may arrive again, wait for an
        // unknown parent, and expire. The first outcome has the real reason for the rejection.
        if status == Status::Rejected(RejectReason::Expired) && payments.left_with(&txid).is_some() {
            return;
        }
        // Start from what we already know of the transaction, so that its time and cause of finality are kept. That is
        // normally in its pool entry. But a block can report a transaction that was never in the pool, first as final
        // and then as committed. For that case, `just_final` holds the outcome of the first report.
        let just_final = self.just_final.take_if(|(other, _)| *other == txid).map(|(_, outcome)| outcome);
        let (entry, ticket) = payments.edit(&txid).map_or((None, None), |(entry, ticket)| (Some(entry), ticket));
        let known = entry.as_ref().map(|entry| entry.outcome()).or(just_final);
        let mut outcome = known.unwrap_or_else(|| Outcome::new(status.clone()));
        outcome.status = status;
        match outcome.status {
            Status::Prepared => outcome.prepared_at = Some(at),
            Status::Final(path) => {
                outcome.final_at.get_or_insert(at);
                outcome.path.get_or_insert(path);
                self.just_final = Some((txid, outcome.clone()));
            }
            Status::Pending | Status::Contested(_) | Status::Committed(_) | Status::Rejected(_) => {}
        }
        if matches!(outcome.status, Status::Committed(_) | Status::Rejected(_)) {
            payments.finish(txid, outcome.clone());
        } else if let Some(entry) = entry {
            entry.status = outcome.status.clone();
            (entry.prepared_at, entry.final_at) = (outcome.prepared_at, outcome.final_at);
        }
        drop(payments);
        match (&outcome.status, ticket) {
            (Status::Final(_), _) => self.view.backlog.finished(ticket, self.view.now()),
            (Status::Contested(_) | Status::Rejected(_), Some(ticket)) => self.view.backlog.forget(ticket),
            _ => {}
        }
        self.queue(ViewEvent::Status { txid, outcome, text: OnceLock::new() });
    }
}

fn undecided_parent(payments: &Payments, txid: &Txid) -> Option<Txid> {
    payments.pooled(txid)?.transaction.body.parents().find(|parent| is_open(payments, parent))
}

/// Returns whether a payment is in the pool, and not shown as final.
fn is_open(payments: &Payments, txid: &Txid) -> bool {
    payments.pooled(txid).is_some_and(|entry| is_undecided(&entry.status))
}

const fn is_undecided(status: &Status) -> bool {
    matches!(status, Status::Pending | Status::Contested(_) | Status::Prepared)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::engine::Fallback;
    use timecoin_protocol::validator::Height;
    use timecoin_testkit::{bond, devnet, key};

    /// Regression test: its status said "rejected" for up to 100 ms, while balances had its money.
    #[test]
    fn an_evicted_payment_of_a_large_block_is_committed_at_once_p_9() {
        let dir = tempfile::tempdir().unwrap();
        let genesis = Arc::new(devnet("evicted", 60, [bond(key(1, 0).public(), BOND_UNITS_MIN)]));
        let opened = Store::open(dir.path(), &genesis).unwrap();
        let calls = tokio::sync::mpsc::channel(1).0;
        let view = View::new(genesis, None, libp2p::PeerId::random(), opened.state, opened.reader, Time(0), calls);
        let mut writer = ViewWriter::new(Arc::new(view));
        let [evicted, other] = [1, 2].map(|byte| Txid([byte; 32]));
        writer.tell(Event::Status { txid: evicted, status: Status::Rejected(RejectReason::Evicted), at: Time(0) });
        writer.settled.next_block(1_000);
        for txid in [other, evicted] {
            for status in [Status::Final(Path::Block(Fallback::Unseen)), Status::Committed(Height(1))] {
                writer.tell_soon(Time(0), Event::Status { txid, status, at: Time(0) });
            }
        }
        let status = |txid| writer.view.payments().outcome(&txid).map(|outcome| outcome.status);
        assert_eq!([evicted, other].map(status), [Some(Status::Committed(Height(1))), None]);
    }
}
