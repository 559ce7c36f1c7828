//! Tests of the pool, and of which payments get votes (`SPEC.md` P-1…P-6, F-8).

mod capacity;
mod full_pool;
mod groups;
mod ids;
mod local;

use crate::engine::epochs;
use crate::engine::support::{COIN, FEE, Node, child, coin, genesis, keys, payment, requests, spend, voted};
use std::sync::Arc;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::{MEMO_BYTES_MAX, ORPHANS_MAX, QUERY_TXIDS_MAX, WANTED_MAX};
use timecoin_protocol::engine::{Effect, Input, Refusal, Tuning, Verdict};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};
use timecoin_protocol::validator::Epoch;
use timecoin_protocol::wire::{Query, Request, Response};

/// The minimum fee: about six units per byte for the payments in these tests.
const CHEAP: u64 = 1_000;

fn refusal(effects: &[Effect]) -> Option<Refusal> {
    effects.iter().find_map(|effect| match effect {
        Effect::Admission(_, Err(refusal)) => Some(refusal.clone()),
        _ => None,
    })
}

/// Covers orphan transactions (P-2).
#[test]
fn what_others_can_make_grow_is_counted_and_stays_within_its_bound() {
    let mut node = Node::new(0);
    let what = "transactions that wait for a parent";
    let orphans = |node: &Node| node.engine.usage().find(|kept| kept.what == what).unwrap();
    assert_eq!((orphans(&node).count, orphans(&node).most), (0, ORPHANS_MAX));
    let strays: Vec<_> = (0..ORPHANS_MAX + 10).map(|number| child(1, &payment(1, &number.to_string()))).collect();
    for some in strays.chunks(100) {
        node.gossip(some);
        assert!(node.engine.usage().all(|kept| kept.fits()), "{:?}", node.engine.usage().collect::<Vec<_>>());
    }
    assert_eq!(orphans(&node).count, ORPHANS_MAX);
}

/// Covers admission to the pool (P-1).
#[test]
fn outputs_of_the_pool_can_be_spent() {
    let mut node = Node::new(0);
    let parent = payment(1, "");
    assert_eq!(refusal(&node.submit(&parent)), None);
    assert_eq!(refusal(&node.submit(&child(1, &parent))), None);
    assert_eq!(refusal(&node.submit(&parent)), Some(Refusal::Known));
}

/// Covers orphan transactions (P-2).
#[test]
fn a_child_that_comes_first_waits_for_its_parent_but_not_from_an_own_user() {
    let mut node = Node::new(0);
    let parent = payment(1, "");
    let child = child(1, &parent);
    assert!(matches!(refusal(&node.submit(&child)), Some(Refusal::MissingInput(_))));
    let effects = node.gossip(&[child]);
    let asked = |request: &Request| matches!(request, Request::Transactions(txids) if *txids == [parent.txid()]);
    assert!(requests(&effects).iter().any(|(_, request)| asked(request)));
    assert_eq!(node.engine.gauges().orphans, 1);
    node.gossip(&[parent]);
    assert_eq!((node.engine.gauges().orphans, node.engine.gauges().pool_transactions), (0, 2));
}

/// Regression test (N-17): a node forwarded a payment with an unknown input if another in the
/// message was valid, and its peers banned it for that.
#[test]
fn a_message_counts_against_its_sender_only_if_nothing_in_it_is_good() {
    let validated = |effects: &[Effect]| {
        let verdict = effects.iter().find_map(|effect| match effect {
            Effect::Verdict(_, verdict) => Some(*verdict),
            _ => None,
        });
        (verdict.unwrap(), effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))))
    };
    let parent = payment(1, "");
    let theft = spend(2, OutPoint { txid: parent.txid(), index: 0 }, COIN - FEE, FEE, "");
    let both = [payment(3, ""), theft.clone()];
    assert_eq!(validated(&Node::new(0).gossip(&both)), (Verdict::Accept, false), "without the parent");
    let mut node = Node::new(0);
    assert_eq!(validated(&node.gossip(&[parent])), (Verdict::Accept, false));
    assert_eq!(validated(&node.gossip(&both)), (Verdict::Ignore, false));
    assert_eq!(validated(&node.gossip(&[theft])), (Verdict::Reject, true));
}

/// Covers orphan transactions (P-2).
#[test]
fn orphans_are_forgotten_after_half_a_minute() {
    let mut node = Node::new(0);
    node.gossip(&[child(1, &payment(1, ""))]);
    node.pass_ms(30_100);
    assert_eq!(node.engine.gauges().orphans, 0);
}

/// Covers the ancestor limit (P-4).
#[test]
fn a_chain_of_65_is_refused() {
    let mut node = Node::new(0);
    let mut last = payment(1, "");
    node.submit(&last);
    for _ in 1..64 {
        last = child(1, &last);
        assert_eq!(refusal(&node.submit(&last)), None);
    }
    assert!(matches!(refusal(&node.submit(&child(1, &last))), Some(Refusal::ChainTooLong { .. })));
}

/// Regression test (P-5): children of a doomed payment displaced others with fees that would never
/// be paid.
#[test]
fn a_full_pool_drops_what_waits_for_a_parent_before_the_cheapest_payment() {
    let mut node = Node::tuned(0, Tuning { pool_transactions_max: 12, ..Tuning::default() });
    // Ten payments get a vote and cannot be evicted. The next pays too little for a vote (P-6), and
    // its child waits for it.
    for n in 0..10 {
        assert_eq!(refusal(&node.submit(&spend(n, coin(n), COIN, CHEAP, ""))), None);
    }
    let parent = spend(10, coin(10), COIN, CHEAP, "");
    let child = spend(10, OutPoint { txid: parent.txid(), index: 0 }, COIN - CHEAP, 8 * FEE, "");
    assert_eq!((refusal(&node.submit(&parent)), refusal(&node.submit(&child))), (None, None));
    let has = |node: &mut Node, txid: Txid| {
        let answer = node.ask(Request::Transactions(vec![txid])).0;
        matches!(answer, Some(Response::Transactions(found)) if !found.is_empty())
    };
    // The child is evicted first, whatever its fee. Then its parent yields to a higher fee.
    let cheap = spend(11, coin(11), COIN, CHEAP, "");
    assert_eq!(refusal(&node.submit(&cheap)), None);
    assert_eq!((has(&mut node, parent.txid()), has(&mut node, child.txid())), (true, false));
    assert!(matches!(refusal(&node.submit(&child)), Some(Refusal::PoolFull { .. })));
    assert_eq!(refusal(&node.submit(&spend(12, coin(12), COIN, FEE, ""))), None);
    assert_eq!(
        (has(&mut node, parent.txid()), has(&mut node, cheap.txid())),
        (true, false),
        "the youngest of the cheapest"
    );
}

/// Regression test (P-5): a large transaction evicted only one small one, so the pool exceeded its
/// limit.
#[test]
fn a_long_transaction_takes_the_place_of_as_many_as_it_needs() {
    let parents: Vec<_> = (1..7).map(|n| payment(n, "")).collect();
    let children: Vec<_> = (1..7).map(|n| child(n, &parents[n - 1])).collect();
    let bytes = parents.iter().chain(&children).map(|transaction| transaction.encoded_len()).sum();
    let mut node = Node::tuned(0, Tuning { pool_bytes_max: bytes, ..Tuning::default() });
    node.gossip(&parents);
    node.gossip(&children);
    assert_eq!((node.engine.gauges().pool_transactions, node.engine.gauges().pool_bytes), (12, bytes));
    let long = spend(20, coin(20), COIN, 20 * FEE, &"x".repeat(MEMO_BYTES_MAX));
    assert!(long.encoded_len() > children[0].encoded_len());
    assert_eq!(refusal(&node.submit(&long)), None);
    assert!(node.engine.gauges().pool_bytes <= bytes);
    assert_eq!(node.engine.gauges().pool_transactions, 11, "it took the place of two");
}

/// Regression test (P-5): a certified child was evicted with its cheap parent, for which this node
/// had seen no votes.
#[test]
fn what_has_a_certificate_is_not_dropped_with_a_cheap_parent() {
    let mut node = Node::tuned(0, Tuning { pool_transactions_max: 2, ..Tuning::default() });
    let parent = payment(1, "");
    let child = child(1, &parent);
    node.gossip(&[parent, child.clone()]);
    node.votes(Phase::Commit, &[child.txid()], &[1, 2, 3]);
    assert_eq!(refusal(&node.submit(&payment(3, ""))), None, "the final child has left its place");
    let rich = spend(2, coin(2), COIN, 10 * FEE, "");
    assert!(matches!(refusal(&node.submit(&rich)), Some(Refusal::PoolFull { .. })));
    assert_eq!(node.engine.gauges().pool_final, 1);
}

/// Covers answers to queries (S-10).
#[test]
fn a_node_that_is_asked_about_an_unknown_transaction_asks_for_it() {
    let mut node = Node::new(0);
    let txid = payment(1, "").txid();
    node.ask(Request::Query(Arc::new(Query { epoch: Epoch(0), txids: vec![txid] })));
    let effects = node.pass_ms(60);
    assert!(requests(&effects).iter().any(|(_, r)| matches!(r, Request::Transactions(txids) if *txids == [txid])));
}

/// Regression test (N-20): any peer can query nonexistent transactions. Fetching them all left no
/// room for those that validators voted for.
#[test]
fn what_strangers_ask_about_leaves_room_for_what_was_voted_for() {
    let mut node = Node::new(0);
    let unknown = |number: usize| {
        let mut txid = [0; 32];
        txid[..8].copy_from_slice(&(number as u64).to_be_bytes());
        Txid(txid)
    };
    for first in (0..WANTED_MAX).step_by(QUERY_TXIDS_MAX) {
        let txids = (first..first + QUERY_TXIDS_MAX).map(unknown).collect();
        node.ask(Request::Query(Arc::new(Query { epoch: Epoch(0), txids })));
    }
    let txid = payment(2, "").txid();
    let mut effects = node.votes(Phase::Prepare, &[txid], &[1]);
    effects.extend(node.pass_ms(60));
    assert!(requests(&effects).iter().any(|(_, r)| matches!(r, Request::Transactions(txids) if txids.contains(&txid))));
}

/// An idle node wakes only to send status requests (N-22).
#[test]
fn an_idle_node_sleeps() {
    let mut node = Node::new(0);
    node.turn(vec![Input::Wake]);
    let at = node.engine.deadline().unwrap();
    assert!(at > node.now, "{at:?}");
}

/// Covers the limit on voted transactions (P-6).
#[test]
fn a_validator_whose_room_is_full_votes_no_more_until_a_block_has_taken_some() {
    let mut node = Node::tuned(0, Tuning { pool_transactions_max: 2, ..Tuning::default() });
    let payments = [payment(1, ""), payment(2, ""), spend(3, coin(3), COIN, 10 * FEE, "")];
    let mut effects = node.gossip(&payments[..2]);
    effects.extend(node.pass_ms(25));
    assert_eq!(voted(&effects, Phase::Prepare).len(), 2);
    assert!(matches!(refusal(&node.submit(&payments[2])), Some(Refusal::PoolFull { .. })));
    let others = node.others();
    node.votes(Phase::Prepare, &[payments[0].txid()], &others);
    node.decide(&payments[..1], &[]);
    let mut effects = node.submit(&payments[2]);
    effects.extend(node.pass_ms(25));
    assert_eq!(voted(&effects, Phase::Prepare), [payments[2].txid()]);
}

/// Every uncontested payment gets a vote at once and is then never evicted. Without rising
/// fees (P-6), minimum-fee payments could lock out all others until the next block.
#[test]
fn the_last_quarter_of_the_room_is_for_payments_that_pay_more_p_6() {
    let mut node = Node::tuned(0, Tuning { pool_transactions_max: 8, ..Tuning::default() });
    let cheap: Vec<_> = (0..8).map(|n| spend(n, coin(n), COIN, CHEAP, "")).collect();
    let mut effects = node.gossip(&cheap);
    effects.extend(node.pass_ms(50));
    assert_eq!(voted(&effects, Phase::Prepare).len(), 7, "the last place costs 32 units for each byte");
    let generous = spend(20, coin(20), COIN, 2 * FEE, "");
    let mut effects = node.submit(&generous);
    effects.extend(node.pass_ms(50));
    assert_eq!(voted(&effects, Phase::Prepare), [generous.txid()], "it took the place of the one without a vote");
}

/// Covers waiting for final parents (F-8).
#[test]
fn a_payment_is_voted_for_when_its_parents_are_final_and_not_before_f_8() {
    let mut node = Node::new(0);
    let parent = payment(1, "");
    let child = child(1, &parent);
    let mut effects = node.gossip(&[parent.clone(), child.clone()]);
    effects.extend(node.votes(Phase::Prepare, &[parent.txid()], &[1, 2, 3]));
    effects.extend(node.pass_ms(50));
    assert_eq!(voted(&effects, Phase::Prepare), [parent.txid()], "a prepare certificate of the parent is not enough");
    let mut effects = node.votes(Phase::Commit, &[parent.txid()], &[1, 2, 3]);
    effects.extend(node.pass_ms(50));
    assert_eq!(voted(&effects, Phase::Prepare), [child.txid()]);
}

/// Regression test: a node that saw the spend of a reward before the reward's block reported it as
/// expired 30 s later, even if it was final by then.
#[test]
fn an_orphan_that_enters_the_pool_no_longer_expires_p_2() {
    let mut ahead = epochs::node(false);
    ahead.grow_to(epochs::SEALED);
    epochs::close(&mut ahead, &[]);
    let (reward, utxo) = ahead.engine.ledger().utxos().find(|(_, utxo)| utxo.coinbase && utxo.height > 0).unwrap();
    let owner = keys().into_iter().find(|key| utxo.output.lock == Lock::Address((&key.public()).into())).unwrap();
    let units = utxo.output.amount.units();
    let output = Output { amount: Amount(units - FEE), ..utxo.output };
    let early = [timecoin_testkit::spend([(*reward, units)], [output], "", &[&owner], &genesis().hash())];
    let mut node = epochs::node(false);
    node.gossip(&early);
    node.grow_to(epochs::SEALED);
    epochs::close(&mut node, &[]);
    assert_eq!(node.engine.gauges().orphans, 1);
    node.gossip(&early);
    assert_eq!((node.engine.gauges().orphans, node.engine.gauges().pool_transactions), (0, 1));
}

#[test]
fn a_memo_that_later_rules_allow_does_not_count_against_its_sender_u_6() {
    let allowed = RuleSet::NEWEST.limits().memo_bytes_max;
    for (bytes, expected) in [(allowed, Verdict::Ignore), (allowed + 1, Verdict::Reject)] {
        let effects = Node::new(0).gossip(&[payment(1, &"m".repeat(bytes))]);
        assert!(effects.iter().any(|effect| matches!(effect, Effect::Verdict(_, verdict) if *verdict == expected)));
        assert_eq!(effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))), expected == Verdict::Reject);
    }
}

#[test]
fn a_final_payment_sets_no_timer() {
    let (mut node, mut idle, paid) = (Node::new(0), Node::new(0), payment(1, ""));
    node.submit(&paid);
    node.votes(Phase::Prepare, &[paid.txid()], &[1, 2]);
    node.pass_ms(25);
    idle.pass_ms(25);
    assert!(node.engine.deadline() < idle.engine.deadline(), "lost votes would be requested");
    node.votes(Phase::Commit, &[paid.txid()], &[1, 2]);
    assert_eq!(node.engine.deadline(), idle.engine.deadline());
}
