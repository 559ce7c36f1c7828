//! Runs the engine's components and applies decided blocks (`SPEC.md` B-14, E-7).

use super::api::{Effect, Event, Time};
use super::blocks::Decided;
use super::{Engine, Ledger, Record, Turn};
use crate::validator::Round;
use alloc::sync::Arc;

impl<L: Ledger> Engine<L> {
    /// Runs queued block tasks, applying each decided block and continuing with the next height.
    pub(super) fn run(&mut self, now: Time, turn: &mut Turn) {
        self.forward_new_data(now);
        while !self.chain.is_holding() {
            let (payments, blocks, mut cx) = self.parts(now, turn);
            let Some(decided) = blocks.run(payments, &mut cx) else { return };
            self.commit(decided, now, turn);
        }
    }

    /// Notifies block agreement of newly arrived certificates or transactions.
    pub(super) fn forward_new_data(&mut self, now: Time) {
        if self.payments.take_new_data() {
            self.blocks.on_new_data(now);
        }
    }

    /// Runs the current height's timers: proposal revalidation, the start of the height, and
    /// timeouts.
    pub(super) fn run_due(&mut self, now: Time, turn: &mut Turn) {
        if self.blocks.revalidate_if_due(now) {
            self.run(now, turn);
        }
        if self.blocks.start_if_due(now) {
            self.run(now, turn);
        }
        loop {
            let (_, blocks, cx) = self.parts(now, turn);
            if !blocks.take_timeout(&cx) {
                return;
            }
            self.run(now, turn);
        }
    }

    /// Puts a decided block on the chain and begins the next height.
    pub(super) fn commit(&mut self, (block, delta): Decided, now: Time, turn: &mut Turn) {
        let (_, blocks, mut cx) = self.parts(now, turn);
        cx.note_deciders(&block.commit);
        blocks.end_height(&block, &delta, &mut cx);
        cx.record(Record::Block(Arc::clone(&block)));
        cx.effect(Effect::Event(Event::Block { block: Arc::clone(&block), delta: Arc::clone(&delta) }));

        let ended = self.chain.state.epoch;
        let transactions = &block.block.transactions;
        self.ledger.push(&delta);
        self.chain.push(transactions, &delta);
        self.chain.dates.note_block(&delta.state, now);
        self.detector.note_block(&self.chain.state);
        let ended = (self.chain.state.epoch != ended).then_some(ended);

        let (payments, blocks, mut cx) = self.parts(now, turn);
        if ended.is_some() {
            blocks.end_epoch();
            cx.signer.end_epoch();
            // A validator that has lost its vote history may have signed anything in its epoch. Those votes
            // count only in that epoch, so only the start of another lets it sign again (D-15).
            cx.resume_signing_if_due(block.block.header.time_ms);
        }
        payments.on_block(transactions, &mut cx);
        cx.effect(Effect::Event(Event::Round { height: cx.chain.next_height(), round: Round(0) }));
        blocks.begin_height(&mut cx);

        let (gap, _, cx) = self.gap_parts(now, turn);
        gap.on_block(&block.block.header, &cx);
    }
}
