//! Checks that each mutation is caught by its named check. `protocol/MUTATIONS.md` lists them, and
//! `TIMECOIN_WRITE_VECTORS=1` regenerates it.
#![allow(clippy::unwrap_used, clippy::panic)]

use clap::ValueEnum;
use std::path::Path;
use std::time::Duration;
use timecoin_model::agreement::{Agreeing, Bounds};
use timecoin_model::check::{Limits, Outcome, check, check_composed};
use timecoin_model::ids::UsingIds;
use timecoin_model::losing::Losing;
use timecoin_model::paying::{self, Begin, Paying};
use timecoin_model::upgrading::Upgrading;
use timecoin_model::walk::walk;
use timecoin_model::weights::Weighing;
use timecoin_protocol::mutation::Mutation;

/// A mutation that is not caught within this time counts as missed.
const LIMITS: Limits = Limits { threads: 1, time: Duration::from_secs(120), until_broken: true };
const SEED: u64 = 1;

const ONE_ROUND: Bounds = Bounds { weights: [1; 4], byzantine_turn: 0, rounds: 0, crashes: 0, noise: false };
const TWO_ROUNDS: Bounds = Bounds { byzantine_turn: 3, rounds: 1, ..ONE_ROUND };
/// The faulty validator has exactly a third of the weight.
const A_THIRD: Bounds = Bounds { weights: [2, 1, 1, 2], ..ONE_ROUND };

const PAYMENTS: paying::Bounds =
    paying::Bounds { begin: Begin::Genesis, payments: 2, blocks: 0, rounds: 0, crashes: 0, noise: false, exact: false };
const PREPARED: paying::Bounds = paying::Bounds { begin: Begin::TwoPrepared, ..PAYMENTS };
const NOISY: paying::Bounds = paying::Bounds { noise: true, ..PREPARED };
const SECOND_ROUND: paying::Bounds = paying::Bounds { begin: Begin::SecondRound, blocks: 1, rounds: 1, ..PAYMENTS };
const ONE_BLOCK: paying::Bounds = paying::Bounds { blocks: 1, ..PAYMENTS };
const PRECOMMITTED: paying::Bounds = paying::Bounds { begin: Begin::Precommitted, blocks: 2, ..PAYMENTS };
const COMMITTED: paying::Bounds = paying::Bounds { begin: Begin::Committed, ..PRECOMMITTED };

/// The search strategy for a mutation.
#[derive(Clone, Copy)]
enum Look {
    /// Breadth-first search of the agreement model.
    Everywhere(Bounds),
    /// Random walks in the agreement model.
    Walking(Bounds),
    /// Breadth-first search of the payment model.
    Paying(paying::Bounds),
    /// Compositional search of the payment model.
    Composed(paying::Bounds),
    /// All states of a change of the rules.
    Upgrading,
    /// All states of a validator that loses its blocks.
    Losing,
    /// All states of three keys under rule set 3.
    Weighing,
    /// All states of an id.
    Ids,
}

impl Look {
    fn run(self) -> Outcome {
        match self {
            Self::Everywhere(bounds) => check(Agreeing::new(bounds), LIMITS),
            Self::Walking(bounds) => walk(Agreeing::new(bounds), SEED, LIMITS),
            Self::Paying(bounds) => check(Paying::new(bounds), LIMITS),
            Self::Upgrading => check(Upgrading::new(false), LIMITS),
            Self::Losing => check(Losing::default(), LIMITS),
            Self::Weighing => check(Weighing::new(1), LIMITS),
            Self::Ids => check(UsingIds::default(), LIMITS),
            Self::Composed(bounds) => check_composed(Paying::new(bounds), LIMITS),
        }
    }

    fn name(self) -> String {
        match self {
            Self::Everywhere(_) => "`model agreement`".to_owned(),
            Self::Walking(_) => "`model agreement`, random walk".to_owned(),
            Self::Upgrading => "`model upgrade`".to_owned(),
            Self::Losing => "`model lost-blocks`".to_owned(),
            Self::Weighing => "`model weights`".to_owned(),
            Self::Ids => "`model ids`".to_owned(),
            Self::Composed(_) => "`model payments`, all states".to_owned(),
            Self::Paying(bounds) if bounds.begin == Begin::Genesis => "`model payments`".to_owned(),
            Self::Paying(bounds) => {
                let begin = bounds.begin.to_possible_value().unwrap();
                format!("`model payments`, from {}", begin.get_name())
            }
        }
    }
}

/// Returns a mutation's rule and search strategy.
const fn look(mutation: Mutation) -> (&'static str, Look) {
    match mutation {
        Mutation::QuorumOfTwoThirds => ("V-2", Look::Everywhere(A_THIRD)),
        Mutation::RoundVoteCountsTwice => ("R-1", Look::Everywhere(Bounds { noise: true, ..ONE_ROUND })),
        Mutation::PrevoteAgainstLock => ("R-3", Look::Everywhere(TWO_ROUNDS)),
        Mutation::PrevoteInvalid => ("R-3", Look::Everywhere(Bounds { noise: true, ..ONE_ROUND })),
        Mutation::ReproposalWithoutQuorum => {
            ("R-4", Look::Walking(Bounds { byzantine_turn: 1, rounds: 1, ..ONE_ROUND }))
        }
        Mutation::OlderRoundUnlocks => ("R-4", Look::Walking(Bounds { byzantine_turn: 2, rounds: 2, ..ONE_ROUND })),
        Mutation::PrecommitWithoutQuorum => ("R-6", Look::Everywhere(ONE_ROUND)),
        Mutation::PrecommitWithoutLock => ("R-6", Look::Everywhere(ONE_ROUND)),
        Mutation::LateProofMovesLock => ("R-2", Look::Everywhere(TWO_ROUNDS)),
        Mutation::LocksForgottenOnRestart => ("R-9", Look::Everywhere(Bounds { crashes: 1, ..ONE_ROUND })),
        Mutation::VotesForgottenOnRestart => ("R-9", Look::Everywhere(Bounds { crashes: 1, ..ONE_ROUND })),
        Mutation::DecideWithoutQuorum => ("R-10", Look::Everywhere(ONE_ROUND)),
        Mutation::VoteAgainstLock => ("F-1", Look::Composed(PAYMENTS)),
        Mutation::LockNotDurable => ("D-1", Look::Composed(PAYMENTS)),
        Mutation::OtherEpochsCount => ("F-3", Look::Paying(NOISY)),
        Mutation::VoterCountsTwice => ("F-3", Look::Paying(NOISY)),
        Mutation::CommitWithoutCertificate => ("F-4", Look::Composed(PAYMENTS)),
        Mutation::UncertifiedInLaterRounds => ("B-11", Look::Paying(SECOND_ROUND)),
        Mutation::VoteAfterSeal => ("E-4", Look::Paying(PRECOMMITTED)),
        Mutation::SealOmitsCommit => ("E-4", Look::Paying(COMMITTED)),
        Mutation::ClosedWithoutQuorum => ("E-5", Look::Paying(PRECOMMITTED)),
        Mutation::SealListsLosers => ("E-4", Look::Composed(ONE_BLOCK)),
        Mutation::CommitDespitePromise => ("B-11", Look::Composed(ONE_BLOCK)),
        Mutation::PrevoteAgainstCommit => ("B-11", Look::Composed(ONE_BLOCK)),
        Mutation::UncertifiedWhileSealing => ("B-11", Look::Paying(PRECOMMITTED)),
        Mutation::ChangeWithoutSupport => ("U-5", Look::Upgrading),
        Mutation::OldRulesAfterChange => ("U-3", Look::Upgrading),
        Mutation::SigningOnHold => ("N-24", Look::Upgrading),
        Mutation::ProofWithoutQuorum => ("R-16", Look::Walking(Bounds { byzantine_turn: 1, rounds: 1, ..ONE_ROUND })),
        Mutation::HistoryDroppedWithBlocks | Mutation::SigningBelowHistoryTip | Mutation::StaleHistoryAccepted => {
            ("D-16", Look::Losing)
        }
        Mutation::WeightWithoutSignature
        | Mutation::WeightReturnsAtOnce
        | Mutation::AbsentWeightStays
        | Mutation::WeightAboveBond => ("V-6", Look::Weighing),
        Mutation::SeatsAloneVote => ("E-6", Look::Weighing),
        Mutation::UsedIdUnspent | Mutation::IdWithoutOwner => ("L-14", Look::Ids),
    }
}

/// Searches while the rule `name` is broken, restores it, and returns its row of the table.
fn noticed(name: &str, (rule, look): (&str, Look)) -> String {
    let outcome = look.run();
    Mutation::set(None);
    eprintln!("{name}: {outcome}");
    let Some(caught) = outcome.broken.first() else { panic!("nothing notices {name} ({rule}): {outcome}") };
    format!("| `{name}` | {rule} | {} | {} | {} |\n", look.name(), caught.property, caught.steps.len())
}

/// This is a single test because mutations are process-wide.
#[test]
fn every_broken_rule_is_noticed() {
    let mut table = String::new();
    for &mutation in Mutation::ALL {
        Mutation::set(Some(mutation));
        table += &noticed(mutation.name(), look(mutation));
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../protocol/MUTATIONS.md");
    let text = std::fs::read_to_string(&path).unwrap();
    let (head, _) = text.split_once("|---|---|---|---|---|\n").unwrap();
    let written = format!("{head}|---|---|---|---|---|\n{table}");
    if std::env::var_os("TIMECOIN_WRITE_VECTORS").is_some() {
        std::fs::write(&path, written).unwrap();
    } else {
        assert_eq!(text, written, "{} is not what this test found", path.display());
    }
}
