//! Deliberately broken rules, to show that the checks detect them (`MUTATIONS.md`).
//!
//! Each [`Mutation`] is a hook in the code of the rule it breaks, so the checks run on production
//! code minus one rule. Without the `mutations` feature, the hooks are constant and compile away.
//! The feature requires debug assertions, so no release contains it.

macro_rules! mutations {
    ($($(#[$doc:meta])* $name:ident,)+) => {
        /// A rule that can be broken.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum Mutation {
            $($(#[$doc])* $name,)+
        }

        impl Mutation {
            /// All mutations.
            pub const ALL: &[Self] = &[$(Self::$name,)+];

            /// Returns its name.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$name => stringify!($name),)+
                }
            }
        }
    };
}

mutations! {
    /// V-2: exactly two thirds are a quorum.
    QuorumOfTwoThirds,
    /// a repeated vote counts twice.
    RoundVoteCountsTwice,
    /// a new block is prevoted although another one is locked.
    PrevoteAgainstLock,
    /// an invalid block is prevoted.
    PrevoteInvalid,
    /// a re-proposal needs no quorum of prevotes.
    ReproposalWithoutQuorum,
    /// a re-proposal from before the locked round releases the lock.
    OlderRoundUnlocks,
    /// a block is locked and precommitted without a quorum of prevotes.
    PrecommitWithoutQuorum,
    /// a block is precommitted and not locked.
    PrecommitWithoutLock,
    /// a late prevote quorum moves the lock as well as the valid block.
    LateProofMovesLock,
    /// locked and valid block are forgotten on restart.
    LocksForgottenOnRestart,
    /// votes cast before a restart do not prevent voting again.
    VotesForgottenOnRestart,
    /// more than a third of precommits decides.
    DecideWithoutQuorum,
    /// a proof of lock counts regardless of its weight.
    ProofWithoutQuorum,
    /// F-1: inputs locked to another transaction do not prevent a vote.
    VoteAgainstLock,
    /// D-1, D-12: locks are not recorded.
    LockNotDurable,
    /// F-3, E-2: votes of other epochs count.
    OtherEpochsCount,
    /// F-3: a voter counts as often as it votes.
    VoterCountsTwice,
    /// F-4: any vote takes effect as if it completed a certificate.
    CommitWithoutCertificate,
    /// B-11: blocks may contain uncertified transactions in every round.
    UncertifiedInLaterRounds,
    /// E-4: Prepare and Commit votes continue after the seal.
    VoteAfterSeal,
    /// E-4: the seal leaves out one transaction.
    SealOmitsCommit,
    /// E-5: any seal closes the epoch.
    ClosedWithoutQuorum,
    /// E-4: the seal lists payments that lost to a block.
    SealListsLosers,
    /// B-11: a Commit vote may conflict with an uncertified transaction in a prevoted block.
    CommitDespitePromise,
    /// B-11: a block is prevoted with an uncertified transaction although a conflicting one has a
    /// certificate or our Commit vote.
    PrevoteAgainstCommit,
    /// B-11: blocks may contain uncertified transactions during sealing.
    UncertifiedWhileSealing,
    /// U-5: a change of the rules is proposed and prevoted without enough ready validators.
    ChangeWithoutSupport,
    /// U-3: the old rules stay in force after a change.
    OldRulesAfterChange,
    /// N-24: a node that holds goes on signing.
    SigningOnHold,
    /// D-16: the records of a history that is ahead of the chain are dropped.
    HistoryDroppedWithBlocks,
    /// D-16: a validator signs before its chain has reached its history's tip.
    SigningBelowHistoryTip,
    /// D-16: a moved history counts although a later block has a precommit that it lacks.
    StaleHistoryAccepted,
    /// V-6: a key gains weight in an epoch of which it is no member.
    WeightWithoutSignature,
    /// V-6: one signature restores the whole weight.
    WeightReturnsAtOnce,
    /// V-6: a member that did not sign keeps its weight.
    AbsentWeightStays,
    /// V-6: a weight may exceed the bond.
    WeightAboveBond,
    /// E-6: if no bonded key has weight, the seats alone are the set.
    SeatsAloneVote,
    /// An id coin stays unspent after its block (L-14).
    UsedIdUnspent,
    /// An id coin needs no signature of its owner (L-14).
    IdWithoutOwner,
}

#[cfg(all(feature = "mutations", not(debug_assertions)))]
compile_error!("the feature `mutations` breaks rules: it is for checks, and nothing built for use may have it");

#[cfg(feature = "mutations")]
mod active {
    use super::Mutation;
    use core::sync::atomic::{AtomicU8, Ordering};

    /// The 1-based number of the broken rule, or 0 for none. Process-wide, since checkers are
    /// multithreaded.
    static BROKEN: AtomicU8 = AtomicU8::new(0);

    impl Mutation {
        /// Breaks one rule for the whole process. `None` restores all rules.
        pub fn set(broken: Option<Self>) {
            BROKEN.store(broken.map_or(0, |mutation| mutation as u8 + 1), Ordering::SeqCst);
        }
    }

    pub(crate) fn is_broken(mutation: Mutation) -> bool {
        BROKEN.load(Ordering::Relaxed) == mutation as u8 + 1
    }
}

#[cfg(not(feature = "mutations"))]
mod active {
    use super::Mutation;

    pub(crate) const fn is_broken(_: Mutation) -> bool {
        false
    }
}

pub(crate) use active::is_broken;
