//! [Regression tests](super::scripted) in which a signed file or a stop meets the work of a copy.

use super::host::Process;
use super::ledger::{KEYS, Rules, TIME, own};
use super::lists;
use super::machines::{self, PAUSE_MS, WAIT, WATCH_ONLY, options};
use super::node::Mode;
use super::scripted::{play, play_under};
use super::world::World;
use crate::keys::{Draft, has_id_coin};
use crate::payments::payroll::{List, Row};
use crate::{Error, Order, Wallet};
use std::time::Duration;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

async fn wallet_at(world: &World, machine: &str) -> Wallet {
    machines::open(&Process::start(world, 1), machine).await.unwrap()
}

/// Brings rule set 5 if the rules are to change, and a coin that copies prefer to the one of an earlier file.
async fn upgrade(world: &World) {
    let now_ms = world.state().now_ms();
    world.state().may_upgrade(1);
    world.state().ledger.income(own(0), TIME / 2, "", now_ms);
    world.sleep_ms(PAUSE_MS).await;
}

/// Returns a list with a part for each row.
fn wages(units: [u64; 3]) -> Vec<Row> {
    let row = |(at, units)| Row { memo: format!("row {at}"), ..Row::new(Owner([at; 20]), Amount(units)) };
    (10..).zip(units).map(row).collect()
}

/// Drafts and signs a list, and sends its first part past all journals. Returns the file and that part.
async fn begin_elsewhere(world: &World, rows: Vec<Row>) -> (Draft, Txid) {
    let twin = wallet_at(world, WATCH_ONLY).await;
    let mut progress = lists::progress(&twin, Some(rows)).await.unwrap();
    let mut file = progress.draft(&options(false), usize::MAX, &mut ()).await.unwrap();
    file.sign(&KEYS[..1]);
    let begun = twin.chain().send(&file.transactions()[0], None, WAIT).await.unwrap().txid;
    (file, begun)
}

/// Only the journal was asked about a file without an id coin, and it takes a copy's cancellation for harmless.
#[test]
fn a_file_from_before_id_coins_is_refused_after_a_copy_has_cancelled_its_id() {
    play_under(Rules::Upgraded, 0, async |world| {
        let order = Order::new(Owner([9; 20]), Amount(TIME / 4)).with_id("old");
        let mut file = wallet_at(world, WATCH_ONLY).await.draft(&order, &mut ()).await.unwrap();
        file.sign(&KEYS[..1]);
        upgrade(world).await;
        wallet_at(world, "first").await.cancel_id("old", &options(false), &mut ()).await.unwrap();
        for (machine, again) in [(WATCH_ONLY, false), ("second", false), ("second", true)] {
            let result = wallet_at(world, machine).await.submit_checked(&file, again, WAIT, &mut ()).await;
            assert!(result.unwrap_err().to_string().contains("lacks the coin of its id"), "{machine}");
        }
        let without_wallet = wallet_at(world, "second").await.chain().submit(&file, WAIT, &mut ()).await;
        assert!(without_wallet.unwrap_err().to_string().contains("lacks the coin of its id"));
        let result = wallet_at(world, WATCH_ONLY).await.draft(&order, &mut ()).await;
        assert!(matches!(result, Err(Error::Unfinished { .. })), "{result:?}");
    });
}

#[test]
fn the_rest_of_a_file_from_before_id_coins_is_refused_after_a_copy_has_stopped_its_list() {
    play_under(Rules::Upgraded, 0, async |world| {
        let rows = wages([TIME / 10; 3]);
        let (file, begun) = begin_elsewhere(world, rows.clone()).await;
        upgrade(world).await;
        let first = wallet_at(world, "first").await;
        let mut stopping = lists::progress(&first, Some(rows)).await.unwrap();
        stopping.adopt(begun).await.unwrap();
        stopping.stop(&options(false), None).await.unwrap();
        assert!(lists::submit(&wallet_at(world, WATCH_ONLY).await, &file, false).await.is_err());
        assert_eq!(world.state().ledger.with_memo("row 11").count(), 0);
    });
}

/// The stop wrote the row out as unpaid, and so invited a second payment.
#[test]
fn a_stop_does_not_call_a_row_unpaid_that_a_copy_has_corrected_and_paid() {
    play(0, async |world| {
        let first = wallet_at(world, "first").await;
        let mut progress = lists::progress(&first, Some(wages([TIME / 10; 3]))).await.unwrap();
        progress.pay_next(&options(false), &mut ()).await.map_err(|failure| failure.error).unwrap();
        drop(progress);
        let corrected = List::new(lists::ID, wages([TIME / 10, TIME / 5, TIME / 10]));
        wallet_at(world, "second").await.pay_list(&corrected, &mut ()).await.unwrap();
        let result = lists::progress(&first, None).await.unwrap().stop(&options(false), None).await;
        assert!(result.unwrap_err().to_string().contains("other contents"));
    });
}

/// The first submission was lost, and the second one skipped the rule for old ids.
#[test]
fn a_file_that_is_submitted_once_more_stops_at_the_payment_of_a_copy() {
    play_under(Rules::NoCoins, 0, async |world| {
        let order = Order::new(Owner([9; 20]), Amount(TIME / 4)).with_id("old");
        let twin = wallet_at(world, WATCH_ONLY).await;
        let mut file = twin.draft(&order, &mut ()).await.unwrap();
        file.sign(&KEYS[..1]);
        let mut crash = |_: &Transaction| world.state().nodes[0].mode = Mode::Down;
        assert!(matches!(twin.submit(&file, Duration::from_secs(1), &mut crash).await, Err(Error::NotFinal { .. })));
        world.state().nodes[0].mode = Mode::Honest;
        upgrade(world).await;
        wallet_at(world, "first").await.pay(&order).await.unwrap();
        let result = twin.submit(&file, WAIT, &mut ()).await;
        assert!(matches!(result, Err(Error::PaidByCopy(_))), "{result:?}");
    });
}

/// The first part passed since it was final, and the rule for old ids was then skipped for the others.
#[test]
fn a_file_whose_first_part_is_final_stops_at_the_payment_of_a_copy() {
    play_under(Rules::NoCoins, 0, async |world| {
        let rows = wages([TIME / 10; 3]);
        let (file, begun) = begin_elsewhere(world, rows.clone()).await;
        upgrade(world).await;
        let first = wallet_at(world, "first").await;
        lists::progress(&first, Some(rows.clone())).await.unwrap().adopt(begun).await.unwrap();
        first.pay_list(&List::new(lists::ID, rows), &mut ()).await.unwrap();
        let result = lists::submit(&wallet_at(world, "second").await, &file, false).await;
        assert!(matches!(result, Err(Error::PaidByCopy(_))), "{result:?}");
    });
}

/// The journal knew every spend, so the rule for old ids let the file pass.
#[test]
fn the_rest_of_a_copys_file_is_refused_where_its_rows_were_paid_from_other_coins() {
    play_under(Rules::NoCoins, 0, async |world| {
        let rows = wages([TIME / 10; 3]);
        let (file, begun) = begin_elsewhere(world, rows.clone()).await;
        upgrade(world).await;
        let first = wallet_at(world, "first").await;
        let mut paying = lists::progress(&first, Some(rows)).await.unwrap();
        paying.adopt(begun).await.unwrap();
        paying.pay_next(&options(false), &mut ()).await.map_err(|failure| failure.error).unwrap();
        drop(paying);
        assert!(lists::submit(&first, &file, false).await.unwrap_err().to_string().contains("outdated"));
        assert_eq!(world.state().ledger.with_memo("row 11").count(), 1);
    });
}

/// A copy that knew only a payee's row 1 counted one paid row, took it for row 0, and so never read the coin of row 0.
#[test]
fn a_copy_that_knows_only_a_later_part_calls_no_earlier_row_unpaid() {
    play(0, async |world| {
        let rows = Vec::from_iter(wages([TIME / 10; 3]).into_iter().map(|row| Row { to: Owner([10; 20]), ..row }));
        begin_elsewhere(world, rows.clone()).await;
        let twin = wallet_at(world, WATCH_ONLY).await;
        let mut drafting = lists::progress(&twin, None).await.unwrap();
        let mut second = drafting.draft(&options(false), 1, &mut ()).await.unwrap();
        second.sign(&KEYS[..1]);
        let first = wallet_at(world, "first").await;
        lists::submit(&first, &second, false).await.unwrap();
        let mut stopping = lists::progress(&first, Some(rows)).await.unwrap();
        assert_eq!(stopping.tally.paid_count(), 1);
        stopping.stop(&options(false), None).await.unwrap();
        assert_eq!(Vec::from_iter(stopping.tally.unpaid().map(|(_, row)| &row.memo)), ["row 12"]);
    });
}

#[test]
fn a_list_from_before_id_coins_ends_when_a_copy_without_its_parts_cancels_its_id() {
    play_under(Rules::Upgraded, 0, async |world| {
        let list = List::new(lists::ID, wages([TIME / 10; 3]));
        let first = wallet_at(world, "first").await;
        first.pay_list(&List::new(lists::ID, list.rows[..1].to_vec()), &mut ()).await.unwrap();
        upgrade(world).await;
        wallet_at(world, "second").await.cancel_id(lists::ID, &options(true), &mut ()).await.unwrap();
        assert!(first.pay_list(&list, &mut ()).await.unwrap_err().to_string().contains("was stopped"));
    });
}

/// Lets the node forget all blocks but a new one.
async fn prune(world: &World) {
    upgrade(world).await;
    let mut state = world.state();
    let now_ms = state.now_ms();
    state.ledger.advance(now_ms);
    state.nodes[0].first_block = state.ledger.tip();
}

/// The spent coin of the plain id passed for a publication.
#[test]
fn a_list_from_before_id_coins_tells_a_pruned_cancellation_from_a_publication() {
    for (is_cancelled, is_published) in [(true, false), (true, true), (false, true)] {
        play_under(Rules::Upgraded, 0, async |world| {
            let list = List { again: true, ..List::new(lists::ID, wages([TIME / 10; 3])) };
            let first = wallet_at(world, "first").await;
            let mut progress = lists::progress(&first, Some(list.rows.clone())).await.unwrap();
            progress.pay_next(&options(false), &mut ()).await.map_err(|failure| failure.error).unwrap();
            drop(progress);
            upgrade(world).await;
            if is_cancelled {
                wallet_at(world, "second").await.cancel_id(lists::ID, &options(true), &mut ()).await.unwrap();
            }
            if is_published {
                machines::publish(&first, true).await.unwrap();
            }
            prune(world).await;
            let result = first.pay_list(&list, &mut ()).await;
            if !is_cancelled {
                return assert_eq!(result.unwrap().len(), 3);
            }
            assert!(result.unwrap_err().to_string().contains("may have been stopped"));
            let mut stopping = lists::progress(&first, None).await.unwrap();
            stopping.stop(&options(true), None).await.unwrap();
            assert_eq!(stopping.tally.unpaid_count(), 2);
        });
    }
}

/// A copy would otherwise read the stop as a cancellation of the whole list, and call its paid row unpaid.
#[test]
fn a_copy_without_its_parts_learns_no_outcome_of_an_old_list_that_is_stopped_and_published() {
    play_under(Rules::Upgraded, 0, async |world| {
        let list = List::new(lists::ID, wages([TIME / 10; 3]));
        let first = wallet_at(world, "first").await;
        let mut progress = lists::progress(&first, Some(list.rows.clone())).await.unwrap();
        progress.pay_next(&options(false), &mut ()).await.map_err(|failure| failure.error).unwrap();
        upgrade(world).await;
        progress.stop(&options(false), None).await.unwrap();
        drop(progress);
        machines::publish(&first, false).await.unwrap();
        let result = wallet_at(world, "second").await.pay_list(&list, &mut ()).await;
        assert!(matches!(result, Err(Error::IdUsed { .. })), "{result:?}");
    });
}

/// The wallet believed a lagging node that the rules had no id coins, and paid without one beside a copy's payment.
#[test]
fn a_node_that_lags_cannot_deny_id_coins() {
    play_under(Rules::Upgraded, 0, async |world| {
        let tip = world.state().ledger.tip();
        upgrade(world).await;
        let healthy = world.state().nodes[0].clone();
        world.state().nodes.push(healthy);
        let first = wallet_at(world, "first").await;
        world.state().nodes[0].mode = Mode::Lagging(tip, true);
        let paid = first.pay(&Order::new(Owner([9; 20]), Amount(TIME / 4)).with_id("new")).await.unwrap();
        assert!(has_id_coin(&paid.body));
    });
}

/// A copy that knew only a later part took the list for begun, and so never read the list's coin, which the publication
/// had spent.
#[test]
fn a_copy_that_has_submitted_the_rest_of_an_old_list_does_not_pay_its_beginning_again() {
    play_under(Rules::Upgraded, 0, async |world| {
        let rows = Vec::from_iter(wages([TIME / 10; 3]).into_iter().map(|row| Row { to: Owner([10; 20]), ..row }));
        let first = wallet_at(world, "first").await;
        let mut progress = lists::progress(&first, Some(rows.clone())).await.unwrap();
        progress.pay_next(&options(false), &mut ()).await.map_err(|failure| failure.error).unwrap();
        drop(progress);
        upgrade(world).await;
        machines::publish(&first, false).await.unwrap();
        let mut drafting = lists::progress(&first, None).await.unwrap();
        let mut rest = drafting.draft(&options(false), usize::MAX, &mut ()).await.unwrap();
        rest.sign(&KEYS[..1]);
        let second = wallet_at(world, "second").await;
        lists::submit(&second, &rest, false).await.unwrap();
        let result = second.pay_list(&List::new(lists::ID, rows), &mut ()).await;
        assert!(matches!(result, Err(Error::IdUsed { .. })), "{result:?}");
    });
}

/// Two copies that each knew one old part derived the same coin for the list, and no publication had spent it.
#[test]
fn copies_that_have_published_different_old_parts_do_not_repeat_those_of_the_other() {
    play_under(Rules::Upgraded, 0, async |world| {
        let rows = wages([TIME / 10; 3]);
        let copies = [wallet_at(world, "first").await, wallet_at(world, "second").await];
        for (wallet, row) in copies.iter().zip(&rows) {
            wallet.pay_list(&List { again: true, ..List::new(lists::ID, vec![row.clone()]) }, &mut ()).await.unwrap();
        }
        upgrade(world).await;
        for wallet in &copies {
            machines::publish(wallet, true).await.unwrap();
        }
        for wallet in &copies {
            let result = wallet.pay_list(&List::new(lists::ID, rows.clone()), &mut ()).await;
            assert!(matches!(result, Err(Error::IdUsed { .. })), "{result:?}");
        }
    });
}
