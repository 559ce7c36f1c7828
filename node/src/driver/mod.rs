//! The driver: the thread that owns the engine, with its input and output stages.
//!
//! ```text
//! swarm ─► intake ─► verifiers ─► Lanes<Checked> ─► driver thread ─┬► swarm (effects.rs)
//!            │                      ▲               (consensus.rs) └► view (readers.rs)
//!            ├── queries, status requests, small messages
//!            ├─► block server (storage only)
//!            ├─► snapshots (a node that is far behind)
//!            └─► validator discovery (masternodes)
//! ```
//!
//! A turn steps through a bounded number of queued inputs, finishes, and persists their changes in
//! one commit. Only then are its effects released (`SPEC.md` D-1). The thread blocks only on inputs
//! and on the disk, and pauses briefly between turns under load (`pace`).

pub mod consensus;
pub mod effects;
pub mod intake;
pub mod tags;

pub mod blocks;
mod body_requests;
mod idle;
mod local_payments;
mod outbox;
mod pace;
mod readers;
mod rebroadcast;
mod recovery_quota;
mod settled;
mod surplus;

#[doc(hidden)]
pub use crate::compat::driver::{Level, Listeners, snapshots};
pub use outbox::Outbox;
pub use readers::Readers;
pub use rebroadcast::Rebroadcast;
pub use recovery_quota::RecoveryQuota;

use crate::bounds::{
    DRIVER_BULK_BYTES_MAX, DRIVER_INPUTS_MAX, DRIVER_URGENT_BYTES_MAX, TURN_BULK_BYTES_MAX, TURN_INPUTS_MAX,
    TURN_URGENT_BYTES_MAX,
};
use crate::clock::{Clock, date};
use crate::exit::Exit;
use crate::network::GossipId;
use crate::platform::thread_cpu_time;
use crate::store::StoreFile;
use crate::sync::hold;
use crate::verify::lanes::{Lane, Lanes, Limits, Portion, Taken};
use crate::verify::{DriverInput, Job, VerifierOutputs};
use crate::view::Question;
use body_requests::BodyRequests;
use consensus::{Consensus, TurnError};
use effects::EffectHandler;
use idle::{Activity, periodic_request};
use pace::Pace;
use std::cell::RefCell;
use std::sync::Arc;
use std::time::Instant;
use surplus::{Surplus, is_surplus};
use timecoin_protocol::block::BlockVote;
use timecoin_protocol::engine::{Effect, Event, Fork, Input, RequestId, Source, Time};
use timecoin_protocol::wire::{RequestKind, Response, Vote};

/// Creates the driver's bounded queue.
#[must_use]
pub fn queue() -> Arc<Lanes<DriverInput>> {
    Arc::new(Lanes::new(
        Limits { items: DRIVER_INPUTS_MAX, bytes: DRIVER_URGENT_BYTES_MAX },
        Limits { items: DRIVER_INPUTS_MAX, bytes: DRIVER_BULK_BYTES_MAX },
    ))
}

/// The reason the driver stopped.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    /// A fatal consensus error.
    #[error(transparent)]
    Turn(#[from] TurnError),
    /// A fork was detected (T-4).
    #[error(
        "there are two histories: block {} is {} here, and validators with more than two thirds of the voting weight signed \
         {}. A third of the weight signed both, or old keys forged one of them, so payments that are final here may not be \
         final for others. Ask the other operators which block is right, and add it to network.checkpoints \
         (HEIGHT:HASH:TIME_MS) before you start this node again; if it is the other one, delete the data directory first \
         (never the vote history)",
        .0.height, .0.own, .0.other
    )]
    Fork(Fork),
}

impl DriverError {
    /// Returns the process exit code. After a fork, restarting does not help.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Turn(TurnError::Store(error)) => error.exit(),
            Self::Turn(TurnError::Ledger(_)) => Exit::Database,
            Self::Fork(_) => Exit::Usage,
        }
    }

    /// Returns whether the driver met a damaged ledger (D-11).
    pub(crate) fn is_ledger_damage(&self) -> bool {
        match self {
            Self::Turn(TurnError::Store(error)) => error.damaged() == Some(StoreFile::Ledger),
            Self::Turn(TurnError::Ledger(_)) => true,
            Self::Fork(_) => false,
        }
    }
}

/// The sole owner of the consensus state. Runs on its own thread.
#[derive(Debug)]
pub struct Driver {
    consensus: Consensus,
    queue: Arc<Lanes<DriverInput>>,
    /// Checks small messages.
    verifier: Arc<VerifierOutputs>,
    handler: EffectHandler,
    clock: Clock,
    level: Level,
    pace: Pace,
    surplus: Surplus<Job>,
    body_requests: BodyRequests,
    /// Whether the hold of the engine has been reported.
    is_holding: bool,
    /// Requests that could not be sent; the next turn tells the engine.
    failed: Vec<RequestId>,
}

impl Driver {
    /// Creates a driver for restored consensus state.
    #[must_use]
    pub fn new(
        consensus: Consensus,
        queue: Arc<Lanes<DriverInput>>,
        verifier: Arc<VerifierOutputs>,
        handler: EffectHandler,
        clock: Clock,
    ) -> Self {
        Self {
            consensus,
            queue,
            verifier,
            handler,
            clock,
            level: Level::default(),
            pace: Pace::default(),
            surplus: Surplus::new(),
            body_requests: BodyRequests::default(),
            is_holding: false,
            failed: Vec::new(),
        }
    }

    /// Runs turns until the queue closes, then closes the storage.
    ///
    /// # Errors
    /// Storage failed or a fork was detected. No effect of the current turn was released.
    pub fn run(mut self) -> Result<(), DriverError> {
        let now = self.clock.now();
        self.follow_date(now);
        if let Some(block) = hold::saved(&self.handler.view) {
            self.consensus.restore_hold(block)?;
        }
        if self.consensus.engine().hold().is_none() {
            hold::forget(&self.handler.view);
        }
        local_payments::restore(&self.handler.view, &mut self.consensus)?;
        let effects = self.consensus.start(now)?;
        for effect in &effects {
            if let Effect::Event(Event::Admitted { admitted, .. }) = effect {
                self.handler.view.restored.insert(admitted.txid);
            }
        }
        self.handle(now, effects)?;
        while let Some(items) = self.wait() {
            let has_backlog = items.len() >= TURN_INPUTS_MAX || self.queue.bytes(Lane::Bulk) > TURN_BULK_BYTES_MAX / 2;
            self.measured_turn(items)?;
            if !has_backlog {
                std::thread::sleep(self.clock.instant(self.pace.next_turn()).saturating_duration_since(Instant::now()));
            }
        }
        local_payments::save(&self.handler.view, &self.consensus);
        Ok(self.consensus.close().map_err(TurnError::from)?)
    }

    /// Waits for inputs or a deadline. Returns `None` once the queue is closed.
    fn wait(&self) -> Option<Vec<DriverInput>> {
        let all = Portion {
            urgent: TURN_INPUTS_MAX,
            urgent_bytes: TURN_URGENT_BYTES_MAX,
            bulk_bytes: TURN_BULK_BYTES_MAX,
            takers: 1,
        };
        let until = match self.deadline() {
            _ if !self.failed.is_empty() => Some(self.clock.instant(Time(0))),
            deadline => deadline.map(|time| self.clock.instant(time)),
        };
        match self.queue.take(&[all], until) {
            Taken::Items(items) => Some(items),
            Taken::Nothing => Some(Vec::new()),
            Taken::Closed => None,
        }
    }

    fn deadline(&self) -> Option<Time> {
        [
            self.consensus.engine().deadline(),
            self.handler.deadline(),
            self.surplus.deadline(),
            self.body_requests.deadline(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    fn measured_turn(&mut self, items: Vec<DriverInput>) -> Result<(), DriverError> {
        let (begin, cpu_before) = (Instant::now(), thread_cpu_time());
        self.turn(items)?;
        let work = &self.handler.view.work;
        work.turns.observe(begin.elapsed().as_secs_f64());
        if let Some((before, after)) = cpu_before.zip(thread_cpu_time()) {
            work.turns_cpu.observe(after.saturating_sub(before).as_secs_f64());
        }
        Ok(())
    }

    fn turn(&mut self, items: Vec<DriverInput>) -> Result<(), DriverError> {
        let now = self.clock.now();
        self.follow_date(now);
        self.follow_transfers(now);
        let mut inputs: Vec<Input> = self.failed.drain(..).map(Input::Failed).collect();
        let mut questions = Vec::new();
        for item in self.checked(now, items) {
            inputs.extend(self.input(item, &mut questions));
        }
        let is_due = self.deadline().is_some_and(|at| at <= now);
        if inputs.is_empty() && questions.is_empty() && !is_due {
            return Ok(()); // a small message yielded no input
        }
        self.handler.view.work.admissions.inc_by(inputs.iter().map(payments_in).sum::<usize>() as u64);
        let effects = self.consensus.turn(now, inputs)?;
        let admitted = effects.iter().filter(|effect| matches!(effect, Effect::Event(Event::Admitted { .. })));
        self.pace.note(now, admitted.count());
        self.handle(now, effects)?;
        self.answer(questions);
        Ok(())
    }

    /// Passes a jump of the system's date on to the engine and to readers.
    fn follow_date(&mut self, now: Time) {
        if let Some(jump_ms) = self.clock.take_jump() {
            tracing::warn!(
                jump_ms,
                "the clock was set, or the machine slept; blocks follow the new date, after a minute if it is far ahead"
            );
            self.consensus.set_date_offset(now, self.clock.date_offset_ms());
            self.handler.readers.date_offset_ms = self.clock.date_offset_ms();
        }
    }

    /// Tells the engine which answers are still arriving (N-14).
    fn follow_transfers(&mut self, now: Time) {
        for (id, kind) in self.handler.view.transfers.take_advanced().into_iter().map(tags::request) {
            // Requests for snapshots have ids of their own.
            if kind != Some(RequestKind::Snapshot) {
                self.consensus.note_progress(now, id);
            }
        }
    }

    /// Verifies the small messages as one batch, and puts transactions before the votes for them.
    fn checked(&mut self, now: Time, items: Vec<DriverInput>) -> Vec<DriverInput> {
        let (mut jobs, checked) = (Vec::new(), RefCell::new(Vec::with_capacity(items.len())));
        for item in items {
            match item {
                DriverInput::Job(job) if is_surplus(&job, &self.handler.readers, &self.handler.view) => {
                    self.surplus.add(*job, now)
                }
                DriverInput::Job(job) => jobs.push(*job),
                item => checked.borrow_mut().push(item),
            }
        }
        jobs.extend(self.surplus.take_due(now));
        self.verifier.check(jobs, &|_, result, _| checked.borrow_mut().push(result));
        let mut checked = checked.into_inner();
        checked.sort_by_key(|item| {
            !matches!(item, DriverInput::Local { .. } | DriverInput::Input(Input::Transactions(..)))
        });
        checked
    }

    fn input(&mut self, item: DriverInput, questions: &mut Vec<Question>) -> Option<Input> {
        match item {
            DriverInput::Input(input) => {
                self.observe(&input);
                Some(input)
            }
            DriverInput::Local { .. } if self.is_holding => None,
            DriverInput::Local { transaction, test_only, admission } => {
                let tag = self.handler.callers.add(admission);
                Some(if test_only {
                    Input::Test(tag, transaction)
                } else {
                    Input::Transactions(Source::Local(tag), vec![transaction])
                })
            }
            DriverInput::Job(_) => None, // already verified
            DriverInput::Question(question) => {
                questions.push(question);
                None
            }
        }
    }

    /// Notes what an input shows about the queue, the heights of peers and the votes of validators.
    fn observe(&mut self, input: &Input) {
        let height = self.consensus.engine().chain_state().height;
        match input {
            Input::Transactions(Source::Gossip(_, tag), _) => self.handler.view.queued_gossip.remove(GossipId(tag.0)),
            Input::Votes(_, votes) => votes.iter().for_each(|vote| self.note_vote(vote)),
            Input::Answered(_, peer, response) => match &**response {
                Response::Status(status) => {
                    let is_connected = |peer| self.handler.peers.peer(peer).is_some();
                    self.level.note_status(*peer, status.tip, height, Instant::now(), is_connected);
                    self.handler.readers.publish_level(&self.level, date().millis());
                    status.votes.iter().for_each(|vote| self.note_block_vote(vote));
                }
                Response::Blocks(blocks) if blocks.is_empty() => {
                    self.level.note_no_blocks(*peer, height, Instant::now());
                }
                _ => {}
            },
            _ => {}
        }
    }

    fn note_vote(&self, vote: &Vote) {
        if let Vote::Block(vote) = vote {
            self.note_block_vote(vote);
        }
    }

    fn note_block_vote(&self, vote: &BlockVote) {
        // A vote far ahead must not count for the heights in between.
        let next = self.consensus.engine().chain_state().height.next();
        self.handler.view.last_votes.note(&vote.voter, vote.height.min(next));
    }

    fn handle(&mut self, now: Time, mut effects: Vec<Effect>) -> Result<(), DriverError> {
        if let Some(fork) = effects.iter().find_map(fork_in) {
            return Err(DriverError::Fork(fork));
        }
        self.handler.readers.refresh(now, &self.consensus, &self.level);
        if effects.iter().any(|effect| matches!(effect, Effect::Event(Event::Block { .. }))) {
            let ready = crate::upgrade::ready(&self.handler.view, self.consensus.engine().chain_state());
            self.consensus.set_ready(ready);
        }
        for effect in &effects {
            if let Effect::PublishVote(vote) = effect {
                self.note_vote(vote);
            }
        }
        let is_spared = |effect: &mut Effect| periodic_request(effect).is_some() && self.activity().is_idle();
        let spared: Vec<Effect> = effects.extract_if(.., is_spared).collect();
        let EffectHandler { readers, view, .. } = &self.handler;
        let has_arrived = |txid: &_| readers.pooled(txid).is_some();
        let needless = self.body_requests.exchange(&mut effects, &view.queued_gossip, has_arrived, now);
        self.failed = self.handler.perform(now, effects);
        self.failed.extend(needless);
        self.failed.extend(spared.iter().filter_map(periodic_request));
        if let Some(held) = self.consensus.engine().hold().filter(|_| !self.is_holding) {
            self.is_holding = true;
            let rules = self.consensus.engine().chain_state().rules;
            hold::begin(&self.handler.view, held, rules).map_err(TurnError::from)?;
        }
        Ok(())
    }

    fn activity(&self) -> Activity {
        let engine = self.consensus.engine();
        let (state, params) = (engine.chain_state(), &self.handler.view.genesis.params);
        let due_ms = state.time_ms.saturating_add(params.block_interval_ms);
        Activity {
            gauges: engine.gauges(),
            is_sealing: state.is_sealing(params),
            block_delay_ms: date().millis().saturating_sub(due_ms),
            level_since: self.level.none_ahead_at().map(|at| at.elapsed()),
        }
    }

    /// Answers questions. Their callers may have given up by now.
    fn answer(&self, questions: Vec<Question>) {
        let engine = self.consensus.engine();
        for question in questions {
            match question {
                Question::Certificate(txid, reply) => drop(reply.send(engine.certificate(&txid))),
                Question::Support(txid, reply) => drop(reply.send(engine.support(&txid))),
            }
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

/// Returns the fork that an effect reports.
const fn fork_in(effect: &Effect) -> Option<Fork> {
    match effect {
        Effect::Event(Event::Fork(fork)) => Some(*fork),
        _ => None,
    }
}
