//! Compares `FORMATS.md` with the tables and their rows.

use super::StoreFile;
use super::blocks::table;
use super::database::DatabaseFile;
use super::ledger::checkpoint::write_genesis;
use super::ledger::index::name_of;
use super::ledger::summaries::{Flow, Summary};
use super::ledger::tables::{Rank, memo_key, outpoint_key, owner_key, owner_transaction_key, place_key};
use redb::backends::InMemoryBackend;
use redb::{ReadableDatabase, TableHandle, Value};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::transaction::{Lock, OutPoint, Output, Utxo};
use timecoin_protocol::validator::Height;

const DOCUMENT: &str = include_str!("FORMATS.md");

/// Returns the names in the first column of a file's section.
fn described(file: StoreFile) -> Vec<&'static str> {
    let part = DOCUMENT.split("\n## ").find(|part| part.starts_with(file.name())).unwrap();
    let mut names: Vec<_> =
        part.lines().filter_map(|line| line.strip_prefix("| `")?.split_once('`')).map(|(name, _)| name).collect();
    names.sort_unstable();
    names
}

#[test]
fn the_document_has_every_table() {
    let genesis = timecoin_testkit::devnet(
        "document",
        60,
        [timecoin_testkit::bond(timecoin_testkit::key(1, 0).public(), timecoin_protocol::bounds::BOND_UNITS_MIN)],
    );
    let state = genesis_state(&genesis).unwrap();
    for file in [StoreFile::Blocks, StoreFile::Ledger] {
        let database = DatabaseFile::on(file, InMemoryBackend::new()).unwrap();
        match file {
            StoreFile::Blocks => table::fill(&database, genesis.hash()).unwrap(),
            _ => write_genesis(&database, &genesis, &state).unwrap(),
        }
        let read = database.begin_read().unwrap();
        let mut names = Vec::from_iter(read.list_tables().unwrap().map(|table| name_of(table.name()).to_owned()));
        names.dedup();
        assert_eq!(names, described(file), "{file}");
        assert!(DOCUMENT.contains(&format!(" {}", file.version())), "{file}");
    }
}

#[test]
fn the_rows_in_the_document_are_those_of_the_tables() {
    let owner = Owner([0x22; 20]);
    let output = Output { amount: Amount(1_000_000), lock: Lock::Address(owner) };
    let utxo = Utxo { output, height: 7, coinbase: false };
    let outpoint = OutPoint { txid: Txid([0x11; 32]), index: 2 };
    let flow = Flow { owner, received: output.amount, spent: Amount::ZERO };
    let rows = [
        hex::encode(outpoint_key(&outpoint)),
        hex::encode(encode(&utxo)),
        hex::encode(owner_key(&owner, &Rank::of(outpoint, &utxo))),
        hex::encode(<(u64, u32)>::as_bytes(&(7, 3))),
        hex::encode(owner_transaction_key(&owner, Height(7), 3)),
        hex::encode(memo_key(&owner, b"rent", Height(7), 3)),
        hex::encode(place_key(Height(7), 3)),
        hex::encode(encode(&Summary { time_ms: 9, memo: b"rent".to_vec(), flows: vec![flow] })),
    ];
    for row in rows {
        assert!(DOCUMENT.lines().any(|line| line.split_whitespace().last() == Some(&row)), "{row}");
    }
}
