//! Strangers: operators who bond on a running network, with or without a node, and may vanish.
//!
//! Each stranger follows a list of [`Step`]s. The functions here return such lists for the events
//! that halt a network under rule set 2 (V-6). They expect founders of about 10,000 TIME each.

use super::chance::{Chance, mix};

/// Bonds that seeds draw, in TIME.
const BONDS_TIME: [u64; 5] = [1_000, 3_000, 7_000, 25_000, 100_000];
/// Epochs after the last action, in which it reaches the set in force and could halt the chain.
const AFTERMATH: Step = Step::Wait(3);

/// One action of a stranger. Steps are taken at the start of an epoch, beginning with the first
/// epoch under the newest rules that the nodes know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Step {
    /// Sends a bond of this many TIME.
    Bond(u64),
    /// Starts the node.
    Start,
    /// Switches the node off. Under rule set 3 the node stays on if a third of a known set would
    /// then be absent or faulty (V-8).
    Stop,
    /// Waits for the end of an epoch in which the key has signed, but at most eight epochs.
    Sign,
    /// Waits this many epochs.
    Wait(u64),
    /// Waits until the key has its full vote, and withdraws the bond of an honest founder, as KEYS.md
    /// advises for a change of keys. Gives up after twelve epochs.
    ReplaceFounder,
}

/// Returns three strangers who bond 7,000 TIME each, gain their whole weight, and vanish twelve
/// epochs apart.
#[must_use]
pub fn vanishing_in_turn() -> Vec<Vec<Step>> {
    use Step::{Bond, Sign, Start, Stop, Wait};
    [0, 12, 24].map(|epochs| vec![Wait(epochs), Start, Bond(7_000), Sign, Wait(6), Stop, AFTERMATH]).into()
}

/// Returns a stranger who bonds 25,000 TIME and runs no node.
#[must_use]
pub fn bonding_without_a_node() -> Vec<Vec<Step>> {
    vec![vec![Step::Bond(25_000), AFTERMATH]]
}

/// Returns a stranger who bonds 1,000 TIME, signs, stops the node, and adds 25,000 TIME.
#[must_use]
pub fn raising_when_absent() -> Vec<Vec<Step>> {
    use Step::{Bond, Sign, Start, Stop};
    vec![vec![Start, Bond(1_000), Sign, Stop, Bond(25_000), AFTERMATH]]
}

/// Returns six strangers of 7,000 TIME who sign in one epoch of 36, twice.
#[must_use]
pub fn signing_rarely() -> Vec<Vec<Step>> {
    use Step::{Bond, Sign, Start, Stop, Wait};
    vec![vec![Start, Bond(7_000), Sign, Stop, Wait(35), Start, Sign, Stop, AFTERMATH]; 6]
}

/// Returns new keys for this many founders, and a stranger who gains weight and vanishes meanwhile.
#[must_use]
pub fn changing_keys(founders: usize) -> Vec<Vec<Step>> {
    use Step::{Bond, ReplaceFounder, Start, Stop, Wait};
    let mut all = vec![vec![Start, Bond(10_000), ReplaceFounder, AFTERMATH]; founders];
    all.push(vec![Start, Bond(1_000), Wait(8), Stop]);
    all
}

/// Returns whether a seed has strangers, as one in six does.
pub(super) fn come_in(seed: u64) -> bool {
    mix(seed, 205).is_multiple_of(6)
}

/// Draws the strangers of a seed.
pub(super) fn draw(seed: u64) -> Vec<Vec<Step>> {
    if !come_in(seed) {
        return Vec::new();
    }
    let mut chance = Chance::new(mix(seed, 206));
    match chance.below(50) {
        0 => signing_rarely(),
        1..=8 => raising_when_absent(),
        9..=12 => changing_keys(1 + chance.index(4)),
        _ => (0..=chance.below(3)).map(|_| draw_one(&mut chance)).collect(),
    }
}

fn draw_one(chance: &mut Chance) -> Vec<Step> {
    use Step::{Bond, Sign, Start, Stop, Wait};
    let bond = Bond(BONDS_TIME.get(chance.index(BONDS_TIME.len())).copied().unwrap_or_default());
    match chance.below(4) {
        0 => vec![Wait(chance.below(4)), bond, AFTERMATH],
        1 => vec![Wait(chance.below(2)), bond, Wait(chance.below(3)), Start, Sign, AFTERMATH],
        2 => vec![Start, bond, Sign, Wait(chance.below(3)), Stop, AFTERMATH],
        _ => vec![Start, bond, Sign, Stop, Wait(1 + chance.below(2)), Start, Sign],
    }
}
