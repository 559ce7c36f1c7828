//! The writer's thread: makes pending turns durable, then shows them to peers and readers
//! (`SPEC.md` D-1). The turns that arrive during one sync share the next.

use super::DriverError;
use super::body_requests::BodyRequests;
use super::consensus::TurnError;
use super::effects::EffectHandler;
use super::idle::{Activity, periodic_request};
use super::stages::{PendingTurns, Writer};
use super::summary::Summary;
use crate::clock::{Clock, date};
use crate::network::GossipId;
use crate::store::WatchedFiles;
use crate::sync::hold;
use crate::verify::lanes::{Lane, Lanes};
use crate::verify::{Admission, DriverInput};
use crate::view::Hearing;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use timecoin_protocol::engine::{Effect, Event, Input, Support};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::wire::Vote;
use tokio::sync::oneshot;

/// Interval between looks for the node's files while it writes no block (D-32).
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A result of the driver that must wait for its turn's records, like an effect.
#[derive(Debug)]
pub(crate) enum Note {
    /// The turn is the first, which reports the restored pool.
    Start,
    State(Box<Summary>),
    Hearing(Hearing),
    /// The date minus the time of the engine, in milliseconds.
    DateOffset(i64),
    /// The engine has processed a gossiped message.
    Processed(GossipId),
    /// A caller that an effect of the turn answers, with its number.
    Caller(u64, Admission),
    Certificate(Option<Certificate>, oneshot::Sender<Option<Certificate>>),
    Support(Support, oneshot::Sender<Support>),
}

/// The stage behind the writer.
pub(crate) struct Publisher {
    handler: EffectHandler,
    /// The driver's queue, for requests that could not be sent.
    queue: Arc<Lanes<DriverInput>>,
    clock: Clock,
    summary: Summary,
    body_requests: BodyRequests,
    /// Whether the hold of the engine has been reported.
    is_holding: bool,
    files_due: Instant,
}

impl Publisher {
    pub fn new(handler: EffectHandler, queue: Arc<Lanes<DriverInput>>, clock: Clock, summary: Summary) -> Self {
        Self {
            handler,
            queue,
            clock,
            summary,
            body_requests: BodyRequests::default(),
            is_holding: false,
            files_due: Instant::now(),
        }
    }

    /// Writes and releases all turns, until their sender is gone.
    pub fn run(mut self, writer: &mut Writer, turns: Receiver<PendingTurns<Note>>) -> Result<(), DriverError> {
        loop {
            if self.files_due <= Instant::now() {
                self.check_files(writer)?;
            }
            match turns.recv_timeout(self.time_until_due()) {
                Ok(first) => self.write(writer, first.grouped(turns.try_iter()))?,
                Err(RecvTimeoutError::Timeout) => self.perform(Vec::new()),
                Err(RecvTimeoutError::Disconnected) => return Ok(()),
            }
        }
    }

    /// Returns the time until gossip, statuses, requests or a look for the files are due.
    fn time_until_due(&self) -> Duration {
        let deadline = self.handler.deadline().into_iter().chain(self.body_requests.deadline()).min();
        let due = deadline.map_or(self.files_due, |at| self.clock.instant(at).min(self.files_due));
        due.saturating_duration_since(Instant::now())
    }

    pub fn write(&mut self, writer: &mut Writer, pending: PendingTurns<Note>) -> Result<(), DriverError> {
        if pending.has_blocks() {
            // Check the database files before writing blocks, and again right after, to record their new state. The
            // check detects a backup that was copied over a live file, because the file's last commit or block is older
            // than at the previous check. Writing new blocks first would hide that.
            self.check_files(writer)?;
            self.files_due = Instant::now();
        }
        // If the write fails because a file was deleted or replaced, report that cause instead of the write's error.
        let (effects, notes) =
            self.persist(writer, pending).or_else(|error| self.check_files(writer).and(Err(error)))?;
        self.release(effects, notes)
    }

    fn check_files(&mut self, writer: &mut Writer) -> Result<(), TurnError> {
        self.files_due = Instant::now() + FILE_CHECK_INTERVAL;
        Ok(WatchedFiles::check(&self.handler.view.chain, &mut writer.journal, || self.queue.is_closed())?)
    }

    /// Makes turns durable, and returns what had to wait for that.
    pub(crate) fn persist(
        &mut self,
        writer: &mut Writer,
        pending: PendingTurns<Note>,
    ) -> Result<(Vec<Effect>, Vec<Note>), TurnError> {
        let view = Arc::clone(&self.handler.view);
        let early = |effects| {
            let _change = view.begin_change();
            self.handler.perform_early(self.clock.now(), effects);
        };
        Ok(writer.write(pending, early)?)
    }

    /// Shows the results of durable turns to peers and readers.
    pub fn release(&mut self, effects: Vec<Effect>, notes: Vec<Note>) -> Result<(), DriverError> {
        let view = Arc::clone(&self.handler.view);
        for effect in &effects {
            // A fork means that a quorum has signed a chain that conflicts with ours. Anything that these turns call
            // final may then be wrong, so stop before any effect is performed.
            if let Effect::Event(Event::Fork(fork)) = effect {
                return Err(DriverError::Fork(*fork));
            }
        }
        // If the node has begun to miss votes (a gap), tell clients so before any other change. If a gap has ended,
        // tell them last, once the missed payments are visible. In any other order, a client could get an incomplete
        // answer that is marked as current (P-10).
        let (gap, last_hearing) = hearings(&notes);
        gap.into_iter().for_each(|gap| view.show_hearing(gap));
        let is_answer = |note: &Note| matches!(note, Note::Certificate(..) | Note::Support(..));
        let (answers, changes): (Vec<_>, Vec<_>) = notes.into_iter().partition(is_answer);
        // Apply the new chain state and the pool's changes as one atomic change. Otherwise a reader could combine the
        // new ledger with the old pool, and count a payment twice or not at all (P-9).
        let change = view.begin_change();
        changes.into_iter().for_each(|note| self.apply(note, &effects));
        self.perform(effects);
        drop(change);
        last_hearing.into_iter().for_each(|hearing| view.show_hearing(hearing));
        answers.into_iter().for_each(|note| self.apply(note, &[]));
        if !self.is_holding
            && let Some(held) = &self.summary.hold
        {
            self.is_holding = true;
            hold::begin(&view, held, self.summary.state.rules).map_err(TurnError::from)?;
        }
        Ok(())
    }

    fn apply(&mut self, note: Note, effects: &[Effect]) {
        match note {
            Note::Start => {
                for effect in effects {
                    if let Effect::Event(Event::Admitted { admitted, .. }) = effect {
                        self.handler.view.restored.insert(admitted.txid);
                    }
                }
            }
            Note::State(summary) => {
                self.handler.readers.show(&summary);
                self.summary = *summary;
            }
            // Nothing to do: `release` publishes these notes itself, before and after it applies the others.
            Note::Hearing(_) => {}
            Note::DateOffset(offset_ms) => self.handler.readers.date_offset_ms = offset_ms,
            Note::Processed(id) => self.handler.view.queued_gossip.remove(id),
            Note::Caller(number, admission) => self.handler.callers.insert(number, admission),
            // A failed send only means that the caller has stopped waiting.
            Note::Certificate(certificate, reply) => drop(reply.send(certificate)),
            Note::Support(support, reply) => drop(reply.send(support)),
        }
    }

    /// Performs effects, and sends the gossip, statuses and requests that are due.
    pub fn perform(&mut self, mut effects: Vec<Effect>) {
        let now = self.clock.now();
        let EffectHandler { readers, view, .. } = &self.handler;
        for effect in &effects {
            if let Effect::PublishVote(Vote::Block(vote)) = effect {
                view.last_votes.note(&vote.voter, vote.height);
            }
        }
        let is_spared = |effect: &mut Effect| periodic_request(effect).is_some() && self.activity().is_idle();
        let mut failed: Vec<_> = effects.extract_if(.., is_spared).filter_map(|it| periodic_request(&it)).collect();
        let has_arrived = |txid: &_| readers.pooled(txid).is_some();
        failed.extend(self.body_requests.exchange(&mut effects, &view.queued_gossip, has_arrived, now));
        failed.extend(self.handler.perform(now, effects));
        for id in failed {
            // Tell the engine that the request was not sent. If the queue is full, the request times out instead.
            let _ = self.queue.try_push(Lane::Urgent, DriverInput::Input(Input::Failed(id)), 0);
        }
    }

    fn activity(&self) -> Activity {
        let Summary { state, gauges, peer_heights, .. } = &self.summary;
        let params = &self.handler.view.genesis.params;
        Activity {
            gauges: *gauges,
            is_sealing: state.is_sealing(params),
            block_delay_ms: date().millis().saturating_sub(state.time_ms.saturating_add(params.block_interval_ms)),
            caught_up_since: peer_heights.none_ahead_at().map(|at| at.elapsed()),
        }
    }
}

/// Returns the first gap in a group of turns, and its last word. An earlier word could hide a later gap.
fn hearings(notes: &[Note]) -> (Option<Hearing>, Option<Hearing>) {
    let mut all = notes.iter().filter_map(|note| if let Note::Hearing(hearing) = note { Some(*hearing) } else { None });
    (all.clone().find(|hearing| matches!(hearing, Hearing::Gap(_))), all.next_back())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::GapCause;

    /// Regression test: the word of an earlier turn in the same group was shown after the gap.
    #[test]
    fn a_gap_in_a_group_of_turns_ends_only_with_a_later_word_p_10() {
        let (gap, complete) = (Hearing::Gap(GapCause::Pause), Hearing::Complete);
        assert_eq!(hearings(&[complete, gap].map(Note::Hearing)), (Some(gap), Some(gap)));
        assert_eq!(hearings(&[gap, complete].map(Note::Hearing)), (Some(gap), Some(complete)));
    }
}
