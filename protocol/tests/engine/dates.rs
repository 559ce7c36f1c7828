//! Tests of dates that jump far ahead (`SPEC.md` B-12).

use crate::engine::support::{Node, block_votes_of, genesis, node_that, proposals_of, turn};
use timecoin_protocol::block::BlockPhase;

const YEAR_MS: u64 = 365 * 86_400_000;

fn set_date(node: &mut Node, offset_ms: i64) {
    let now = node.now;
    node.engine.set_date_offset(now, offset_ms);
}

/// Returns a validator after block 1, whose turn it is.
fn proposer() -> Node {
    let mut node = node_that(|me| turn(2) == me);
    node.grow_to(1);
    node
}

/// Returns the date of the node's next proposal minus its steady clock, in milliseconds.
fn lead_ms(node: &mut Node) -> u64 {
    let proposal = proposals_of(&node.pass_ms(1_100)).remove(0);
    proposal.block.header.time_ms.saturating_sub(node.now.millis())
}

/// Regression test: two seconds of a wrong date at a quorum stopped the chain for a year.
#[test]
fn a_date_that_has_just_jumped_far_ahead_dates_no_block_b_12() {
    let mut node = proposer();
    set_date(&mut node, YEAR_MS.cast_signed());
    assert_eq!(lead_ms(&mut node), 0);
}

#[test]
fn a_date_that_has_just_jumped_far_ahead_admits_no_block_b_12() {
    let mut node = node_that(|me| turn(1) != me);
    set_date(&mut node, YEAR_MS.cast_signed());
    let now = node.now;
    node.now = now.plus_ms(YEAR_MS);
    let proposal = node.proposal(0, &[], None);
    node.now = now;
    node.propose(proposal);
    let votes = block_votes_of(&node.pass_ms(3_000));
    assert_eq!((votes.len(), votes[0].phase, votes[0].block), (1, BlockPhase::Prevote, None));
}

#[test]
fn a_machine_that_boots_with_a_date_far_ahead_dates_no_block_by_it_b_12() {
    let mut node = proposer();
    let date = node.now;
    node.now = date.plus_ms(YEAR_MS);
    node.restart();
    let proposal = proposals_of(&node.pass_ms(1_100)).remove(0);
    assert!(proposal.block.header.time_ms < date.millis() + 2_000);
}

#[test]
fn a_small_jump_counts_at_once_b_12() {
    let mut node = proposer();
    set_date(&mut node, 50_000);
    assert!(lead_ms(&mut node) > 48_000);
}

/// Regression test: 70 s of a date that was a year ahead stopped the chain for a year.
#[test]
fn a_date_far_ahead_counts_after_a_minute_for_each_week_b_12() {
    for (ahead_ms, minutes) in [(3_600_000, 1), (YEAR_MS / 52, 1), (YEAR_MS / 12, 4), (YEAR_MS, 52)] {
        for (lasted_ms, counts) in [(minutes * 60_000 - 2_000, false), (minutes * 60_000, true)] {
            let mut node = proposer();
            set_date(&mut node, ahead_ms.cast_signed());
            node.now = node.now.plus_ms(lasted_ms);
            assert_eq!(lead_ms(&mut node) > ahead_ms - 2_000, counts, "{ahead_ms} ms ahead for {lasted_ms} ms");
        }
    }
}

/// Regression test: a network whose validators booted with a wrong date stopped at its first block.
#[test]
fn the_genesis_counts_as_the_last_block_b_12() {
    let mut node = node_that(|me| turn(1) == me);
    node.journal.clear();
    node.now = node.now.plus_ms(3_600_000);
    node.restart();
    let proposal = proposals_of(&node.pass_ms(1_100)).remove(0);
    assert!(proposal.block.header.time_ms < genesis().time_ms + 2_000);
}

/// The clock of this node was behind those of the others.
#[test]
fn a_jump_to_the_date_of_the_chain_counts_at_once_b_12() {
    let mut node = proposer();
    set_date(&mut node, -YEAR_MS.cast_signed());
    set_date(&mut node, 30_000);
    assert!(lead_ms(&mut node) > 28_000);
}

/// Returns the first proposer, started an hour before the launch.
fn waiting() -> Node {
    let mut node = node_that(|me| turn(1) == me);
    node.journal.clear();
    node.now.0 = (genesis().time_ms - 3_600_000) * 1_000;
    node.restart();
    node
}

/// Regression test: three seconds of a wrong date launched the network, which then paused.
#[test]
fn a_jump_of_the_date_neither_advances_nor_delays_the_launch_b_12() {
    let mut node = waiting();
    node.pass_ms(35_000);
    set_date(&mut node, YEAR_MS.cast_signed());
    assert!(proposals_of(&node.pass_ms(3_000)).is_empty());
    set_date(&mut node, 0);
    node.now.0 = genesis().time_ms * 1_000;
    assert_eq!(lead_ms(&mut node), 0);
}

#[test]
fn a_date_that_was_behind_at_the_start_delays_the_launch_by_only_a_minute_b_12() {
    let mut node = waiting();
    set_date(&mut node, 7_200_000);
    assert!(proposals_of(&node.pass_ms(59_000)).is_empty());
    assert!(lead_ms(&mut node) > 7_000_000);
}

/// Regression test: a node that had started with a date in the past ignored the right one for a minute.
#[test]
fn a_correction_to_the_date_of_the_launch_counts_at_once_b_12() {
    let mut node = waiting();
    set_date(&mut node, 3_605_000);
    assert!(!proposals_of(&node.pass_ms(2_000)).is_empty());
}
