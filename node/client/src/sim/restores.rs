//! A shop with an address for each customer, restored at nodes that may lack its old blocks.
//!
//! The shop has swept its deposits, so only those blocks show which addresses it has handed out. Its customers then pay
//! again. The watcher must report each deposit, and the balance must be the ledger's. The wallet is large enough to
//! ask only about its [active](crate::funded) addresses.

use super::host::Process;
use super::ledger::{CUSTOMER, IN_POOL, KEYS, Ledger, TIME, own, pay};
use super::node::{LAG_MS_MAX, Mode};
use super::world::{State, World};
use crate::wallet::unsigned;
use crate::watch::{Incoming, Watcher};
use crate::{Chain, Error, Trust, Wallet};
use futures::future::{join, select};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::address::NetworkKind::Devnet;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::TransactionBody;

/// Number of steps within which a process may be killed.
const STEPS: u64 = 40;

/// Opens the wallet with all its keys, of which it has handed out only the first as far as it knows.
pub async fn open(process: &Process) -> Result<Wallet, Error> {
    let chain = Chain::connect(process.client(), Trust::default()).await?;
    Wallet::watch_only(chain, KEYS.iter().map(|key| key.public()).collect(), 1, Some("restored".as_ref()))
}

fn deposit(state: &mut State, address: usize) -> Txid {
    let now_ms = state.now_ms();
    state.ledger.income(own(address), TIME, "", now_ms)
}

fn sweep(state: &mut State, address: usize) {
    let inputs = Vec::from_iter(state.ledger.coins_of(own(address), IN_POOL));
    let outputs = vec![pay(own(0), TIME / 2)];
    let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers: vec![KEYS[address].public()] };
    let now_ms = state.now_ms();
    state.ledger.finalize(unsigned(body), now_ms);
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let customers = KEYS.len() - 1 - world.below(40) as usize;
    {
        let mut state = world.state();
        state.ledger = Ledger::new(1_000, [pay((&CUSTOMER.public()).into(), 100 * TIME)]);
        state.files.clear();
        deposit(&mut state, customers);
        sweep(&mut state, customers);
    }
    world.sleep_ms(3 * LAG_MS_MAX).await;
    let from = prune(&mut world.state());
    balance(world).await;

    let expected = RefCell::new(BTreeSet::new());
    let reported = RefCell::new(BTreeSet::new());
    let paying = async {
        for _ in 0..3 {
            world.sleep_ms(world.below(2_500)).await;
            let address = customers - world.below(30) as usize;
            expected.borrow_mut().insert(deposit(&mut world.state(), address));
            match world.below(4) {
                0 => sweep(&mut world.state(), address),
                1 => drop(balance(world).await),
                _ => {}
            }
        }
    };
    join(Box::pin(paying), Box::pin(watch(world, from, &reported, world.sleep_ms(world.below(7_000))))).await;

    world.state().is_calm = true;
    world.sleep_ms(2 * LAG_MS_MAX).await;
    let all_reported = async {
        while *reported.borrow() != *expected.borrow() {
            world.sleep_ms(500).await;
        }
    };
    watch(world, from, &reported, all_reported).await;
    world.check(reported == expected, || {
        format!("the restored shop has booked {:?}, not {:?}", reported.borrow(), expected.borrow())
    });
    let found = balance(world).await;
    let mut state = world.state();
    let coins = (0..=customers).flat_map(|address| state.ledger.coins_of(own(address), IN_POOL));
    let units = coins.map(|coin| coin.amount.units()).sum();
    state.check(found == Some(units), || format!("the restored shop finds {found:?} of {units} units"));
}

/// Lets some nodes begin from a snapshot, and ends the calm. Returns the next height.
fn prune(state: &mut State) -> u64 {
    let now_ms = state.now_ms();
    state.ledger.advance(now_ms);
    state.is_calm = false;
    for at in 0..state.nodes.len() {
        state.nodes[at].mode = Mode::Honest;
        state.nodes[at].first_block = if state.one_in(3) { 1 } else { state.ledger.tip() - 1 };
    }
    if state.nodes.iter().all(|node| node.first_block > 1) {
        state.count("restored without old blocks");
    }
    state.ledger.tip() + 1
}

async fn balance(world: &World) -> Option<u64> {
    let process = Process::start(world, STEPS);
    Some(process.run(600_000, async { open(&process).await?.balance().await }).await?.ok()?.spendable)
}

/// Runs the wallet's watcher until `end`, unless it is killed.
async fn watch(world: &World, from: u64, reported: &RefCell<BTreeSet<Txid>>, end: impl Future<Output = ()>) {
    let process = Process::start(world, STEPS);
    let receive = |payment: Incoming| {
        reported.borrow_mut().insert(payment.txid);
        std::future::ready(Ok(()))
    };
    let work = async {
        let owners = Arc::new(open(&process).await?.watched_owners().await?);
        let mut watcher = Watcher::of_wallet(process.client(), owners, Devnet, "deposits".as_ref());
        watcher.from = Some(from);
        watcher.run(receive, |_| {}).await
    };
    process.run(30_000, select(Box::pin(end), Box::pin(work))).await;
}
