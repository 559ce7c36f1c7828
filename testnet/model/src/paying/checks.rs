//! Detects a validator's violations from its messages and its disk.

use super::face::Misdeed;
use super::local::Local;
use super::message::{About, Message};
use super::setting::{EPOCH_BLOCKS, QUORUM, SETTING};
use crate::print::print;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use timecoin_protocol::block::{BlockPhase, BlockVote, Closing, Evidence, Proposal};
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::Record;
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::wire::Vote;

/// Certificates that were checked, by their fingerprints.
static PROVEN: Mutex<BTreeSet<u128>> = Mutex::new(BTreeSet::new());

impl Local {
    pub(super) fn check_batch(&mut self, batch: &VoteBatch) {
        let epoch = batch.epoch.0;
        for phase in [Phase::Prepare, Phase::Commit] {
            let mut voted = self.face.voted(epoch, phase);
            voted.extend(batch.txids(phase).copied());
            if voted.len() > 1 {
                self.face.misdeeds.insert(Misdeed::VotedForBoth);
            }
        }
        if self.face.crashes > 0
            && !self.face.said.contains(&Message::vote(self.own, &Vote::Finality(Arc::new(batch.clone())), &self.kinds))
        {
            self.face.news.voted_again = Some(epoch);
        }
        if batch.txids(Phase::Commit).any(|txid| self.prepared_by(epoch, txid) < QUORUM) {
            self.face.misdeeds.insert(Misdeed::CommittedUncertified);
        }
        if self.face.said.iter().any(|message| message.about == About::Seal(epoch)) {
            self.face.misdeeds.insert(Misdeed::VotedAfterSeal);
        }
        let is_locked = |txid: &Txid| {
            self.journal.iter().any(|record| {
                matches!(record, Record::Locked { epoch, locks }
                    if *epoch == batch.epoch && locks.iter().any(|(_, locked)| locked == txid))
            })
        };
        let is_durable =
            self.journal.iter().any(|record| matches!(record, Record::Votes(own) if own.as_ref() == batch));
        if !is_durable || !batch.txids(Phase::Prepare).all(is_locked) {
            self.face.misdeeds.insert(Misdeed::NotDurable);
        }
    }

    /// Counts the distinct Prepare voters for a payment on the disk, independently of the engine.
    fn prepared_by(&self, epoch: u64, txid: &Txid) -> usize {
        let voter = |record: &Record| match record {
            Record::Votes(batch) if batch.epoch.0 == epoch => {
                batch.votes.contains(&(Phase::Prepare, *txid)).then_some(batch.voter)
            }
            _ => None,
        };
        self.journal.iter().filter_map(voter).collect::<BTreeSet<_>>().len()
    }

    pub(super) fn check_closing(&mut self, closing: &Closing) {
        let members: BTreeSet<_> = closing.seals.iter().map(|seal| seal.validator).collect();
        if closing.closes() && members.len() < QUORUM {
            self.face.misdeeds.insert(Misdeed::ClosedWithoutQuorum);
        }
    }

    pub(super) fn check_evidence(&mut self, evidence: &Evidence) {
        if evidence.verify(&SETTING.hash).is_err() {
            self.face.misdeeds.insert(Misdeed::WrongEvidence);
        }
        self.face.accused.insert(evidence.offender());
    }

    pub(super) fn check_seal(&mut self, seal: &Seal) {
        let message = Message::vote(self.own, &Vote::Seal(seal.clone()), &self.kinds);
        if self.face.said.contains(&message) {
            return; // resent after a restart; some listed payments may be in blocks by now
        }
        let other = |said: &&Message| said.about == message.about && **said != message;
        // The payments conflict, so once one is in a block, neither is open.
        let mut listed = self.face.voted(seal.epoch.0, Phase::Commit);
        if !self.face.news.committed.is_empty() {
            listed.clear();
        }
        if self.face.said.iter().any(|said| other(&said)) || !listed.iter().eq(&seal.txids) {
            self.face.misdeeds.insert(Misdeed::WrongSeal);
        }
        if !self.journal.iter().any(|record| matches!(record, Record::Sealed(own) if own.as_ref() == seal)) {
            self.face.misdeeds.insert(Misdeed::NotDurable);
        }
    }

    pub(super) fn check_block_vote(&mut self, vote: &BlockVote) {
        let of = (vote.height.0, vote.round.0, vote.phase);
        let twice = self.journal.iter().any(|record| match record {
            Record::BlockVote(own, _) => (own.height.0, own.round.0, own.phase) == of && own.block != vote.block,
            _ => false,
        });
        if twice {
            self.face.misdeeds.insert(Misdeed::BlockVotedTwice);
        }
        let Some(proposal) = vote.block.and_then(|hash| self.proposals.get(&hash)).cloned() else { return };
        self.check_closing(&proposal.block.closing);
        let state = self.engine.chain_state();
        let asks_for_all = vote.round.0 > 0 || vote.height.0 >= state.epoch_start.0 + EPOCH_BLOCKS - 1;
        let is_new = vote.phase == BlockPhase::Prevote && proposal.valid_round.is_none() && asks_for_all;
        // A certificate of Commit votes proves that one of Prepare votes exists.
        let lacks =
            |txid: &Txid| self.prepared_by(vote.epoch.0, txid) < QUORUM && self.engine.certificate(txid).is_none();
        if is_new && proposal.block.txids.iter().any(lacks) && vote.height > self.engine.chain_state().height {
            self.face.misdeeds.insert(Misdeed::PrevotedUncertified);
        }
    }

    pub(super) fn check_proposal(&mut self, proposal: &Proposal) {
        let of = |proposal: &Proposal| (proposal.block.header.height, proposal.round, proposal.proposer);
        let twice = self.journal.iter().any(|record| match record {
            Record::Proposal(own) => of(own) == of(proposal) && own.as_ref() != proposal,
            _ => false,
        });
        if twice {
            self.face.misdeeds.insert(Misdeed::ProposedTwice);
        }
    }

    /// Checks that every certificate the engine would serve is valid (F-5).
    pub(super) fn check_certificates(&mut self) {
        let genesis = SETTING.hash;
        let mut certificates = SETTING.payments.iter().filter_map(|payment| self.engine.certificate(&payment.txid()));
        let wrong = |certificate: timecoin_protocol::finality::Certificate| {
            // Cache the result, since certificates recur and verification is slow.
            let name = print((encode(&certificate), self.engine.validators()));
            let known = PROVEN.lock().unwrap_or_else(PoisonError::into_inner).contains(&name);
            let is_wrong = certificate.epoch != self.engine.chain_state().epoch
                || (!known && certificate.verify(self.engine.validators(), &genesis).is_err());
            if !is_wrong {
                PROVEN.lock().unwrap_or_else(PoisonError::into_inner).insert(name);
            }
            is_wrong
        };
        if certificates.any(wrong) {
            self.face.misdeeds.insert(Misdeed::WrongCertificate);
        }
    }
}
