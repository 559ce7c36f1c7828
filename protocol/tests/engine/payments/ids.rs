//! Id coins in the pool and among the votes (`SPEC.md` L-14).

use super::refusal;
use crate::engine::blocks::{prevotes, voter};
use crate::engine::support::{COIN, FEE, Node, RULES, coin, evidence_of, genesis, payment, requests, voted, wallet};
use std::slice::from_ref;
use timecoin_protocol::address::Owner;
use timecoin_protocol::engine::{Effect, Engine, MemoryLedger, Refusal, Verdict};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::wire::Request;
use timecoin_testkit::{select, spend};

fn id() -> OutPoint {
    OutPoint::id([7; 12], &Owner::from(&wallet(0).public()))
}

/// Returns a payment of coin `n` that spends the id.
fn with_id(n: usize) -> Transaction {
    let output = timecoin_testkit::coin(&wallet(n).public(), COIN - FEE);
    spend([(id(), 0), (coin(n), COIN)], [output], "", &[&wallet(0), &wallet(n)], &genesis().hash())
}

fn under_set_5() -> Node {
    RULES.set(RuleSet::IDS);
    voter()
}

fn kept(engine: &Engine<MemoryLedger>, what: &str) -> usize {
    engine.usage().find(|kept| kept.what.contains(what)).unwrap().count
}

/// A new lock would let this validator vote for two spends of the id, which is evidence against it.
#[test]
fn a_loser_keeps_its_lock_on_the_id_and_a_block_takes_the_retry_f_1_x_2() {
    for restarts in [false, true] {
        let mut node = under_set_5();
        let (loser, winner, retry) = (with_id(1), payment(1, "without an id"), with_id(2));
        let mut effects = node.gossip(from_ref(&loser));
        effects.extend(node.pass_ms(50));
        assert_eq!(voted(&effects, Phase::Prepare), [loser.txid()]);
        node.gossip(from_ref(&winner));
        node.decide(from_ref(&winner), &[]);
        if restarts {
            node.compact();
            node.restart();
        }
        let mut effects = node.submit(&retry);
        assert_eq!(refusal(&effects), None);
        effects.extend(node.decide(from_ref(&retry), &[]));
        assert!(!voted(&effects, Phase::Prepare).contains(&retry.txid()));
        assert_eq!(prevotes(&effects), [Some(node.engine.chain_state().hash)]);
    }
}

#[test]
fn a_third_rival_is_refused_and_votes_for_two_rivals_are_evidence_p_3_x_1() {
    let mut node = under_set_5();
    node.gossip(&[with_id(1), with_id(2)]);
    assert_eq!(refusal(&node.submit(&with_id(3))), Some(Refusal::TooManyConflicts(id())));
    let liar = node.others()[0];
    let effects = node.votes(Phase::Prepare, &[with_id(1).txid(), with_id(2).txid()], &[liar]);
    assert_eq!(evidence_of(&effects).len(), 1);
}

/// If the restart took the id for spent, the seal would omit a payment that may be final.
#[test]
fn a_commit_vote_for_an_id_stays_listed_until_a_block_spends_the_id_e_4() {
    let mut node = under_set_5();
    let (committed, rival) = (with_id(1), with_id(2));
    let listed = |node: &Node| kept(&node.engine, "own Commit votes for what is in no block");
    let others = node.others();
    node.gossip(from_ref(&committed));
    node.votes(Phase::Prepare, &[committed.txid()], &others);
    node.compact();
    node.restart();
    assert_eq!(listed(&node), 1);
    node.gossip(from_ref(&rival));
    let effects = node.decide(from_ref(&rival), &[]);
    assert_eq!((prevotes(&effects).into_iter().flatten().count(), listed(&node)), (0, 0));
    node.compact();
    node.restart();
    assert_eq!(listed(&node), 0);
}

#[test]
fn a_used_id_is_refused_without_its_block_and_has_no_parent_to_wait_for_l_14_p_2() {
    let mut earlier = under_set_5();
    earlier.gossip(&[with_id(1)]);
    earlier.decide(&[with_id(1)], &[]);
    let spent = Refusal::SpentByFinal { outpoint: id(), by: with_id(1).txid() };
    assert_eq!(refusal(&earlier.submit(&with_id(2))), Some(spent));

    let outputs = MemoryLedger::new(earlier.engine.ledger_mut().utxos().map(|(outpoint, utxo)| (*outpoint, *utxo)));
    let mut node = Node::upon(earlier.me, earlier.engine.chain_state().clone(), outputs);
    assert_eq!(refusal(&node.submit(&with_id(2))), Some(Refusal::IdUsed(id())));
    let mut effects = node.gossip(&[with_id(2)]);
    effects.extend(node.pass_ms(1_000));
    assert_eq!(select!(&effects, Effect::Verdict(_, verdict) => *verdict), [Verdict::Ignore]);
    assert!(!requests(&effects).iter().any(|(_, request)| matches!(request, Request::Transactions(_))));
}

#[test]
fn before_rule_set_5_an_id_is_ignored_and_costs_its_sender_nothing_u_6() {
    let effects = Node::new(0).gossip(&[with_id(1)]);
    assert_eq!(select!(&effects, Effect::Verdict(_, verdict) => *verdict), [Verdict::Ignore]);
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Penalty(..))));
}
