//! A wallet with stake: it and a stranger bond, withdraw and pay to each other, get rewards, and are slashed.
//!
//! The oracle is that the rows of an export add up to the wallet's worth after each block, with the true fees, and that
//! the watcher reports each deposit. An export may lack something only if it says so, and no node could do better.

use super::host::Process;
use super::ledger::{CUSTOMER, IN_POOL, KEYS, Ledger, TIME, own, pay};
use super::node::{LAG_MS_MAX, Mode};
use super::world::{State, World};
use crate::chain::history::{Extent, Kind, Movement, Query, Statement};
use crate::chain::watch::{Incoming, Watcher};
use crate::{Chain, Trust};
use futures::future::{join, select};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::address::{NetworkKind::Devnet, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::transaction::{Input, Lock, Output, TransactionBody};

/// The fee of each transaction. Ten does not divide it, so penalties are rounded.
const FEE: u64 = 11_003;

fn wallet() -> [Owner; 2] {
    [own(0), own(1)]
}

/// Returns a key of the wallet, or the stranger's.
fn somebody(state: &mut State) -> PublicKey {
    [&KEYS[0], &KEYS[0], &KEYS[1], &CUSTOMER][state.below(4) as usize].public()
}

fn some_validator(state: &mut State) -> PublicKey {
    KEYS[10 + usize::from(state.one_in(4))].public()
}

/// Runs on a new ledger and an empty disk.
pub async fn run(world: &World) {
    found(&mut world.state());
    for _ in 0..4 + world.below(8) {
        act(&mut world.state());
        world.sleep_ms(world.below(1_500)).await;
    }
    if world.one_in(4) {
        return watch(world).await;
    }
    let period = world.one_in(2).then(|| some_period(&mut world.state()));
    prune(&mut world.state());
    let meanwhile = async {
        for _ in 0..3 {
            world.sleep_ms(world.below(300)).await;
            act(&mut world.state());
        }
    };
    join(Box::pin(export(world, period)), meanwhile).await;
}

fn found(state: &mut State) {
    let mut outputs = vec![pay(own(0), 3_000 * TIME), pay((&CUSTOMER.public()).into(), 3_000 * TIME)];
    for _ in 0..2 {
        let lock = Lock::Bond { validator: some_validator(state), owner: (&somebody(state)).into() };
        outputs.push(Output { amount: Amount(1_000 * TIME), lock });
    }
    state.found(outputs);
    state.files.clear();
    state.is_calm = true;
    state.nodes.iter_mut().for_each(|node| (node.mode, node.first_block) = (Mode::Honest, 1));
}

/// Slashes a validator, pays a reward, or spends some output in a way that its lock allows.
fn act(state: &mut State) {
    let now_ms = state.now_ms();
    state.ledger.advance(now_ms);
    let payer = somebody(state);
    let payee = Owner::from(&somebody(state));
    let validator = some_validator(state);
    if state.one_in(5) {
        return state.ledger.accuse(validator);
    }
    let coins = Vec::from_iter(state.ledger.coins_of((&payer).into(), IN_POOL));
    if coins.is_empty() || state.one_in(10) {
        return state.ledger.reward(pay(payee, 7 * TIME), now_ms);
    }
    let input = coins[state.below(coins.len() as u64) as usize];
    let spent = state.ledger.output(&input.outpoint);
    let rest = state.ledger.worth(spent, state.ledger.tip()) - FEE;
    let mut signers = vec![payer];
    let outputs = match spent.lock {
        Lock::Bond { validator, .. } => {
            vec![Output {
                amount: Amount(input.amount.units() - FEE),
                lock: Lock::Unbonding { validator, owner: payee },
            }]
        }
        Lock::Unbonding { .. } if state.ledger.unspent(&input.outpoint, state.ledger.tip()).is_none() => return,
        _ if rest > 1_001 * TIME && !state.one_in(3) => {
            signers.push(validator);
            let bond = Output { amount: Amount(1_000 * TIME), lock: Lock::Bond { validator, owner: payee } };
            vec![bond, pay((&payer).into(), rest - 1_000 * TIME)]
        }
        _ => vec![pay(payee, rest / 2), pay((&payer).into(), rest - rest / 2)],
    };
    signers.sort();
    let body = TransactionBody { inputs: vec![input], outputs, memo: Vec::new(), signers };
    state.ledger.finalize(crate::keys::unsigned(body), now_ms);
}

/// Returns the first block of a period, and the first one after it.
fn some_period(state: &mut State) -> [u64; 2] {
    let first = 1 + state.below(state.ledger.tip());
    [first, first + state.below(state.ledger.tip() + 1 - first)]
}

/// Prunes some nodes. Those behind a gateway keep the same blocks, as the manual demands.
fn prune(state: &mut State) {
    for at in 0..state.nodes.len() {
        let first_block = if state.one_in(2) { 1 } else { 1 + state.below(state.ledger.tip()) };
        let first_block = if state.has_gateway && at > 0 { state.nodes[0].first_block } else { first_block };
        state.nodes[at].first_block = first_block;
    }
}

async fn export(world: &World, period: Option<[u64; 2]>) {
    let time_ms = |height: u64| world.state().ledger.blocks[height as usize].time_ms;
    let [since_ms, until_ms] = period.map_or([0, u64::MAX], |period| period.map(time_ms));
    let owners = wallet();
    let tip_min = period.map_or(0, |[_, end]| end);
    let query = Query { tip_min, ..Query::new(&owners, Extent { since_ms, ..Extent::ALL }) };
    let process = Process::start(world, 1);
    let work = async {
        let chain = Chain::connect(process.client(), Trust::default()).await?;
        chain.most_complete(|| chain.statement_until(query, until_ms), |statement| statement).await
    };
    let result = process.run(600_000, work).await.unwrap();
    let mut state = world.state();
    let has_archive = state.nodes.iter().any(|node| node.first_block == 1 && !node.is_filtered);
    match result {
        Ok(statement) => {
            let whole = statement.ensure_whole(None);
            state.check(whole.is_ok() || !has_archive, || format!("an archive was there, but {whole:?}"));
            // A filtered node lists no slashings. The export then fails, since its balances may be wrong.
            if !statement.lacks_slashings {
                let [first, end] = period.unwrap_or([1, statement.listing.tip.height + 1]);
                check_rows(&mut state, &statement, first.max(statement.missing_below.unwrap_or_default())..end);
            }
        }
        Err(error) => state.check(false, || format!("no export of stake: {error}")),
    }
}

fn worth(ledger: &Ledger, height: u64) -> u64 {
    let coins = wallet().into_iter().flat_map(|owner| ledger.coins_of(owner, height));
    coins.map(|coin| ledger.worth(ledger.output(&coin.outpoint), height)).sum()
}

/// Compares an exported statement with the ledger, newest block first, up to the first row without amount or balance.
fn check_rows(state: &mut State, statement: &Statement, heights: std::ops::Range<u64>) {
    // The export fails for the figures up to this block.
    let doubtful = statement.doubtful_fee.map(|txid| state.ledger.find(txid).unwrap().height);
    for height in heights.rev().filter(|height| Some(*height) > doubtful) {
        let mut balance = i128::from(worth(&state.ledger, height));
        for entry in statement.entries.iter().filter(|entry| entry.height == Some(height)) {
            let booking = &entry.booking;
            let Some((amount, stated)) = booking.amount.zip(booking.balance) else {
                return state.check(statement.lacks_figures, || format!("no word about {entry:?}"));
            };
            state.count(booking.kind.name());
            let is_slashing = matches!(booking.kind, Kind::Slashing | Kind::SlashingReversed);
            let is_paying = !is_slashing
                && is_paid_by_wallet(&state.ledger, &state.ledger.find(entry.txid).unwrap().transaction.body);
            let moved: i128 = booking.movements.iter().map(Movement::effect).sum();
            let is_true =
                balance == stated.into() && moved == amount.into() && booking.fee == FEE * u64::from(is_paying);
            state.check(is_true, || format!("the wallet is worth {balance} after {entry:?}"));
            balance -= i128::from(amount) - i128::from(booking.fee);
        }
        let before = worth(&state.ledger, height - 1);
        let adds_up = balance == before.into() || statement.lacks_figures;
        state.check(adds_up, || format!("the rows of block {height} begin at {balance}, not {before}"));
    }
}

fn is_paid_by_wallet(ledger: &Ledger, body: &TransactionBody) -> bool {
    body.inputs.iter().any(|Input { outpoint, .. }| wallet().contains(ledger.output(outpoint).lock.owner()))
}

/// Checks that each payment from outside is delivered, and that each arrival of stake gets a notice instead.
async fn watch(world: &World) {
    world.sleep_ms(2 * LAG_MS_MAX).await;
    let mut expected = BTreeSet::new();
    {
        let ledger = &world.state().ledger;
        for transaction in ledger.finals.iter().map(|done| &done.transaction) {
            let Output { amount, lock } = transaction.body.outputs[0];
            let delivered = matches!(lock, Lock::Address(_)).then_some(amount);
            if wallet().contains(lock.owner()) && (delivered.is_none() || !is_paid_by_wallet(ledger, &transaction.body))
            {
                expected.insert((transaction.txid().to_string(), delivered));
            }
        }
    }
    let process = Process::start(world, 1);
    let mut watcher = Watcher::of_wallet(process.client(), Arc::new(wallet().to_vec()), Devnet, "stake".as_ref());
    watcher.from = Some(1);
    let reported = RefCell::new(BTreeSet::new());
    let receive = |payment: Incoming| {
        reported.borrow_mut().insert((payment.txid.to_string(), Some(payment.amount)));
        std::future::ready(Ok(()))
    };
    let note =
        |text: &str| reported.borrow_mut().extend(text.split_once(" brings ").map(|(txid, _)| (txid.to_owned(), None)));
    let all_reported = async {
        while !reported.borrow().is_superset(&expected) {
            world.sleep_ms(500).await;
        }
    };
    process.run(30_000, select(Box::pin(watcher.run(receive, note)), Box::pin(all_reported))).await;
    world.check(*reported.borrow() == expected, || format!("the watcher has reported {reported:?}, not {expected:?}"));
}
