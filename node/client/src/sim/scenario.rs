//! One run: some rough days, then a calm one on which everything must get done.

use super::host::Process;
use super::ledger::{CUSTOMER, Ledger, Rules, TIME, own, pay};
use super::node::{LAG_MS_MAX, Mode, Node};
use super::payers::{Books, Kind, REFUNDABLE, Wish};
use super::shop::{FAR, FAR_UNITS, Shop};
use super::world::{START_MS, World};
use crate::{Chain, Trust};
use futures::future::{join, join_all, select};
use std::cell::RefCell;
use std::collections::BTreeMap;
use timecoin_protocol::address::Owner;
use timecoin_protocol::hash::Txid;

const MINUTE_MS: u64 = 60_000;
/// The pauses between days.
const NIGHTS_MS: [u64; 3] = [10 * MINUTE_MS, 120 * MINUTE_MS, 30 * 24 * 60 * MINUTE_MS];

#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    pub violation: Option<String>,
    pub events: BTreeMap<&'static str, u64>,
}

struct Scenario {
    world: World,
    shop: Shop,
    books: RefCell<Books>,
    /// All wishes so far.
    wishes: Vec<Wish>,
    /// The wishes that are not settled.
    open: Vec<Wish>,
    refundable: Txid,
}

/// The scenarios of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    All,
    /// Only the days of the payers and the shop, with which a whole run begins.
    Days,
    /// Only the copies and their lists.
    Ids,
}

pub fn run(seed: u64) -> Outcome {
    run_within(if std::env::var_os("WALLET_IDS_ONLY").is_some() { Scope::Ids } else { Scope::All }, seed)
}

pub fn run_within(scope: Scope, seed: u64) -> Outcome {
    let rules = [Rules::Coins, Rules::NoCoins, Rules::Upgraded][(seed % 3) as usize];
    let world = World::new(seed, Ledger::new(rules, 2_000_000, []));
    world.run(Box::pin(async {
        let mut scenario = Scenario::begin(&world).await;
        if scope == Scope::Ids {
            Box::pin(super::copies::run(&world)).await;
            return Box::pin(super::lists::run(&world)).await;
        }
        for _ in 0..2 + world.below(2) {
            scenario.rough_day().await;
            scenario.night();
        }
        scenario.calm_day().await;
        if scope == Scope::Days {
            return;
        }
        Box::pin(super::copies::run(&world)).await;
        if world.one_in(2) {
            Box::pin(super::lists::run(&world)).await;
        }
        Box::pin(super::stake::run(&world)).await;
        if world.one_in(4) {
            Box::pin(super::restores::run(&world)).await;
        }
        if world.one_in(4) {
            Box::pin(super::groups::run(&world)).await;
        }
        if world.one_in(2) {
            Box::pin(super::crowd::run(&world)).await;
        }
    }));
    let mut state = world.state();
    Outcome { violation: state.violation.take(), events: std::mem::take(&mut state.events) }
}

impl Scenario {
    async fn begin(world: &World) -> Self {
        // With small coins and few inputs per transaction, payments need merges.
        let (coins, units, inputs_max) =
            [(1, 400, 256), (3, 100, 256), (3, 100, 256), (24, 8, 4)][world.below(4) as usize];
        let node = |_| Node { first_block: 1, is_filtered: world.one_in(5), inputs_max, ..Node::default() };
        let nodes = (0..=world.below(3)).map(node).collect();
        world.state().nodes = nodes;
        let has_gateway = world.one_in(2);
        world.state().has_gateway = has_gateway;
        let shop = Shop::new(world);
        if world.one_in(8) {
            // The watcher's progress stems from an earlier network. If that was far longer than the new one, the watcher
            // would notice by the height alone, so some are short.
            let blocks = if has_gateway { 200 } else { 100 };
            (0..blocks).for_each(|height| world.state().ledger.advance(START_MS - 1_000_000 + height * 1_000));
            shop.watch(1_500).await;
        }
        let others = [pay(own(FAR), FAR_UNITS), pay(Owner::from(&CUSTOMER.public()), 10_000 * TIME)];
        world.state().found(vec![pay(own(0), units * TIME); coins].into_iter().chain(others));
        let refundable = shop.income(REFUNDABLE, "refundable");
        Self { world: world.clone(), shop, books: RefCell::default(), wishes: Vec::new(), open: Vec::new(), refundable }
    }

    fn wish(&mut self, kind: Kind) -> Wish {
        let number = self.wishes.len() as u64;
        let (memo, whole) = match kind {
            Kind::Rent => ("rent".to_owned(), 3),
            Kind::Id(_) => ("with an id".to_owned(), 2),
            Kind::Refund(txid, part, _) => (format!("refund {txid}"), part.unwrap_or_default()),
            Kind::Plain if self.world.one_in(3) => (format!("wish {number}"), 40),
            _ => (format!("wish {number}"), 1 + self.world.below(5)),
        };
        let kind = if let Kind::Id(_) = kind { Kind::Id(number) } else { kind };
        let wish =
            Wish { kind, memo, units: whole * TIME, number, since_ms: self.world.state().now_ms(), again: false };
        self.wishes.push(wish.clone());
        wish
    }

    /// Returns a new wish, unless it would be taken for the retry of an open one.
    fn random_wish(&mut self) -> Option<Wish> {
        let refund = |part, is_forced| Kind::Refund(self.refundable, part, is_forced);
        let kinds =
            [Kind::Plain, Kind::Copy, Kind::Payroll, Kind::Id(0), Kind::Id(0), Kind::Draft, Kind::Link, Kind::Link];
        let kinds = [
            &kinds[..],
            &[Kind::Rent; 3],
            &[refund(Some(1), false), refund(Some(4), false), refund(None, false), refund(Some(6), true)],
        ]
        .concat();
        let kind = kinds[self.world.below(kinds.len() as u64) as usize];
        let large = self.wishes.iter().filter(|wish| wish.units > 10 * TIME).count();
        let has = |wishes: &[Wish]| wishes.iter().any(|wish| wish.kind == kind);
        if kind == Kind::Rent && has(&self.open)
            || matches!(kind, Kind::Refund(..)) && has(&self.wishes)
            || kind == Kind::Plain && large > 1
        {
            return None;
        }
        self.books.borrow_mut().forced += if let Kind::Refund(_, Some(whole), true) = kind { whole * TIME } else { 0 };
        Some(self.wish(kind))
    }

    /// Changes the mode of a node. A node that restarts forgets its pool.
    fn upset_node(world: &World) {
        let mut state = world.state();
        let (now_ms, count) = (state.now_ms(), state.nodes.len() as u64);
        state.ledger.advance(now_ms);
        state.may_upgrade(8);
        let (at, tip) = (state.below(count) as usize, state.ledger.tip());
        state.nodes[at].mode = match state.below(9) {
            0 => Mode::Down,
            1 => Mode::Hanging,
            2 => Mode::Throttling(3),
            3 => Mode::Lagging(tip.saturating_sub(state.below(4)).max(state.nodes[at].first_block - 1), true),
            4 | 5 => Mode::Lying(state.below(tip + 1)),
            _ => Mode::Honest,
        };
        if state.mishap("restart", 3) {
            state.ledger.travelling.retain(|(_, node, _)| *node != Some(at));
        }
        if state.nodes[at].mode == Mode::Honest && state.mishap("pruned", 2) {
            state.nodes[at].first_block = tip.max(1);
        }
        let node = state.nodes[at].clone();
        state.trace(|| format!("node {at}: {node:?}"));
    }

    async fn rough_day(&mut self) {
        self.world.state().is_calm = false;
        self.shop.sell();
        for _ in 0..=self.world.below(3) {
            let wish = self.random_wish();
            self.open.extend(wish);
        }
        // Two processes may have the same id or link.
        let is_shared = |wish: &&Wish| matches!(wish.kind, Kind::Id(_) | Kind::Link) && self.world.one_in(3);
        let duplicates: Vec<Wish> = self.open.iter().filter(is_shared).cloned().collect();
        let (world, shop, books) = (&self.world, &self.shop, &self.books);
        let payer = async |mut wish: Wish| {
            for _ in 0..=world.below(3) {
                world.sleep_ms(world.below(1_500)).await;
                if wish.attempt(world, books).await {
                    if matches!(wish.kind, Kind::Id(_)) && world.one_in(3) {
                        wish.repeat(world, books).await;
                    }
                    return None;
                }
            }
            Some(wish)
        };
        let paying = join(
            join_all(std::mem::take(&mut self.open).into_iter().map(payer)),
            join_all(duplicates.into_iter().map(payer)),
        );
        let selling = async {
            shop.ask_status().await;
            match world.below(8) {
                0 => shop.restore().await,
                1..4 => shop.watch(2_000).await,
                4 if world.one_in(2) => shop.rush().await,
                _ => {}
            }
        };
        let upsets = async {
            loop {
                Self::upset_node(world);
                world.sleep_ms(500 + world.below(4_000)).await;
            }
        };
        let day = select(Box::pin(join(paying, selling)), Box::pin(upsets)).await;
        let futures::future::Either::Left((((open, _), ()), _)) = day;
        self.open = open.into_iter().flatten().collect();
    }

    /// Lets time pass. A node may stand still meanwhile without knowing it.
    fn night(&mut self) {
        self.check_ledger();
        let night_ms = NIGHTS_MS[self.world.below(3) as usize];
        let mut state = self.world.state();
        let tip = state.ledger.tip();
        for at in 0..state.nodes.len() {
            let height = tip.saturating_sub(state.below(6)).max(state.nodes[at].first_block - 1);
            state.nodes[at].mode =
                if state.mishap("stood still", 4) { Mode::Lagging(height, false) } else { Mode::Honest };
        }
        state.skipped_ms += night_ms;
        state.trace(|| format!("a night of {night_ms} ms"));
        // Users give up a refund, and a rent once the next one cannot be taken for its retry.
        let may_drop =
            |wish: &Wish| matches!(wish.kind, Kind::Refund(..)) || wish.kind == Kind::Rent && night_ms > 60 * MINUTE_MS;
        self.open.retain(|wish| !(may_drop(wish) && state.mishap("given up", 2)));
        // After an hour, `--again` means a further payment.
        self.open.retain(|wish| !matches!(wish.kind, Kind::Refund(.., true)) || night_ms < 60 * MINUTE_MS);
        self.open.iter_mut().for_each(|wish| wish.again &= night_ms < 60 * MINUTE_MS);
    }

    /// Checks that nothing was paid more often than it was wished.
    fn check_ledger(&self) {
        let (mut state, books) = (self.world.state(), self.books.borrow());
        for wish in &self.wishes {
            let amounts: Vec<u64> = state
                .ledger
                .with_memo(&wish.memo)
                .map(|done| done.transaction.body.outputs[0].amount.units())
                .collect();
            let wished = self.wishes.iter().filter(|other| other.memo == wish.memo).count();
            let allowed = if books.cancelled.contains(&wish.memo) { 0 } else { wished };
            state.check(amounts.len() <= allowed, || {
                format!("{wish:?} was paid {} times, not {allowed}", amounts.len())
            });
            let is_within =
                !matches!(wish.kind, Kind::Refund(..)) || amounts.iter().sum::<u64>() <= REFUNDABLE + books.forced;
            state.check(is_within, || format!("the refunds {amounts:?} exceed the payment"));
        }
    }

    /// Checks that a client finds its way past a node that hangs and one that throttles.
    async fn pass_bad_nodes(&self) {
        let count = self.world.state().nodes.len();
        let modes = [Mode::Down, Mode::Hanging, Mode::Throttling(2)];
        let modes = if count == 3 { [modes[1], modes[2], modes[0]].to_vec() } else { modes[3 - count..].to_vec() };
        self.world.state().nodes.iter_mut().zip(modes).for_each(|(node, mode)| node.mode = mode);
        let process = Process::start(&self.world, 1);
        let connected = process.run(25_000, Chain::connect(process.client(), Trust::default())).await;
        self.world.check(matches!(connected, Some(Ok(_))), || {
            format!("no connection past bad nodes: {:?}", connected.map(Result::err))
        });
    }

    async fn calm_day(&mut self) {
        self.world.state().is_calm = true;
        self.pass_bad_nodes().await;
        self.world.state().nodes.iter_mut().for_each(|node| (node.mode, node.first_block) = (Mode::Honest, 1));
        // The deposit address holds the best coin for a payment to itself.
        self.shop.income(6 * TIME, "deposit");
        let internal = self.wish(Kind::Internal);
        let mut open = std::mem::take(&mut self.open);
        // Drafts come first, since they hold coins.
        open.sort_by_key(|wish| wish.kind != Kind::Draft);
        for mut wish in open.into_iter().chain([internal.clone()]) {
            if wish.kind == Kind::Internal {
                let now_ms = self.world.state().now_ms();
                let txid = self.world.state().ledger.income(own(0), 50 * TIME, "funds", now_ms);
                if self.shop.follows_wallet {
                    self.shop.expected.borrow_mut().insert(txid, 50 * TIME);
                }
                // A wallet that does not see these funds yet rightly falls back on the coins of its payee.
                self.world.sleep_ms(2 * LAG_MS_MAX).await;
            }
            let mut tries = 0;
            while !wish.attempt(&self.world, &self.books).await {
                tries += 1;
                self.world.check(tries < 5, || format!("{wish:?} cannot be paid on a calm day"));
                self.world.sleep_ms(5_000).await;
            }
        }
        self.shop.ask_status().await;
        if self.world.one_in(4) {
            self.shop.export().await;
        }
        self.check_settled(&internal);
        for duration_ms in [1_000, 3_000, 20_000] {
            if *self.shop.booked.borrow() != *self.shop.expected.borrow() {
                self.shop.watch(duration_ms).await;
            }
        }
        let (booked, expected) = (self.shop.booked.borrow(), self.shop.expected.borrow());
        self.world.check(*booked == *expected, || format!("the shop has booked {booked:?}, not {expected:?}"));
    }

    /// Checks the ledger once every hoarded transaction has arrived.
    fn check_settled(&self, internal: &Wish) {
        let mut state = self.world.state();
        state.skipped_ms += NIGHTS_MS[2];
        let now_ms = state.now_ms();
        state.ledger.advance(now_ms);
        for wish in self.wishes.iter().filter(|wish| !matches!(wish.kind, Kind::Rent | Kind::Refund(..))) {
            let wished = self.wishes.iter().filter(|other| other.memo == wish.memo).count();
            let is_paid = state.ledger.with_memo(&wish.memo).count() >= wished
                || self.books.borrow().cancelled.contains(&wish.memo);
            state.check(is_paid, || format!("{wish:?} was never paid"));
        }
        let paid = state.ledger.with_memo(&internal.memo).map(|done| (done.transaction.txid(), internal.units));
        self.shop.expected.borrow_mut().extend(paid);
        drop(state);
        self.check_ledger();
    }
}
