//! Regression tests for faults that single seeds have found. A seed changes its meaning with each new draw, so these
//! stage the faults themselves.

use super::host::Process;
use super::ledger::{CUSTOMER, KEYS, Ledger, Rules, TIME, own, pay};
use super::node::{Mode, Node};
use super::shop::{FAR, FAR_UNITS};
use super::world::World;
use crate::chain::history::{Extent, Query};
use crate::codec::digest;
use crate::{Chain, Error, Order, Trust, Wallet};
use std::collections::BTreeMap;
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::transaction::Transaction;

fn honest() -> Node {
    Node { first_block: 1, inputs_max: 256, ..Node::default() }
}

/// Runs a script in a calm world with one node.
pub fn play<T>(seed: u64, script: impl AsyncFnOnce(&World) -> T) -> T {
    play_under(Rules::Coins, seed, script)
}

pub fn play_under<T>(rules: Rules, seed: u64, script: impl AsyncFnOnce(&World) -> T) -> T {
    let outputs = [pay(own(0), TIME), pay(own(FAR), FAR_UNITS), pay((&CUSTOMER.public()).into(), 100 * TIME)];
    let world = World::new(seed, Ledger::new(rules, 1_000, outputs));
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
                    wallet.pay_observed(&order, &mut |attempt: &Transaction| sent = Some(attempt.txid())).await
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
    assert!((0..90).filter(is_resent).count() > 1);
}

/// The retry named only its own attempt, and so advised repeats that another refund blocked for ever.
#[test]
fn a_retry_that_another_payment_blocks_names_both() {
    play(0, async |world| {
        let now_ms = world.state().now_ms();
        let received = world.state().ledger.income(own(0), 10 * TIME, "", now_ms);
        let chain = Chain::connect(Process::start(world, 1).client(), Trust::default()).await.unwrap();
        let wallet = Wallet::new(chain, KEYS[..1].to_vec(), Some("state".as_ref())).unwrap();
        let first = wallet.refund(received, Some(Amount(5 * TIME))).await.unwrap();
        let forced = Order { again: true, ..wallet.refund(received, Some(Amount(TIME / 2))).await.unwrap() };
        let own_attempt = wallet.draft(&first, &mut ()).await.unwrap().transactions()[0].txid();
        let other = wallet.draft(&forced, &mut ()).await.unwrap().transactions()[0].txid();
        let error = wallet.pay(&first).await.unwrap_err();
        assert!(matches!(error, Error::Unfinished { txid, .. } if txid == other), "{error}");
        assert!(error.to_string().contains(&own_attempt.to_string()), "{error}");
    });
}

/// With `again`, a wallet built the very payment that it had found at its copy, and took that for its own.
#[test]
fn a_known_payment_of_a_copy_is_not_built_again_from_stale_coins() {
    // The salt of a fee comes from the first digits of its id's digest.
    let mut seen = BTreeMap::new();
    let with_twin = |id: String| Some([seen.insert(digest(&id)[..4].to_owned(), id.clone())?, id]);
    let [first, second] = (0..u32::MAX).map(|number| number.to_string()).find_map(with_twin).unwrap();
    play_under(Rules::NoCoins, 0, async |world| {
        let command = async |state: &str, again| {
            let chain = Chain::connect(Process::start(world, 1).client(), Trust::default()).await?;
            let order = Order { again, ..Order::new(Owner([9; 20]), Amount(TIME / 4)).with_id(state) };
            Wallet::new(chain, KEYS[..1].to_vec(), Some(state.as_ref()))?.pay(&order).await
        };
        let copied = command(&first, false).await.unwrap().txid;
        assert!(matches!(command(&second, false).await, Err(Error::PaidByCopy(_))));
        let height = world.state().ledger.find(copied).unwrap().height;
        let tip = world.state().ledger.tip();
        world.state().nodes[0].mode = Mode::Lagging(tip.min(height - 1), false);
        let catching_up = async {
            world.sleep_ms(2_000).await;
            world.state().nodes[0].mode = Mode::Honest;
        };
        let (paid, ()) = futures::future::join(Box::pin(command(&second, true)), catching_up).await;
        assert_ne!(paid.unwrap().txid, copied);
    });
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
fn a_later_page_from_a_node_that_has_pruned_makes_the_list_incomplete() {
    assert_eq!(list_at(vec![honest(), honest()]).unwrap(), 15);
    assert!(matches!(list_at(vec![honest(), Node { first_block: 4, ..honest() }]), Err(Error::MissingBlocks { .. })));
}

/// An export of 100,000 payments took three minutes, and then failed since the tip of its list had become old.
#[test]
fn a_history_whose_proofs_take_minutes_does_not_blame_the_node() {
    // Returns the history's duration. Ten minutes pass at `pause_at_ms`.
    let read = |extent, pause_at_ms| {
        play(0, async |world| {
            let now_ms = world.state().now_ms();
            world.state().ledger.income(own(1), TIME, "", now_ms);
            world.sleep_ms(5_000).await;
            let chain = Chain::connect(Process::start(world, 1).client(), Trust::default()).await.unwrap();
            let start_ms = world.state().uptime_ms;
            let history = async {
                assert_eq!(chain.history(&[own(1)], extent).await.unwrap().len(), 1);
                world.state().uptime_ms - start_ms
            };
            let pause = async {
                world.sleep_ms(pause_at_ms).await;
                world.state().skipped_ms += 600_000;
            };
            futures::future::join(Box::pin(history), pause).await.0
        })
    };
    for extent in [Extent::ALL, Extent { count: 5, ..Extent::ALL }] {
        read(extent, read(extent, 10_000) - 1);
    }
}
