//! Restores the engine after a restart (`SPEC.md` D-4, D-5, D-12, D-13) by replaying each journal
//! record to the component that wrote it.

use super::api::{Effect, Event};
use super::{Engine, Ledger, Record, Time, Turn};
use crate::block::CommittedBlock;
use crate::ledger::{Unavailable, apply_block};
use alloc::sync::Arc;
use alloc::vec::Vec;

impl<L: Ledger> Engine<L> {
    /// Replays one journal record. Call it in journal order, before [`start`](Self::start). Blocks
    /// at or below the current height are skipped.
    ///
    /// # Errors
    /// Storage failed, or the journal holds a block that does not fit.
    pub fn restore(&mut self, record: Record) -> Result<(), Unavailable> {
        let mut turn = Turn::default(); // discarded: these effects were already released
        if let Record::Block(block) = record {
            self.restore_block(block, &mut turn);
            return turn.check();
        }
        let (payments, blocks, mut cx) = self.parts(Time(0), &mut turn);
        let present = cx.chain.state.epoch;
        let next_height = cx.chain.next_height();
        match record {
            Record::Transaction(transaction) => {
                if !payments.restore_transaction(&transaction, &mut cx) {
                    blocks.restore_body(transaction.txid(), transaction);
                }
            }
            Record::Evidence(evidence) => _ = cx.detector.hold(evidence, &cx.chain.state),
            Record::Suspension(suspension) => cx.signer.restore_suspension(suspension),
            // Records of past epochs have no effect (E-7).
            Record::Sealed(seal) if seal.epoch == present => blocks.restore_seal(seal, &mut cx),
            // Records of decided heights have no effect either.
            Record::Proposal(proposal) if proposal.block.header.height == next_height => {
                blocks.restore_proposal(proposal, payments);
            }
            Record::BlockVote(vote, locks) if vote.height == next_height => blocks.restore_vote(vote, locks),
            Record::Prevotes(height, round, block, proof) if height == next_height => {
                blocks.restore_proof(round, block, proof);
            }
            Record::Round(height, round) if height == next_height => blocks.restore_round(round),
            other => payments.restore(other, &mut cx),
        }
        turn.check()
    }

    fn restore_block(&mut self, block: Arc<CommittedBlock>, turn: &mut Turn) {
        if block.block.header.height <= self.chain.state.height {
            return;
        }
        let validated = apply_block(&self.chain.state, &self.chain.params, &self.ledger, &block.block);
        // A stored block that does not apply is a storage failure too.
        let validated = validated.and_then(|validated| validated.map_err(|_| Unavailable));
        if let Some(delta) = turn.note(validated) {
            self.commit((block, Arc::new(delta)), Time(0), turn);
        }
    }

    /// Starts the engine once all records are restored.
    ///
    /// # Errors
    /// Storage failed.
    pub fn start(&mut self, now: Time) -> Result<Turn, Unavailable> {
        let mut turn = Turn::default();
        self.chain.dates.start(&self.chain.state, now);
        self.replay_awaited(&mut turn);
        self.resume(now, &mut turn);
        self.run(now, &mut turn);
        turn.check().map(|()| turn)
    }

    /// Resumes from the records that were replayed.
    pub(super) fn resume(&mut self, now: Time, turn: &mut Turn) {
        let (payments, blocks, mut cx) = self.parts(now, turn);
        cx.open_history();
        payments.start(&mut cx);
        blocks.start(&mut cx);
        let held: Vec<_> = cx.detector.held().cloned().collect();
        held.into_iter().for_each(|evidence| cx.effect(Effect::Event(Event::Evidence(evidence))));
    }

    /// Returns every record that a restart would still need; the journal may forget all
    /// others (D-4).
    #[must_use]
    pub fn live_records(&self) -> Vec<Record> {
        if let Some(history) = self.signer.awaited() {
            return history.records.clone();
        }
        let state = &self.chain.state;
        let height = self.chain.next_height();
        let own = self.signer.public();
        let index = own.as_ref().and_then(|own| state.validators.index_of(own));
        let mut records = self.payments.live_records(index, height);
        records.extend(self.blocks.live_seals());
        // Pending evidence must survive a restart.
        records.extend(self.detector.held().cloned().map(Record::Evidence));
        // A history that is in doubt must not gain a vote from a fetched block (D-19).
        records.extend(self.signer.live_record().or_else(|| self.blocks.last_precommit(own?, state)));
        records.extend(own.map(|own| self.blocks.live_records(height, &own, &self.payments)).unwrap_or_default());
        records
    }
}
