//! Tests of whole networks with a block each 30 s, in virtual time (`SPEC.md` P-5, P-6, E-5, B-5).

use std::collections::BTreeMap;
use std::ops::Range;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::{
    Effect, Event, GossipTag, Input, MemoryLedger, Past, PeerTag, Source, Status, Time, Tuning,
};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{Signature, Verified};
use timecoin_protocol::transaction::{self, Transaction, TransactionBody};
use timecoin_testkit::{Host, Network, bond, coin, devnet, genesis_output, heard, key};

const COIN: u64 = 1_000_000;
const COINS: usize = 21_000;
/// Delay of every message, in milliseconds.
const HOP_MS: u64 = 10;
/// Interval at which payments arrive, in milliseconds.
const ARRIVAL_MS: u64 = 20;

/// Validators whose gossip always arrives, and the record of what the first one reports.
struct World {
    network: Network,
    hosts: Vec<Host<MemoryLedger>>,
    inboxes: Vec<Vec<Input>>,
    now_ms: u64,
    sent: usize,
    unfinished: BTreeMap<Txid, Time>,
    slowest_ms: u64,
    /// Time of each block, in whole seconds since genesis.
    blocks: Vec<u64>,
}

impl World {
    fn new(validators: usize, epoch_blocks: u64) -> Self {
        let keys: Vec<_> = (0..validators).map(|number| key(1, number)).collect();
        let coins = std::iter::repeat_n(coin(&key(2, 0).public(), COIN), COINS);
        let bonds = keys.iter().map(|key| bond(key.public(), 100_000_000_000));
        let mut genesis = devnet("capacity", epoch_blocks, coins.chain(bonds));
        genesis.params.block_interval_ms = 30_000;
        let network = Network::new(genesis, keys.clone());
        let host = |key| Host::new(network.engine(key, Tuning::default(), Past::default()), network.start());
        let mut hosts: Vec<_> = keys.iter().map(host).collect();
        hosts.iter_mut().for_each(|host| drop(host.start().unwrap()));
        let inboxes = keys.iter().map(|_| Vec::new()).collect();
        Self { network, hosts, inboxes, now_ms: 0, sent: 0, unfinished: BTreeMap::new(), slowest_ms: 0, blocks: vec![] }
    }

    fn now(&self) -> Time {
        self.network.start().plus_ms(self.now_ms)
    }

    /// Gossips new payments at `rate` times the minimum fee. The engine checks no signatures.
    fn pay(&mut self, count: usize, rate: u64) {
        let payer = key(2, 0).public();
        let payment = |number| {
            let input =
                transaction::Input { outpoint: genesis_output(&self.network.hash, number), amount: Amount(COIN) };
            let outputs = vec![coin(&payer, COIN - rate * 1_000)];
            let body = TransactionBody { inputs: vec![input], outputs, memo: Vec::new(), signers: vec![payer] };
            Verified::assume_verified(Transaction::new(body, vec![Signature([0; 64])]))
        };
        let payments: Vec<_> = (self.sent..self.sent + count).map(payment).collect();
        self.sent += count;
        let now = self.now();
        self.unfinished.extend(payments.iter().map(|payment| (payment.txid(), now)));
        for inbox in &mut self.inboxes {
            inbox.push(Input::Transactions(Source::Gossip(PeerTag(9), GossipTag(0)), payments.clone()));
        }
    }

    /// Runs until the end of `seconds`, with `rate` payments per second within them.
    fn run(&mut self, seconds: Range<u64>, rate: u64) {
        while self.now_ms < seconds.end * 1_000 {
            if rate > 0 && self.now_ms >= seconds.start * 1_000 && self.now_ms.is_multiple_of(ARRIVAL_MS) {
                self.pay((rate * ARRIVAL_MS / 1_000) as usize, 1);
            }
            let now = self.now();
            let inboxes: Vec<_> = self.inboxes.iter_mut().map(std::mem::take).collect();
            for (node, inputs) in inboxes.into_iter().enumerate() {
                self.hosts[node].now = now;
                let effects = self.hosts[node].turn(inputs).unwrap();
                assert!(self.hosts[node].engine.usage().all(|kept| kept.fits()));
                effects.into_iter().for_each(|effect| self.perform(node, effect));
            }
            self.now_ms += HOP_MS;
        }
    }

    fn perform(&mut self, node: usize, effect: Effect) {
        let others = self.inboxes.iter_mut().enumerate().filter(|(other, _)| *other != node).map(|(_, inbox)| inbox);
        match effect {
            Effect::PublishVote(vote) => others.for_each(|inbox| inbox.push(heard(PeerTag(9), vote.clone()))),
            Effect::PublishProposal(proposal) => {
                let input = || Input::Proposal(PeerTag(9), Box::new(Verified::assume_verified((*proposal).clone())));
                others.for_each(|inbox| inbox.push(input()));
            }
            Effect::Event(Event::Status { status: Status::Rejected(reason), .. }) => panic!("{reason:?}"),
            Effect::Event(Event::Status { txid, status: Status::Final(_), at }) if node == 0 => {
                let sent_at = self.unfinished.remove(&txid).unwrap();
                self.slowest_ms = self.slowest_ms.max(at.micros_since(sent_at) / 1_000);
            }
            Effect::Event(Event::Block { delta, .. }) if node == 0 => {
                self.blocks.push((delta.state.time_ms - self.network.genesis.time_ms) / 1_000);
            }
            _ => {}
        }
    }
}

/// Regression test: final payments kept their place in the pool, so from the 7,750th of a block on
/// payments waited for the block, and from the 10,000th on they were refused.
#[test]
fn six_hundred_payments_a_second_are_final_at_once_and_bring_no_block_forward() {
    let mut world = World::new(1, 60);
    world.run(0..35, 600);
    world.run(35..36, 0);
    assert_eq!((world.unfinished.len(), world.blocks), (0, vec![30]));
    assert!(world.slowest_ms < 100, "{} ms", world.slowest_ms);
}

/// Payments wait for the seals and one round of block votes, and then fill a double interval.
#[test]
fn three_hundred_payments_a_second_are_final_at_once_across_the_end_of_an_epoch() {
    let mut world = World::new(4, 3);
    world.run(58..122, 300);
    world.run(122..123, 0);
    assert_eq!(world.hosts[0].engine.gauges().epoch, 1);
    assert_eq!((world.unfinished.len(), world.blocks), (0, vec![30, 60, 60, 120]));
    assert!(world.slowest_ms < 100, "{} ms", world.slowest_ms);
}

#[test]
fn the_last_tenth_of_twenty_thousand_votes_is_for_payments_that_pay_more_f_4() {
    let mut world = World::new(1, 60);
    let state = |world: &World| (world.hosts[0].engine.gauges().pool_final, world.hosts[0].engine.gauges().vote_rate);
    // A burst beyond the pool's own cheap room is voted for as the first ones become final.
    for (second, count) in [(1, 9_000), (2, 9_300)] {
        world.pay(count, 1);
        world.run(0..second, 0);
    }
    assert_eq!(state(&world), (18_200, Some(2)));
    world.pay(1_801, 512);
    world.run(0..3, 0);
    assert_eq!((state(&world), world.unfinished.len()), ((20_000, None), 101));
    world.run(0..31, 0);
    assert_eq!((state(&world), world.unfinished.len()), ((101, Some(1)), 0));
}

/// Building a block of 15,000 payments and applying it take a third of a second each.
#[test]
fn payments_that_arrive_while_a_large_block_is_built_do_not_wait_until_it_is_applied() {
    let mut world = World::new(1, 60);
    world.pay(4_000, 1);
    world.run(0..29, 0);
    let host = &mut world.hosts[0];
    host.now = Time(0).plus_ms(world.network.genesis.time_ms + 30_000);
    host.engine.delegate_blocks(4_000);
    host.turn([]).unwrap();
    let job = host.engine.take_block_job().unwrap();
    world.now_ms = 30_200;
    world.pay(1, 1);
    let host = &mut world.hosts[0];
    let mut turn = |after_ms, inputs| {
        host.now = world.network.start().plus_ms(world.now_ms + after_ms);
        host.turn(inputs).unwrap();
        (host.engine.gauges().height, host.engine.gauges().pool_final)
    };
    turn(0, std::mem::take(&mut world.inboxes[0]));
    assert_eq!(turn(5, Vec::new()), (0, 4_001));
    host.engine.finish_block_job(job.run(host.engine.ledger()).unwrap());
    assert!(host.turn([Input::Wake]).unwrap().iter().any(|effect| matches!(effect, Effect::PublishProposal(_))));
    assert_eq!((host.engine.gauges().height, host.engine.gauges().pool_final), (1, 1));
}
