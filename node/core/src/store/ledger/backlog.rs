//! Writes checkpoints in the background, and pushes back when they fall behind (`FORMATS.md` D-10).
//!
//! The layers in memory are the backlog. As with the write stalls of an LSM tree, the answer has stages:
//!
//! ```text
//! rows:  0 ──── 125,000 ──────────── 375,000 ───────────── 500,000
//!               checkpoints run      callers get `busy`    the writer waits, and with it all votes
//! ```
//!
//! A node's own callers therefore cannot bring it to the last stage, but payments through other nodes can. A checkpoint
//! takes only the oldest layers. If it took all, each long one would make the next longer, and the writer's wait too.
//!
//! The blocks are durable before their layers exist, so a stop can leave the backlog to the next start.

use super::published::Published;
use crate::bounds::CHECKPOINT_ROWS;
use crate::mutex::lock;
use crate::platform::{BEHIND_CONSENSUS, lower_priority};
use crate::store::{StoreError, StoreFile};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Share of the limits from which callers are refused. The rest is for payments that are accepted already.
const BEHIND_FILL: f64 = 0.75;
/// Time for which the backlog must stay that high, so that one large block refuses nobody.
const BEHIND_TIME: Duration = Duration::from_secs(1);
/// Wait of the writer from which the node counts as stalled.
const STALLED_TIME: Duration = Duration::from_secs(2);
/// Time that a stop gives to checkpoints. A plain `docker stop` kills after 10 s.
const FINISH_TIME: Duration = Duration::from_secs(8);

/// The stage of the backlog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pressure {
    Low,
    /// Callers are refused.
    Behind,
    /// The writer waits, so nothing leaves the node, and readers see an old state.
    Stalled,
}

/// The state that the writer, the checkpoint thread and readers share.
#[derive(Debug, Default)]
pub struct Backlog {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    behind_since: Option<Instant>,
    waiting_since: Option<Instant>,
}

/// The steps of a stop, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    #[default]
    Running,
    /// The writer has only its last turns left, and does not wait.
    Draining,
    /// All layers are to be written.
    Finishing,
    Ended,
}

impl State {
    fn note_fill(&mut self, fill: f64) {
        self.behind_since = (fill >= BEHIND_FILL).then(|| self.behind_since.unwrap_or_else(Instant::now));
    }

    fn pressure(&self) -> Pressure {
        if self.waiting_since.is_some_and(|since| since.elapsed() >= STALLED_TIME) {
            Pressure::Stalled
        } else if self.behind_since.is_some_and(|since| since.elapsed() >= BEHIND_TIME) {
            Pressure::Behind
        } else {
            Pressure::Low
        }
    }
}

impl Backlog {
    pub(crate) fn pressure(&self) -> Pressure {
        lock(&self.state).pressure()
    }

    /// Lets the writer go on, because the node stops.
    pub(crate) fn release_writer(&self) {
        self.enter(Phase::Draining);
    }

    fn enter(&self, phase: Phase) {
        let mut state = lock(&self.state);
        state.phase = state.phase.max(phase);
        self.changed.notify_all();
    }
}

/// The thread on which checkpoints run.
#[derive(Debug)]
pub enum Checkpoints {
    /// A background thread.
    Background(CheckpointThread),
    /// The driver's thread, which keeps simulations deterministic.
    Inline,
}

impl Checkpoints {
    /// Runs or requests a checkpoint if one is due.
    pub fn run(&self, published: &Published) -> Result<(), StoreError> {
        match self {
            _ if published.failure().is_some() || !published.is_due() => {}
            Self::Background(thread) => thread.request(),
            Self::Inline => published.checkpoint()?,
        }
        published.failure().map_or(Ok(()), Err)
    }

    /// Writes all layers, if the time of a stop allows it. Returns whether it has.
    pub fn finish(&self, published: &Published) -> Result<bool, StoreError> {
        match self {
            Self::Background(thread) => thread.finish(),
            Self::Inline => published.checkpoint().map(|()| true),
        }
    }
}

/// The checkpoint thread. Dropping this stops it after the current checkpoint.
#[derive(Debug)]
pub struct CheckpointThread {
    published: Arc<Published>,
    thread: Option<JoinHandle<()>>,
}

impl CheckpointThread {
    pub fn start(published: &Arc<Published>) -> std::io::Result<Self> {
        let shared = Arc::clone(published);
        let thread = std::thread::Builder::new().name("checkpoint".to_owned()).spawn(move || serve(&shared))?;
        Ok(Self { published: Arc::clone(published), thread: Some(thread) })
    }

    /// Wakes the thread, and blocks while the backlog is at its limit.
    fn request(&self) {
        let Backlog { state, changed } = &self.published.backlog;
        let fill = || self.published.overlay().fill();
        let mut state = lock(state);
        state.note_fill(fill());
        state.waiting_since = Some(Instant::now());
        changed.notify_all();
        let waited = changed.wait_while(state, |state| state.phase == Phase::Running && fill() >= 1.0);
        waited.unwrap_or_else(PoisonError::into_inner).waiting_since = None;
    }

    fn finish(&self) -> Result<bool, StoreError> {
        let published = &self.published;
        let backlog = &published.backlog;
        let is_done = || published.overlay().layers().is_empty();
        backlog.enter(Phase::Finishing);
        let is_working = |state: &mut State| state.phase == Phase::Finishing && !is_done();
        drop(backlog.changed.wait_timeout_while(lock(&backlog.state), FINISH_TIME, is_working));
        backlog.enter(Phase::Ended);
        if is_done() {
            return Ok(true);
        }
        // The time for stopping is up. Make the running checkpoint fail at its next write, which is as safe as a crash.
        published.database.abandon();
        published.failure().map_or(Ok(false), Err)
    }
}

impl Drop for CheckpointThread {
    fn drop(&mut self) {
        self.published.backlog.enter(Phase::Ended);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Writes checkpoints until the node has stopped, or one fails.
fn serve(published: &Published) {
    let _ended = Ended(published);
    lower_priority(BEHIND_CONSENSUS);
    let Backlog { state, changed } = &published.backlog;
    let is_idle = |state: &mut State| match state.phase {
        Phase::Running | Phase::Draining => !published.is_due(),
        Phase::Finishing => published.overlay().layers().is_empty(),
        Phase::Ended => false,
    };
    while changed.wait_while(lock(state), is_idle).unwrap_or_else(PoisonError::into_inner).phase != Phase::Ended {
        let outcome = published.checkpoint_rows(CHECKPOINT_ROWS);
        let mut state = lock(state);
        match outcome {
            Err(error) if state.phase != Phase::Ended => return published.fail(error),
            _ => state.note_fill(published.overlay().fill()),
        }
        changed.notify_all();
    }
}

/// Ends all waits for the thread, even if it panics.
struct Ended<'a>(&'a Published);

impl Drop for Ended<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(StoreFile::Ledger.corrupt("a checkpoint panicked"));
        }
        self.0.backlog.enter(Phase::Ended);
    }
}
