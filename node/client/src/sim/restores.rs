//! A shop with an address for each customer, restored at nodes that may lack its old blocks.
//!
//! The shop has swept its deposits, so only those blocks show which addresses it has handed out. Its customers then pay
//! again. The watcher must report each deposit, and the balance must be the ledger's. The wallet is large enough to
//! ask only about its [active](crate::chain::balance_cache) addresses.
//!
//! The sweep was a payout with an id, which the restored wallet repeats. It must not pay again, whatever state it has
//! come from, and whichever nodes it has searched at. And as long as nothing fails, only one of its commands may ask
//! about all addresses, and only once.

use super::host::Process;
use super::ledger::{CUSTOMER, IN_POOL, KEYS, Rules, TIME, own, pay};
use super::node::{LAG_MS_MAX, Mode};
use super::world::{State, World};
use crate::chain::balance_cache::Recheck;
use crate::chain::used_addresses::Counter;
use crate::chain::watch::{Incoming, Watcher};
use crate::keys::{ADDRESSES_MAX, IdKey, inputs, unsigned};
use crate::{Chain, Error, Order, Trust, Wallet};
use futures::future::{join, select};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use timecoin_protocol::address::NetworkKind::Devnet;
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::TransactionBody;

/// Number of steps within which a process may be killed.
const STEPS: u64 = 60;
const PAYEE: Owner = Owner([9; 20]);
const PAYOUT_UNITS: u64 = TIME / 10;

/// The state directory with which the shop is restored.
#[derive(Clone, Copy, Debug)]
enum Origin {
    /// None.
    Phrase,
    /// That of a new wallet, from before its customers came. The manual asks for a search then.
    Backup,
    /// That of an earlier release, which has counted addresses at a node without old blocks.
    Release,
}

/// Opens the wallet with all its keys, of which it has handed out only the first as far as it knows.
pub async fn open(process: &Process) -> Result<Wallet, Error> {
    let chain = Chain::connect(process.client(), Trust::default()).await?;
    let wallet =
        Wallet::watch_only(chain, KEYS.iter().map(|key| key.public()).collect(), 1, Some("restored".as_ref()))?;
    Ok(wallet.with_id_key(IdKey::of(&KEYS[0])))
}

fn deposit(state: &mut State, address: usize) -> Txid {
    let now_ms = state.now_ms();
    state.ledger.income(own(address), TIME, "", now_ms)
}

/// Empties an address. The payment spends the coin of its `id` if the rules have those.
fn sweep(state: &mut State, address: usize, id: Option<&str>) {
    let mut signers = vec![KEYS[address].public()];
    let mut ids = Vec::new();
    if let Some(id) = id
        && state.ledger.has_ids(IN_POOL)
    {
        ids.push(IdKey::of(&KEYS[0]).coin(own(0), id));
        signers.push(KEYS[0].public());
        signers.sort();
    }
    let inputs = inputs(state.ledger.coins_of(own(address), IN_POOL), &ids);
    let outputs = vec![pay(PAYEE, PAYOUT_UNITS), pay(own(0), TIME / 2)];
    let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers };
    let now_ms = state.now_ms();
    state.ledger.finalize(unsigned(body), now_ms);
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    let customers = KEYS.len() - 1 - world.below(40) as usize;
    {
        let mut state = world.state();
        state.found([pay((&CUSTOMER.public()).into(), 100 * TIME)]);
        state.files.clear();
        deposit(&mut state, customers);
        sweep(&mut state, customers, None);
    }
    world.sleep_ms(3 * LAG_MS_MAX).await;
    if world.one_in(3) {
        // The manual asks for `balance --search`, which begins with this doubt.
        Origin::Backup.restore(&mut world.state());
        let process = Process::start(world, STEPS);
        let client = process.client();
        process.run(600_000, Counter::new(Some("restored".as_ref()), own(0)).doubt(client.host())).await;
    }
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
                0 => sweep(&mut world.state(), address, None),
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
    let units = {
        let state = world.state();
        let coins = (0..=customers).flat_map(|address| state.ledger.coins_of(own(address), IN_POOL));
        coins.map(|coin| coin.amount.units()).sum()
    };
    world.check(found == Some(units), || format!("the restored shop finds {found:?} of {units} units"));
    Box::pin(repeat_payout(world, customers)).await;
    Box::pin(count_searches(world)).await;
}

impl Origin {
    fn draw(world: &World) -> Self {
        [Self::Phrase, Self::Backup, Self::Release][world.below(3) as usize]
    }

    /// Empties the disk but for this state directory.
    fn restore(self, state: &mut State) {
        let notes = match self {
            Self::Phrase => "",
            Self::Backup => "\n1;\nsearched 10000;",
            Self::Release => "\n1;",
        };
        state.files.clear();
        state.files.insert(format!("restored/{}.used", own(0)).into(), notes.to_owned());
    }
}

/// Runs drawn commands of a wallet with one address, and counts their questions about its last.
async fn count_searches(world: &World) {
    let origin = Origin::draw(world);
    {
        let mut state = world.state();
        state.found([pay((&CUSTOMER.public()).into(), 100 * TIME)]);
        deposit(&mut state, 0);
        origin.restore(&mut state);
    }
    world.sleep_ms(3 * LAG_MS_MAX).await;
    {
        let mut state = world.state();
        prune(&mut state);
        state.is_calm = true;
        // Filtered nodes name no active addresses, and a gateway may answer the two parts of a search from different nodes.
        state.nodes.iter_mut().for_each(|node| node.is_filtered = false);
        state.has_gateway = false;
    }
    let last = address_text(&own(KEYS.len() - 1), Devnet);
    // The backup is that of a wallet which was created here.
    let mut allowed = usize::from(!matches!(origin, Origin::Backup));
    let has_archive = world.state().nodes.iter().any(|node| node.first_block == 1);
    let knows_addresses = allowed == 0 || has_archive;
    // Without id coins, only the old blocks could show that no copy has paid.
    let again = !has_archive && world.state().ledger.rules != Rules::Coins;
    let mut commands = Vec::new();
    for number in 0..4 {
        let command = ["balance", "address", "payout"][world.below(3) as usize];
        let process = Process::start(world, STEPS);
        let work = async {
            let wallet = open(&process).await?.with_signer(Arc::new(KEYS.clone()));
            match command {
                "balance" => wallet.balance().await.map(drop),
                "address" => wallet.new_address().await.map(drop),
                _ => {
                    let order = Order::new(PAYEE, Amount(PAYOUT_UNITS + number)).with_id(number.to_string());
                    wallet.pay(&Order { again, ..order }).await.map(drop)
                }
            }
        };
        let result = process.run(600_000, Box::pin(work)).await;
        let searches = process.surveys.lock().unwrap().iter().filter(|request| request.contains(&last)).count();
        commands.push((command, searches));
        let is_right = match &result {
            Some(result) if command == "address" && !knows_addresses => matches!(result, Err(Error::UnknownAddresses)),
            result => matches!(result, Some(Ok(()))),
        };
        world.check(is_right && searches <= allowed, || {
            format!("from {origin:?}, the commands search too often or fail: {commands:?}, {result:?}")
        });
        allowed = allowed.saturating_sub(searches);
    }
}

/// Restores the shop once more, lets it search, and repeats the payout at nodes that have all blocks.
async fn repeat_payout(world: &World, customers: usize) {
    let origin = Origin::draw(world);
    {
        let mut state = world.state();
        state.found([pay((&CUSTOMER.public()).into(), 100 * TIME)]);
        deposit(&mut state, customers);
        sweep(&mut state, customers, Some("payout"));
        origin.restore(&mut state);
        state.may_upgrade(2);
    }
    world.sleep_ms(3 * LAG_MS_MAX).await;
    prune(&mut world.state());
    let process = Process::start(world, STEPS);
    let search = async {
        let wallet = open(&process).await?;
        wallet.counter.doubt(wallet.chain().host()).await;
        wallet.search_at_least(ADDRESSES_MAX, Recheck::All).await
    };
    let has_searched = matches!(process.run(600_000, Box::pin(search)).await, Some(Ok(_)));
    if matches!(origin, Origin::Backup) && !has_searched {
        return;
    }

    world.state().nodes.iter_mut().for_each(|node| node.first_block = 1);
    let order = Order { wait: Duration::from_secs(3), ..Order::new(PAYEE, Amount(PAYOUT_UNITS)).with_id("payout") };
    let process = Process::start(world, 4 * STEPS);
    let paying = async { open(&process).await?.with_signer(Arc::new(KEYS.clone())).pay(&order).await };
    let result = process.run(600_000, Box::pin(paying)).await;
    world.sleep_ms(3 * LAG_MS_MAX).await;
    let mut state = world.state();
    if matches!(result, Some(Err(Error::PaidByCopy(_)))) {
        state.count("stopped after a restore");
    }
    let payouts = state.ledger.coins_of(PAYEE, IN_POOL).count();
    state.check(payouts == 1, || format!("from {origin:?}, the restored shop pays an id again: {result:?}"));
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
