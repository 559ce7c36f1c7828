//! Delivers the engines' messages and counts their traffic.

use super::super::regions::{Region, Regions};
use super::ScaleError;
use super::mesh::{Mesh, Reach};
use super::traffic::{Kind, Traffic};
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;
use timecoin_core::network::ShortIds;
use timecoin_protocol::block::Proposal;
use timecoin_protocol::codec::{encode, encoded_len};
use timecoin_protocol::engine::{GossipTag, Input, PeerTag, RequestId, Source};
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::{Request, RequestKind, Response, Topic, Vote};

/// Delay from a turn to sending, for signing and the disk, in milliseconds.
const TURN_MS: u64 = 1;
/// The node's gossipsub settings: the heartbeat interval, and the number of heartbeats for which a
/// message is advertised.
pub(super) const HEARTBEAT_MS: u64 = 700;
const OFFERED_HEARTBEATS: usize = 4;
/// Number of peers outside the mesh that get an IHAVE (`gossip_lazy`).
const OFFER_PEERS: usize = 6;
/// Maximum number of ids per IHAVE.
const OFFER_IDS_MAX: u64 = 5_000;
/// Request timeout (N-14).
const REQUEST_TIMEOUT_MS: u64 = 10_000;

/// A gossip message. Payments and proposals are forwarded, while votes go directly to all
/// nodes (N-36).
#[derive(Debug)]
pub(super) enum Gossip {
    Payments(Vec<Arc<Transaction>>),
    Proposal(Arc<Proposal>),
    /// Votes, with their short form if they are sent in it (N-37).
    Votes(Vec<Vote>, Option<Vec<u8>>),
}

impl Gossip {
    const fn topic(&self) -> Topic {
        match self {
            Self::Payments(_) => Topic::Transactions,
            Self::Proposal(_) => Topic::Blocks,
            Self::Votes(..) => Topic::Votes,
        }
    }

    /// Converts the message to an engine input.
    pub fn input(&self, from: usize) -> Input {
        let peer = PeerTag(from as u64);
        match self {
            Self::Payments(payments) => {
                let bodies = payments.iter().map(|body| Verified::assume_verified(body.as_ref().clone())).collect();
                Input::Transactions(Source::Gossip(peer, GossipTag(0)), bodies)
            }
            Self::Proposal(proposal) => {
                Input::Proposal(peer, Box::new(Verified::assume_verified(proposal.as_ref().clone())))
            }
            Self::Votes(votes, _) => Input::Votes(peer, votes.iter().cloned().map(Verified::assume_verified).collect()),
        }
    }
}

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Happening {
    /// A gossip message reaches more nodes, starting at index `next` of its origin's arrival list.
    Spread { from: usize, sent_ms: u64, next: usize, gossip: Rc<Gossip> },
    /// A bundle arrives in full, after its short form could not be read.
    Resent { from: usize, to: usize, gossip: Rc<Gossip> },
    /// A request arrives.
    Asked { from: usize, to: usize, id: RequestId, request: Box<Request> },
    /// An answer arrives.
    Answered { from: usize, to: usize, id: RequestId, response: Box<Response> },
    /// A request has failed.
    Failed { node: usize, id: RequestId },
    /// A payment is submitted.
    Submit(usize),
}

/// The network and its messages in flight.
#[derive(Debug)]
pub(super) struct Transport {
    places: Vec<Region>,
    regions: Regions,
    /// The mesh of each forwarded topic.
    meshes: BTreeMap<Topic, Mesh>,
    /// Direct routes from each node to all others.
    direct: Vec<Reach>,
    pending: BTreeMap<u64, Vec<Happening>>,
    /// Messages of each topic that were published in the latest heartbeats.
    published: HashMap<Topic, [u64; OFFERED_HEARTBEATS]>,
    silent: Vec<bool>,
    /// The short ids that each node knows.
    ids: Vec<ShortIds>,
    pub traffic: Traffic,
    pub rng: ChaCha12Rng,
}

impl Transport {
    pub fn new(silent: Vec<bool>, regions_used: usize, mut rng: ChaCha12Rng) -> Result<Self, ScaleError> {
        let regions = Regions::measured()?;
        let nodes = silent.len();
        let places: Vec<Region> = (0..nodes).map(|node| regions.of_node(node, regions_used)).collect();
        let forwards: Vec<bool> = silent.iter().map(|silent| !silent).collect();
        let salt = rng.next_u64();
        // A link's jitter is symmetric and constant for the whole run.
        let delay = |from: usize, to: usize| {
            let link = crate::sim::chance::mix(salt, (from.min(to) * nodes + from.max(to)) as u64);
            regions.one_way_us(places[from], places[to], link)
        };
        let [payments, blocks] = std::array::from_fn(|_| ChaCha12Rng::seed_from_u64(rng.next_u64()));
        let meshes = [(Topic::Transactions, payments), (Topic::Blocks, blocks)]
            .map(|(topic, mut own)| (topic, Mesh::new(&forwards, &delay, &mut |limit| below(&mut own, limit))));
        let meshes = BTreeMap::from(meshes);
        let direct = (0..nodes).map(|node| Reach::direct(node, nodes, &delay)).collect();
        let (pending, published, traffic) = (BTreeMap::new(), HashMap::new(), Traffic::default());
        let ids = (0..nodes).map(|_| ShortIds::default()).collect();
        Ok(Self { ids, places, regions, meshes, direct, pending, published, silent, traffic, rng })
    }

    /// Takes the events due at `now_ms`.
    pub fn due(&mut self, now_ms: u64) -> Option<Vec<Happening>> {
        self.pending.first_entry().filter(|first| *first.key() <= now_ms).map(|first| first.remove())
    }

    pub fn at(&mut self, ms: u64, happening: Happening) {
        self.pending.entry(ms).or_default().push(happening);
    }

    /// Returns a random node other than `node`.
    pub fn anybody_but(&mut self, node: usize) -> usize {
        let other = below(&mut self.rng, self.places.len().saturating_sub(1).max(1));
        if other >= node { other + 1 } else { other }
    }

    /// Returns the one-way delay between two nodes, in whole milliseconds.
    fn delay_ms(&mut self, from: usize, to: usize) -> u64 {
        let chance = self.rng.next_u64();
        self.regions.one_way_us(self.places[from], self.places[to], chance).div_ceil(1_000)
    }

    /// Returns the arrival times of a message.
    fn reach(&self, from: usize, topic: Topic) -> Option<&Reach> {
        self.meshes.get(&topic).map_or_else(|| self.direct.get(from), |mesh| mesh.reach(from))
    }

    /// Publishes a node's votes, in short form if a real node would.
    pub fn publish_votes(&mut self, from: usize, votes: Vec<Vote>, now_ms: u64) {
        let short = ShortIds::are_used(self.ids.len()).then(|| self.ids[from].shorten(&encode(&votes))).flatten();
        self.publish(from, Gossip::Votes(votes, short), now_ms);
    }

    /// Returns whether a node can read a message. If not, it gets it a round trip later (N-37).
    fn reads(&mut self, (from, to): (usize, usize), gossip: &Rc<Gossip>, now_ms: u64) -> bool {
        let Gossip::Votes(votes, Some(short)) = gossip.as_ref() else { return true };
        if self.silent[to] || self.ids[to].expand(short).is_some() {
            return true;
        }
        self.traffic.resend(votes);
        let at = now_ms + self.delay_ms(to, from) + self.delay_ms(from, to);
        self.at(at, Happening::Resent { from, to, gossip: Rc::clone(gossip) });
        false
    }

    /// Lets a node learn the ids of a bundle that was sent again in full.
    pub fn learn(&mut self, node: usize, gossip: &Gossip) {
        if let Gossip::Votes(votes, _) = gossip {
            self.ids[node].learn(&encode(votes));
        }
    }

    /// Publishes a message.
    pub fn publish(&mut self, from: usize, gossip: Gossip, now_ms: u64) {
        let topic = gossip.topic();
        let Some(reach) = self.reach(from, topic).cloned() else { return };
        match &gossip {
            Gossip::Payments(payments) => {
                let bytes: usize = payments.iter().map(encoded_len).sum();
                self.traffic.gossip(Kind::Payments, topic, bytes as u64 + 1, reach.copies);
            }
            Gossip::Proposal(proposal) => {
                self.traffic.gossip(Kind::Blocks, topic, encoded_len(proposal) as u64, reach.copies);
            }
            Gossip::Votes(votes, short) => self.traffic.bundle(votes, short.as_deref(), reach.copies),
        }
        self.published.entry(topic).or_default()[0] += 1;
        if let Some((delay, _)) = reach.arrivals.first() {
            let sent_ms = now_ms + TURN_MS;
            let at = sent_ms + u64::from(*delay);
            self.at(at, Happening::Spread { from, sent_ms, next: 0, gossip: Rc::new(gossip) });
        }
    }

    /// Returns the nodes that a message has reached by now, and reschedules the rest.
    pub fn reached(&mut self, spread: (usize, u64, usize, Rc<Gossip>), now_ms: u64) -> Vec<usize> {
        let (from, sent_ms, next, gossip) = spread;
        let Some(reach) = self.reach(from, gossip.topic()) else { return Vec::new() };
        let rest = reach.arrivals.get(next..).unwrap_or_default();
        let reached = rest.partition_point(|(delay, _)| sent_ms + u64::from(*delay) <= now_ms);
        let mut nodes: Vec<usize> = rest[..reached].iter().map(|(_, node)| *node as usize).collect();
        if let Some(delay) = rest.get(reached).map(|(delay, _)| *delay) {
            let at = sent_ms + u64::from(delay);
            self.at(at, Happening::Spread { from, sent_ms, next: next + reached, gossip: Rc::clone(&gossip) });
        }
        nodes.retain(|to| self.reads((from, *to), &gossip, now_ms));
        nodes
    }

    /// Sends a request, if it has a recipient.
    pub fn request(&mut self, (from, to): (usize, Option<usize>), id: RequestId, request: Request, now_ms: u64) {
        let kind = Kind::of(request.kind());
        let Some(to) = to.filter(|to| *to != from) else {
            return self.at(now_ms + TURN_MS, Happening::Failed { node: from, id });
        };
        self.traffic.request(kind, encoded_len(&request) as u64);
        if self.silent[to] {
            return self.at(now_ms + REQUEST_TIMEOUT_MS, Happening::Failed { node: from, id });
        }
        let at = now_ms + TURN_MS + self.delay_ms(from, to);
        self.at(at, Happening::Asked { from, to, id, request: Box::new(request) });
    }

    /// Sends an answer.
    pub fn answer(
        &mut self,
        (from, to): (usize, usize),
        (id, kind): (RequestId, RequestKind),
        response: Response,
        now_ms: u64,
    ) {
        self.traffic.request(Kind::of(kind), encoded_len(&response) as u64);
        let at = now_ms + TURN_MS + self.delay_ms(from, to);
        self.at(at, Happening::Answered { from, to, id, response: Box::new(response) });
    }

    /// Counts the IHAVE messages of one heartbeat. Votes are not advertised.
    pub fn heartbeat(&mut self) {
        let nodes = self.places.len();
        for (topic, mesh) in &self.meshes {
            let windows = self.published.entry(*topic).or_default();
            let ids = windows.iter().sum::<u64>().min(OFFER_IDS_MAX);
            windows.rotate_right(1);
            windows[0] = 0;
            if ids == 0 {
                continue;
            }
            let offers = |node: usize| {
                let outside = (nodes - 1).saturating_sub(mesh.degree(node));
                OFFER_PEERS.min(outside) as u64
            };
            let offers = (0..nodes).filter(|node| !self.silent[*node]).map(offers).sum();
            self.traffic.offers(*topic, offers, ids);
        }
    }
}

/// Returns a random number below `limit`.
pub(super) fn below(rng: &mut ChaCha12Rng, limit: usize) -> usize {
    usize::try_from(rng.next_u64() % (limit.max(1) as u64)).unwrap_or_default()
}
