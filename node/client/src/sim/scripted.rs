//! Regression tests for faults that single seeds have found. A seed changes its meaning with each new draw, so these
//! stage the faults themselves.

use super::host::Process;
use super::ledger::{CUSTOMER, KEYS, Ledger, TIME, own, pay};
use super::node::{Mode, Node};
use super::shop::{FAR, FAR_UNITS};
use super::world::World;
use crate::history::{Extent, Query};
use crate::{Chain, Error, Order, Trust, Wallet};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;

fn honest() -> Node {
    Node { first_block: 1, inputs_max: 256, ..Node::default() }
}

/// Runs a script in a calm world with one node.
fn play<T>(seed: u64, script: impl AsyncFnOnce(&World) -> T) -> T {
    let outputs = [pay(own(0), TIME), pay(own(FAR), FAR_UNITS), pay((&CUSTOMER.public()).into(), 100 * TIME)];
    let world = World::new(seed, Ledger::new(1_000, outputs));
    world.state().nodes = vec![honest()];
    let mut result = None;
    world.run(Box::pin(async { result = Some(script(&world).await) }));
    assert_eq!(world.state().violation, None);
    result.unwrap()
}

/// The beginning of the count 126 was read as 12, and the wallet never looked at its last address again.
#[test]
fn a_search_that_is_killed_at_any_byte_of_its_notes_loses_no_address() {
    play(0, async |world| {
        let process = Process::start(world, 1);
        let balance = async || super::restores::open(&process).await.unwrap().balance().await.unwrap().spendable;
        balance().await;
        let counter = std::path::PathBuf::from(format!("restored/{}.used", own(0)));
        let notes = world.state().files[&counter].clone();
        assert_eq!(notes, "\n126;\nsearched 130;");
        for length in 0..=notes.len() {
            world.state().files.insert(counter.clone(), notes[..length].to_owned());
            assert_eq!([balance().await, balance().await], [TIME + FAR_UNITS; 2], "{length} bytes");
        }
    });
}

/// A command was killed after it had shown its txid. The next month's order sent that payment again, as a new one.
#[test]
fn a_payment_that_is_sent_again_after_a_kill_at_any_step_counts_as_earlier() {
    let order = Order { wait: Duration::ZERO, ..Order::new(Owner([9; 20]), Amount(TIME / 4)) };
    let is_resent = |steps: &u64| {
        play(*steps, async |world| {
            let command = async |process: Process| {
                let mut sent = None;
                let work = async {
                    let chain = Chain::connect(process.client(), Trust::default()).await?;
                    let wallet = Wallet::new(chain, KEYS[..1].to_vec(), Some("state".as_ref()))?;
                    wallet.pay_with(&order, |attempt| sent = Some(attempt.txid())).await
                };
                (process.run(60_000, work).await, sent)
            };
            let (_, shown) = command(Process::start(world, 1).killed_after(*steps)).await;
            // The node restarts, so that no receipt gives the first try away.
            world.state().ledger.travelling.clear();
            let (paid, sent) = command(Process::start(world, 1)).await;
            let paid = paid.unwrap().unwrap();
            assert!(paid.earlier || shown != Some(paid.txid), "killed after {steps} steps");
            shown.is_some() && sent == shown
        })
    };
    assert!((0..30).filter(is_resent).count() > 1);
}

/// Lists fifteen payments in two pages, while each call reaches the next of `nodes`. Returns their number if the list
/// is called complete.
fn list_at(mut nodes: Vec<Node>) -> Result<usize, Error> {
    play(0, async |world| {
        for _ in 0..15 {
            let now_ms = world.state().now_ms();
            world.state().ledger.income(own(1), TIME, "", now_ms);
            world.sleep_ms(1_000).await;
        }
        world.state().nodes = vec![nodes.remove(0)];
        world.state().successors = nodes.into();
        let chain = Chain::connect(Process::start(world, 1).client(), Trust::default()).await?;
        let listing = chain.list(Query { from: 1, ..Query::new(&[own(1)], Extent::ALL) }).await?;
        chain.ensure_complete(&listing, 1, 0).await.map(|()| listing.entries.len())
    })
}

#[test]
fn a_later_page_from_a_node_that_lags_and_overstates_its_tip_is_asked_for_again() {
    let boaster = Node { mode: Mode::Lagging(3, false), overstates_tip: true, ..honest() };
    assert_eq!(list_at(vec![honest(), boaster, honest()]).unwrap(), 15);
}

#[test]
fn a_later_page_from_an_old_node_that_has_pruned_makes_the_list_incomplete() {
    let old = |first_block| Node { is_old: true, first_block, ..honest() };
    assert_eq!(list_at(vec![old(1), honest(), old(1)]).unwrap(), 15);
    assert!(matches!(list_at(vec![old(1), honest(), old(4)]), Err(Error::MissingBlocks { .. })));
}
