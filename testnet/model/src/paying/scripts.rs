//! Scripted starting states, which bring the end of an epoch within reach of a check.
//!
//! Scripts use only the model's own moves, so anything found from them is also reachable from
//! genesis.

use super::{Local, Paying, moves};
use std::collections::BTreeSet;

/// The starting state of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Begin {
    /// Start at genesis.
    Genesis,
    /// Two validators have prepared the first payment.
    TwoPrepared,
    /// Round 0 of the first height failed; needs a block and a second round.
    SecondRound,
    /// All have precommitted the first block, after which the epoch is sealed; needs two blocks.
    Precommitted,
    /// All have precommitted the first block, and voted Commit for the first payment, which is not
    /// in it.
    Committed,
    /// Two validators have prepared different payments, and all have precommitted the block that
    /// ends the epoch; needs three blocks.
    Split,
}

/// Indices of honest validators, and the name prefix of the move that each makes if it can.
type Line = (&'static [usize], &'static str);

const ALL: &[usize] = &[0, 1, 2];
const TWO: &[usize] = &[0, 1];

const TWO_PREPARED: &[Line] = &[(TWO, "payment 0 arrives")];
const SECOND_ROUND: &[Line] = &[
    (ALL, "the next height begins"),
    (ALL, "timeouts run out"),
    (ALL, "hears Prevote"),
    (ALL, "hears Precommit"),
    (ALL, "timeouts run out"),
];
const PRECOMMITTED: &[Line] = &[(ALL, "the next height begins"), (ALL, "hears proposal"), (ALL, "hears Prevote")];
const COMMITTED: &[Line] = &[
    (ALL, "the next height begins"),
    (ALL, "hears proposal"),
    (ALL, "hears Prevote"),
    (ALL, "payment 0 arrives"),
    (ALL, "hears Prepare"),
];
const SPLIT: &[Line] = &[
    (ALL, "the next height begins"),
    (ALL, "hears proposal"),
    (ALL, "hears Prevote"),
    (&[0], "payment 0 arrives"),
    (&[1], "payment 1 arrives"),
    (ALL, "hears Precommit"),
    (ALL, "hears seal"),
    (ALL, "hears proposal"),
    (ALL, "hears Prevote"),
];

impl Begin {
    const fn script(self) -> &'static [Line] {
        match self {
            Self::Genesis => &[],
            Self::TwoPrepared => TWO_PREPARED,
            Self::SecondRound => SECOND_ROUND,
            Self::Precommitted => PRECOMMITTED,
            Self::Committed => COMMITTED,
            Self::Split => SPLIT,
        }
    }
}

/// Plays the script of `paying`. Each validator makes the first move that matches.
pub(super) fn play(paying: &Paying, mut locals: Vec<Local>) -> Vec<Local> {
    for (who, begins) in paying.bounds.begin.script() {
        for node in *who {
            let others = locals.iter().enumerate().filter(|(other, _)| other != node);
            let heard: BTreeSet<_> = others.flat_map(|(_, local)| local.face.said.iter().cloned()).collect();
            let Some(local) = locals.get_mut(*node) else { continue };
            let all = moves::edges(paying, local, &heard);
            if let Some(edge) = all.into_iter().find(|edge| edge.name.starts_with(begins)) {
                *local = edge.next;
            }
        }
    }
    locals
}
