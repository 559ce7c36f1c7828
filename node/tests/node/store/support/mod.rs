//! A hand-built chain that serves as a reference model for storage. It shares only types with the
//! code under test.
#![allow(dead_code, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing, clippy::panic)]

pub mod disk;
pub mod solo;
pub mod table;

use redb::{ReadableTable, TableDefinition, TableHandle, Value, WriteTransaction};
use std::collections::BTreeMap;
use std::sync::Arc;
use timecoin_core::store::{ChainReader, LedgerStore};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{Block, Closing, Commit, CommittedBlock, Header};
use timecoin_protocol::engine::Ledger;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::{BlockDelta, COINBASE_INPUT, ChainState, UtxoSet, genesis_state};
use timecoin_protocol::transaction::{Input, Lock, OutPoint, Output, Transaction, TransactionBody, Utxo};
use timecoin_protocol::validator::{Height, Round};
use timecoin_testkit::{devnet, header};

/// Number of distinct owners.
pub const OWNERS: u8 = 6;

pub fn owner(number: u8) -> Owner {
    Owner([number; 20])
}

/// Changes the database of a stopped node in one transaction.
pub fn edit_database(file: &std::path::Path, change: impl FnOnce(&WriteTransaction)) {
    let database = redb::Database::open(file).unwrap();
    let transaction = database.begin_write().unwrap();
    change(&transaction);
    transaction.commit().unwrap();
}

/// Returns the rows of a chunk, as FORMATS.md describes it.
fn rows_of_chunk<const N: usize>(bytes: &[u8]) -> impl Iterator<Item = ([u8; N], Vec<u8>)> {
    let number = |at: usize| usize::from(u16::from_le_bytes([bytes[at], bytes[at + 1]]));
    let count = number(0);
    let ends = 2 + count * N;
    let values = &bytes[ends + 2 * (count - 1)..];
    let ends = (0..count - 1).map(|row| number(ends + 2 * row));
    let places = Vec::from_iter([0].into_iter().chain(ends).chain([values.len()]));
    (0..count)
        .map(move |row| (bytes[2 + row * N..][..N].try_into().unwrap(), values[places[row]..places[row + 1]].to_vec()))
}

/// Turns a ledger into one of version 10, whose indexes are single tables. Its plain tables must have no tombstone.
pub fn flatten(ledger: &std::path::Path) {
    fn merge<const N: usize, V: Value + 'static>(transaction: &WriteTransaction, index: &str) {
        let mut rows = Vec::new();
        for table in Vec::from_iter(transaction.list_tables().unwrap()) {
            let Some(suffix) = table.name().strip_prefix(&format!("{index}.")) else { continue };
            if suffix != "filters" {
                let run = transaction.open_table(TableDefinition::<&[u8; N], &[u8]>::new(table.name())).unwrap();
                run.iter().unwrap().for_each(|chunk| rows.extend(rows_of_chunk::<N>(chunk.unwrap().1.value())));
            }
            transaction.delete_table(table).unwrap();
        }
        let (tombstones, rows): (Vec<_>, Vec<_>) =
            rows.into_iter().partition(|(_, value)| value.is_empty() && V::fixed_width().is_none());
        let mut plain = transaction.open_table(TableDefinition::<&[u8; N], V>::new(index)).unwrap();
        rows.iter().for_each(|(key, value)| drop(plain.insert(key, V::from_bytes(value)).unwrap()));
        tombstones.iter().for_each(|(key, _)| drop(plain.remove(key).unwrap().unwrap()));
        transaction.open_table(META).unwrap().remove(format!("{index}.runs").as_str()).unwrap();
    }
    const META: TableDefinition<'static, &str, &[u8]> = TableDefinition::new("meta");
    edit_database(ledger, |transaction| {
        merge::<36, &[u8]>(transaction, "utxos");
        merge::<64, &[u8]>(transaction, "owner_utxos");
        merge::<32, (u64, u32)>(transaction, "transactions");
        merge::<32, &[u8; 32]>(transaction, "history");
        merge::<32, ()>(transaction, "memos");
        transaction.open_table(META).unwrap().insert("schema", 10_u32.to_le_bytes().as_slice()).unwrap();
    });
}

/// Returns a devnet with one bond, and two outputs for each owner.
pub fn genesis() -> Genesis {
    let bond = Output {
        amount: Amount::from_time(1_000).unwrap(),
        lock: Lock::Bond { validator: PublicKey([7; 32]), owner: owner(0) },
    };
    let coin = |number| Output { amount: Amount(1_000_000), lock: Lock::Address(owner(number)) };
    let coins = (0..2 * OWNERS).map(|number| coin(number % OWNERS));
    Genesis { time_ms: 1_000, ..devnet("storage", 60, std::iter::once(bond).chain(coins)) }
}

/// Repeatable choices (Steele, Lea, Flood: SplitMix64).
#[derive(Clone, Debug)]
pub struct Choices(pub u64);

impl Choices {
    pub fn below(&mut self, bound: usize) -> usize {
        (timecoin_testkit::draw(&mut self.0) % bound as u64) as usize
    }
}

/// A decided block and its effect.
#[derive(Clone, Debug)]
pub struct Grown {
    pub block: Arc<CommittedBlock>,
    pub delta: Arc<BlockDelta>,
}

/// The model: plain maps and lists.
#[derive(Clone, Debug)]
pub struct Chain {
    pub genesis: Genesis,
    pub state: ChainState,
    pub utxos: BTreeMap<OutPoint, Utxo>,
    /// Every outpoint that ever existed.
    pub outpoints: Vec<OutPoint>,
    pub history: Vec<(Owner, Height, u32, Txid)>,
    pub blocks: Vec<Grown>,
}

impl Chain {
    pub fn new() -> Self {
        let genesis = genesis();
        Self {
            state: genesis_state(&genesis).unwrap(),
            utxos: genesis.utxos().collect(),
            outpoints: genesis.utxos().map(|(outpoint, _)| outpoint).collect(),
            history: Vec::new(),
            blocks: Vec::new(),
            genesis,
        }
    }

    /// Appends a block of `payments` transfers, determined by its height and `seed`.
    pub fn grow(&mut self, payments: usize, seed: u64) -> Grown {
        self.grow_keeping(payments, seed, &OutPoint { txid: Txid([0; 32]), index: 0 })
    }

    /// Appends a block that does not spend `kept`.
    pub fn grow_keeping(&mut self, payments: usize, seed: u64, kept: &OutPoint) -> Grown {
        let height = self.state.height.next();
        let mut choices = Choices(seed ^ height.0.rotate_left(32));
        let mut making = Making::new(height, &self.utxos, *kept);
        let mut transactions = Vec::new();
        for _ in 0..payments {
            let body = making.transfer(&mut choices);
            transactions.push(Transaction::new(body, Vec::new()));
        }
        let coinbase = making.coinbase(&mut choices);
        let header = self.header(height, seed);
        let (closing, listed) = (Closing::default(), Vec::new());
        let block = Block { header, parent_commit: None, coinbase, transactions, closing, listed };
        let hash = block.header.hash();
        let commit = Commit { height, round: Round(0), block: hash, signatures: Vec::new() };
        let (mut history, live) = (making.history, making.live);
        let state = ChainState { height, hash, utxo_count: live.len() as u64, ..self.state.clone() };
        let of = |outpoints: &[OutPoint]| outpoints.iter().map(|outpoint| (*outpoint, making.seen[outpoint])).collect();
        let delta = BlockDelta {
            created: of(&making.made.iter().copied().filter(|made| live.contains_key(made)).collect::<Vec<_>>()),
            spent: of(&making.spent),
            ephemeral: of(&making.made.iter().copied().filter(|made| !live.contains_key(made)).collect::<Vec<_>>()),
            txids: block.transactions.iter().map(Transaction::txid).collect(),
            coinbase: block.coinbase.txid(),
            fees: Amount::ZERO,
            state: state.clone(),
        };
        history.sort();
        history.dedup();
        self.outpoints.extend(&making.made);
        self.history.extend(history);
        (self.utxos, self.state) = (live, state);
        let grown = Grown { block: Arc::new(CommittedBlock { block, commit }), delta: Arc::new(delta) };
        self.blocks.push(grown.clone());
        grown
    }

    fn header(&self, height: Height, seed: u64) -> Header {
        Header { epoch: self.state.epoch, time_ms: seed, ..header(self.state.hash, height) }
    }

    pub fn utxos_of(&self, of: &Owner) -> Vec<(OutPoint, Utxo)> {
        let own = self.utxos.iter().filter(|(_, utxo)| utxo.output.lock.owner() == of);
        let mut own: Vec<_> = own.map(|(outpoint, utxo)| (*outpoint, *utxo)).collect();
        own.sort_by_key(|(outpoint, utxo)| (std::cmp::Reverse(utxo.output.amount), *outpoint));
        own
    }

    pub fn history_of(&self, of: &Owner, before: Option<(Height, u32)>, limit: usize) -> Vec<(Height, u32, Txid)> {
        let mut own: Vec<_> = self.history.iter().filter(|entry| entry.0 == *of).map(|e| (e.1, e.2, e.3)).collect();
        own.retain(|(height, position, _)| before.is_none_or(|before| (*height, *position) < before));
        own.sort();
        own.reverse();
        own.truncate(limit);
        own
    }

    /// Asserts that storage matches the model, for both readers and consensus.
    pub fn assert_same(&self, reader: &ChainReader, ledger: &LedgerStore) {
        assert_eq!(reader.tip(), self.state.height);
        for outpoint in &self.outpoints {
            let expected = self.utxos.get(outpoint).copied();
            assert_eq!(reader.utxo(outpoint).unwrap(), expected, "{outpoint}");
            assert_eq!(ledger.utxo(outpoint).unwrap(), expected, "{outpoint}");
        }
        for of in (0..=OWNERS).map(owner) {
            assert_eq!(reader.utxos_of(&of, None, usize::MAX).unwrap(), self.utxos_of(&of));
            assert_eq!(reader.history_of(&of, None, usize::MAX).unwrap(), self.history_of(&of, None, usize::MAX));
        }
        for grown in &self.blocks {
            let state = &grown.delta.state;
            assert_eq!(reader.block(state.height).unwrap().as_ref(), Some(&grown.block));
            assert_eq!(reader.height_of(&state.hash).unwrap(), Some(state.height));
            for (position, txid) in (1..).zip(&grown.delta.txids).chain([(0, &grown.delta.coinbase)]) {
                let found = reader.transaction(txid).unwrap().unwrap();
                assert_eq!((found.height, found.position, found.transaction.txid()), (state.height, position, *txid));
                assert_eq!(ledger.committed_at(txid).unwrap(), Some(state.height));
            }
        }
        assert!(reader.block(self.state.height.next()).unwrap().is_none());
    }
}

/// A block under construction.
struct Making<'a> {
    height: Height,
    parent: &'a BTreeMap<OutPoint, Utxo>,
    kept: OutPoint,
    live: BTreeMap<OutPoint, Utxo>,
    /// Outputs that are unspent or were spent by this block.
    seen: BTreeMap<OutPoint, Utxo>,
    made: Vec<OutPoint>,
    /// Spent outputs that existed before this block.
    spent: Vec<OutPoint>,
    history: Vec<(Owner, Height, u32, Txid)>,
    position: u32,
}

impl<'a> Making<'a> {
    fn new(height: Height, parent: &'a BTreeMap<OutPoint, Utxo>, kept: OutPoint) -> Self {
        Self {
            height,
            parent,
            kept,
            live: parent.clone(),
            seen: parent.clone(),
            made: Vec::new(),
            spent: Vec::new(),
            history: Vec::new(),
            position: 1,
        }
    }

    fn transfer(&mut self, choices: &mut Choices) -> TransactionBody {
        let mut inputs = Vec::new();
        for _ in 0..=choices.below(2) {
            let chosen = self.live.iter().nth(choices.below(self.live.len().max(1)));
            let Some((input, amount)) = chosen.map(|(outpoint, utxo)| (*outpoint, utxo.output.amount)) else { break };
            if input == self.kept {
                continue;
            }
            self.live.remove(&input);
            if self.parent.contains_key(&input) {
                self.spent.push(input);
            }
            inputs.push(Input { outpoint: input, amount });
        }
        let outputs = (0..=choices.below(3)).map(|_| output(choices)).collect();
        let body = TransactionBody { inputs, outputs, memo: self.height.0.to_le_bytes().to_vec(), signers: Vec::new() };
        self.take(&body, self.position, false);
        self.position += 1;
        body
    }

    fn coinbase(&mut self, choices: &mut Choices) -> TransactionBody {
        let body = TransactionBody {
            inputs: vec![COINBASE_INPUT],
            outputs: vec![output(choices)],
            memo: self.height.0.to_le_bytes().to_vec(),
            signers: Vec::new(),
        };
        self.take(&body, 0, true);
        body
    }

    fn take(&mut self, body: &TransactionBody, position: u32, coinbase: bool) {
        let txid = body.txid();
        let payers: Vec<Owner> =
            body.outpoints().filter_map(|input| Some(*self.seen.get(input)?.output.lock.owner())).collect();
        for (index, output) in (0..).zip(&body.outputs) {
            let outpoint = OutPoint { txid, index };
            let utxo = Utxo { output: *output, height: self.height.0, coinbase };
            self.live.insert(outpoint, utxo);
            self.seen.insert(outpoint, utxo);
            self.made.push(outpoint);
            self.history.push((*output.lock.owner(), self.height, position, txid));
        }
        self.history.extend(payers.into_iter().map(|payer| (payer, self.height, position, txid)));
    }
}

fn output(choices: &mut Choices) -> Output {
    let to = owner(choices.below(usize::from(OWNERS)) as u8);
    let lock = match choices.below(8) {
        0 => Lock::Unbonding { validator: PublicKey([9; 32]), owner: to },
        1 => Lock::Bond { validator: PublicKey([9; 32]), owner: to },
        _ => Lock::Address(to),
    };
    Output { amount: Amount(1_000 + choices.below(1_000_000) as u64), lock }
}
