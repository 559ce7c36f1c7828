//! The engine's state after a turn, as the stages behind the writer need it.

use crate::store::LedgerStore;
use crate::sync::PeerHeights;
use std::sync::Arc;
use timecoin_protocol::engine::{Engine, Gauges, Hold, Participation, Time};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// Interval between gauge updates while nothing else changes, in milliseconds.
const GAUGES_INTERVAL_MS: u64 = 100;

/// The state that readers see once its turn is durable. Clones are cheap.
#[derive(Clone, Debug)]
pub(crate) struct Summary {
    pub at: Time,
    pub state: Arc<ChainState>,
    pub participation: Arc<Vec<Participation>>,
    pub awaited_tip: Option<Height>,
    pub hold: Option<Hold>,
    pub gauges: Gauges,
    pub peer_heights: Arc<PeerHeights>,
}

impl Summary {
    pub fn of(at: Time, engine: &Engine<LedgerStore>, peer_heights: Arc<PeerHeights>) -> Self {
        Self {
            at,
            state: Arc::new(engine.chain_state().clone()),
            participation: Arc::new(engine.participation()),
            awaited_tip: engine.awaited_tip(),
            hold: engine.hold().cloned(),
            gauges: engine.gauges(),
            peer_heights,
        }
    }

    /// Follows the engine, and returns whether that was due. Mere numbers wait for an interval.
    pub fn update(&mut self, now: Time, engine: &Engine<LedgerStore>, peer_heights: &Arc<PeerHeights>) -> bool {
        if self.state.hash != engine.chain_state().hash
            || self.hold.is_some() != engine.hold().is_some()
            || self.awaited_tip != engine.awaited_tip()
        {
            *self = Self::of(now, engine, Arc::clone(peer_heights));
            return true;
        }
        let gauges = engine.gauges();
        let is_due = now >= self.at.plus_ms(GAUGES_INTERVAL_MS)
            || (gauges.signing, gauges.round) != (self.gauges.signing, self.gauges.round)
            || !Arc::ptr_eq(&self.peer_heights, peer_heights);
        if is_due {
            self.at = now;
            self.gauges = gauges;
            self.peer_heights = Arc::clone(peer_heights);
        }
        is_due
    }
}
