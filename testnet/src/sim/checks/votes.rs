//! Checks that honest validators never contradict themselves, even across crashes.

use super::{Checked, Checks};
use crate::sim::node::History;
use crate::sim::report::Invariant;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::block::{BlockPhase, BlockVote, Evidence, Proposal};
use timecoin_protocol::finality::{Phase, Seal, VoteBatch};
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::transaction::OutPoint;
use timecoin_protocol::validator::{Epoch, Height, Round};
use timecoin_protocol::wire::Vote;

/// The signed messages that honest nodes have sent.
#[derive(Debug, Default)]
pub(super) struct Said {
    spends: BTreeMap<(usize, Epoch, Phase, OutPoint), Txid>,
    seals: BTreeMap<(usize, Epoch), Vec<Txid>>,
    block_votes: BTreeMap<(usize, Height, Round, BlockPhase), Option<BlockHash>>,
    proposals: BTreeMap<(usize, Height, Round), BlockHash>,
    /// The nodes that hold each statement, with the number of statements when they first heard it.
    hearers: BTreeMap<(usize, Word), BTreeMap<usize, usize>>,
    /// Nodes that have signed nothing since a rollback, with the date of their oldest backup.
    recovering: BTreeMap<usize, usize>,
    /// Statements from before a rollback that recovery may miss (D-18). Contradicting them is
    /// excused (D-19).
    unlearned: BTreeSet<(usize, Word)>,
    /// Position of each statement in the order in which they were first made.
    order: BTreeMap<(usize, Word), usize>,
}

/// One signed statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Word {
    Spend(Epoch, Phase, OutPoint),
    Seal(Epoch),
    Vote(Height, Round, BlockPhase),
    Proposal(Height, Round),
}

impl Said {
    /// Records that a node's history went back to `backup`, so that it forgot what it heard since.
    /// With `is_unnoticed`, only recovery (D-18) keeps the node from contradicting itself.
    pub fn set_back(&mut self, node: usize, backup: usize, is_unnoticed: bool) {
        for hearers in self.hearers.values_mut() {
            hearers.retain(|hearer, heard| *hearer != node || *heard < backup);
        }
        if is_unnoticed {
            let oldest = self.recovering.entry(node).or_insert(backup);
            *oldest = backup.min(*oldest);
        }
    }

    /// Records that a node stopped. Of what it heard, it must keep only votes for payments (D-12).
    pub fn stopped(&mut self, node: usize) {
        let about_blocks = self.hearers.iter_mut().filter(|((_, word), _)| !matches!(word, Word::Spend(..)));
        about_blocks.for_each(|(_, hearers)| _ = hearers.remove(&node));
    }

    /// Excuses the forgotten statements of recovering nodes, if `is_missed` holds for the other nodes
    /// that still have them.
    pub fn excuse(&mut self, is_missed: impl Fn(&BTreeSet<usize>) -> bool) {
        let is_lost = |said: &(usize, Word), hearers: &BTreeMap<usize, usize>| {
            // Statements from before the backup are in it, and are never excused.
            let is_forgotten = self.recovering.get(&said.0).is_some_and(|backup| self.order.get(said) >= Some(backup));
            is_forgotten && is_missed(&hearers.keys().copied().filter(|hearer| *hearer != said.0).collect())
        };
        let lost = self.hearers.iter().filter(|(said, hearers)| is_lost(said, hearers));
        for (node, word) in lost.map(|(said, _)| *said).collect::<Vec<_>>() {
            self.hearers.remove(&(node, word));
            self.unlearned.insert((node, word));
            match word {
                Word::Spend(epoch, phase, outpoint) => drop(self.spends.remove(&(node, epoch, phase, outpoint))),
                Word::Seal(epoch) => drop(self.seals.remove(&(node, epoch))),
                Word::Vote(height, round, phase) => drop(self.block_votes.remove(&(node, height, round, phase))),
                Word::Proposal(height, round) => drop(self.proposals.remove(&(node, height, round))),
            }
        }
    }

    /// Returns whether a node could not have known that it was contradicting itself.
    pub fn is_excused(&self, node: usize, evidence: &Evidence) -> bool {
        let words: Vec<Word> = match evidence {
            Evidence::BlockVotes(votes) => vec![Word::Vote(votes.height, votes.round, votes.phase)],
            Evidence::Proposals(proposals) => vec![Word::Proposal(proposals.height, proposals.round)],
            Evidence::Seals(seals) => vec![Word::Seal(seals.epoch)],
            Evidence::Payments(payments) => {
                let [one, other] = &payments.sides;
                let common = one.body.outpoints().filter(|input| other.body.outpoints().any(|spent| spent == *input));
                common.map(|input| Word::Spend(payments.epoch, payments.phase, *input)).collect()
            }
        };
        words.into_iter().any(|word| self.unlearned.contains(&(node, word)))
    }

    fn heard(&mut self, node: usize, word: Word, hearer: usize) {
        if let Some(hearers) = self.hearers.get_mut(&(node, word)) {
            hearers.entry(hearer).or_insert(self.order.len());
        }
    }

    fn says(&mut self, node: usize, word: Word) {
        let position = self.order.len();
        // A new signature shows that the recovery has ended.
        if !self.order.contains_key(&(node, word)) {
            self.recovering.remove(&node);
        }
        self.order.entry((node, word)).or_insert(position);
        self.hearers.entry((node, word)).or_default();
    }
}

impl Checks {
    /// Returns the number of statements so far, which dates a backup.
    pub fn statements(&self) -> usize {
        self.said.order.len()
    }

    /// Records that `hearer` received a vote from `node`.
    pub fn vote_heard(&mut self, (node, hearer): (usize, usize), vote: &Vote) {
        match vote {
            Vote::Finality(batch) => {
                for (phase, txid) in &batch.votes {
                    let body = self.bodies.get(txid).into_iter();
                    for input in body.flat_map(|body| body.body.outpoints()) {
                        self.said.heard(node, Word::Spend(batch.epoch, *phase, *input), hearer);
                    }
                }
            }
            Vote::Block(vote) => self.said.heard(node, Word::Vote(vote.height, vote.round, vote.phase), hearer),
            Vote::Seal(seal) => self.said.heard(node, Word::Seal(seal.epoch), hearer),
            Vote::Evidence(_) => {}
        }
    }

    /// Records that `hearer` received a proposal from `node`.
    pub fn proposal_heard(&mut self, (node, hearer): (usize, usize), proposal: &Proposal) {
        self.said.heard(node, Word::Proposal(proposal.block.header.height, proposal.round), hearer);
    }

    /// Checks that an honest node never votes for two spends of an output in one phase and epoch,
    /// or after its seal.
    pub fn vote_batch(&mut self, node: usize, batch: &VoteBatch) -> Checked {
        self.report.check(Invariant::OneSpend);
        if self.said.seals.contains_key(&(node, batch.epoch)) {
            return Err(format!("node {node} voted in epoch {} after its seal", batch.epoch));
        }
        for (phase, txid) in &batch.votes {
            let Some(body) = self.bodies.get(txid) else { continue };
            for input in body.body.outpoints() {
                self.report.check(Invariant::OneSpend);
                let key = (node, batch.epoch, *phase, *input);
                self.said.says(node, Word::Spend(batch.epoch, *phase, *input));
                let before = *self.said.spends.entry(key).or_insert(*txid);
                if before != *txid {
                    return Err(format!("node {node} voted {phase:?} for {txid} after {before} on {input}"));
                }
            }
        }
        Ok(())
    }

    /// Checks that a node signs only one seal per epoch.
    pub fn seal(&mut self, node: usize, seal: &Seal) -> Checked {
        self.report.check(Invariant::OneSeal);
        let before = self.said.seals.insert((node, seal.epoch), seal.txids.clone());
        self.report.seals += u64::from(before.is_none());
        self.said.says(node, Word::Seal(seal.epoch));
        match before {
            Some(before) if before != seal.txids => Err(format!("node {node} sealed epoch {} twice", seal.epoch)),
            _ => Ok(()),
        }
    }

    /// Checks that a node votes only once per round and phase.
    pub fn block_vote(&mut self, node: usize, vote: &BlockVote) -> Checked {
        self.report.check(Invariant::OneVote);
        let key = (node, vote.height, vote.round, vote.phase);
        self.said.says(node, Word::Vote(vote.height, vote.round, vote.phase));
        let before = *self.said.block_votes.entry(key).or_insert(vote.block);
        if before == vote.block { Ok(()) } else { Err(format!("node {node} voted twice: {vote:?} after {before:?}")) }
    }

    /// Checks that a node proposes only one block per round.
    pub fn proposal(&mut self, node: usize, proposal: &Proposal) -> Checked {
        self.report.check(Invariant::OneVote);
        let (height, hash) = (proposal.block.header.height, proposal.block.header.hash());
        self.said.says(node, Word::Proposal(height, proposal.round));
        let before = *self.said.proposals.entry((node, height, proposal.round)).or_insert(hash);
        if before == hash {
            return Ok(());
        }
        Err(format!("node {node} proposed {hash} after {before} at {height}, round {}", proposal.round))
    }

    /// Checks that the journal restores a node's unsettled locks and its votes for the current
    /// height (D-4, D-5).
    pub fn remembers(&mut self, node: usize, history: &History) -> Checked {
        let kind = (node, history.epoch, Phase::Prepare);
        let prepared = self.said.spends.range((kind.0, kind.1, kind.2, OutPoint { txid: Txid([0; 32]), index: 0 })..);
        for ((.., input), txid) in prepared.take_while(|((by, epoch, phase, _), _)| (*by, *epoch, *phase) == kind) {
            *self.report.checks.entry(Invariant::Remembered).or_default() += 1;
            if history.locks.get(&(history.epoch, *input)) != Some(txid) && !self.winners.contains_key(input) {
                return Err(format!("node {node} prepared {txid} and has no lock on {input} after a restart"));
            }
        }
        let height = history.height.next();
        let first = (node, height, Round(0), BlockPhase::Prevote);
        let votes = self.said.block_votes.range(first..);
        for ((_, height, round, phase), block) in votes.take_while(|((by, of, ..), _)| (*by, *of) == (node, height)) {
            *self.report.checks.entry(Invariant::Remembered).or_default() += 1;
            if !history.block_votes.contains(&(*height, *round, *phase, *block)) {
                return Err(format!("node {node} forgot its {phase:?} for {block:?} at {height}, round {round}"));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const VOTE: Word = Word::Vote(Height(1), Round(0), BlockPhase::Prevote);

    /// Returns the statements after node 0, whose vote nodes 1 and 2 heard, was rolled back.
    fn rolled_back() -> Said {
        let mut said = Said::default();
        said.says(0, VOTE);
        said.heard(0, VOTE, 1);
        said.heard(0, VOTE, 2);
        said.set_back(0, 0, true);
        said.excuse(is_missed);
        said
    }

    /// Three of four nodes are a quorum, so a recovery can avoid one hearer.
    fn is_missed(hearers: &BTreeSet<usize>) -> bool {
        hearers.len() <= 1
    }

    #[test]
    fn a_vote_is_excused_once_its_hearers_have_lost_it_too_d_19() {
        let mut said = rolled_back();
        assert!(said.unlearned.is_empty());
        said.set_back(1, 0, false);
        said.excuse(is_missed);
        assert_eq!(said.unlearned, [(0, VOTE)].into());
    }

    #[test]
    fn a_restart_of_its_hearers_excuses_a_block_vote_and_no_payment_vote_d_12() {
        let spend = Word::Spend(Epoch(0), Phase::Prepare, OutPoint { txid: Txid([1; 32]), index: 0 });
        let mut said = Said::default();
        for word in [VOTE, spend] {
            said.says(0, word);
            (1..3).for_each(|hearer| said.heard(0, word, hearer));
        }
        said.set_back(0, 0, true);
        said.stopped(1);
        said.excuse(is_missed);
        assert_eq!(said.unlearned, [(0, VOTE)].into());
    }

    #[test]
    fn a_hearer_keeps_what_its_backup_has() {
        let mut said = rolled_back();
        said.says(3, VOTE);
        said.set_back(1, 2, true);
        said.excuse(is_missed);
        assert!(said.unlearned.is_empty());
    }

    #[test]
    fn a_loss_after_the_recovery_excuses_nothing() {
        let mut said = rolled_back();
        said.says(0, Word::Seal(Epoch(0)));
        said.set_back(1, 0, false);
        said.excuse(is_missed);
        assert!(said.unlearned.is_empty());
    }
}
