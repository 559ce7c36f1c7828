use super::chunk::{divide, encode};
use super::filter::Filter;
use super::*;
use crate::store::StoreFile;
use crate::store::database::DatabaseFile;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use redb::ReadableDatabase;
use redb::backends::InMemoryBackend;
use std::collections::BTreeMap;
use std::ops::{Range, RangeBounds};

const INDEX: Index<24, &[u8]> = TableDefinition::new("index");

type Key = [u8; 24];
type Map = BTreeMap<Key, Vec<u8>>;
type TestView = View<24, &'static [u8]>;

fn change(database: &DatabaseFile, change: impl FnOnce(&mut SteppedWrite<'_>) -> Result<(), redb::Error>) {
    let mut write = SteppedWrite::begin(database).unwrap();
    write.open_table(META).unwrap();
    change(&mut write).unwrap();
    write.commit().unwrap();
}

fn database() -> DatabaseFile {
    let database = DatabaseFile::on(StoreFile::Ledger, InMemoryBackend::new()).unwrap();
    change(&database, |_| Ok(()));
    database
}

fn view(database: &DatabaseFile, earlier: Option<&TestView>) -> TestView {
    View::open_or_empty(&database.begin_read().unwrap(), INDEX, earlier).unwrap()
}

fn manifest(database: &DatabaseFile) -> Manifest {
    manifest_of(&database.begin_write().unwrap(), INDEX).unwrap().0
}

/// Returns a key that no other number has, in no order. Every third belongs to one of seven busy owners.
fn key(number: u32) -> Key {
    let owner = if number.is_multiple_of(3) { number % 7 } else { number };
    let mut key = *blake3::hash(&owner.to_le_bytes()).as_bytes().first_chunk().unwrap();
    key[20..].copy_from_slice(&number.wrapping_mul(2_654_435_761).to_be_bytes());
    key
}

/// Returns a value of 1 to 300 bytes, so that few rows fill a chunk.
fn value(number: u32) -> Vec<u8> {
    vec![number as u8; 1 + number as usize * 37 % 300]
}

fn batch(numbers: Range<u32>) -> Batch<24> {
    let mut batch = Batch::default();
    numbers.for_each(|number| batch.push(key(number), &value(number)));
    batch
}

/// Writes rows and tombstones to a level, as version 11 did.
fn put_in_level(write: &SteppedWrite<'_>, level: u32, batch: &Batch<24>) -> Result<(), redb::Error> {
    let name = if level == 0 { "index".to_owned() } else { format!("index.{level}") };
    let mut table = write.open_table(TableDefinition::<&Key, &[u8]>::new(&name))?;
    batch.rows(0..batch.len()).try_for_each(|(key, value)| Ok(table.insert(key, value).map(drop)?))
}

/// Begins to merge the last `count` runs, as far as those are free, and moves `rows` rows.
fn force_merge(write: &mut SteppedWrite<'_>, count: usize, rows: u64) -> Result<(), redb::Error> {
    let (mut manifest, _) = manifest_of(write, INDEX)?;
    let free = manifest.groups.iter().rev().take_while(|group| group.inputs.is_empty()).take(count).count();
    let start = manifest.groups.len() - free;
    let inputs = manifest.groups.drain(start..).map(|group| group.run).collect();
    manifest.push(Count::default(), inputs);
    merge::advance(write, INDEX, &mut manifest.groups[start], start == 0, rows, &mut Batch::default())?;
    manifest.store(write, INDEX.name())
}

fn assert_range(view: &TestView, map: &Map, keys: cursor::Keys<'_, 24>, seed: u64) {
    let read = |order| {
        Vec::from_iter(
            view.range(keys, order).unwrap().map(Result::unwrap).map(|(key, cell)| (key, cell.value().to_vec())),
        )
    };
    let within = map.iter().filter(|(key, _)| RangeBounds::<Key>::contains(&keys, *key));
    let mut expected = Vec::from_iter(within.map(|(key, value)| (*key, value.clone())));
    assert!(read(Order::Ascending) == expected, "seed {seed}");
    expected.reverse();
    assert!(read(Order::Descending) == expected, "seed {seed}");
}

/// Compares drawn ranges and keys, among them those of removed rows.
fn assert_same(view: &TestView, map: &Map, made: u32, rng: &mut StdRng, seed: u64) {
    view.check().unwrap();
    assert_range(view, map, cursor::all_keys(), seed);
    for _ in 0..6 {
        let [one, mut other] = [(); 2].map(|()| key(rng.random_range(0..=made)));
        if rng.random_bool(0.5) {
            other[..20].copy_from_slice(&one[..20]);
        }
        let mut bound =
            |key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][rng.random_range(0..5) / 2];
        assert_range(view, map, (bound((&one).min(&other)), bound((&one).max(&other))), seed);
    }
    for key in (0..60).map(|_| key(rng.random_range(0..=made))) {
        assert_eq!(view.get(&key).unwrap().map(|cell| cell.value().to_vec()), map.get(&key).cloned(), "seed {seed}");
    }
}

/// Compares an index with a map through drawn writes. Returns the number of those that left a merge unfinished.
fn follow_a_map(seed: u64) -> usize {
    let mut rng = StdRng::seed_from_u64(seed);
    let database = database();
    let mut map = Map::new();
    let mut made = 0;
    let mut earlier = None;
    let mut unfinished = 0;
    let levels = rng.random_range(0..=5);
    for at in 0..rng.random_range(1..50) {
        let most = if rng.random_bool(0.15) { 250 } else { 12 };
        let count = rng.random_range(0..most);
        let mut batch = batch(made..made + count);
        let mut erased = Vec::new();
        let removals = rng.random_range(0..most) as usize;
        for old in map.keys().copied().sample(&mut rng, removals) {
            map.remove(&old);
            if rng.random_bool(0.8) { batch.push(old, &[]) } else { erased.push(old) }
        }
        map.extend((made..made + count).map(|number| (key(number), value(number))));
        made += count;
        change(&database, |write| {
            erase(write, INDEX, erased)?;
            if at < levels { put_in_level(write, at, &batch) } else { insert(write, INDEX, batch) }
        });
        // The rule alone would leave few merges of so few rows unfinished.
        if at >= levels && rng.random_bool(0.3) {
            change(&database, |write| force_merge(write, rng.random_range(1..6), rng.random_range(1..60)));
        }
        let current = view(&database, earlier.as_ref());
        assert_same(&current, &map, made, &mut rng, seed);
        earlier = Some(current);
        unfinished += usize::from(manifest(&database).groups.iter().any(|group| !group.inputs.is_empty()));
    }
    unfinished
}

#[test]
fn an_index_reads_like_a_plain_map_d_34() {
    assert!((0..8).map(follow_a_map).sum::<usize>() > 20);
}

#[test]
#[ignore = "in the full tier"]
fn an_index_reads_like_a_plain_map_on_many_seeds_d_34() {
    (8..120).for_each(|seed| _ = follow_a_map(seed));
}

#[test]
fn a_write_moves_a_bounded_number_of_rows_and_the_runs_stay_few_d_34() {
    const BATCH_ROWS: u32 = 4;
    const WRITES: u32 = 300;
    let database = database();
    let rows = |manifest: &Manifest| BTreeMap::from_iter(manifest.runs().map(|run| (run.number, run.count.rows)));
    let mut written = 0;
    for first in (0..WRITES).map(|write| write * BATCH_ROWS) {
        let before = rows(&manifest(&database));
        change(&database, |write| insert(write, INDEX, batch(first..first + BATCH_ROWS)));
        let after = rows(&manifest(&database));
        for (number, rows) in &after {
            let grown = rows.saturating_sub(before.get(number).copied().unwrap_or_default());
            assert!(grown <= MERGED_PER_ROW * u64::from(BATCH_ROWS), "{before:?}, then {after:?}");
            written += grown;
        }
        // Three runs for each of four factors of four, and as many again while those are merged.
        assert!(after.len() <= 2 * (3 * 4 + 1), "{after:?}");
    }
    // There are five factors of four.
    assert!(written <= 5 * u64::from(WRITES * BATCH_ROWS), "{written}");
    let tables = database.begin_read().unwrap().list_tables().unwrap().count();
    assert_eq!(tables, manifest(&database).runs().count() + ["meta", "index.filters"].len());
}

#[test]
fn spent_rows_leave_an_index_whose_size_stays_the_same_d_34() {
    const LIVE_ROWS: u32 = 400;
    let database = database();
    change(&database, |write| insert(write, INDEX, batch(0..LIVE_ROWS)));
    for first in (0..2 * LIVE_ROWS).step_by(8) {
        let mut batch = batch(LIVE_ROWS + first..LIVE_ROWS + first + 8);
        (first..first + 8).for_each(|spent| batch.push(key(spent), &[]));
        change(&database, |write| insert(write, INDEX, batch));
        assert!(view(&database, None).rows < 2 * u64::from(LIVE_ROWS), "{:?}", manifest(&database));
    }
}

/// A row that passed for absent could be the entry of a used id, which would then be paid again.
#[test]
fn no_damaged_page_hides_a_row_or_revives_one_also_during_a_merge_d_34() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.redb");
    let mut database = DatabaseFile::create(StoreFile::Ledger, &path).unwrap();
    for first in [0, 50, 100] {
        change(&database, |write| insert(write, INDEX, batch(first..first + 50)));
    }
    let mut last = batch(150..152);
    (0..20).for_each(|spent| last.push(key(spent), &[]));
    change(&database, |write| insert(write, INDEX, last));
    change(&database, |write| force_merge(write, 4, 50));
    assert!(manifest(&database).groups.iter().any(|group| !group.inputs.is_empty() && group.run.count.rows > 0));
    database.shrink().unwrap();
    drop(database);
    let whole = std::fs::read(&path).unwrap();
    let mut failures = 0;
    for page in (4_096..whole.len()).step_by(4_096).filter(|page| whole[*page] != 0) {
        let mut damaged = whole.clone();
        damaged[page + 24] ^= 0xff;
        std::fs::write(&path, damaged).unwrap();
        let Ok(database) = DatabaseFile::open(StoreFile::Ledger, &path) else { continue };
        // The second round follows a merge, which may have met the damage.
        for more in [1_000..1_010, 0..0] {
            let opened = StoreFile::Ledger.read(|| View::open(&database.begin_read()?, INDEX, None));
            for (view, number) in opened.iter().flat_map(|view| (0..160).map(move |number| (view, number))) {
                match StoreFile::Ledger.read(|| view.get(&key(number))) {
                    Ok(found) => {
                        let expected = (20..152).contains(&number).then(|| value(number));
                        assert_eq!(found.map(|cell| cell.value().to_vec()), expected, "byte {page}, row {number}");
                    }
                    Err(_) => failures += 1,
                }
            }
            let _ = StoreFile::Ledger.tried(|| {
                let mut write = SteppedWrite::begin(&database)?;
                insert(&mut write, INDEX, batch(more))?;
                write.commit()
            });
        }
    }
    assert!(failures > 100, "{failures}");
}

/// Regression test: a node did not start, and could export no snapshot, although all its rows were intact.
#[test]
fn a_damaged_filter_fails_no_search_d_34() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.redb");
    let mut database = DatabaseFile::create(StoreFile::Ledger, &path).unwrap();
    change(&database, |write| insert(write, INDEX, batch(0..50)));
    let filters = database.begin_read().unwrap().open_table(TableDefinition::<u64, &[u8]>::new("index.filters"));
    let filter = filters.unwrap().get(5).unwrap().unwrap().value().to_vec();
    database.shrink().unwrap();
    drop(database);
    let mut bytes = std::fs::read(&path).unwrap();
    let copies = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at..].starts_with(&filter)));
    copies.into_iter().for_each(|at| bytes[at + 8..at + filter.len()].fill(0));
    std::fs::write(&path, bytes).unwrap();
    let database = DatabaseFile::open(StoreFile::Ledger, &path).unwrap();
    let view = view(&database, None);
    assert!((0..60).all(|number| view.get(&key(number)).unwrap().is_some() == (number < 50)));
    assert!(database.damage().is_some());
}

#[test]
fn a_lost_run_and_a_wrong_filter_are_damage_d_34() {
    let spoiled = |spoil: fn(&SteppedWrite<'_>) -> Result<(), redb::Error>| {
        let database = database();
        change(&database, |write| insert(write, INDEX, batch(0..10)));
        change(&database, |write| spoil(write));
        database
    };
    let lost = spoiled(|write| Ok(write.delete_table(TableDefinition::<(), ()>::new("index.5")).map(drop)?));
    assert!(View::open(&lost.begin_read().unwrap(), INDEX, None).is_err());
    let merged = insert(&mut SteppedWrite::begin(&lost).unwrap(), INDEX, batch(10..50));
    assert!(merged.unwrap_err().to_string().contains("index.5 lacks rows"));

    let wrong = spoiled(|write| {
        let mut filters = write.open_table(TableDefinition::<u64, &[u8]>::new("index.filters"))?;
        Ok(filters.insert(5, Filter::new(10, 0).bytes()).map(drop)?)
    });
    assert!(view(&wrong, None).check().unwrap_err().to_string().contains("would miss rows of its table index.5"));
}

#[test]
fn a_filter_passes_few_absent_subjects_and_others_with_another_seed() {
    let passing = |seed| {
        let mut filter = Filter::new(6_400, seed);
        (0..6_400).for_each(|number| filter.insert(&key(3 * number + 1)));
        Vec::from_iter((0..5_000).filter(|number| filter.may_have(&key(3 * number + 2))))
    };
    let [one, other] = [1, 2].map(passing);
    assert!((20..100).contains(&one.len()), "{}", one.len());
    assert!(one.iter().filter(|number| other.contains(number)).count() < 10);
}

/// Stored filters would deny their rows if this changed.
#[test]
fn chunks_filters_and_manifests_have_the_bytes_of_the_format_d_34() {
    let mut batch = Batch::default();
    [(1, &b"ab"[..]), (2, b""), (3, b"c")].into_iter().for_each(|(key, value)| batch.push([key; 2], value));
    let (chunks, mut bytes) = (divide(&batch), Vec::new());
    assert_eq!((chunks.len(), encode(&batch, chunks[0].clone(), &mut bytes)), (1, Some(&[3; 2])));
    assert_eq!(hex::encode(bytes), "030001010202030302000200616263");
    let mut manifest = Manifest::of_plain_tables("index", |name| Ok((name == "index").then_some(9))).unwrap();
    manifest.push(Count { rows: 7, tombstones: 4 }, Vec::new());
    manifest.begin_merge();
    assert_eq!(hex::encode(timecoin_protocol::codec::encode(&manifest)), "070106000002000900050704");
    let mut filter = Filter::new(100, 7);
    filter.insert(&[0x22; 32]);
    let set = (0..8 * filter.bytes().len()).filter(|bit| filter.bytes()[bit / 8] >> (bit % 8) & 1 == 1);
    assert_eq!(
        (filter.bytes().len(), Vec::from_iter(set)),
        (200, vec![0, 1, 2, 610, 689, 712, 783, 881, 944, 963, 1049])
    );
}

#[test]
fn appended_rows_are_found_also_below_rows_that_a_reset_has_left_behind() {
    const RISING: Index<4, &[u8]> = TableDefinition::new("rising");
    let database = database();
    for numbers in [100..200_u32, 200..300, 0..150] {
        let mut batch = Batch::default();
        numbers.for_each(|number| batch.push(number.to_be_bytes(), &number.to_le_bytes()));
        change(&database, |write| append(write, RISING, &batch));
    }
    let transaction = database.begin_read().unwrap();
    let table = transaction.open_table(RISING).unwrap();
    let values: Vec<_> = table.iter().unwrap().map(|row| row.unwrap().1.value().to_vec()).collect();
    assert_eq!(values, Vec::from_iter((0..300_u32).map(u32::to_le_bytes)));
}
