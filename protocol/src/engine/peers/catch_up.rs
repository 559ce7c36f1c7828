//! Catches up with the chain (`SPEC.md` N-22, N-23): tracks the heights that peers claim and
//! assigns block ranges to them.

use super::Purpose;
use super::early::{EarlyBlocks, GivenBlocks};
use super::source::{Asked, REQUESTS_MAX, Source};
use crate::block::CommittedBlock;
use crate::bounds::{ANSWER_BLOCKS_BYTES, BLOCK_SOURCES_MAX, EARLY_BLOCKS_BYTES_MAX};
use crate::codec::encoded_len;
use crate::engine::api::{Destination, Effect, Offence, Time};
use crate::engine::context::StepContext;
use crate::engine::{PeerTag, Peers, RequestId, Usage, earlier};
use crate::validator::Height;
use crate::wire::{BlocksRequest, Request};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// Time to wait for our own decision before fetching a block that others have decided, in
/// milliseconds.
const HINT_GRACE_MS: u64 = 250;
/// Timeout of a block request that makes no progress, in milliseconds.
const CATCH_UP_TIMEOUT_MS: u64 = 10_000;
/// Timeout of a request for the next blocks if another peer could serve them, in milliseconds. Four round trips
/// are added, which the window allows an answer.
const NEXT_BLOCKS_TIMEOUT_MS: u64 = 2_000;
/// Time to wait for the next block before asking any peer, regardless of its claimed height, in
/// milliseconds. Two round trips to the nearest peer that claims it are added.
const AWAITED_MS: u64 = 2_500;
/// Delay before asking yet another peer for an overdue block, in milliseconds. Doubles each time,
/// since the link may just be slow.
const AWAITED_AGAIN_MS: u64 = 15_000;
/// Maximum time that out-of-order blocks are buffered, in milliseconds. A peer may invent blocks
/// far above the tip.
const EARLY_MS_MAX: u64 = 60_000;
/// Time without an available source before a backed-off peer is asked anyway, in milliseconds.
/// After a partition, all peers may be backed off.
const LAST_RESORT_MS: u64 = 2_000;

/// Returns the height after the last block of a request.
fn end(request: &BlocksRequest) -> u64 {
    request.from.0 + u64::from(request.count)
}

/// A block to request from any peer once it is overdue, since the peers that claim it may withhold
/// it.
#[derive(Clone, Copy, Debug, Hash)]
struct Awaited {
    height: Height,
    /// Time of the next request.
    at: Time,
    /// Delay before the request after that.
    pause_ms: u64,
}

/// Catch-up state: block sources, requests in flight and received blocks.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct CatchUp {
    sources: BTreeMap<PeerTag, Source>,
    early: EarlyBlocks,
    /// Answers with the time of their last progress, including those that have been given up.
    arriving: BTreeMap<RequestId, (BlocksRequest, Time)>,
    /// Time since which no peer that claims blocks has been available.
    all_rest_since: Option<Time>,
    /// The next block, once a peer has claimed it.
    awaited: Option<Awaited>,
    /// A peer that seems to be ahead, and the time to ask it if we are still behind.
    hint: Option<(Time, PeerTag, Height)>,
}

impl CatchUp {
    /// Returns the next deadline. `next` is the height after our tip.
    pub fn deadline(&self, next: Height) -> Option<Time> {
        let at_once = self.early.is_ready(next).then_some(Time(0));
        let last_resort = self.all_rest_since.map(|since| since.plus_ms(LAST_RESORT_MS));
        let awaited = self.awaited.map(|awaited| awaited.at);
        at_once.or_else(|| earlier(earlier(self.hint.map(|(at, ..)| at), last_resort), awaited))
    }

    fn requests(&self) -> impl Iterator<Item = &Asked> {
        self.sources.values().flat_map(|source| &source.asked)
    }

    /// Returns a peer's entry, creating it if needed. A full table evicts the peer whose backoff
    /// ends earliest.
    fn source(&mut self, peer: PeerTag) -> &mut Source {
        if self.sources.len() >= BLOCK_SOURCES_MAX && !self.sources.contains_key(&peer) {
            let idle = self.sources.iter().min_by_key(|(_, source)| (!source.asked.is_empty(), source.rests_until));
            if let Some(idle) = idle.map(|(peer, _)| *peer) {
                self.sources.remove(&idle);
            }
        }
        self.sources.entry(peer).or_insert(Source::NEW)
    }

    /// Notes progress of an answer (N-22).
    pub fn note_progress(&mut self, id: RequestId, request: BlocksRequest, now: Time) {
        self.arriving.insert(id, (request, now));
        let asked = self.sources.values_mut().flat_map(|source| &mut source.asked);
        asked.filter(|asked| asked.id == id).for_each(|asked| asked.heard_at = now);
    }

    /// Returns the arriving answers that hold the block at `height`, each with its first height.
    fn copies(&self, height: Height) -> impl Iterator<Item = (RequestId, Height)> {
        let holds = move |request: &BlocksRequest| (request.from.0..end(request)).contains(&height.0);
        self.arriving
            .iter()
            .filter(move |(_, (request, _))| holds(request))
            .map(|(id, (request, _))| (*id, request.from))
    }

    /// Returns whether the next block is arriving from the only peer that claims it.
    fn has_no_alternative(&self, next: Height) -> bool {
        self.copies(next).next().is_some() && self.sources.values().filter(|source| source.claimed >= next).count() <= 1
    }

    /// Ends a request, unless it has already timed out.
    fn end_request(&mut self, id: RequestId) -> Option<(&mut Source, Asked)> {
        self.arriving.remove(&id);
        self.sources.values_mut().find_map(|source| {
            let asked = source.take(|asked| asked.id == id)?;
            Some((source, asked))
        })
    }

    /// Drops expired requests and blocks, and peers that have nothing to offer.
    fn tidy(&mut self, next: Height, now: Time) {
        let free = self.sources.values().filter(|source| source.is_free(next, now)).count();
        self.arriving.retain(|_, (_, heard_at)| heard_at.plus_ms(CATCH_UP_TIMEOUT_MS) > now);
        let copies: Vec<(RequestId, Height)> = self.copies(next).collect();
        for source in self.sources.values_mut() {
            let is_another_free = free > usize::from(source.is_free(next, now));
            let timeout_ms = NEXT_BLOCKS_TIMEOUT_MS + 4 * source.window.round_trip_ms();
            let gives_way = |asked: &Asked| {
                // Our own line may be the slow one, and more copies would only share it. So an arriving
                // answer gives way only once another peer was faster, and to one other request.
                let is_arriving = copies.iter().any(|(other, from)| *other != asked.id || *from == next);
                let is_late = asked.request.from <= next && asked.ticket.at.plus_ms(timeout_ms) <= now;
                is_late && is_another_free && !is_arriving
            };
            if let Some(late) = source.take(gives_way) {
                source.rest(late.ticket.at, now);
            }
            while let Some(silent) = source.take(|asked| asked.heard_at.plus_ms(CATCH_UP_TIMEOUT_MS) <= now) {
                source.note_failure(&silent, now);
            }
        }
        self.sources.retain(|_, source| source.claimed >= next || !source.asked.is_empty() || source.rests_until > now);
        self.early.retain(|given| given.heard_at.plus_ms(EARLY_MS_MAX) > now);
        let claimants = self.sources.values().filter(|source| source.claimed >= next);
        let nearest_ms = claimants.clone().map(|source| 2 * source.window.round_trip_ms()).min();
        let new = |distance_ms| Awaited {
            height: next,
            at: now.plus_ms(AWAITED_MS + distance_ms),
            pause_ms: AWAITED_AGAIN_MS,
        };
        self.awaited = self.awaited.filter(|awaited| awaited.height == next).or_else(|| nearest_ms.map(new));
        // A peer with a request in flight cannot be the last resort.
        let all_rest = claimants.clone().any(|source| source.asked.is_empty())
            && claimants.clone().all(|source| !source.is_free(next, now));
        // A request for a fork proof (T-4) fetches no missing blocks.
        let is_asked = self.requests().any(|asked| end(&asked.request) > next.0);
        self.all_rest_since = (all_rest && !is_asked).then(|| self.all_rest_since.unwrap_or(now));
    }

    /// Returns the start and length of the first range from `next` on that is neither received nor
    /// requested.
    fn first_gap(&self, next: Height) -> (Height, u64) {
        let span = |Asked { request, .. }: &Asked| (request.from.0, end(request));
        let mut taken: Vec<(u64, u64)> = self.requests().map(span).chain(self.early.spans()).collect();
        taken.sort_unstable();
        let mut from = next.0;
        for (start, end) in taken {
            if start > from {
                return (Height(from), start - from);
            }
            from = from.max(end);
        }
        (Height(from), u64::MAX)
    }

    /// Returns the next request and its peer, if a peer is available and the buffer has room.
    fn next_request(&self, next: Height, now: Time) -> Option<(PeerTag, BlocksRequest)> {
        let (from, gap) = self.first_gap(next);
        let busy = self.sources.values().filter(|source| !source.asked.is_empty()).count();
        let requests = self.requests().count();
        let fits = |source: &Source| {
            let is_idle = source.asked.is_empty();
            let awaited = (busy + usize::from(is_idle)) * ANSWER_BLOCKS_BYTES;
            from == next
                || (self.early.bytes() + awaited <= EARLY_BLOCKS_BYTES_MAX && (is_idle || requests < REQUESTS_MAX))
        };
        let free = self.sources.iter().filter(|(_, source)| source.is_free(from, now) && fits(source));
        let last_resort = || {
            let is_due = self.all_rest_since.is_some_and(|since| since.plus_ms(LAST_RESORT_MS) <= now);
            let is_claimant = |source: &Source| source.asked.is_empty() && source.claimed >= from && fits(source);
            let claimants = self.sources.iter().filter(|(_, source)| is_due && is_claimant(source));
            claimants.min_by_key(|(_, source)| source.rests_until)
        };
        // Give the lowest blocks to the fastest peer, since everything else waits for them.
        let speed = |source: &Source| (source.window.rate(), source.request_blocks());
        let (peer, source) = free.max_by_key(|(_, source)| speed(source)).or_else(last_resort)?;
        // The range may reach beyond the claim, which is a round trip old when the peer answers. A distant node that
        // stopped there would always trail the chain by that time.
        let count = source.request_blocks().min(gap);
        Some((*peer, BlocksRequest { from, count: u32::try_from(count).unwrap_or(1) }))
    }
}

impl Peers {
    pub fn usage(&self) -> [Usage; 2] {
        let CatchUp { sources, early, .. } = &self.catch_up;
        [Usage::new("peers that blocks are asked of", sources.len(), BLOCK_SOURCES_MAX), early.usage()]
    }

    /// Records a vote implying that `height` is decided. This node is usually about to decide it
    /// too.
    pub fn hint(&mut self, height: Height, peer: PeerTag, now: Time) {
        self.catch_up.hint.get_or_insert((now.plus_ms(HINT_GRACE_MS), peer, height));
    }

    /// Removes and returns the blocks of one response, starting at `next`, if they have arrived.
    pub(crate) fn take_given_blocks(&mut self, next: Height) -> Option<GivenBlocks> {
        self.catch_up.early.take(next)
    }

    /// Returns whether blocks are being fetched.
    pub(crate) fn is_catching_up(&self) -> bool {
        self.catch_up.requests().next().is_some()
    }
}

impl StepContext<'_> {
    /// Asks peers for blocks that this node lacks.
    pub(crate) fn run_catch_up(&mut self) {
        if let Some((_, peer, height)) = self.peers.catch_up.hint.take_if(|(at, ..)| *at <= self.now) {
            self.behind(height, peer);
        }
        let next = self.chain.next_height();
        self.peers.catch_up.tidy(next, self.now);
        while let Some((peer, request)) = self.peers.catch_up.next_request(next, self.now) {
            self.request_blocks(peer, request);
        }
        let has_no_alternative = self.peers.catch_up.has_no_alternative(next);
        if let Some(awaited) = &mut self.peers.catch_up.awaited
            && awaited.at <= self.now
        {
            if has_no_alternative {
                awaited.at = self.now.plus_ms(AWAITED_MS);
                return;
            }
            awaited.at = self.now.plus_ms(awaited.pause_ms);
            awaited.pause_ms = awaited.pause_ms.saturating_mul(2);
            self.request_next_block();
        }
    }

    /// Asks any peer for the block after the tip.
    pub(crate) fn request_next_block(&mut self) {
        let request = BlocksRequest { from: self.chain.next_height(), count: 1 };
        self.request(Purpose::Blocks(request), Destination::Any, Request::Blocks(request));
    }

    /// Records a peer's claim to have decided `height`.
    pub fn behind(&mut self, height: Height, peer: PeerTag) {
        if height > self.chain.state.height {
            self.peers.catch_up.source(peer).claimed = height;
        }
    }

    /// Records the round trip of a status request, if the peer is a source of blocks.
    pub fn note_round_trip(&mut self, peer: PeerTag, asked_at: Time) {
        if let Some(source) = self.peers.catch_up.sources.get_mut(&peer) {
            source.window.note_round_trip(self.now.micros_since(asked_at));
        }
    }

    /// Asks a peer for the block at a height that this node has decided differently (T-4).
    pub(crate) fn request_proof(&mut self, height: Height, peer: PeerTag) {
        let source = self.peers.catch_up.source(peer);
        if source.asked.is_empty() && source.rests_until <= self.now {
            self.request_blocks(peer, BlocksRequest { from: height, count: 1 });
        }
    }

    fn request_blocks(&mut self, peer: PeerTag, request: BlocksRequest) {
        let id = self.request(Purpose::Blocks(request), Destination::Peer(peer), Request::Blocks(request));
        self.peers.catch_up.source(peer).begin(id, request, self.now);
        self.peers.catch_up.all_rest_since = None;
    }

    /// Handles a blocks response, buffering the blocks until they are applied.
    pub(crate) fn on_given_blocks(
        &mut self,
        id: RequestId,
        peer: PeerTag,
        request: BlocksRequest,
        blocks: Vec<Arc<CommittedBlock>>,
    ) {
        if let Some(offence) = self.offence_of(request, &blocks) {
            self.effect(Effect::Penalty(peer, offence));
            // Other requests in flight excuse a refusal, but not a wrong answer.
            if let Some((source, asked)) = self.peers.catch_up.end_request(id) {
                source.rest(asked.ticket.at, self.now);
            }
            return;
        }
        if blocks.is_empty() {
            return self.on_no_blocks(id);
        }
        let bytes = blocks.iter().map(|block| encoded_len(&**block)).sum();
        let catch_up = &mut self.peers.catch_up;
        let (mut asked_at, mut heard_at) = (self.now, self.now);
        if let Some((source, asked)) = catch_up.end_request(id) {
            source.note_answer(&asked, blocks.len(), bytes, self.now);
            (asked_at, heard_at) = (asked.ticket.at, asked.heard_at);
        }
        catch_up.early.insert(request.from, GivenBlocks { peer, asked_at, heard_at, blocks }, bytes);
    }

    /// Records that a block request returned nothing.
    pub(crate) fn on_no_blocks(&mut self, id: RequestId) {
        if let Some((source, asked)) = self.peers.catch_up.end_request(id) {
            source.note_failure(&asked, self.now);
        }
    }

    /// Returns any offence in a response that can be detected without the preceding blocks.
    fn offence_of(&mut self, request: BlocksRequest, blocks: &[Arc<CommittedBlock>]) -> Option<Offence> {
        let heights = (request.from.0..).map(Height).take(request.count as usize);
        let is_answer = blocks.len() <= request.count as usize
            && blocks.iter().zip(heights).all(|(block, height)| block.block.header.height == height);
        if !is_answer {
            return Some(Offence::InvalidAnswer);
        }
        let own = self.chain.state.height;
        let mut known = blocks.iter().take_while(|block| block.block.header.height <= own);
        known.any(|block| !self.compare_block(block)).then_some(Offence::InvalidBlock)
    }

    /// Backs off from a peer that sent invalid blocks, and drops its other buffered blocks.
    pub(crate) fn on_wrong_blocks(&mut self, peer: PeerTag, asked_at: Time) {
        self.effect(Effect::Penalty(peer, Offence::InvalidBlock));
        self.peers.catch_up.source(peer).rest(asked_at, self.now);
        self.peers.catch_up.early.retain(|given| given.peer != peer);
    }
}
