//! Notices when the validators' votes may not have reached this node, which opens a gap (`SPEC.md` P-10).
//!
//! One vote is enough to learn of a payment, since the engine requests the rest (F-6). So a node misses nothing
//! while it keeps up with the chain and has one *source* of votes without a break. Its sources are the connected
//! nodes of validators, if they have a third of the weight, and its relays. Strangers that come and go are neither,
//! and cannot open a gap. Only this module decides that. The peer manager learns the verdict, and closes no connection
//! that the node still needs as a source.
//!
//! A relay can only pass on what it hears. So this module also tells the node's subscribers of each break (N-46),
//! and a gap travels down to all who have no other source.
//!
//! A quiet network looks like a dead link. But a node asks for a status every few seconds (N-22), so the
//! answers serve as a heartbeat.

use super::tags::PeerTags;
use crate::bounds::SOURCE_OVERLAP_MS;
use crate::clock::{BEHIND_MS_MAX, date};
use crate::masternodes::Directory;
use crate::network::{Position, Sources};
use crate::status::quorum::{Heard, is_own_quorum};
use crate::store::LedgerStore;
use crate::sync::PeerHeights;
use crate::view::{GapCause, Hearing, Heartbeat};
use libp2p::PeerId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use timecoin_protocol::engine::{Engine, PeerTag, Signing, Time};
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// Interval between checks while all is well, in milliseconds. A check visits every validator.
const CHECK_INTERVAL_MS: u64 = 100;
/// Time without a new block or a peer's word that there is none, after which the link counts as dead, in
/// milliseconds. It covers the 2.5 s between the requests of an idle node, and a round trip of 3 s.
const SILENCE_MS_MAX: u64 = 6_000;

/// The reason for which a peer is a source of votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Validator(PublicKey),
    /// A relay that reports its breaks, with the number of its present feed.
    Feed(u64),
}

/// Watches the connections and the driver's own pace, and reports gaps to the engine.
pub(super) struct GapDetector {
    directory: Arc<Directory>,
    peers: Arc<PeerTags>,
    checked: Heartbeat,
    /// The reason for which the last check failed.
    obstacle: Option<GapCause>,
    /// The event that opened the last gap.
    cause: Option<GapCause>,
    /// The sources at the last check, each with the time from which it is enough by itself. A peer that reconnects gets
    /// a new tag.
    sources: BTreeMap<(PeerTag, Source), Time>,
    /// Whether the connected validators had over a third of the weight, so that each final payment needs one of them.
    has_weak_quorum: bool,
    /// Last time at which a peer had no block that this node lacked, besides one that may be on its way.
    in_sync_at: Time,
}

impl GapDetector {
    pub fn new(directory: Arc<Directory>, peers: Arc<PeerTags>) -> Self {
        directory.view().swarm.reception.set_hearing(false);
        Self {
            checked: directory.view().heartbeat(),
            directory,
            peers,
            obstacle: Some(GapCause::Start),
            cause: Some(GapCause::Start),
            sources: BTreeMap::new(),
            has_weak_quorum: false,
            in_sync_at: Time(0),
        }
    }

    pub(crate) fn note_status(&mut self, peer_tip: Height, own_tip: Height, now: Time) {
        if peer_tip <= own_tip.next() {
            self.in_sync_at = now;
        }
    }

    /// Tells the engine whether votes have arrived without a break. Call it before each turn.
    pub fn check(&mut self, now: Time, engine: &mut Engine<LedgerStore>, peer_heights: &PeerHeights) {
        let beat = self.directory.view().heartbeat();
        let interruption = self.checked.gap_until(beat);
        if self.obstacle.or(interruption).is_none() && beat.millis_since(self.checked) < CHECK_INTERVAL_MS {
            return;
        }
        self.checked = beat;
        let had_sources: Vec<PeerId> = self.sources.keys().filter_map(|(tag, _)| self.peers.peer(*tag)).collect();
        let is_unbroken = self.renew_sources(now, engine.chain_state(), engine.has_gap());
        self.publish_sources(now);
        if self.is_needed_for_finality(engine) {
            (self.obstacle, self.cause, self.in_sync_at) = (None, None, now);
            return self.set_hearing(now, engine, true);
        }
        let position = self.directory.view().swarm.position.load_full();
        let has_frozen = had_sources.iter().any(|peer| position.frozen.contains(peer));
        let loss = if has_frozen { GapCause::Silence } else { GapCause::LostVotes };
        let event = interruption.or((!is_unbroken).then_some(loss));
        self.obstacle = self.obstacle(now, engine.chain_state(), peer_heights);
        if let Some(cause) = event.or(self.obstacle) {
            self.cause.get_or_insert(cause);
            self.set_hearing(now, engine, false);
        }
        self.set_hearing(now, engine, self.obstacle.is_none());
    }

    fn publish_sources(&self, now: Time) {
        let feeds =
            self.sources.iter().filter(|((_, source), since)| matches!(source, Source::Feed(_)) && **since <= now);
        let relays = feeds.filter_map(|((tag, _), _)| self.peers.peer(*tag)).collect();
        let swarm = &self.directory.view().swarm;
        if swarm.reception.set_sources(Sources { has_weak_quorum: self.has_weak_quorum, relays }) {
            swarm.peer_control.wake();
        }
    }

    fn set_hearing(&self, now: Time, engine: &mut Engine<LedgerStore>, is_hearing: bool) {
        engine.set_hearing(now, is_hearing);
        let swarm = &self.directory.view().swarm;
        if swarm.reception.set_hearing(is_hearing) {
            swarm.peer_control.wake();
        }
    }

    /// Returns the state after a turn, for readers.
    pub(crate) fn hearing(&mut self, engine: &Engine<LedgerStore>) -> Hearing {
        self.cause.take_if(|_| !engine.has_gap());
        match self.cause {
            _ if self.is_needed_for_finality(engine) => Hearing::Complete,
            Some(cause) => Hearing::Gap(cause),
            None => Hearing::UpTo(self.checked),
        }
    }

    /// Returns whether this node's validator is a quorum by itself. Its journal then has every final payment.
    fn is_needed_for_finality(&self, engine: &Engine<LedgerStore>) -> bool {
        is_own_quorum(engine.validators(), self.directory.view().validator)
            && !matches!(engine.signing(), Signing::Disabled(_))
    }

    /// Finds the present sources. Returns whether one has delivered all its votes since the last check.
    fn renew_sources(&mut self, now: Time, state: &ChainState, has_gap: bool) -> bool {
        let overflowed = self.directory.view().swarm.dropped_votes.take();
        let position = self.directory.view().swarm.position.load_full();
        let weight = self.directory.connected_weight(&state.validators, &position.frozen);
        let has_weak_quorum = state.validators.has_honest(weight);
        let had_weak_quorum = std::mem::replace(&mut self.has_weak_quorum, has_weak_quorum);
        // Check whether the connected validators have just stopped holding over a third of the weight (a weak quorum).
        // While they held that much, every final payment needed a vote from one of them, so we learned of it. Now they
        // may be cut off together with us, so the code below stops relying on them for votes.
        let has_lost_quorum = had_weak_quorum && !has_weak_quorum;
        let retired = position.retired_feed.map(Source::Feed);
        if self.sources.iter().any(|((_, source), since)| Some(*source) == retired && *since <= now) {
            self.sources.values_mut().for_each(|since| *since = now);
        }
        self.sources.retain(|(tag, source), _| {
            let is_whole = |peer: &PeerId| !overflowed.contains(peer) && !position.frozen.contains(peer);
            self.peers.peer(*tag).filter(is_whole).is_some_and(|peer| match source {
                Source::Validator(key) => !has_lost_quorum && self.directory.node_of(key) == Some(peer),
                Source::Feed(number) => position.feeds.get(&peer) == Some(&Some(*number)),
            })
        });
        let is_unbroken = self.sources.values().any(|since| *since <= now);

        let present = self.present_sources(state, &position);
        // Decide from when we rely on a new source of votes. Normally we wait for `SOURCE_OVERLAP_MS`: the old sources
        // may be dead without our knowing yet, and relying on the new one at once would hide the votes lost meanwhile.
        // If we already report missed votes, or are about to, there is nothing to hide. Nor do we wait in a handover,
        // where the new source replaces one that has passed the checks above, or where validators have just become
        // sources by together reaching a third of the weight (P-10).
        let is_handover =
            (has_weak_quorum && !had_weak_quorum) || self.sources.keys().any(|old| !present.contains(old));
        let counts_at_once = has_gap || !is_unbroken || is_handover;
        let since = |source| self.sources.get(&source).copied().unwrap_or(now.plus_ms(SOURCE_OVERLAP_MS));
        self.sources =
            present.into_iter().map(|source| (source, if counts_at_once { now } else { since(source) })).collect();
        is_unbroken
    }

    fn present_sources(&self, state: &ChainState, position: &Position) -> BTreeSet<(PeerTag, Source)> {
        let weighted = state.validators.members().iter().filter(|member| !member.weight.is_seat());
        let nodes =
            weighted.filter_map(|member| Some((self.directory.node_of(&member.key)?, Source::Validator(member.key))));
        // Count the connected validators as sources of votes only if they hold over a third of the weight together.
        // With less, a payment could become final without a vote from any of them, and we would miss it.
        let mut sources: Vec<_> = if self.has_weak_quorum { nodes.collect() } else { Vec::new() };
        sources.extend(position.feeds.iter().filter_map(|(peer, feed)| Some((*peer, Source::Feed((*feed)?)))));
        sources.retain(|(peer, _)| !position.frozen.contains(peer));
        sources.into_iter().filter_map(|(peer, source)| Some((self.peers.known(&peer)?, source))).collect()
    }

    /// Returns the reason for which votes may be getting lost now, if there is one.
    fn obstacle(&self, now: Time, state: &ChainState, peer_heights: &PeerHeights) -> Option<GapCause> {
        let view = self.directory.view();
        // Use the absolute difference: a block dated far ahead is not recent, but shows that our clock is behind.
        let tip_age_ms = date().millis().abs_diff(state.time_ms);
        // Peers may lie about their heights. So if our last block is recent, ignore their claims that we are behind.
        let is_tip_new = state.height.0 > 0 && tip_age_ms <= view.new_block_age_ms_max().max(BEHIND_MS_MAX);
        if !is_tip_new && !peer_heights.is_caught_up(state.height, false) {
            Some(GapCause::Behind)
        } else if self.in_sync_at.plus_ms(SILENCE_MS_MAX) < now && tip_age_ms > SILENCE_MS_MAX {
            Some(GapCause::Silence)
        } else {
            let is_heard = self.has_weak_quorum || state.validators.has_honest(Heard::directly(view).weight);
            (self.sources.is_empty() || !is_heard).then_some(GapCause::LostVotes)
        }
    }
}

#[cfg(test)]
mod tests;
