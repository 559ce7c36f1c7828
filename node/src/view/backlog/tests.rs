use super::*;

const FEE: u64 = 1_000;

/// A network that finalizes `capacity` payments per millisecond, each after at least `delay_ms`.
#[derive(Default)]
struct Network {
    capacity: usize,
    delay_ms: u64,
    backlog: Backlog,
    waiting: VecDeque<(Time, Txid)>,
    now: Time,
    sent: u64,
}

impl Network {
    fn new(capacity: usize, delay_ms: u64) -> Self {
        Self { capacity, delay_ms, ..Self::default() }
    }

    fn pay(&mut self, fee: u64) -> bool {
        let Some(_place) = self.backlog.enter(fee, 0, self.now) else { return false };
        self.sent += 1;
        let txid = Txid(*blake3::hash(&self.sent.to_le_bytes()).as_bytes());
        self.backlog.admitted(txid, fee, self.now);
        self.waiting.push_back((self.now, txid));
        true
    }

    /// Offers `rate` payments per millisecond, and returns the number of accepted ones.
    fn offer(&mut self, rate: usize, ms: u64) -> usize {
        let mut accepted = 0;
        for _ in 0..ms {
            self.now = self.now.plus_ms(1);
            let due =
                self.waiting.iter().take(self.capacity).filter(|(at, _)| at.plus_ms(self.delay_ms) <= self.now).count();
            self.waiting.drain(..due).for_each(|(_, txid)| self.backlog.finished(&txid, self.now));
            accepted += (0..rate).filter(|_| self.pay(FEE)).count();
        }
        accepted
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
    let mut has_room = |ms| {
        network.now = network.now.plus_ms(ms);
        network.backlog.finished(&Txid([1; 32]), network.now);
        network.backlog.enter(FEE, 15_000, network.now).is_some()
    };
    assert_eq!([5_000, 5_000, 500, 500].map(&mut has_room), [true, true, true, false], "one large block is no lag");
    network.offer(3, 3_000);
    network.capacity = 0;
    assert_eq!(network.offer(3, 2_000), 0);
    network.offer(3, 1_000);
    assert_eq!(network.offer(3, 2_000), 6_000);
}
