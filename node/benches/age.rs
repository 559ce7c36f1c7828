//! Measures whether a block costs more on an old chain than on a new one, on Linux:
//! `TMPDIR=/that/disk cargo bench -p timecoin-node --bench age -- 10000000`.
//!
//! The old blocks and their index rows are written directly. Then a sole validator decides empty
//! blocks as fast as it can, in a process of its own, which is killed. Both chains take turns.
#![allow(missing_docs, clippy::unwrap_used, clippy::indexing_slicing, clippy::print_stdout)]

use redb::TableDefinition;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use timecoin_core::bounds::CHECKPOINT_LAYERS;
use timecoin_core::driver::consensus::Consensus;
use timecoin_core::store::{HistoryAt, Opened, Store, create_history};
use timecoin_protocol::block::{Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Config, Engine, Input, Journal, Ledger, MemoryLedger, Record, Time, Tuning};
use timecoin_protocol::finality::Seal;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::Signature;
use timecoin_protocol::ledger::{BlockDelta, BlockParts, ChainState, build_block};
use timecoin_protocol::validator::{Round, ValidatorIndex};
use timecoin_testkit::{bond, devnet, key};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Length of the new chain.
const NEW_BLOCKS: u64 = 100;
/// Blocks in each measurement: whole segments and checkpoints.
const MEASURED_BLOCKS: u64 = 2_048;
/// Blocks above the checkpoint when the process is killed: half of the usual maximum.
const REPLAYED_BLOCKS: u64 = CHECKPOINT_LAYERS as u64 / 2;
const TURNS: usize = 9;
const FIGURES: [&str; 5] = [
    "kB written per block",
    "median µs per block",
    "mean µs per block",
    "CPU µs per block",
    "ms to restart after a kill",
];

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    match arguments.as_slice() {
        [_, dir] => decide_until_killed(Path::new(dir)),
        [blocks] => compare(blocks.parse().unwrap()),
        _ => println!("name the number of blocks of the old chain"),
    }
}

fn compare(blocks: u64) {
    let dirs = [NEW_BLOCKS, blocks].map(|blocks| {
        let dir = tempfile::tempdir().unwrap();
        fill(dir.path(), blocks);
        dir
    });
    let turns: Vec<_> = (0..TURNS).map(|_| dirs.each_ref().map(|dir| measure(dir.path()))).collect();
    println!("medians of {TURNS} turns: new chain, {blocks} blocks, ratio");
    for (at, name) in FIGURES.iter().enumerate() {
        let [new, old] = [0, 1].map(|chain| median(turns.iter().map(|turn| turn[chain][at]).collect()));
        println!("{new:9.1} {old:9.1} {:5.2}  {name}", old / new);
    }
    let data = dirs[1].path().join("data");
    let segments = std::fs::read_dir(data.join("blocks")).unwrap().map(|file| file.unwrap().metadata().unwrap().len());
    let ledger = data.join("ledger.redb").metadata().unwrap().len();
    println!("old chain: blocks {} MB, ledger {} MB", segments.sum::<u64>() / 1_000_000, ledger / 1_000_000);
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

/// Returns the [`FIGURES`] of one turn.
fn measure(dir: &Path) -> Vec<f64> {
    #[expect(clippy::disallowed_methods, reason = "not a test")]
    let mut child = Command::new(std::env::current_exe().unwrap());
    let mut child = child.arg("decide").arg(dir).stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(child.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    let begin = Instant::now();
    let validator = Validator::start(dir);
    let restart_ms = begin.elapsed().as_secs_f64() * 1e3;
    validator.consensus.close().unwrap();
    line.split(' ').map(|figure| figure.parse().unwrap()).chain([restart_ms]).collect()
}

fn decide_until_killed(dir: &Path) {
    let mut validator = Validator::start(dir);
    let (before, begin) = (usage(), Instant::now());
    let micros = (0..MEASURED_BLOCKS).map(|_| validator.decide().as_secs_f64() * 1e6).collect();
    validator.consensus.checkpoint().unwrap();
    let (after, total) = (usage(), begin.elapsed());
    let totals = [(after.0 - before.0) / 1e3, total.as_secs_f64() * 1e6, (after.1 - before.1) * 1e3];
    let [kilobytes, mean, cpu] = totals.map(|total| total / MEASURED_BLOCKS as f64);
    (0..REPLAYED_BLOCKS).for_each(|_| _ = validator.decide());
    println!("{kilobytes} {} {mean} {cpu}", median(micros));
    loop {
        std::thread::park();
    }
}

/// Returns the bytes that all threads have written, and their CPU time in milliseconds.
fn usage() -> (f64, f64) {
    let io = std::fs::read_to_string("/proc/self/io").unwrap();
    let bytes = io.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().parse().unwrap();
    let (mut system, pid) = (sysinfo::System::new(), sysinfo::get_current_pid().unwrap());
    system.refresh_processes(sysinfo::ProcessesToUpdate::Some(&[pid]), false);
    (bytes, system.process(pid).unwrap().accumulated_cpu_time() as f64)
}

fn genesis() -> Genesis {
    devnet("age", 600, [bond(key(1, 0).public(), BOND_UNITS_MIN)])
}

fn history(dir: &Path) -> HistoryAt {
    HistoryAt { path: dir.join("validator.key.history"), key: key(1, 0).public() }
}

fn open(dir: &Path) -> Opened {
    Store::open_with(&dir.join("data"), &genesis(), Some(&history(dir))).unwrap()
}

/// The validator, in virtual time.
struct Validator {
    consensus: Consensus,
    now: Time,
}

impl Validator {
    fn start(dir: &Path) -> Self {
        let Opened { journal, ledger, state, last_commit, records, past, .. } = open(dir);
        let config = Config {
            genesis: Arc::new(genesis()),
            key: Some(key(1, 0)),
            tuning: Tuning::default(),
            past,
            seed: [3; 32],
        };
        let mut consensus =
            Consensus::restore(Engine::new(config, state, last_commit, ledger), journal, records).unwrap();
        let now = Time(consensus.engine().chain_state().time_ms * 1_000);
        consensus.start(now).unwrap();
        Self { consensus, now }
    }

    /// Decides the next block, and returns the time that took.
    fn decide(&mut self) -> Duration {
        let (height, begin) = (self.consensus.engine().chain_state().height, Instant::now());
        while self.consensus.engine().chain_state().height == height {
            self.now = self.now.max(self.consensus.engine().deadline().unwrap());
            self.consensus.turn(self.now, [Input::Wake]).unwrap();
        }
        begin.elapsed()
    }
}

/// Creates a validator's files with this many empty blocks, whose signatures are made up.
fn fill(dir: &Path, blocks: u64) {
    let genesis = genesis();
    create_history(&history(dir)).unwrap();
    let Opened { mut journal, mut state, .. } = open(dir);
    let (mut outputs, mut commit, mut rows) = (MemoryLedger::new(genesis.utxos()), None, Vec::new());
    let mut turn = Vec::new();
    while state.height.0 < blocks {
        let (block, delta) = empty_block(&state, &genesis, &outputs, commit);
        (state, commit) = (delta.state.clone(), Some(block.commit.clone()));
        rows.push((delta.coinbase.0, state.hash.0));
        if !delta.created.is_empty() {
            outputs.push(&Arc::new(delta));
        }
        turn.push(Record::Block(Arc::new(block)));
        if turn.len() == 4_096 || state.height.0 == blocks {
            journal.append(&std::mem::take(&mut turn)).unwrap();
            journal.compact(&[]).unwrap();
        }
    }
    drop(journal);
    write_ledger(&dir.join("data/ledger.redb"), &rows, &state);
}

fn empty_block(
    state: &ChainState,
    genesis: &Genesis,
    outputs: &MemoryLedger,
    parent_commit: Option<Commit>,
) -> (CommittedBlock, BlockDelta) {
    let (voter, signature) = (state.validators.members()[0].key, Signature([2; 64]));
    let seals = [Arc::new(Seal { epoch: state.epoch, txids: Vec::new(), voter, signature })];
    let parts = BlockParts { parent_commit, seals: &seals, ..BlockParts::default() };
    let (block, delta) = build_block(state, &genesis.params, outputs, 0, voter, parts, state.rules).unwrap();
    let signatures = vec![CommitSignature { validator: ValidatorIndex::default(), signature }];
    let commit = Commit { height: delta.state.height, round: Round(0), block: delta.state.hash, signatures };
    (CommittedBlock { block, commit }, delta)
}

/// Writes the two rows that each block has, in the order of the chain so that pages fill as usual.
/// The few rows of each epoch are left out, since no empty block reads them.
fn write_ledger(path: &Path, rows: &[([u8; 32], [u8; 32])], state: &ChainState) {
    let database = redb::Builder::new().set_cache_size(4 << 30).open(path).unwrap();
    let transaction = database.begin_write().unwrap();
    let mut transactions =
        transaction.open_table(TableDefinition::<&[u8; 32], (u64, u32)>::new("transactions")).unwrap();
    let mut hashes = transaction.open_table(TableDefinition::<&[u8; 32], u64>::new("block_hashes")).unwrap();
    for (height, (coinbase, hash)) in (1..).zip(rows) {
        transactions.insert(coinbase, (height, 0)).unwrap();
        hashes.insert(hash, height).unwrap();
    }
    let mut meta = transaction.open_table(TableDefinition::<&str, &[u8]>::new("meta")).unwrap();
    meta.insert("state", encode(state).as_slice()).unwrap();
    drop((transactions, hashes, meta));
    transaction.commit().unwrap();
}
