//! The copies of one wallet: two machines with its key and a watch-only one, whose states are restored or lost.

use super::host::Process;
use super::ledger::{IN_POOL, KEYS, Rules, TIME, own, pay};
use super::node::{LAG_MS_MAX, Mode};
use super::world::{State, World};
use crate::keys::{IdKey, PUBLISHED};
use crate::{Chain, Error, Order, Trust, Wallet};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// The state directories.
const MACHINES: [&str; 3] = ["first", "second", WATCH_ONLY];
pub const WATCH_ONLY: &str = "twin";
/// Longest wait for the finality of a transaction.
pub const WAIT: Duration = Duration::from_secs(3);
/// Pause between two steps, in milliseconds. Slow transactions take less.
pub const PAUSE_MS: u64 = 12_000;

pub fn some_machine(world: &World) -> &'static str {
    MACHINES[world.below(3) as usize]
}

pub async fn open(process: &Process, machine: &str) -> Result<Wallet, Error> {
    let chain = Chain::connect(process.client(), Trust::default()).await?;
    let state = Some(machine.as_ref());
    match machine {
        WATCH_ONLY => Ok(Wallet::watch_only(chain, vec![KEYS[0].public()], 1, state)?.with_id_key(IdKey::of(&KEYS[0]))),
        _ => Wallet::new(chain, KEYS[..1].to_vec(), state),
    }
}

/// Returns an order that only holds the options of a command.
pub fn options(again: bool) -> Order {
    Order { wait: WAIT, again, ..Order::many([]) }
}

/// Returns whether a command has stopped at spends that its journal lacks.
pub const fn is_doubt(error: &Error) -> bool {
    matches!(error, Error::PaidByCopy(_) | Error::Unaccounted(_))
}

/// Returns whether every node that keeps up offers id coins.
pub fn has_coins(state: &State) -> bool {
    let seen = state.ledger.blocks.partition_point(|block| block.time_ms + LAG_MS_MAX <= state.now_ms());
    state.ledger.has_ids(seen.saturating_sub(1) as u64)
}

/// Returns whether the ledger has the mark that ends a publication.
pub fn is_published(state: &State) -> bool {
    state.ledger.spender(&IdKey::PUBLIC.coin(own(0), PUBLISHED), IN_POOL).is_some()
}

/// Does what `wallet publish` does. A watch-only wallet has its file signed, and submits it.
pub async fn publish(wallet: &Wallet, again: bool) -> Result<(), Error> {
    let plan = Box::pin(wallet.plan_publication(&options(again), &mut ())).await?;
    if wallet.ensure_can_sign().is_ok() || plan.orders.is_empty() {
        return Box::pin(wallet.publish(&plan, &mut ())).await;
    }
    let mut draft = Box::pin(wallet.draft_chain(plan.orders.into_iter(), &plan.prices, usize::MAX, &mut ())).await?;
    draft.sign(&KEYS[..1]);
    Box::pin(wallet.submit_checked(&draft, again, WAIT, &mut ())).await.map(drop)
}

/// The last backup of all state directories.
#[derive(Default)]
pub struct Backup(BTreeMap<PathBuf, String>);

impl Backup {
    /// Changes a state directory and a node, and may bring money.
    pub fn upset(&mut self, world: &World) {
        let machine = some_machine(world);
        let mut state = world.state();
        match state.below(6) {
            0 => self.0 = state.files.clone(),
            1 | 2 => {
                state.files.retain(|path, _| !path.starts_with(machine));
                state.files.extend(self.0.clone().into_iter().filter(|(path, _)| path.starts_with(machine)));
                state.count("restored");
            }
            3 => {
                state.files.retain(|path, _| !path.starts_with(machine));
                state.count("state lost");
            }
            _ => {}
        }
        // Copies that see the same coins choose the same, and their conflict would hide a missing guard.
        if state.one_in(2) {
            let (now_ms, whole) = (state.now_ms(), [4, 7, 20, 300][state.below(4) as usize]);
            state.ledger.reward(pay(own(0), whole * TIME), now_ms);
        }
        let count = state.nodes.len() as u64;
        let (at, tip) = (state.below(count) as usize, state.ledger.tip());
        state.nodes[at].mode = Mode::Honest;
        match state.below(8) {
            0 => state.nodes[at].first_block = tip.max(1),
            1 => state.nodes[at].mode = Mode::Lagging(tip, true),
            2 => state.nodes[at].mode = Mode::Down,
            3 => state.nodes[at].first_block = 1,
            // A liar may hold a payment back, which only the coin of its id makes harmless.
            4 if state.ledger.rules == Rules::Coins => state.nodes[at].mode = Mode::Lying(state.below(tip + 1)),
            _ => {}
        }
        let node = state.nodes[at].clone();
        state.trace(|| format!("upset {machine}; node {at}: {node:?}"));
    }
}
