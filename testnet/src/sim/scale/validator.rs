//! One validator: its engine, inbox and behaviour.

use super::ledger::SharedLedger;
use super::liar::Liar;
use timecoin_protocol::engine::{Config, Effect, Engine, Input, Time};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::{ChainState, Unavailable};
use timecoin_testkit::Host;

/// The behaviour of a validator.
#[derive(Debug)]
pub(super) enum Conduct {
    /// Follows the protocol.
    Honest,
    /// Takes part, and lies.
    Lying(Liar),
    /// Sends and forwards nothing.
    Silent,
}

/// A validator.
#[derive(Debug)]
pub(super) struct Validator {
    pub key: SecretKey,
    pub conduct: Conduct,
    host: Option<Host<SharedLedger>>,
    inbox: Vec<Input>,
    /// The engine's deadline, cached because it is too costly to compute every millisecond.
    wake_at: Option<Time>,
}

impl Validator {
    pub fn new(config: Config, conduct: Conduct, key: SecretKey, state: ChainState, ledger: SharedLedger) -> Self {
        let is_silent = matches!(conduct, Conduct::Silent);
        let host = (!is_silent).then(|| Host::new(Engine::new(config, state, None, ledger), Time(0)));
        Self { key, conduct, host, inbox: Vec::new(), wake_at: None }
    }

    pub const fn is_honest(&self) -> bool {
        matches!(self.conduct, Conduct::Honest)
    }

    pub const fn is_silent(&self) -> bool {
        matches!(self.conduct, Conduct::Silent)
    }

    pub fn engine(&self) -> Option<&Engine<SharedLedger>> {
        Some(&self.host.as_ref()?.engine)
    }

    /// Queues an input. A silent validator drops it.
    pub fn take(&mut self, input: Input) {
        if self.host.is_some() {
            self.inbox.push(input);
        }
    }

    /// Starts the engine and returns its effects.
    pub fn start(&mut self, now: Time) -> Result<Vec<Effect>, Unavailable> {
        self.act(now, Host::start)
    }

    /// Returns whether there are inputs or a deadline has passed.
    pub fn is_due(&self, now: Time) -> bool {
        !self.inbox.is_empty() || self.wake_at.is_some_and(|at| at <= now)
    }

    /// Runs a turn over all queued inputs and returns its effects.
    pub fn turn(&mut self, now: Time) -> Result<Vec<Effect>, Unavailable> {
        let inputs = std::mem::take(&mut self.inbox);
        self.act(now, |host| host.turn(inputs))
    }

    fn act(
        &mut self,
        now: Time,
        act: impl FnOnce(&mut Host<SharedLedger>) -> Result<Vec<Effect>, Unavailable>,
    ) -> Result<Vec<Effect>, Unavailable> {
        let Some(host) = &mut self.host else { return Ok(Vec::new()) };
        host.now = now;
        let effects = act(host)?;
        // Nodes never restart in these runs.
        host.journal.clear();
        self.wake_at = host.engine.deadline();
        Ok(effects)
    }
}
