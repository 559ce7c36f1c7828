//! Tests of checked reads (D-25), against redb's own file format.

use crate::store::StoreFile;
use crate::store::database::{DatabaseFile, durable_write, raw};
use redb::backends::FileBackend;
use redb::{ReadableDatabase, TableDefinition};
use std::fs::File;
use std::path::Path;

const FIXED: TableDefinition<'static, u64, u64> = TableDefinition::new("fixed");
const VARIABLE: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("variable");
const ROWS: u64 = 3_000;

/// Returns a value of up to three pages.
fn value(row: u64) -> Vec<u8> {
    vec![row as u8 | 1; if row.is_multiple_of(500) { 10_000 } else { 30 }]
}

fn fill(path: &Path, rows: std::ops::Range<u64>) {
    let database = DatabaseFile::create(StoreFile::Ledger, path).unwrap();
    let transaction = durable_write(&database).unwrap();
    for row in rows {
        transaction.open_table(FIXED).unwrap().insert(row, row + 1).unwrap();
        transaction.open_table(VARIABLE).unwrap().insert(row.to_string().as_str(), value(row).as_slice()).unwrap();
    }
    transaction.commit().unwrap();
}

/// Checks every row that can be read, and returns the number of the others.
fn failures(database: &DatabaseFile) -> usize {
    let read = |row: u64| {
        StoreFile::Ledger.read(|| {
            let read = database.begin_read()?;
            let fixed = read.open_table(FIXED)?.get(row)?.map(|found| found.value());
            let variable =
                read.open_table(VARIABLE)?.get(row.to_string().as_str())?.map(|found| found.value().to_vec());
            Ok::<_, redb::Error>((fixed, variable))
        })
    };
    (0..ROWS)
        .filter(|row| read(*row).map(|found| assert_eq!(found, (Some(row + 1), Some(value(*row))))).is_err())
        .count()
}

#[test]
fn a_wrong_bit_fails_only_the_reads_that_need_its_page_d_25() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.redb");
    fill(&path, 0..ROWS / 2);
    fill(&path, ROWS / 2..ROWS);
    assert_eq!(failures(&DatabaseFile::open(StoreFile::Ledger, &path).unwrap()), 0);
    let whole = std::fs::read(&path).unwrap();
    let mut partial = 0;
    for page in (1..whole.len() / 4_096).filter(|page| whole[page * 4_096] != 0) {
        let mut bytes = whole.clone();
        bytes[page * 4_096 + 40] ^= 4;
        std::fs::write(&path, bytes).unwrap();
        let Ok(database) = DatabaseFile::open(StoreFile::Ledger, &path) else { continue };
        let failures = failures(&database);
        assert_eq!(database.damage().is_some(), failures > 0);
        partial += usize::from((1..ROWS as usize).contains(&failures));
    }
    assert!(partial > 40, "{partial} pages");
}

#[test]
fn salvage_returns_the_rows_of_all_intact_pages() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("ledger.redb");
    fill(&path, 0..ROWS);
    let salvaged = || {
        let mut rows = Vec::new();
        let disk = FileBackend::new(File::open(&path).unwrap()).unwrap();
        let Ok(()) = raw::salvage(&disk, "variable", &mut |key, found| {
            rows.push(str::from_utf8(key).unwrap().parse::<u64>().unwrap());
            assert_eq!(found, value(*rows.last().unwrap()));
            Ok::<_, std::convert::Infallible>(())
        });
        rows
    };
    assert_eq!(salvaged().len() as u64, ROWS);
    let mut bytes = std::fs::read(&path).unwrap();
    let large = bytes.windows(10_000).position(|window| window == value(500)).unwrap();
    bytes[large + 9_000] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    let rows = salvaged();
    assert!(!rows.contains(&500) && rows.len() as u64 > ROWS - 200, "{} rows", rows.len());
}
