//! The list of an index's runs, and the rule by which they are merged.

use crate::store::database::schema::{LEDGER_VERSION, META, raise_version};
use crate::store::ledger::tables::decode;
use redb::{ReadableTable, WriteTransaction};
use timecoin_protocol::codec::{Decode, Encode, encode};

/// Number of the first packed run. The lower ones are the plain tables that layout version 11 calls levels.
const FIRST_PACKED: u64 = 5;
/// Factor by which the later runs together must outgrow a run before they are merged with it. A row is then written
/// once for each factor of four in the size of its index, and each such factor has up to three runs.
const MERGE_RATIO: u64 = 3;
/// Number of rows and tombstones for each tombstone at which all runs are merged. Three in five rows are then alive.
const ROWS_PER_TOMBSTONE_MIN: u64 = 5;

/// A number of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Count {
    /// All rows, with the tombstones.
    pub(super) rows: u64,
    /// The tombstones. Those that a plain table had from an earlier release are left out.
    pub(super) tombstones: u64,
}

impl Count {
    pub(super) fn add(&mut self, is_tombstone: bool) {
        self.rows += 1;
        self.tombstones += u64::from(is_tombstone);
    }

    pub(super) const fn subtract(&mut self, other: Self) {
        self.rows = self.rows.saturating_sub(other.rows);
        self.tombstones = self.tombstones.saturating_sub(other.tombstones);
    }
}

/// A table with sorted rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Run {
    pub(super) number: u64,
    pub(super) count: Count,
}

impl Run {
    pub(super) const fn is_packed(&self) -> bool {
        self.number >= FIRST_PACKED
    }

    pub(super) fn table_name(&self, index: &str) -> String {
        if self.number == 0 { index.to_owned() } else { format!("{index}.{}", self.number) }
    }
}

/// A run, and those whose rows are on their way into it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Group {
    pub(super) run: Run,
    /// The runs that are being merged, oldest first. Their keys are above all of `run`.
    pub(super) inputs: Vec<Run>,
}

/// The runs of an index.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(super) struct Manifest {
    /// The number of the next run. None is used twice, so a reader may keep a filter for as long as its number lives.
    next: u64,
    /// The runs, oldest first.
    pub(super) groups: Vec<Group>,
}

/// Returns the key of an index's manifest in [`META`].
pub(super) fn key_of(index: &str) -> String {
    format!("{index}.runs")
}

impl Manifest {
    /// Returns the stored manifest of an index, if it has one.
    pub(super) fn stored(
        meta: &impl ReadableTable<&'static str, &'static [u8]>,
        index: &str,
    ) -> Result<Option<Self>, redb::Error> {
        meta.get(key_of(index).as_str())?.map(|row| decode(row.value())).transpose()
    }

    /// Returns the manifest of an index that has only plain tables. `rows_of` returns `None` for a missing one.
    pub(super) fn of_plain_tables(
        index: &str,
        rows_of: impl Fn(&str) -> Result<Option<u64>, redb::Error>,
    ) -> Result<Self, redb::Error> {
        let mut groups = Vec::new();
        for number in 0..FIRST_PACKED {
            let mut run = Run { number, count: Count::default() };
            if let Some(rows) = rows_of(&run.table_name(index))? {
                run.count.rows = rows;
                groups.push(Group { run, inputs: Vec::new() });
            }
        }
        Ok(Self { next: FIRST_PACKED, groups })
    }

    /// Saves it. Earlier programs would miss its runs, and so must refuse the ledger from now on.
    pub(super) fn store(&self, transaction: &WriteTransaction, index: &str) -> Result<(), redb::Error> {
        raise_version(transaction, LEDGER_VERSION)?;
        transaction.open_table(META)?.insert(key_of(index).as_str(), encode(self).as_slice())?;
        Ok(())
    }

    /// Returns all runs, oldest first.
    pub(super) fn runs(&self) -> impl DoubleEndedIterator<Item = &Run> {
        self.groups.iter().flat_map(|group| std::iter::once(&group.run).chain(&group.inputs))
    }

    pub(super) fn runs_mut(&mut self) -> impl Iterator<Item = &mut Run> {
        self.groups.iter_mut().flat_map(|group| std::iter::once(&mut group.run).chain(&mut group.inputs))
    }

    /// Adds the newest run, and returns it.
    pub(super) fn push(&mut self, count: Count, inputs: Vec<Run>) -> Run {
        let run = Run { number: self.next, count };
        self.next += 1;
        self.groups.push(Group { run, inputs });
        run
    }

    /// Begins the merge that is due, if there is one. Only the runs after the last unfinished merge can take part.
    pub(super) fn begin_merge(&mut self) {
        let first_free = self.groups.iter().rposition(|group| !group.inputs.is_empty()).map_or(0, |busy| busy + 1);
        let mut later = Count::default();
        let mut start = None;
        for (at, Group { run, .. }) in self.groups.iter().enumerate().skip(first_free).rev() {
            let is_outgrown = later.rows >= MERGE_RATIO * run.count.rows;
            later.rows += run.count.rows;
            later.tombstones += run.count.tombstones;
            // A tombstone leaves only with its row, which is most often in the oldest run.
            let has_much_waste = at == 0 && later.tombstones * ROWS_PER_TOMBSTONE_MIN >= later.rows;
            if at + 1 < self.groups.len() && (is_outgrown || has_much_waste) {
                start = Some(at);
            }
        }
        if let Some(start) = start {
            let inputs = self.groups.drain(start..).map(|group| group.run).collect();
            self.push(Count::default(), inputs);
        }
    }
}
