//! A validator's observable state: sent messages, reported events and violations.

use super::message::{About, Message};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::finality::Phase;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::keys::PublicKey;

/// A rule violation that an honest validator must never commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Misdeed {
    /// Voted for both payments in one phase of an epoch (F-1, F-7).
    VotedForBoth,
    /// Sent a message before its records were durable (D-1).
    NotDurable,
    /// Voted Prepare or Commit after its seal (E-4).
    VotedAfterSeal,
    /// Signed two seals, or one that does not list exactly its open Commit votes (E-4).
    WrongSeal,
    /// Voted Commit without the votes of a prepare certificate on its disk (F-4, D-12).
    CommittedUncertified,
    /// Voted for or applied a closing block without seals of a quorum (E-5).
    ClosedWithoutQuorum,
    /// Lost a final payment at the end of its epoch (E-8).
    FinalityLost,
    /// Holds an invalid certificate (F-3, F-5).
    WrongCertificate,
    /// Voted twice in a round and phase.
    BlockVotedTwice,
    /// Proposed twice in a round.
    ProposedTwice,
    /// Prevoted a new block with an uncertified payment, after round 0 or during sealing (B-11).
    PrevotedUncertified,
    /// Accepted invalid evidence.
    WrongEvidence,
    /// Its storage failed, or its journal cannot be replayed.
    Failed,
}

/// The events that a node has reported to its users.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct News {
    /// Payments with a prepare certificate, by epoch.
    pub prepared: BTreeSet<(u64, usize)>,
    /// Final payments, and whether each has a certificate.
    pub finals: BTreeSet<(usize, bool)>,
    /// Payments in blocks.
    pub committed: BTreeSet<usize>,
    /// The kind of each block in its chain.
    pub blocks: BTreeMap<u64, BlockHash>,
    /// The epoch of a Prepare or Commit vote cast after a crash, if any.
    pub voted_again: Option<u64>,
}

/// The part of a validator's state visible to properties and to other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Face {
    /// All messages sent.
    pub said: BTreeSet<Message>,
    /// Events reported to users.
    pub news: News,
    /// Its current epoch.
    pub epoch: u64,
    /// Number of crashes.
    pub crashes: u8,
    /// Validators that it has evidence against.
    pub accused: BTreeSet<PublicKey>,
    /// Violations committed.
    pub misdeeds: BTreeSet<Misdeed>,
}

impl Face {
    /// Returns the payments it voted for in one phase of an epoch.
    pub fn voted(&self, epoch: u64, of: Phase) -> BTreeSet<Txid> {
        let batches = self.said.iter().filter_map(|message| match &message.about {
            About::Finality(at, votes) if *at == epoch => Some(votes),
            _ => None,
        });
        batches.flatten().filter(|(phase, _)| *phase == of).map(|(_, txid)| *txid).collect()
    }

    /// Returns whether it has sealed an epoch.
    pub fn sealed(&self, epoch: u64) -> bool {
        self.said.iter().any(|message| message.about == About::Seal(epoch))
    }

    /// Returns whether it committed this violation.
    pub fn did(&self, misdeed: Misdeed) -> bool {
        self.misdeeds.contains(&misdeed)
    }
}
