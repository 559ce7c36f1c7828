//! The header of a redb file, which names the last two commits.
//!
//! A two-phase commit becomes the primary one after its pages are durable. Compaction commits in one
//! phase, so an interruption can leave a primary commit whose pages were never written.

use super::page::{Pointer, checksum, field};
use redb::StorageBackend;
use std::cmp::Reverse;
use std::io;

/// Size of the used part of the header, in bytes.
const HEADER_BYTES: usize = 320;
/// Offset of the byte with the flags.
const FLAGS: usize = 9;
const SECOND_IS_PRIMARY: u8 = 1;
const NEEDS_RECOVERY: u8 = 2;
const TWO_PHASE: u8 = 4;
/// Offset of the transaction's number in a slot.
const SLOT_NUMBER: usize = 104;
/// Offset of the checksum in a slot. It covers all bytes before it.
const SLOT_CHECKSUM: usize = 112;

/// The bytes of a header, which may be damaged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header([u8; HEADER_BYTES]);

impl Header {
    /// Returns the header at the start of `bytes`.
    pub fn of(bytes: &[u8]) -> Option<Self> {
        field(bytes, 0).map(Self)
    }

    /// Returns the header of a file, if it can be read.
    pub fn read(disk: &dyn StorageBackend) -> Option<Self> {
        let mut bytes = [0; HEADER_BYTES];
        disk.read(0, &mut bytes).ok().map(|()| Self(bytes))
    }

    /// Returns the list of the application's tables and that of redb's own, in the primary commit.
    pub fn roots(&self) -> [Option<Pointer>; 2] {
        Pointer::of_slot(self.slot())
    }

    /// Returns whether the pages of the primary commit are known to have been written.
    pub(crate) const fn is_two_phase(&self) -> bool {
        self.0[FLAGS] & TWO_PHASE != 0
    }

    /// Returns this header with the other commit as the primary one.
    pub(crate) const fn swapped(mut self) -> Self {
        self.0[FLAGS] ^= SECOND_IS_PRIMARY;
        self
    }

    /// Returns a header for each commit that may be the last complete one, the newest first.
    pub fn candidates(self) -> Vec<Self> {
        let mut all = if self.is_two_phase() { vec![self] } else { vec![self, self.swapped()] };
        all.retain(|header| {
            let slot = header.slot();
            slot.get(..SLOT_CHECKSUM).map(checksum) == field(slot, SLOT_CHECKSUM).map(u128::from_le_bytes)
        });
        all.sort_by_key(|header| Reverse(header.number()));
        all
    }

    /// Returns the number of the primary commit.
    pub fn number(&self) -> Option<u64> {
        field(self.slot(), SLOT_NUMBER).map(u64::from_le_bytes)
    }

    /// Makes the primary commit durable in two phases, after which redb ignores the other one. All
    /// its pages must have been written.
    pub fn commit(mut self, disk: &dyn StorageBackend) -> io::Result<()> {
        self.0[FLAGS] |= TWO_PHASE | NEEDS_RECOVERY;
        disk.sync_data()?;
        disk.write(0, &self.0)?;
        disk.sync_data()
    }

    fn slot(&self) -> &[u8] {
        if self.0[FLAGS] & SECOND_IS_PRIMARY == 0 { &self.0[64..192] } else { &self.0[192..] }
    }
}
