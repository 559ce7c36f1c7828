//! Checks one part of a snapshot piece by piece (`SPEC.md` D-20).
//!
//! Payers can choose their txids, so one part may have nearly all outputs, and need not fit in memory.

use super::file::Output;
use timecoin_protocol::hash::Hash;
use timecoin_protocol::ledger::UtxoSetHash;
use timecoin_protocol::snapshot::HandoverError;
use timecoin_protocol::transaction::OutPoint;

/// The pieces of a part so far.
#[derive(Debug)]
pub(super) struct PartCheck {
    pub part: u8,
    last: Option<OutPoint>,
    hash: UtxoSetHash,
}

impl PartCheck {
    pub fn new(part: u8) -> Self {
        Self { part, last: None, hash: UtxoSetHash::default() }
    }

    /// Checks that a piece continues the part in ascending order. Enough duplicates would cancel out in the hash (H-4).
    pub fn follow(&mut self, piece: &[Output]) -> Result<(), HandoverError> {
        let is_next = |(outpoint, _): &Output| {
            outpoint.txid.0.first() == Some(&self.part) && self.last.replace(*outpoint) < Some(*outpoint)
        };
        if piece.iter().all(is_next) { Ok(()) } else { Err(HandoverError::Part(self.part)) }
    }

    /// Checks the order of the next piece, and hashes it.
    pub fn add(&mut self, piece: &[Output]) -> Result<(), HandoverError> {
        self.follow(piece)?;
        self.hash = self.hash.after(piece, &[]);
        Ok(())
    }

    /// Checks that the added pieces are the whole part, given the hashes of all parts.
    pub fn finish(&self, hashes: &[Hash; 256]) -> Result<(), HandoverError> {
        let at = usize::from(self.part);
        if self.hash.parts().get(at) == hashes.get(at) { Ok(()) } else { Err(HandoverError::Part(self.part)) }
    }
}
