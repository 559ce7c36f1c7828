//! Measures the longest stall of a hundred validators when nearly a third attack. Uses the
//! real agreement in virtual time with worldwide delays. Propose timeouts and the spread of proofs
//! match the engine (R-16, R-17, N-22).
//!
//! `TIMECOIN_STALL_HEIGHTS=1000 cargo test --workspace --test protocol
//! stops_blocks -- --nocapture` measures many heights.

use crate::bft_simulation::attacks::{Attack, AttackedNetwork};

/// Number of heights in a default run.
const HEIGHTS: u64 = 12;
/// Maximum allowed time without a block, in milliseconds.
const STALL_MS_MAX: u64 = 60_000;

fn measure(attack: Attack) {
    let heights = std::env::var("TIMECOIN_STALL_HEIGHTS").map_or(HEIGHTS, |heights| heights.parse().unwrap());
    let mut network = AttackedNetwork::new(attack);
    let mut waits: Vec<_> = (1..=heights).map(|height| network.decide(height)).collect();
    waits.sort_unstable();
    let (longest_ms, rounds) = waits.last().copied().unwrap();
    let total_ms: u64 = waits.iter().map(|(wait_ms, _)| wait_ms).sum();
    let mean_ms = total_ms / heights;
    eprintln!(
        "{attack:?}: {heights} heights, longest without a block {longest_ms} ms ({rounds} rounds), mean {mean_ms} ms"
    );
    assert!(longest_ms < STALL_MS_MAX, "{attack:?}: {longest_ms} ms without a block");
}

#[test]
fn a_third_that_never_proposes_stops_blocks_for_less_than_a_minute_r_17_v_3() {
    measure(Attack::Silence);
}

#[test]
fn a_third_that_locks_one_validator_after_another_stops_blocks_for_less_than_a_minute_r_16() {
    measure(Attack::LoneLocks);
}
