//! A validator's vote on a change of the rules (U-5). The model in `MODEL.md` covers the boundary.

use crate::engine::support::{EPOCH_BLOCKS, Node, commit, keys, node_that, proposals_of, turn};
use timecoin_protocol::rules::RuleSet;

/// Returns whether the proposer of a closing block changes the rules. Of the three others, the
/// first `ready` list the new rules and the first `active` have precommitted in the epoch.
fn proposes_change(ready: usize, active: usize) -> bool {
    EPOCH_BLOCKS.set(4);
    let mut node: Node = node_that(|me| turn(4) == me && (1..4).all(|height| turn(height) != me));
    let others = node.others();
    node.engine.set_ready(others[..ready].iter().map(|other| (keys()[*other].public(), RuleSet::NEWEST)).collect());
    let signers: Vec<usize> = (0..4).filter(|index| *index == node.me || others[..active].contains(index)).collect();
    for _ in 1..4 {
        node.decide(&[], &[]);
        let state = node.engine.chain_state();
        node.last_commit = Some(commit(state.height, 0, state.hash, &signers));
    }
    let proposal = proposals_of(&node.seals(&[], &others)).remove(0);
    assert!(proposal.block.closing.closes());
    RuleSet::after(&proposal.block.coinbase) > Some(RuleSet::FIRST)
}

#[test]
fn a_change_waits_for_five_sixths_of_the_active_weight_but_not_for_a_dead_node_u_5() {
    assert!(proposes_change(3, 3));
    assert!(!proposes_change(2, 3), "three quarters are too little");
    assert!(proposes_change(2, 2), "the fourth was absent");
    assert!(!proposes_change(1, 2));
}

/// A validator that is a quorum by itself changes the rules as soon as their date allows it.
#[test]
fn no_change_is_proposed_before_its_date_u_5() {
    use timecoin_protocol::address::NetworkKind;
    use timecoin_testkit::{Host, Network, bond, devnet};
    for rules in (2..).map_while(RuleSet::new) {
        let date_ms = rules.first_date_ms(NetworkKind::Mainnet);
        let bonds =
            keys().into_iter().zip([100, 1, 1]).map(|(key, weight)| bond(key.public(), weight * 100_000_000_000));
        let mut genesis = devnet("dated", 2, bonds);
        (genesis.network, genesis.time_ms) = (NetworkKind::Mainnet, date_ms - 10_000);
        let network = Network::new(genesis, keys());
        let mut host = Host::new(network.engine(&keys()[0], Default::default(), Default::default()), network.start());
        host.start().unwrap();
        while host.engine.chain_state().rules < rules {
            assert!(host.now.millis() < date_ms + 10_000, "the rules did not change to set {rules}");
            host.now = host.now.plus_ms(100);
            host.turn([]).unwrap();
        }
        assert!(host.now.millis() >= date_ms, "{rules}");
    }
}
