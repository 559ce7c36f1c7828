//! The driver's own thread: passes inputs to the engine, and the pending turns to the writer.

use super::consensus::TurnError;
use super::effects::EffectHandler;
use super::hearing::GapDetector;
use super::inbox::{Inbox, next_order};
use super::late_votes::{LateVotes, is_late};
use super::pace::Pace;
use super::publisher::Note;
use super::stages::{Decider, Execution, PendingTurns};
use super::summary::Summary;
use super::tags::{self, PeerTags};
use crate::clock::Clock;
use crate::network::GossipId;
use crate::platform::{processor_waits, thread_cpu_time};
use crate::sync::PeerHeights;
use crate::verify::{DriverInput, Job};
use crate::view::{Hearing, Question, View, ready_rules};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, SyncSender};
use std::time::{Duration, Instant};
use timecoin_protocol::block::BlockVote;
use timecoin_protocol::engine::{Executed, Input, Source, Time};
use timecoin_protocol::ledger::Unavailable;
use timecoin_protocol::wire::{RequestKind, Response, Vote};

/// The channels to the other threads. A thread that is gone has closed the queue, so a failed send
/// needs no handling.
pub(crate) struct Links {
    pub pending: SyncSender<PendingTurns<Note>>,
    /// At most one order is open.
    pub orders: Sender<Duration>,
    pub batches: Receiver<Vec<DriverInput>>,
    pub executions: SyncSender<Execution>,
    pub executed: Receiver<Result<Executed, Unavailable>>,
}

/// The engine, with the state that its turns need.
pub(crate) struct EventLoop<'a> {
    pub decider: Decider,
    pub summary: Summary,
    inbox: Inbox<'a>,
    view: &'a View,
    peers: Arc<PeerTags>,
    clock: Clock,
    peer_heights: Arc<PeerHeights>,
    gaps: GapDetector,
    /// The last word on gaps that was sent to the writer.
    hearing: Option<Hearing>,
    pace: Pace,
    late_votes: LateVotes<Box<Job>>,
    /// Number of local callers so far.
    callers: u64,
    /// The notes of the current turn.
    notes: Vec<Note>,
}

impl<'a> EventLoop<'a> {
    pub fn new(decider: Decider, inbox: Inbox<'a>, view: &'a View, handler: &EffectHandler, clock: Clock) -> Self {
        Self {
            // A turn publishes the summary if its `Arc` of the peers' heights is not the same allocation as the current
            // one. Give the summary a separate empty `Arc`, so that the first turn publishes it.
            summary: Summary::of(clock.now(), &decider.engine, Arc::default()),
            decider,
            inbox,
            view,
            peers: Arc::clone(&handler.peers),
            clock,
            peer_heights: Arc::default(),
            gaps: GapDetector::new(Arc::clone(&handler.directory), Arc::clone(&handler.peers)),
            hearing: None,
            pace: Pace::default(),
            late_votes: LateVotes::new(),
            callers: 0,
            notes: Vec::new(),
        }
    }

    /// Runs the first turn.
    pub fn start(&mut self) -> Result<PendingTurns<Note>, TurnError> {
        let now = self.clock.now();
        self.follow_date(now);
        self.notes.push(Note::Start);
        self.gaps.check(now, &mut self.decider.engine, &self.peer_heights);
        let pending = self.decider.start(now)?;
        Ok(self.annotated(now, pending))
    }

    /// Runs turns until the queue closes.
    pub fn run(&mut self, links: Links) -> Result<(), TurnError> {
        let mut has_ordered = false;
        loop {
            let until = self.deadline().map(|time| self.clock.instant(time));
            has_ordered = has_ordered || self.order_batch(&links, None);
            let items = if has_ordered { links.batches.recv().ok() } else { self.inbox.take(until) };
            let Some(items) = items else { return Ok(()) };
            // Ask the verifier's thread for the next batch before processing this one, so that the two overlap.
            let pause = self.pace.pause();
            has_ordered = self.order_batch(&links, pause);
            self.view.is_pacing.store(pause.is_some(), Ordering::Relaxed);
            let begin = Instant::now();
            let cpu_before = thread_cpu_time();
            self.turn(items, &links)?;
            self.view.work.turns.observe(begin.elapsed().as_secs_f64());
            if let Some((before, after)) = cpu_before.zip(thread_cpu_time()) {
                self.view.work.turns_cpu.observe(after.saturating_sub(before).as_secs_f64());
            }
        }
    }

    /// Lets the verifier's thread take the next inputs, if that is due. Returns whether it does.
    fn order_batch(&self, links: &Links, pause: Option<Duration>) -> bool {
        next_order(self.inbox.queue, pause).is_some_and(|pause| links.orders.send(pause).is_ok())
    }

    fn deadline(&self) -> Option<Time> {
        self.decider.engine.deadline().into_iter().chain(self.late_votes.deadline()).min()
    }

    /// Runs one turn, and hands its results to the writer and the executor.
    pub fn turn(&mut self, items: Vec<DriverInput>, links: &Links) -> Result<(), TurnError> {
        let now = self.clock.now();
        self.follow_date(now);
        self.follow_transfers(now);
        let mut inputs: Vec<Input> =
            links.executed.try_iter().map(|result| self.decider.finish(result)).collect::<Result<_, _>>()?;
        let mut questions = Vec::new();
        for item in self.inbox.verified(self.without_late_votes(now, items)) {
            inputs.extend(self.input(item, &mut questions));
        }
        if inputs.is_empty() && questions.is_empty() && self.deadline().is_none_or(|at| at > now) {
            self.pace.note(now, 0, processor_waits);
            // The engine has no work: verification dropped or deferred all messages, and no timer is due.
            return Ok(());
        }
        self.view.work.admissions.inc_by(inputs.iter().map(payments_in).sum::<usize>() as u64);
        self.gaps.check(now, &mut self.decider.engine, &self.peer_heights);
        let pending = self.decider.turn(now, inputs)?;
        self.pace.note(now, pending.admissions(), processor_waits);
        let engine = &self.decider.engine;
        // A reply may contain a vote that this node has just cast, which must not leave before it is on disk. So
        // replies go to the writer, which releases them after its sync.
        self.notes.extend(questions.into_iter().map(|question| match question {
            Question::Certificate(txid, reply) => Note::Certificate(engine.certificate(&txid), reply),
            Question::Support(txid, reply) => Note::Support(engine.support(&txid), reply),
        }));
        let pending = self.annotated(now, pending);
        if !pending.is_empty() {
            let _ = links.pending.send(pending);
        }
        if let Some(execution) = self.decider.take_execution() {
            let _ = links.executions.send(execution);
        }
        Ok(())
    }

    /// Attaches the notes of a turn, and the engine's state if that is due.
    fn annotated(&mut self, now: Time, mut pending: PendingTurns<Note>) -> PendingTurns<Note> {
        let engine = &mut self.decider.engine;
        if engine.chain_state().hash != self.summary.state.hash {
            engine.set_ready(ready_rules(self.view, engine.chain_state()));
        }
        if self.summary.update(now, engine, &self.peer_heights) {
            self.notes.push(Note::State(Box::new(self.summary.clone())));
        }
        let hearing = self.gaps.hearing(engine);
        if self.hearing.replace(hearing) != Some(hearing) {
            self.notes.push(Note::Hearing(hearing));
        }
        pending.attach(self.notes.drain(..));
        pending
    }

    /// Passes a jump of the system's date on to the engine and to readers.
    fn follow_date(&mut self, now: Time) {
        if let Some(jump_ms) = self.clock.take_jump() {
            tracing::warn!(
                jump_ms,
                "the clock was set, or the machine slept; blocks follow the new date, after a minute or more if it is far ahead"
            );
            self.decider.engine.set_date_offset(now, self.clock.date_offset_ms());
            self.notes.push(Note::DateOffset(self.clock.date_offset_ms()));
        }
    }

    /// Tells the engine which answers are still arriving (N-14).
    fn follow_transfers(&mut self, now: Time) {
        for (id, kind) in self.view.swarm.transfers.take_advanced().into_iter().map(tags::request) {
            // Skip snapshot requests. They come from the snapshot download, so the engine does not know their ids.
            if kind != Some(RequestKind::Snapshot) {
                self.decider.engine.note_progress(now, id);
            }
        }
    }

    /// Sets late votes aside, and adds those that have waited long enough.
    fn without_late_votes(&mut self, now: Time, items: Vec<DriverInput>) -> Vec<DriverInput> {
        let mut due = Vec::with_capacity(items.len());
        for item in items {
            match item {
                DriverInput::Job(job) if is_late(&job, &self.decider.engine, self.view) => {
                    self.late_votes.add(job, now)
                }
                item => due.push(item),
            }
        }
        due.extend(self.late_votes.take_due(now).into_iter().map(DriverInput::Job));
        due
    }

    fn input(&mut self, item: DriverInput, questions: &mut Vec<Question>) -> Option<Input> {
        match item {
            DriverInput::Input(input) => {
                self.observe(&input);
                Some(input)
            }
            DriverInput::Local { .. } if self.summary.hold.is_some() => None,
            DriverInput::Local { transaction, test_only, admission } => {
                self.callers += 1;
                let tag = tags::Waiting::Local(self.callers).tag();
                self.notes.push(Note::Caller(self.callers, admission));
                Some(if test_only {
                    Input::Test(tag, transaction)
                } else {
                    Input::Transactions(Source::Local(tag), vec![transaction])
                })
            }
            // `Inbox::verified` has already replaced every job by its result.
            DriverInput::Job(_) => None,
            DriverInput::Question(question) => {
                questions.push(question);
                None
            }
        }
    }

    /// Notes what an input shows about the queue, the heights of peers and the votes of validators.
    fn observe(&mut self, input: &Input) {
        let height = self.decider.engine.chain_state().height;
        // Record the height of each validator's latest vote, which shows whether the validator is active. Cap it at our
        // next height. Otherwise one vote for a far future height would make the validator look active until then.
        let note_vote = |vote: &BlockVote| self.view.last_votes.note(&vote.voter, vote.height.min(height.next()));
        match input {
            Input::Transactions(Source::Gossip(_, tag), _) => self.notes.push(Note::Processed(GossipId(tag.0))),
            Input::Votes(_, votes) => {
                for vote in votes {
                    if let Vote::Block(vote) = &**vote {
                        note_vote(vote);
                    }
                }
            }
            Input::Answered(_, peer, response) => match &**response {
                Response::Status(status) => {
                    let is_connected = |peer| self.peers.peer(peer).is_some();
                    let peer_heights = Arc::make_mut(&mut self.peer_heights);
                    peer_heights.note_status(*peer, status.tip, height, Instant::now(), is_connected);
                    peer_heights.publish_trend(self.view, height, Instant::now());
                    self.gaps.note_status(status.tip, height, self.clock.now());
                    status.votes.iter().for_each(note_vote);
                }
                Response::Blocks(blocks) if blocks.is_empty() => {
                    Arc::make_mut(&mut self.peer_heights).note_no_blocks(*peer, height, Instant::now());
                }
                _ => {}
            },
            _ => {}
        }
    }
}

/// Returns the number of payments that an input offers to the pool.
fn payments_in(input: &Input) -> usize {
    match input {
        Input::Transactions(_, payments) => payments.len(),
        Input::Answered(_, _, response) => match &**response {
            Response::Transactions(payments) => payments.len(),
            _ => 0,
        },
        _ => 0,
    }
}
