use super::*;
use crate::store::StoreFile;
use crate::store::database::DatabaseFile;
use proptest::prelude::*;
use redb::ReadableDatabase;
use redb::backends::InMemoryBackend;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeBounds};

const INDEX: Index<4, &[u8]> = TableDefinition::new("index");

fn change(database: &DatabaseFile, change: impl FnOnce(&mut SteppedWrite<'_>) -> Result<(), redb::Error>) {
    let mut write = SteppedWrite::begin(database).unwrap();
    change(&mut write).unwrap();
    write.commit().unwrap();
}

fn database() -> DatabaseFile {
    DatabaseFile::on(StoreFile::Ledger, InMemoryBackend::new()).unwrap()
}

fn view(database: &DatabaseFile) -> View<4, &'static [u8]> {
    View::open_or_empty(&database.begin_read().unwrap(), INDEX).unwrap()
}

fn level_rows(database: &DatabaseFile) -> Vec<u64> {
    let transaction = database.begin_write().unwrap();
    (0..LEVELS).map(|level| open(&transaction, INDEX, level).unwrap().len().unwrap()).collect()
}

/// Returns a key that no other number has, in no order.
fn key(number: u32) -> [u8; 4] {
    number.wrapping_mul(2_654_435_761).to_be_bytes()
}

fn batch(numbers: Range<u32>) -> Batch<4> {
    let mut batch = Batch::default();
    numbers.for_each(|number| batch.push(key(number), &number.to_le_bytes()));
    batch
}

/// One write: the number of new rows, and the old rows that get a tombstone or are erased.
fn writes() -> impl Strategy<Value = Vec<(u32, Vec<(prop::sample::Index, bool)>)>> {
    let count = prop_oneof![6 => 0_u32..12, 1 => 0_u32..300];
    prop::collection::vec(
        (count, prop::collection::vec((any::<prop::sample::Index>(), prop::bool::weighted(0.8)), 0..8)),
        1..40,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn an_index_reads_like_a_plain_map_d_34(writes in writes(), migrates_at in 0_usize..6, ends: [[u8; 4]; 2]) {
        let database = database();
        let mut map = BTreeMap::new();
        let mut made = 0;
        for (at, (count, removals)) in writes.into_iter().enumerate() {
            let mut batch = batch(made..made + count);
            let mut erased = BTreeSet::new();
            for (which, is_tombstone) in removals {
                let Some(old) = map.keys().nth(which.index(map.len().max(1))).copied() else { break };
                map.remove(&old);
                if is_tombstone { batch.push(old, &[]) } else { _ = erased.insert(old) }
            }
            map.extend((made..made + count).map(|number| (key(number), number.to_le_bytes().to_vec())));
            made += count;
            change(&database, |write| {
                erase(write, INDEX, &Vec::from_iter(erased))?;
                // A ledger of version 10 has taken all rows in level 0.
                batch.rows.sort_unstable_by_key(|(key, _)| *key);
                if at < migrates_at { put(write, INDEX, 0, &batch) } else { insert(write, INDEX, batch) }
            });

            let view = view(&database);
            let part = (Bound::Excluded(ends.iter().min().unwrap()), Bound::Included(ends.iter().max().unwrap()));
            for keys in [(Bound::Unbounded, Bound::Unbounded), part] {
                let read = |order| -> Vec<_> {
                    view.range(keys, order).unwrap().map(Result::unwrap).map(|(key, value)| (key, value.value().to_vec())).collect()
                };
                let mut expected: Vec<_> = map.clone().into_iter().filter(|(key, _)| RangeBounds::<[u8; 4]>::contains(&keys, key)).collect();
                prop_assert_eq!(&read(Order::Ascending), &expected);
                expected.reverse();
                prop_assert_eq!(read(Order::Descending), expected);
            }
        }
        let view = view(&database);
        for key in (0..=made).map(key) {
            prop_assert_eq!(view.get(&key).unwrap().map(|value| value.value().to_vec()), map.get(&key).cloned());
        }
    }
}

#[test]
fn a_write_merges_a_bounded_number_of_rows_and_keeps_the_levels_small_d_34() {
    const BATCH_ROWS: u32 = 12;
    let database = database();
    let mut before = level_rows(&database);
    let mut used_levels = BTreeSet::new();
    for first in (0..3_000).step_by(BATCH_ROWS as usize) {
        change(&database, |write| insert(write, INDEX, batch(first..first + BATCH_ROWS)));
        let after = level_rows(&database);
        for (level, (old, new)) in (0..).zip(before.iter().zip(&after)) {
            assert!(old.abs_diff(*new) <= 2 * u64::from(BATCH_ROWS), "{before:?}, then {after:?}");
            assert!(*new <= (after[0] / LEVEL_RATIO.pow(level)).max(LEVEL_ROWS_MIN), "{after:?}");
            if *new > 0 {
                used_levels.insert(level);
            }
        }
        before = after;
    }
    assert!(used_levels.is_superset(&[0, 1, 2, LEVELS - 1].into()), "{used_levels:?}");
}

#[test]
fn the_tombstone_in_a_large_batch_does_not_overtake_its_row_d_34() {
    const LARGE_ROWS: u32 = STEP_ROWS as u32 + 1;
    let database = database();
    change(&database, |write| insert(write, INDEX, batch(1..1 + LARGE_ROWS)));
    change(&database, |write| insert(write, INDEX, batch(0..1)));
    assert_eq!(level_rows(&database), [LARGE_ROWS.into(), 0, 0, 0, 1]);
    let mut large = batch(10_000..10_000 + LARGE_ROWS);
    large.push(key(0), &[]);
    change(&database, |write| insert(write, INDEX, large));
    assert!(view(&database).get(&key(0)).unwrap().is_none());
    assert_eq!(view(&database).rows, 2 * u64::from(LARGE_ROWS));
}

#[test]
fn appended_rows_are_found_also_below_rows_that_a_reset_has_left_behind() {
    let database = database();
    for numbers in [100..200_u32, 200..300, 0..150] {
        let mut batch = Batch::default();
        numbers.for_each(|number| batch.push(number.to_be_bytes(), &number.to_le_bytes()));
        change(&database, |write| append(write, INDEX, &batch));
    }
    let transaction = database.begin_read().unwrap();
    let table = transaction.open_table(INDEX).unwrap();
    let values: Vec<_> = table.iter().unwrap().map(|row| row.unwrap().1.value().to_vec()).collect();
    assert_eq!(values, Vec::from_iter((0..300_u32).map(u32::to_le_bytes)));
}
