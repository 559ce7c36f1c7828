//! Inputs and outputs of [`Agreement`](super::Agreement).

use crate::block::BlockPhase;
use crate::hash::BlockHash;
use crate::validator::{Round, ValidatorIndex};
use alloc::vec::Vec;

/// A validator's step within a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Step {
    /// Waiting for the proposal.
    Propose,
    /// Has prevoted.
    Prevote,
    /// Has precommitted.
    Precommit,
}

impl Step {
    /// Returns the step that a vote of `phase` leads to.
    pub(super) const fn after(phase: BlockPhase) -> Self {
        match phase {
            BlockPhase::Prevote => Self::Prevote,
            BlockPhase::Precommit => Self::Precommit,
        }
    }
}

/// An input to the agreement. The caller has already checked signatures and proposers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// Starts the height, or continues it after [`resume`](super::Agreement::resume).
    /// Earlier events are stored, but no rule fires before this one. Repeating it has no effect.
    Start,
    /// A round's proposal has arrived in full and has been validated. It may be passed in again
    /// once it becomes acceptable.
    Proposal {
        /// Its round.
        round: Round,
        /// The proposed block.
        block: BlockHash,
        /// The earlier round in which a quorum is said to have prevoted the block.
        valid_round: Option<Round>,
        /// Whether the block is valid at this height. All nodes agree on this.
        valid: bool,
        /// Whether this validator may prevote the block before a quorum has (B-11, B-12). Ignored
        /// for a re-proposal that a quorum prevoted.
        acceptable: bool,
    },
    /// A vote arrived (own votes included).
    Vote {
        /// Its round.
        round: Round,
        /// Prevote or precommit.
        phase: BlockPhase,
        /// The block voted for, or `None` for nil.
        block: Option<BlockHash>,
        /// The voter.
        voter: ValidatorIndex,
    },
    /// A proof of lock arrived: prevotes of `voters` for `block`.
    PrevoteProof {
        /// Round of the prevotes.
        round: Round,
        /// The prevoted block.
        block: BlockHash,
        /// The validators that prevoted. Duplicates and unknown indices are ignored.
        voters: Vec<ValidatorIndex>,
    },
    /// A scheduled timeout expired.
    Timeout {
        /// Round of the timeout.
        round: Round,
        /// Step of the timeout.
        step: Step,
    },
}

/// An output of the agreement, to be carried out by the engine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Re-propose `valid` with its proof of lock
    /// ([`prevoters`](super::Agreement::prevoters), R-16), or propose a new block if it is `None`.
    /// Pass the proposal back as an [`Event::Proposal`].
    Propose {
        /// The round to propose in.
        round: Round,
        /// The round in which a quorum prevoted, and the block to propose again.
        valid: Option<(Round, BlockHash)>,
    },
    /// Sign, persist and send this vote, which is already counted. Persist the
    /// [`locks`](super::Agreement::locks) with it and, if the valid block changed, the prevotes of
    /// its [`prevoters`](super::Agreement::prevoters).
    Vote {
        /// The round.
        round: Round,
        /// Prevote or precommit.
        phase: BlockPhase,
        /// The block voted for, or `None` for nil.
        block: Option<BlockHash>,
    },
    /// Deliver [`Event::Timeout`] after a delay that grows with the round.
    Schedule {
        /// Round of the timeout.
        round: Round,
        /// Step of the timeout.
        step: Step,
    },
    /// A quorum precommitted `block` in `round`, which decides it. Emitted once; no rule fires
    /// afterwards. The block itself may still have to be fetched.
    Decide {
        /// The round.
        round: Round,
        /// The block.
        block: BlockHash,
    },
    /// The latest vote contradicts one counted earlier. Emitted once per voter, round and
    /// phase.
    Equivocation {
        /// The round.
        round: Round,
        /// Prevote or precommit.
        phase: BlockPhase,
        /// The validator that signed both.
        voter: ValidatorIndex,
    },
    /// The latest proposal contradicts an earlier one of the same round. Emitted once per
    /// round.
    ProposalEquivocation {
        /// The round; its proposer signed both.
        round: Round,
    },
}

/// The part of the state that must survive a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, crate::codec::Encode, crate::codec::Decode)]
pub struct Locks {
    /// Block precommitted last, and its round.
    pub locked: Option<(Round, BlockHash)>,
    /// Block last seen with a quorum of prevotes, and its round.
    pub valid: Option<(Round, BlockHash)>,
}
