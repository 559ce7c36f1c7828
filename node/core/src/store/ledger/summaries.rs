//! The part of each transaction that an address's history shows (`FORMATS.md` D-35).
//!
//! A block has one checksum, so reading a transaction means reading its whole block: up to megabytes for each entry of
//! a history. A summary has some 70 bytes. Earlier programs write none, so a reader falls back on the block.

use super::tables::{META_SUMMARIES, decode};
use crate::store::database::SteppedWrite;
use crate::store::database::schema::META;
use redb::ReadableTable;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::{Decode, Encode, encode};
use timecoin_protocol::transaction::{Input, TransactionBody};
use timecoin_protocol::validator::Height;

/// A transaction's effect on its owners.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Summary {
    /// Time of its block, in milliseconds.
    pub(crate) time_ms: u64,
    pub(crate) memo: Vec<u8>,
    /// One for each owner that it pays or spends from, in order.
    pub(crate) flows: Vec<Flow>,
}

/// The money that a transaction moves for one owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Flow {
    pub(crate) owner: Owner,
    pub(crate) received: Amount,
    pub(crate) spent: Amount,
}

impl Summary {
    /// Describes another transaction of the same block, reusing the memory. Inputs without an owner are left out.
    pub(in crate::store) fn describe(&mut self, body: &TransactionBody, owner_of: impl Fn(&Input) -> Option<Owner>) {
        self.memo.clone_from(&body.memo);
        self.flows.clear();
        for input in &body.inputs {
            self.flows.extend(owner_of(input).map(|owner| Flow { owner, received: Amount::ZERO, spent: input.amount }));
        }
        for output in &body.outputs {
            self.flows.push(Flow { owner: *output.lock.owner(), received: output.amount, spent: Amount::ZERO });
        }
        self.flows.sort_unstable_by_key(|flow| flow.owner);
        self.flows.dedup_by(|flow, sum| {
            if flow.owner == sum.owner {
                sum.received.0 = sum.received.0.saturating_add(flow.received.0);
                sum.spent.0 = sum.spent.0.saturating_add(flow.spent.0);
            }
            flow.owner == sum.owner
        });
    }

    /// Returns whether this agrees with a transaction as far as its block can tell, which does not say who spent what.
    pub(in crate::store) fn fits(&self, body: &TransactionBody, time_ms: u64) -> bool {
        let mut expected = Self::default();
        expected.describe(body, |_| None);
        let paid = |summary: &Self| -> Vec<_> {
            let payees = summary.flows.iter().filter(|flow| flow.received > Amount::ZERO);
            payees.map(|flow| (flow.owner, flow.received)).collect()
        };
        self.time_ms == time_ms && self.memo == expected.memo && paid(self) == paid(&expected)
    }
}

/// Records that the blocks from `first` to `last` have their summaries. A block without transactions has no row either,
/// so the table alone does not show where an earlier program has run in between.
pub(super) fn extend_run(transaction: &mut SteppedWrite<'_>, first: Height, last: Height) -> Result<(), redb::Error> {
    let mut meta = transaction.open_table(META)?;
    let before: Option<(Height, Height)> = meta.get(META_SUMMARIES)?.map(|run| decode(run.value())).transpose()?;
    let start = before.filter(|(_, end)| end.next() == first).map_or(first, |(start, _)| start);
    meta.insert(META_SUMMARIES, encode(&(start, last)).as_slice())?;
    Ok(())
}
