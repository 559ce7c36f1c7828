//! The simulated world: a clock, chance, one disk, the ledger and its nodes.

use super::ledger::{Ledger, Rules};
use super::node::Node;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::PathBuf;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::task::{Context, Poll, Wake, Waker};
use timecoin_protocol::transaction::Output;

/// The date at which each run begins, in milliseconds since 1970 UTC.
pub const START_MS: u64 = 1_800_000_000_000;

static IS_TRACED: LazyLock<bool> = LazyLock::new(|| std::env::var_os("WALLET_TRACE").is_some());

pub struct State {
    /// Time since the start, without the days that were skipped.
    pub uptime_ms: u64,
    pub skipped_ms: u64,
    /// The earliest time for which a task waits.
    wake_ms: u64,
    chance: u64,
    /// Whether processes and messages are safe.
    pub is_calm: bool,
    /// Whether each single call goes to a node of its own, with its own lag.
    pub has_gateway: bool,
    pub files: BTreeMap<PathBuf, String>,
    pub claims: BTreeSet<PathBuf>,
    pub ledger: Ledger,
    pub nodes: Vec<Node>,
    /// Nodes that a script puts in the place of the answering one, each after one call for a history.
    pub successors: VecDeque<Node>,
    pub events: BTreeMap<&'static str, u64>,
    pub violation: Option<String>,
}

impl State {
    pub const fn now_ms(&self) -> u64 {
        START_MS + self.uptime_ms + self.skipped_ms
    }

    /// Replaces the ledger by a new one with the same rules.
    pub fn found(&mut self, outputs: impl IntoIterator<Item = Output>) {
        self.ledger = Ledger::new(self.ledger.rules, 1_000, outputs);
    }

    /// Lets the next block bring id coins with this rarity, if the rules are to change at all.
    pub fn may_upgrade(&mut self, rarity: u64) {
        if self.ledger.rules == Rules::Upgraded && self.ledger.ids_from.is_none() && self.one_in(rarity) {
            self.ledger.advance(self.now_ms());
            self.ledger.ids_from = Some(self.ledger.tip() + 1);
            self.count("upgraded");
        }
    }

    /// Returns a number below `bound`.
    pub const fn below(&mut self, bound: u64) -> u64 {
        timecoin_testkit::draw(&mut self.chance) % bound
    }

    pub const fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Returns whether an accident of this rarity happens, and counts it.
    pub fn mishap(&mut self, name: &'static str, rarity: u64) -> bool {
        let happens = !self.is_calm && self.one_in(rarity);
        if happens {
            self.count(name);
        }
        happens
    }

    pub fn count(&mut self, name: &'static str) {
        *self.events.entry(name).or_default() += 1;
        self.trace(|| name.to_owned());
    }

    pub fn trace(&self, text: impl FnOnce() -> String) {
        if *IS_TRACED {
            eprintln!("{:>7} {}", self.uptime_ms, text());
        }
    }

    /// Records a violation unless `holds`.
    pub fn check(&mut self, holds: bool, violation: impl FnOnce() -> String) {
        if !holds && self.violation.is_none() {
            self.violation = Some(violation());
        }
    }
}

#[derive(Default)]
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[derive(Clone)]
pub struct World(Arc<Mutex<State>>);

impl World {
    pub fn new(seed: u64, ledger: Ledger) -> Self {
        Self(Arc::new(Mutex::new(State {
            uptime_ms: 0,
            skipped_ms: 0,
            wake_ms: u64::MAX,
            chance: timecoin_testkit::mix(seed, 37),
            is_calm: true,
            has_gateway: false,
            files: BTreeMap::new(),
            claims: BTreeSet::new(),
            ledger,
            nodes: Vec::new(),
            successors: VecDeque::new(),
            events: BTreeMap::new(),
            violation: None,
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.try_lock().expect("the state is borrowed twice")
    }

    pub fn below(&self, bound: u64) -> u64 {
        self.state().below(bound)
    }

    pub fn one_in(&self, count: u64) -> bool {
        self.state().one_in(count)
    }

    pub fn check(&self, holds: bool, violation: impl FnOnce() -> String) {
        self.state().check(holds, violation);
    }

    pub fn sleep_ms(&self, duration_ms: u64) -> impl Future<Output = ()> + Send + use<> {
        let (world, end_ms) = (self.clone(), self.state().uptime_ms + duration_ms);
        std::future::poll_fn(move |_| {
            let mut state = world.state();
            if state.uptime_ms >= end_ms {
                return Poll::Ready(());
            }
            state.wake_ms = state.wake_ms.min(end_ms);
            Poll::Pending
        })
    }

    /// Runs a future until it ends, or until the first violation.
    pub fn run(&self, future: impl Future<Output = ()>) {
        let mut future = pin!(future);
        let woken = Arc::new(Woken::default());
        let waker = Waker::from(Arc::clone(&woken));
        while future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
            // A call has passed its turn to another one, which takes no time.
            if woken.0.swap(false, Ordering::Relaxed) {
                continue;
            }
            let mut state = self.state();
            let wake_ms = std::mem::replace(&mut state.wake_ms, u64::MAX);
            state.check(wake_ms < 36_000_000, || "the run does not end".to_owned());
            if state.violation.is_some() {
                return;
            }
            state.uptime_ms = wake_ms;
        }
    }
}
