//! A newcomer catches up with a growing chain over a line that is long, slow or lossy (`SPEC.md` N-22, N-45).
//!
//! The main simulation has short chains, and links without a rate. Here two of its nodes share one connection, which
//! behaves like TCP: messages wait for the line, and a lost packet holds up all that follow it for a round trip. The
//! newcomer must be level within [a time that follows from the line](Line::bound_ms).

use super::chance::Chance;
use super::node::Node;
use super::report::Violation;
use std::collections::VecDeque;
use std::sync::Arc;
use timecoin_core::bounds::REQUEST_TIMEOUT_MS;
use timecoin_core::driver::consensus::TurnError;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::encoded_len;
use timecoin_protocol::engine::{Effect, Input, PeerTag, ReplyTag, RequestId, Time};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{Request, Response};
use timecoin_testkit::{bond, devnet, key};

/// Height of the chain when the newcomer starts.
const HEAD_START: Height = Height(400);
const PACKET_BYTES: usize = 1_400;
/// Each node's tag for the other.
const PEER: PeerTag = PeerTag(0);

#[derive(Clone, Copy, Debug)]
struct Line {
    round_trip_ms: u64,
    bytes_per_ms: u64,
    /// Share of packets that are lost.
    loss: f64,
}

impl Line {
    fn draw(chance: &mut Chance) -> Self {
        Self {
            round_trip_ms: 20 + chance.below(1_980),
            bytes_per_ms: 16 << chance.below(8),
            loss: if chance.happens(0.5) { 0.0 } else { chance.below(101) as f64 / 1_000.0 },
        }
    }

    /// Returns 1.5 times the line's time for `bytes`, plus ten exchanges and a second for the first status.
    fn bound_ms(&self, bytes: u64) -> u64 {
        // With loss, a long answer waits for the repeats of its packets, and for repeats of those.
        let exchange_ms = if self.loss > 0.0 { 3 * self.round_trip_ms } else { self.round_trip_ms };
        3 * bytes / (2 * self.bytes_per_ms) + 10 * exchange_ms + 1_000
    }
}

/// A node, with the direction of the line that leads to it.
struct End {
    node: Node,
    /// Messages in the order of their arrival.
    incoming: VecDeque<(Time, Input)>,
    line_free_at: Time,
}

impl End {
    fn next_event(&self) -> Option<Time> {
        self.incoming.front().map(|(at, _)| *at).into_iter().chain(self.node.deadline()).min()
    }

    /// Runs a turn with the messages that have arrived, and returns its effects.
    fn step(&mut self, now: Time) -> Result<Vec<Effect>, TurnError> {
        let arrived = self.incoming.iter().take_while(|(at, _)| *at <= now).count();
        let mut inputs = Vec::new();
        let mut effects = Vec::new();
        for (_, input) in self.incoming.drain(..arrived) {
            if let Input::Asked(_, tag, Request::Blocks(request)) = input {
                effects.push(Effect::Respond(tag, Response::Blocks(self.node.blocks(request)?)));
            } else {
                inputs.push(input);
            }
        }
        self.node.turn(now, inputs)?;
        while self.node.pending_turns() > 0 {
            let mut early = Vec::new();
            let late = self.node.write(&mut early)?;
            effects.extend(early.into_iter().chain(late));
        }
        Ok(effects)
    }

    /// Puts the message of the other node's effect on the line.
    fn carry(&mut self, effect: Effect, now: Time, line: &Line, chance: &mut Chance) {
        let Some((bytes, mut input)) = message(effect) else { return };
        let mut arrival = self.incoming.back().map_or(now, |(at, _)| *at);
        self.line_free_at = self.line_free_at.max(now);
        for start in (0..bytes).step_by(PACKET_BYTES) {
            let repeats = (0..).take_while(|_| chance.happens(line.loss)).count() as u64;
            let sent_bytes = (1 + repeats) * (bytes - start).min(PACKET_BYTES) as u64;
            self.line_free_at = self.line_free_at.plus_ms(sent_bytes / line.bytes_per_ms);
            arrival = arrival.max(self.line_free_at.plus_ms(line.round_trip_ms / 2 + repeats * line.round_trip_ms));
        }
        if let Input::Answered(id, ..) = input
            && now.plus_ms(REQUEST_TIMEOUT_MS) < arrival
        {
            input = Input::Failed(id);
        }
        self.incoming.push_back((arrival, input));
    }
}

/// Returns the input that an effect causes at the other node, with its size on the line.
fn message(effect: Effect) -> Option<(usize, Input)> {
    Some(match effect {
        Effect::PublishVote(vote) => (encoded_len(&vote), Input::Votes(PEER, vec![Verified::assume_verified(vote)])),
        Effect::PublishProposal(proposal) => {
            let proposal = Arc::unwrap_or_clone(proposal);
            (encoded_len(&proposal), Input::Proposal(PEER, Box::new(Verified::assume_verified(proposal))))
        }
        Effect::Request(id, _, request) => (encoded_len(&request), Input::Asked(PEER, ReplyTag(id.0), request)),
        Effect::Respond(tag, response) => {
            (encoded_len(&response), Input::Answered(RequestId(tag.0), PEER, Verified::assume_verified(response)))
        }
        _ => return None,
    })
}

/// Draws the line of a seed, and checks that a newcomer becomes level over it in time.
pub(super) fn run(seed: u64) -> Result<(), Violation> {
    let mut chance = Chance::new(seed);
    let line = Line::draw(&mut chance);
    let what = match catch_up(&line, &mut chance) {
        Ok(None) => return Ok(()),
        Ok(Some(lateness)) => lateness,
        Err(error) => error.to_string(),
    };
    Err(Violation { seed, at_ms: 0, what: format!("the newcomer behind {line:?}: {what}") })
}

/// Returns the position of the newcomer, if it is not level in time.
fn catch_up(line: &Line, chance: &mut Chance) -> Result<Option<String>, TurnError> {
    let genesis = Arc::new(devnet("far", 100, [bond(key(1, 0).public(), BOND_UNITS_MIN)]));
    let [mut peer, mut newcomer] = [0, 1].map(|index| End {
        node: Node::new(Arc::clone(&genesis), key(1, index), chance.bytes()),
        incoming: VecDeque::new(),
        line_free_at: Time(0),
    });
    let mut now = Time(0).plus_ms(genesis.time_ms);
    peer.node.clock.started = now;
    newcomer.node.clock.started = now;
    peer.node.start(now)?;
    while peer.node.height() < HEAD_START {
        now = now.plus_ms(genesis.params.block_interval_ms);
        peer.step(now)?;
    }
    let block_bytes = peer.node.block(HEAD_START)?.map_or(0, |block| encoded_len(&*block) as u64);
    let start = now;
    let mut from_newcomer = newcomer.node.start(now)?.0;
    // No node can have the blocks that were decided while the latest one travelled.
    let on_the_way = 1 + line.round_trip_ms / genesis.params.block_interval_ms;
    while newcomer.node.height().0 + on_the_way < peer.node.height().0 {
        let bound_ms = line.bound_ms(peer.node.height().0 * block_bytes);
        if now > start.plus_ms(bound_ms) {
            return Ok(Some(format!("block {} of {} after {bound_ms} ms", newcomer.node.height(), peer.node.height())));
        }
        from_newcomer.into_iter().for_each(|effect| peer.carry(effect, now, line, chance));
        let next_event = peer.next_event().into_iter().chain(newcomer.next_event()).min();
        now = next_event.unwrap_or(now).max(Time(now.0 + 1));
        peer.step(now)?.into_iter().for_each(|effect| newcomer.carry(effect, now, line, chance));
        from_newcomer = newcomer.step(now)?;
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression test: lost packets of five status requests a second held up the blocks.
    #[test]
    fn a_newcomer_becomes_level_over_a_long_line_with_heavy_loss_n_22() {
        run(9_600_058).unwrap();
    }

    /// Regression test: an answer that took over a second halved the next request, down to one block.
    #[test]
    fn a_newcomer_becomes_level_over_a_round_trip_of_more_than_a_second_n_22() {
        let line = Line { round_trip_ms: 1_500, bytes_per_ms: 1_250, loss: 0.0 };
        assert_eq!(catch_up(&line, &mut Chance::new(0)).unwrap(), None, "{line:?}");
    }
}
