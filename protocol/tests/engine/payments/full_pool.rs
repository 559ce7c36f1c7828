//! Tests of final payments in a full pool, and of the pool's reported bounds (`SPEC.md` P-5, P-6).

use super::{CHEAP, refusal};
use crate::engine::support::{COIN, FEE, Node, child, coin, genesis, payment, spend, voted, wallet};
use timecoin_protocol::engine::{Effect, Event, Past, Refusal, RejectReason, Status, Tuning, Usage};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::select;

const UNFINISHED: &str = "transactions in the pool that are not final";

fn with_room_for(transactions: usize) -> Node {
    Node::tuned(0, Tuning { pool_transactions_max: transactions, ..Tuning::default() })
}

fn finalize(node: &mut Node, payment: &Transaction) -> Vec<Effect> {
    node.votes(Phase::Commit, &[payment.txid()], &[1, 2, 3])
}

/// Returns the usage and the limit of one collection, after checking all.
fn usage(node: &Node, what: &str) -> (usize, usize) {
    let all: Vec<Usage> = node.engine.usage().collect();
    assert!(all.iter().all(Usage::fits), "{all:?}");
    all.iter().find(|usage| usage.what == what).map(|usage| (usage.count, usage.most)).unwrap()
}

#[test]
fn final_payments_take_no_place_and_raise_no_fee() {
    let mut node = with_room_for(2);
    for n in 0..20 {
        let cheap = spend(n, coin(n), COIN, CHEAP, "");
        let mut effects = node.submit(&cheap);
        effects.extend(node.pass_ms(10));
        assert_eq!(voted(&effects, Phase::Prepare), [cheap.txid()], "payment {n}");
        finalize(&mut node, &cheap);
    }
    assert_eq!((node.engine.gauges().pool_final, usage(&node, UNFINISHED)), (20, (0, 2)));
}

#[test]
fn final_payments_still_count_as_bytes() {
    let (first, second) = (payment(0, ""), payment(1, ""));
    let mut node = Node::tuned(0, Tuning { pool_bytes_max: first.encoded_len(), ..Tuning::default() });
    node.submit(&first);
    finalize(&mut node, &first);
    assert_eq!(node.engine.gauges().vote_rate, None);
    finalize(&mut node, &second);
    assert!(matches!(refusal(&node.submit(&second)), Some(Refusal::PoolFull { .. })));
}

/// Regression test: a full pool refused a payment whose finality certificate it held.
#[test]
fn a_pool_full_of_voted_payments_admits_one_that_is_final() {
    let (mut node, paid) = (with_room_for(1), payment(0, ""));
    node.submit(&spend(1, coin(1), COIN, 2 * FEE, ""));
    assert!(matches!(refusal(&node.submit(&paid)), Some(Refusal::PoolFull { .. })));
    finalize(&mut node, &paid);
    assert_eq!(refusal(&node.submit(&paid)), None);
    assert_eq!((node.engine.gauges().pool_final, usage(&node, UNFINISHED)), (1, (1, 1)));
}

#[test]
fn a_final_payment_takes_the_bytes_of_one_that_pays_more() {
    let (dear, paid) = (spend(1, coin(1), COIN, 2 * FEE, ""), payment(0, ""));
    let mut node = Node::tuned(0, Tuning { pool_bytes_max: dear.encoded_len(), ..Tuning::default() });
    node.restart_with(Past { asks_quorum: true, ..Past::default() }); // casts no votes
    node.submit(&dear);
    finalize(&mut node, &paid);
    let effects = node.submit(&paid);
    let evicted = select!(effects, Effect::Event(Event::Status { txid, status: Status::Rejected(_), .. }) => *txid);
    assert_eq!((evicted, node.engine.gauges().pool_final), (vec![dear.txid()], 1));
}

/// Room that finality makes must not go unused until the next block, which may be a minute away.
#[test]
fn cheap_payments_get_their_votes_as_others_become_final_the_best_first() {
    let mut node = with_room_for(40);
    let payments: Vec<_> = (0..34).map(|n| spend(n, coin(n), COIN, CHEAP + n as u64, "")).collect();
    let mut effects: Vec<_> = payments.iter().flat_map(|payment| node.submit(payment)).collect();
    effects.extend(node.pass_ms(20));
    assert_eq!(voted(&effects, Phase::Prepare).len(), 31);
    for (finalized, next) in [(0, 33), (1, 32), (2, 31)] {
        let mut effects = finalize(&mut node, &payments[finalized]);
        effects.extend(node.pass_ms(20));
        assert_eq!(voted(&effects, Phase::Prepare), [payments[next].txid()]);
    }
}

#[test]
fn a_pool_that_the_journal_has_overfilled_only_shrinks_d_12() {
    let mut roomy = Node::new(0);
    let payments: Vec<_> = (0..4).map(|n| payment(n, "")).collect();
    roomy.gossip(&payments);
    let mut node = with_room_for(2);
    node.journal = roomy.journal.clone();
    node.restart();
    assert_eq!(usage(&node, UNFINISHED), (4, 4));
    for (payment, expected) in payments.iter().zip([(3, 3), (2, 2), (1, 2)]) {
        assert!(matches!(refusal(&node.submit(&self::payment(9, ""))), Some(Refusal::PoolFull { .. })));
        finalize(&mut node, payment);
        assert_eq!(usage(&node, UNFINISHED), expected);
    }
}

#[test]
fn both_tables_are_counted_with_the_rows_that_a_loser_leaves() {
    let mut node = Node::new(0);
    let output = timecoin_testkit::coin(&wallet(0).public(), 2 * COIN - FEE);
    let inputs = [(coin(0), COIN), (coin(1), COIN)];
    let loser = timecoin_testkit::spend(inputs, [output], "", &[&wallet(0), &wallet(1)], &genesis().hash());
    let rows = |node: &Node| ["payments", "coins"].map(|table| usage(node, &format!("rows in the table of {table}")));
    node.submit(&loser);
    assert_eq!(rows(&node), [(1, 1), (2, 2)]);
    let winner = payment(0, "");
    node.gossip(std::slice::from_ref(&winner));
    finalize(&mut node, &winner);
    assert_eq!(rows(&node).map(|(count, _)| count), [2, 2]);
    node.decide(std::slice::from_ref(&winner), &[]);
    node.compact();
    node.restart();
    assert_eq!(rows(&node).map(|(count, _)| count), [1, 1], "the loser, and its lock on the other coin (F-1)");
}

/// Readers decide from an ancestor's status whether its descendants can still become final.
#[test]
fn a_loser_is_reported_before_its_descendants() {
    let (mut node, winner, loser) = (Node::new(0), payment(0, "winner"), payment(0, "loser"));
    node.gossip(&[loser.clone(), child(0, &loser), winner.clone()]);
    let effects = finalize(&mut node, &winner);
    let reasons = select!(effects, Effect::Event(Event::Status { status: Status::Rejected(why), .. }) => why.clone());
    assert_eq!(reasons, [RejectReason::Conflict(winner.txid()), RejectReason::Ancestor(loser.txid())]);
}
