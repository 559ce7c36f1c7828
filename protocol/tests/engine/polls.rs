//! Polls about contested payments (`SPEC.md` S-10…S-14).

use crate::engine::support::{Node, payment, requests, voted};
use timecoin_protocol::engine::{Effect, Input, PeerTag, Tuning};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::snow::{Sampling, Thresholds};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::wire::{Answer, Opinion, Request, Response};

fn polls(effects: &[Effect]) -> usize {
    requests(effects).iter().filter(|(_, request)| matches!(request, Request::Query(_))).count()
}

/// Returns a node that learns of both sides of a double spend in one message, so that it has voted
/// for neither.
fn contested(tuning: Tuning) -> (Node, [Transaction; 2], Vec<Effect>) {
    let mut node = Node::tuned(0, tuning);
    let sides = [payment(1, "a"), payment(1, "b")];
    let effects = node.gossip(&sides);
    (node, sides, effects)
}

/// Answers `times` polls in a row, and returns all effects.
fn poll(node: &mut Node, effects: &[Effect], times: usize, opinion: impl Fn(&Txid) -> Opinion) -> Vec<Effect> {
    let mut all = Vec::new();
    let mut last = effects.to_vec();
    for _ in 0..times {
        let mut next = node.answer(&last, &opinion);
        if polls(&next) == 0 {
            next.extend(node.pass_ms(100));
        }
        all.extend(next.clone());
        last = next;
    }
    all
}

/// Covers Prepare votes and locks (F-1).
#[test]
fn a_payment_without_a_conflict_is_voted_for_at_once_and_not_polled_about() {
    let mut node = Node::new(0);
    let payment = payment(1, "");
    let effects = node.gossip(std::slice::from_ref(&payment));
    assert_eq!(polls(&effects), 0);
    assert_eq!(voted(&effects, Phase::Prepare), [payment.txid()]);
}

/// Covers answers to queries (S-10) and preferences (S-11).
#[test]
fn the_first_of_two_spends_is_preferred_until_a_poll_moves_the_preference() {
    let (mut node, [first, second], effects) = contested(Tuning::default());
    assert_eq!(polls(&effects), 3, "everybody else is asked");
    assert_eq!(voted(&effects, Phase::Prepare), []);
    assert_eq!(node.opinion(first.txid()), Opinion::Preferred);
    assert_eq!(node.opinion(second.txid()), Opinion::Other(first.txid()));
    node.answer(
        &effects,
        |txid| {
            if *txid == second.txid() { Opinion::Preferred } else { Opinion::Other(second.txid()) }
        },
    );
    assert_eq!(node.opinion(second.txid()), Opinion::Preferred);
}

/// Covers voting after polls (S-12) and poll sizes (S-14).
#[test]
fn a_side_of_a_conflict_is_voted_for_after_three_successful_polls_in_a_row() {
    let (mut node, [first, _], effects) = contested(Tuning::default());
    let txid = first.txid();
    let ours = |asked: &Txid| if *asked == txid { Opinion::Preferred } else { Opinion::Other(txid) };
    // After two successes, a poll without opinions resets the count.
    let effects = poll(&mut node, &effects, 2, ours);
    let last = effects[effects.len() - 3..].to_vec();
    let effects = poll(&mut node, &last, 1, |_| Opinion::Unknown);
    let effects = poll(&mut node, &effects, 2, ours);
    assert_eq!(voted(&effects, Phase::Prepare), []);
    let last = effects[effects.len() - 3..].to_vec();
    let effects = poll(&mut node, &last, 1, ours);
    assert_eq!(voted(&effects, Phase::Prepare), [txid]);
}

/// Covers preferences (S-11) and Prepare votes and locks (F-1).
#[test]
fn a_validator_that_voted_for_one_side_asks_nobody_about_the_other() {
    let mut node = Node::new(0);
    let (first, second) = (payment(1, "a"), payment(1, "b"));
    node.gossip(std::slice::from_ref(&first));
    let mut effects = node.gossip(std::slice::from_ref(&second));
    effects.extend(node.pass_ms(300));
    assert_eq!((polls(&effects), voted(&effects, Phase::Prepare)), (0, vec![]));
    assert_eq!(node.opinion(second.txid()), Opinion::Other(first.txid()));
}

/// Regression test (S-12): one validator in ten could block every payment indefinitely by naming an
/// invented conflict.
#[test]
fn a_conflict_that_nobody_shows_is_asked_for_once_and_counts_for_nothing() {
    let stranger = Txid([9; 32]);
    for (lie, asked) in [(Opinion::Other(stranger), 1), (Opinion::Invalid, 0)] {
        let (mut node, [first, _], mut effects) = contested(Tuning::default());
        let (txid, mut all) = (first.txid(), Vec::new());
        for _ in 0..3 {
            let queries = requests(&effects).into_iter().filter_map(|(id, request)| match request {
                Request::Query(query) => Some((id, query)),
                _ => None,
            });
            let mut next = Vec::new();
            for (nth, (id, query)) in queries.enumerate() {
                let honest = |asked: &Txid| if *asked == txid { Opinion::Preferred } else { Opinion::Other(txid) };
                let opinions = query.txids.iter().map(|txid| if nth == 0 { lie } else { honest(txid) }).collect();
                next.extend(node.turn(vec![Input::Answered(
                    id,
                    PeerTag(9),
                    Verified::assume_verified(Response::Query(Answer { opinions })),
                )]));
            }
            all.extend(next.clone());
            effects = next;
        }
        assert_eq!(voted(&all, Phase::Prepare), [txid]);
        all.extend(node.pass_ms(5_000));
        let is_for_it = |request: &Request| matches!(request, Request::Transactions(txids) if *txids == [stranger]);
        assert_eq!(requests(&all).iter().filter(|(_, request)| is_for_it(request)).count(), asked);
    }
}

/// Covers the end of a poll (S-13).
#[test]
fn a_poll_ends_when_its_time_is_up_and_the_payments_are_polled_again() {
    let (mut node, _, _) = contested(Tuning::default());
    assert_eq!(polls(&node.pass_ms(599)), 0);
    let effects = node.pass_ms(1);
    assert_eq!(polls(&effects), 3);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))));
}

/// Covers the end of a poll (S-13).
#[test]
fn a_poll_that_cannot_succeed_any_more_does_not_wait_for_the_silent() {
    let (mut node, _, effects) = contested(Tuning::default());
    // Two of four have no opinion: no quorum, whatever the last one says.
    for (id, _) in requests(&effects).into_iter().filter(|(_, r)| matches!(r, Request::Query(_))).take(2) {
        let response = Response::Query(Answer { opinions: vec![Opinion::Unknown; 2] });
        node.turn(vec![Input::Answered(id, PeerTag(9), Verified::assume_verified(response))]);
    }
    assert_eq!(polls(&node.pass_ms(100)), 3);
}

/// Covers sampling by stake (S-2) and poll sizes (S-14).
#[test]
fn in_a_large_set_a_sample_is_asked() {
    let sampling = Sampling { size: 1, thresholds: Thresholds::new(1, Vec::new()) };
    let sampled = Tuning { sampling, ..Tuning::default() };
    let (_, _, effects) = contested(sampled);
    assert!(polls(&effects) <= 3, "one slot in each poll; it may fall on the node itself");
    assert!(polls(&contested(Tuning::default()).2) == 3);
}

#[test]
fn seats_do_not_make_a_set_large_s_14() {
    let effects = Node::with_seats(0, 40).gossip(&[payment(1, "a"), payment(1, "b")]);
    assert_eq!(polls(&effects), 43, "everybody else is asked");
}

/// Covers penalties (N-17).
#[test]
fn an_answer_about_another_number_of_payments_is_an_offence() {
    let (mut node, _, effects) = contested(Tuning::default());
    let (id, _) = requests(&effects).into_iter().find(|(_, r)| matches!(r, Request::Query(_))).unwrap();
    let response = Response::Query(Answer { opinions: vec![Opinion::Preferred; 3] });
    let effects = node.turn(vec![Input::Answered(id, PeerTag(9), Verified::assume_verified(response))]);
    assert!(effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))));
}
