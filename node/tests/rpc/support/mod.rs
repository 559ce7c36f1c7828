//! A node without a network: real storage, a view and an RPC server. The test plays the driver.

pub mod schema;

use serde_json::Value;
use std::net::SocketAddr;
use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::config::RpcConfig;
use timecoin_core::rpc::{Calls, RpcServer, serve};
use timecoin_core::store::{JournalFile, LedgerStore, Store, SyncTimes};
use timecoin_core::view::{Call, Outcome, PoolEntry, View, ViewEvent};
use timecoin_harness::{http, socket};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{BlockPhase, BlockVote, Commit, CommitSignature, CommittedBlock};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::codec::encode;
use timecoin_protocol::engine::{Admitted, Journal, Ledger, Record, Status, Time};
use timecoin_protocol::finality::{Certificate, Phase, VoteBatch};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::{BlockDelta, BlockParts, build_block};
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_protocol::validator::{Epoch, Round};
use timecoin_testkit::{bond, coin, devnet, genesis_output, spend};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

pub const COIN_UNITS: u64 = 1_000_000;
pub const FEE_UNITS: u64 = 11_000;
/// Coins of the first user at genesis.
pub const COINS: u32 = 5;

pub fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; 32])
}

pub fn owner(number: u8) -> Owner {
    Owner::from(&key(number).public())
}

pub fn address(number: u8) -> String {
    address_text(&owner(number), NetworkKind::Devnet)
}

/// Returns a devnet: key 1 validates, key 2 has five coins.
pub fn genesis() -> Genesis {
    let coins = std::iter::repeat_n(coin(&key(2).public(), COIN_UNITS), COINS as usize);
    let mut genesis = devnet("rpc", 60, [bond(key(1).public(), BOND_UNITS_MIN)].into_iter().chain(coins));
    (genesis.time_ms, genesis.params.block_reward_units) = (1_000, 100_000);
    genesis
}

/// Returns the proof that a payment of the first epoch is final: the vote of the only validator,
/// cut out of a batch.
pub fn certificate(txid: Txid, genesis: &GenesisHash) -> Certificate {
    let votes = Phase::Commit.votes(&[Txid([8; 32]), txid]);
    let vote = VoteBatch::sign(Epoch(0), votes, &key(1), genesis).cut_out(Phase::Commit, &txid).unwrap();
    Certificate { epoch: Epoch(0), txid, votes: vec![vote] }
}

pub struct Node {
    pub view: Arc<View>,
    pub calls: mpsc::Receiver<Call>,
    pub stop: CancellationToken,
    pub dir: TempDir,
    journal: JournalFile,
    ledger: LedgerStore,
    parent_commit: Option<Commit>,
}

impl Node {
    pub fn new() -> Self {
        Self::of(genesis())
    }

    pub fn of(genesis: Genesis) -> Self {
        Self::open(tempfile::tempdir().unwrap(), Arc::new(genesis))
    }

    /// Stops a node that has no server, lets `change` edit its data directory, and starts it again.
    pub fn restarted(self, change: impl FnOnce(&std::path::Path)) -> Self {
        self.checkpoint();
        let genesis = Arc::clone(&self.view.genesis);
        drop((self.view, self.journal, self.ledger));
        change(&self.dir.path().join("data"));
        Self::open(self.dir, genesis)
    }

    fn open(dir: TempDir, genesis: Arc<Genesis>) -> Self {
        timecoin_core::platform::allow_many_files(); // as `timed` does; a Mac begins with 256
        let opened = Store::open(&dir.path().join("data"), &genesis).unwrap();
        let (sender, calls) = mpsc::channel(64);
        let peer_id = libp2p::identity::Keypair::generate_ed25519().public().to_peer_id();
        let validator = Some(key(1).public());
        let view = View::new(genesis, validator, peer_id, opened.state, opened.reader, Time(0), sender);
        view.amend(|standing| standing.is_caught_up = true);
        let (journal, ledger) = (opened.journal, opened.ledger);
        let stop = CancellationToken::new();
        Self { view: Arc::new(view), calls, stop, dir, journal, ledger, parent_commit: opened.last_commit }
    }

    pub fn checkpoint(&self) {
        self.ledger.checkpoint().unwrap();
    }

    pub fn syncs(&self) -> Arc<SyncTimes> {
        self.journal.syncs()
    }

    pub fn options(&self) -> RpcConfig {
        RpcConfig::new("127.0.0.1:0".parse().unwrap())
    }

    pub async fn serve(&self) -> RpcServer {
        self.serve_with(self.options()).await
    }

    pub async fn serve_with(&self, options: RpcConfig) -> RpcServer {
        serve(options, None, Arc::clone(&self.view), Calls::default(), self.stop.clone()).await.unwrap()
    }

    /// Returns the coin `number` of key 2 at genesis.
    pub fn coin(&self, number: u32) -> OutPoint {
        genesis_output(&self.view.genesis_hash, number as usize + 1)
    }

    /// Returns a signed payment of key `from` that spends `coins` of [`COIN_UNITS`] each.
    pub fn payment(&self, from: u8, coins: &[OutPoint], pays: &[(u8, u64)]) -> Transaction {
        let outputs: Vec<_> = pays.iter().map(|(to, units)| coin(&key(*to).public(), *units)).collect();
        let inputs = coins.iter().map(|coin| (*coin, COIN_UNITS));
        spend(inputs, outputs, "", &[&key(from)], &self.view.genesis_hash)
    }

    /// Puts a transaction into the pool, as the driver does.
    pub fn admit(&self, transaction: &Transaction, status: Status) -> Txid {
        let (txid, bytes) = (transaction.txid(), encode(transaction).len());
        let conflict = if let Status::Contested(other) = &status { Some(*other) } else { None };
        let admitted = Admitted { txid, fee: Amount(FEE_UNITS), bytes, conflict };
        let transaction = Arc::new(transaction.clone());
        let final_at = matches!(status, Status::Final(_)).then_some(Time(2_250_000));
        let entry = PoolEntry {
            transaction: Arc::clone(&transaction),
            admitted: admitted.clone(),
            admitted_at: Time(2_000_000),
            status,
            prepared_at: None,
            final_at,
        };
        self.view.payments().admit(entry, None);
        self.view.publish(ViewEvent::Admitted(transaction, admitted));
        txid
    }

    /// Changes a transaction's status, as the driver does: the view first, then the event.
    pub fn set_status(&self, txid: Txid, status: Status) {
        let final_at = matches!(status, Status::Final(_)).then_some(Time(2_250_000));
        if let Some((entry, _)) = self.view.payments().edit(&txid) {
            entry.status = status.clone();
            entry.final_at = final_at;
        }
        let outcome = Outcome { admitted_at: Some(Time(2_000_000)), final_at, ..Outcome::new(status) };
        self.view.publish(ViewEvent::Status { txid, outcome, text: std::sync::OnceLock::new() });
    }

    /// Puts a block with these transfers into the ledger, durably, but tells no reader.
    pub fn write_block(&mut self, transactions: &[Transaction]) -> (Arc<CommittedBlock>, Arc<BlockDelta>) {
        let (genesis, state) = (Arc::clone(&self.view.genesis), self.view.state.load_full());
        let transfers: Vec<_> = transactions.iter().cloned().map(Arc::new).collect();
        let time_ms = state.time_ms + 1_000;
        let parent_commit = self.parent_commit.take();
        let parts = BlockParts { parent_commit, transactions: &transfers, seals: &[], evidence: &[] };
        let (block, delta) =
            build_block(&state, &genesis.params, &self.ledger, time_ms, key(1).public(), parts, state.rules).unwrap();
        assert_eq!(delta.txids.len(), transactions.len(), "a transfer was left out");
        let (hash, height) = (block.header.hash(), block.header.height);
        let vote = BlockVote::sign(
            state.epoch,
            height,
            Round(0),
            BlockPhase::Precommit,
            Some(hash),
            &key(1),
            &self.view.genesis_hash,
        );
        let signatures = vec![CommitSignature { validator: 0, signature: vote.signature }];
        let commit = Commit { height, round: Round(0), block: hash, signatures };
        self.parent_commit = Some(commit.clone());
        let (block, delta) = (Arc::new(CommittedBlock { block, commit }), Arc::new(delta));
        self.ledger.push(&delta);
        self.journal.append(&[Record::Block(Arc::clone(&block))]).unwrap();
        self.ledger.publish().unwrap();
        (block, delta)
    }

    /// Commits a block with these transfers, durably, and tells readers.
    pub fn commit(&mut self, transactions: &[Transaction]) -> Arc<CommittedBlock> {
        let (block, delta) = self.write_block(transactions);
        self.view.state.store(Arc::new(delta.state.clone()));
        for txid in &delta.txids {
            self.view.payments().remove(txid);
        }
        self.view.publish(ViewEvent::Block(Arc::clone(&block), Arc::clone(&delta)));
        for txid in &delta.txids {
            let outcome = Outcome::new(Status::Committed(block.block.header.height));
            self.view.publish(ViewEvent::Status { txid: *txid, outcome, text: std::sync::OnceLock::new() });
        }
        block
    }
}

/// A server with a socket address.
pub trait Reachable {
    fn address(&self) -> SocketAddr;
}

impl Reachable for RpcServer {
    fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Reachable for SocketAddr {
    fn address(&self) -> SocketAddr {
        *self
    }
}

/// Returns the result of a call over HTTP, checked against its schema, or its error.
pub async fn call(server: &impl Reachable, method: &str, params: Value) -> Result<Value, Value> {
    let answer = http::post(server.address(), &socket::body(method, params)).await.json();
    if let Some(error) = answer.get("error") {
        return Err(error.clone());
    }
    schema::assert_result(method, &answer["result"]);
    Ok(answer["result"].clone())
}
