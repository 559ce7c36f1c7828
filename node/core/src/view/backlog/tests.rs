use super::*;

const FEE: u64 = 1_000;

#[derive(Default)]
struct Node {
    backlog: Backlog,
    group: CallerGroup,
}

/// A network that finalizes `capacity` payments per millisecond, each after at least `delay_ms`.
#[derive(Default)]
struct Network {
    capacity: usize,
    delay_ms: u64,
    /// The nodes, at which callers take turns.
    nodes: Vec<Node>,
    waiting: VecDeque<(Time, Vec<Ticket>)>,
    now: Time,
    offered: usize,
}

impl Network {
    fn new(capacity: usize, delay_ms: u64) -> Self {
        Self { capacity, delay_ms, nodes: vec![Node::default()], ..Self::default() }
    }

    fn pay(&mut self, fee: u64) -> bool {
        self.offered += 1;
        let node = &self.nodes[self.offered % self.nodes.len()];
        let Some(_reservation) = node.backlog.enter(&node.group, fee, 0, self.now) else { return false };
        let tickets = self.nodes.iter().map(|node| node.backlog.admitted(fee, self.now)).collect();
        self.waiting.push_back((self.now, tickets));
        true
    }

    /// Offers `rate` payments per millisecond, and returns the number of accepted ones.
    fn offer(&mut self, rate: usize, ms: u64) -> usize {
        let mut accepted = 0;
        for _ in 0..ms {
            self.now = self.now.plus_ms(1);
            let due =
                self.waiting.iter().take(self.capacity).filter(|(at, _)| at.plus_ms(self.delay_ms) <= self.now).count();
            for (_, tickets) in self.waiting.drain(..due) {
                self.nodes.iter().zip(tickets).for_each(|(node, ticket)| node.backlog.finished(Some(ticket), self.now));
            }
            accepted += (0..rate).filter(|_| self.pay(FEE)).count();
        }
        accepted
    }

    /// Returns the time that the payments in progress need at full capacity, in milliseconds.
    fn work_ms(&self) -> u64 {
        (self.waiting.len() / self.capacity) as u64
    }
}

#[test]
fn an_overloaded_network_works_at_its_capacity_with_a_short_queue_p_8() {
    for delay_ms in [10, 600] {
        let mut network = Network::new(3, delay_ms);
        network.offer(9, 10_000);
        assert_eq!(network.offer(9, 5_000), 15_000);
        assert!(network.waiting.len() as u64 <= 3 * (delay_ms + 300), "{}", network.waiting.len());
        network.offer(1, 500);
        assert_eq!(network.offer(1, 1_000), 1_000);
    }
}

#[test]
fn long_round_trips_are_no_overload() {
    assert_eq!(Network::new(4, 700).offer(3, 5_000), 15_000);
}

#[test]
fn a_higher_fee_passes_until_it_is_the_usual_one_p_8() {
    let mut network = Network::new(1, 10);
    network.offer(3, 8_000);
    assert!(!network.pay(FEE) && network.pay(FEE * 1_000_000));
    assert!(network.pay(2 * FEE), "one huge fee does not set the price");
    assert!((0..1_000).filter(|_| network.pay(2 * FEE)).count() < 100);
}

#[test]
fn bursts_and_halts_fill_the_pool_p_8() {
    assert_eq!(Network::new(1, 10).offer(10_000, 1), 10_000);
    let mut network = Network::new(2, 10);
    network.offer(1, 2_000);
    assert_eq!(network.offer(100, 40), 4_000);
    network.offer(0, 3_000);
    network.offer(1, 2_000);
    network.capacity = 0;
    assert_eq!(network.offer(1, 10_000), 10_000);
}

#[test]
fn a_stall_under_overload_is_no_halt_and_a_lagging_server_refuses_too_p_8() {
    let mut network = Network::new(1, 10);
    let mut has_capacity = |ms| {
        network.now = network.now.plus_ms(ms);
        let Node { backlog, group } = &network.nodes[0];
        backlog.finished(None, network.now);
        backlog.enter(group, FEE, 15_000, network.now).is_some()
    };
    assert_eq!([5_000, 5_000, 500, 500].map(&mut has_capacity), [true, true, true, false], "one large block is no lag");
    network.offer(3, 3_000);
    network.capacity = 0;
    assert_eq!(network.offer(3, 2_000), 0);
    network.offer(3, 1_000);
    assert_eq!(network.offer(3, 2_000), 6_000);
}

/// Regression test: after a link had slowed down, three quarters of a steady load were refused for good.
#[test]
fn refusals_end_within_seconds_after_the_path_became_longer_p_8() {
    for (rate, nodes) in [(2, 2), (6, 1)] {
        for delay_ms in [150, 250, 500, 800, 1_800] {
            let mut network = Network::new(rate + 1, 40);
            network.nodes.resize_with(nodes, Node::default);
            network.offer(rate, 3_000);
            network.delay_ms = delay_ms;
            // A stall makes the node refuse, even where the new time is within its slack.
            network.capacity = 0;
            network.offer(rate, 900);
            network.capacity = rate + 1;
            network.offer(rate, 6_000 + 7 * delay_ms);
            assert_eq!(network.offer(rate, 3_000), rate * 3_000, "{rate} per ms on a path of {delay_ms} ms");
        }
    }
}

#[test]
fn a_long_path_takes_a_tenfold_load_within_a_few_round_trips_p_8() {
    let mut network = Network::new(20, 1_200);
    network.offer(1, 5_000);
    network.offer(10, 7 * 1_200);
    assert_eq!(network.offer(10, 5_000), 50_000);
}

#[test]
fn lasting_overload_is_not_taken_for_a_longer_path_p_8() {
    for (capacity, nodes, delay_ms) in [(1, 1, 10), (3, 4, 10), (3, 2, 600)] {
        let mut network = Network::new(capacity, delay_ms);
        network.offer(1, 2_000);
        // Nodes that join under load estimate the usual time differently from the first node.
        network.nodes.resize_with(nodes, Node::default);
        network.offer(3 * capacity, 10_000);
        let allowed_ms = (delay_ms + 105).max(256 / capacity as u64);
        let mut probing_seconds = 0;
        for second in 0..60 {
            assert!(network.offer(3 * capacity, 1_000) >= capacity * 900);
            assert!(network.work_ms() <= allowed_ms + 100, "{} ms in second {second}", network.work_ms());
            probing_seconds += u32::from(network.work_ms() > allowed_ms);
        }
        assert!(probing_seconds <= 6, "{probing_seconds}");
    }
}

#[test]
fn neither_stalls_nor_a_lower_capacity_lengthen_the_queue_for_good_p_8() {
    let mut network = Network::new(8, 10);
    network.offer(1, 2_000);
    network.offer(24, 5_000);
    for (stall_ms, capacity) in [(300, 8), (2_900, 8), (900, 4), (0, 2), (2_000, 2), (2_000, 2), (0, 8)] {
        network.capacity = 0;
        network.offer(24, stall_ms);
        network.capacity = capacity;
        network.offer(24, 4_000);
        // A probe lengthens the queue for two seconds.
        let shortest_ms = [(); 3].map(|()| (network.offer(24, 1_000), network.work_ms()).1).into_iter().min();
        assert!(shortest_ms <= Some(130), "{shortest_ms:?} ms after a stall of {stall_ms} ms");
    }
}

#[test]
fn a_path_that_became_shorter_under_steady_load_gets_a_short_queue_again_p_8() {
    let mut network = Network::new(3, 900);
    network.offer(2, 5_000);
    network.delay_ms = 40;
    network.offer(2, 8_000);
    network.offer(9, 10_000);
    assert!(network.work_ms() <= 150, "{}", network.work_ms());
}

#[test]
fn unverified_payments_count_only_against_their_own_entrance_p_8() {
    let mut network = Network::new(2, 10);
    network.offer(1, 2_000);
    let public = CallerGroup::default();
    let mut forged = Vec::new();
    for _ in 0..10_000 {
        forged.extend((0..5).filter_map(|_| network.nodes[0].backlog.enter(&public, FEE, 0, network.now)));
        assert_eq!(network.offer(1, 1), 1);
    }
    assert!(forged.len() <= 768 + BURST_MAX);
    assert_eq!(network.offer(100, 40), 4_000, "the operator may still send a burst");
}
