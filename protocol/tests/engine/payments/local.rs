//! Tests that the payments of a node's users reach the network (`SPEC.md` P-7).

use crate::engine::support::{Node, child, genesis, keys, payment};
use timecoin_protocol::engine::{Effect, Past, Record, Tuning};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::Verified;
use timecoin_protocol::transaction::Transaction;
use timecoin_testkit::{Host, Network, select};

fn gossiped(effects: &[Effect]) -> Vec<Txid> {
    let messages = select!(effects, Effect::PublishTransactions(transactions) => transactions);
    messages.into_iter().flatten().map(|transaction| transaction.txid()).collect()
}

/// Regression test: a restarted validator kept a payment that no peer had heard, but never sent it
/// again, even if its user did.
#[test]
fn a_payment_without_a_certificate_leaves_again_after_a_restart_and_with_each_resend() {
    let (mut node, unheard, prepared) = (Node::new(0), payment(0, ""), payment(1, ""));
    node.submit(&unheard);
    node.submit(&prepared);
    node.votes(Phase::Prepare, &[prepared.txid()], &[1, 2, 3]);
    node.pass_ms(25);
    assert_eq!(gossiped(&node.restart()), [unheard.txid()]);
    assert_eq!(gossiped(&node.submit(&unheard)), [unheard.txid()]);
    assert_eq!(gossiped(&node.submit(&prepared)), []);
    assert_eq!(gossiped(&node.gossip(&[unheard])), [], "peers cannot make it repeat itself");
}

#[test]
fn a_local_payment_returns_with_all_its_ancestors_however_many_are_final() {
    let mut node = Node::new(0);
    let mut chain = vec![payment(0, "")];
    for at in 0..70 {
        node.gossip(&chain[at..]);
        node.votes(Phase::Commit, &[chain[at].txid()], &[1, 2, 3]);
        chain.push(child(0, &chain[at]));
    }
    let (foreign, finished) = (payment(1, ""), payment(2, ""));
    node.gossip(&[foreign]);
    node.submit(&finished);
    node.votes(Phase::Commit, &[finished.txid()], &[1, 2, 3]);
    node.submit(&chain[70]);

    let network = Network::new(genesis(), keys());
    let mut engine = network.engine(&keys()[0], Tuning::default(), Past::default());
    for saved in node.engine.local_payments() {
        engine.restore_local_payment(Verified::assume_verified(Transaction::clone(&saved))).unwrap();
    }
    let mut next = Host::new(engine, node.now);
    assert_eq!(gossiped(&next.start().unwrap()), Vec::from_iter(chain.iter().map(Transaction::txid)));
    assert_eq!(next.engine.local_payments(), node.engine.local_payments(), "they outlive the next stop, too");
    let recorded = select!(next.journal, Record::Transaction(body) => body.txid());
    assert_eq!(recorded, [chain[0].txid()], "a vote still makes its body durable (D-12)");
}
