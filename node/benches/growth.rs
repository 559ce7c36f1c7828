//! Measures how the cost of a payment and of `getbalance` grows with one size of a node:
//! `cargo bench -p timecoin-node --bench growth -- outputs 1000000 10000000`.
//!
//! One validator and its clients share this process. The node grows to each size in turn, and then
//! takes 1,000 payments per second. The sizes are listed in [`Bench::grow`].
#![allow(missing_docs, clippy::unwrap_used, clippy::panic, clippy::print_stdout)]

use libp2p::identity::Keypair;
use serde_json::{Value, json};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use sysinfo::{ProcessesToUpdate, System};
use timecoin_core::config::RpcConfig;
use timecoin_core::node::{Node, NodeBuilder};
use timecoin_core::store::{HistoryAt, create_history};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::hash::{Domain, hash_bytes};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Lock, Output, Transaction};
use timecoin_testkit::{bond, coin, devnet, genesis_output, key, spend};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio::time::{interval, sleep};
use tokio_util::compat::TokioAsyncReadCompatExt;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Number of coins in the genesis; each payment spends one.
const COINS: usize = 300_000;
const COIN_UNITS: u64 = 1_000_000_000;
/// Outputs per payment that fills the ledger.
const FAN_OUT: usize = 250;
/// Payments in each of three measurements.
const PAYMENTS: usize = 2_000;

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    let Some(what) = arguments.next() else {
        return println!("name outputs, address, pool, blocks, subscribers, wallets or txids, then ascending sizes");
    };
    let dir = tempfile::tempdir().unwrap();
    let (mut bench, mut reached) = (Box::pin(Bench::start(&what, dir.path())).await, 0);
    for size in arguments.map(|size| size.parse().unwrap()) {
        let before = usage().0;
        bench.grow(&what, reached..size).await;
        let growing = (usage().0 - before).div_f64((size - reached).max(1) as f64);
        let (cpu, p99): (Vec<_>, Vec<_>) =
            [bench.pay().await, bench.pay().await, bench.pay().await].into_iter().unzip();
        println!(
            "{what} {size}: CPU {growing:.0?} to add one, {:.0?} per payment; admission p99 {:.1?}; getbalance {:.1?}; {} MB",
            percentile(cpu, 50),
            percentile(p99, 50),
            bench.balance().await,
            usage().1 / 1_000_000
        );
        reached = size;
    }
    bench.node.stop(Duration::from_secs(60)).await;
}

/// Returns the CPU time and the resident bytes of this process.
fn usage() -> (Duration, u64) {
    let (mut system, pid) = (System::new(), sysinfo::get_current_pid().unwrap());
    system.refresh_processes(ProcessesToUpdate::Some(&[pid]), false);
    let process = system.process(pid).unwrap();
    (Duration::from_millis(process.accumulated_cpu_time()), process.memory())
}

fn percentile(mut times: Vec<Duration>, percent: usize) -> Duration {
    let at = times.len() * percent / 100;
    *times.select_nth_unstable(at).1
}

fn owner(number: usize) -> Owner {
    Owner(*hash_bytes(Domain::Address, &number.to_le_bytes()).first_chunk().unwrap())
}

struct Bench {
    node: Node,
    payer: SecretKey,
    spent: usize,
}

impl Bench {
    async fn start(what: &str, dir: &Path) -> Self {
        let (validator, payer) = (key(1, 0), key(2, 0));
        let coins = std::iter::repeat_n(coin(&payer.public(), COIN_UNITS), COINS);
        let mut genesis =
            devnet("growth", 1_000, std::iter::once(bond(validator.public(), BOND_UNITS_MIN)).chain(coins));
        genesis.params.block_interval_ms = match what {
            "pool" => 600_000,
            "blocks" => 10,
            _ => 1_000,
        };
        let history_file = dir.join("validator.history");
        create_history(&HistoryAt { path: history_file.clone(), key: validator.public() }).unwrap();
        let mut builder = NodeBuilder::local(Arc::new(genesis), dir.join("data"), Keypair::generate_ed25519());
        builder.config.rpc = Some(RpcConfig::new(([127, 0, 0, 1], 0).into()));
        builder.config.tuning = Tuning { pool_transactions_max: COINS, ..Tuning::default() };
        Self { node: builder.validator(validator, history_file).start().await.unwrap(), payer, spent: 0 }
    }

    async fn grow(&mut self, what: &str, range: Range<usize>) {
        match what {
            // Unspent outputs, of as many owners or of one.
            "outputs" => self.fill(range, owner).await,
            "address" => self.fill(range, |_| owner(0)).await,
            "pool" => {
                while self.node.view.payments().pool().len() < range.end {
                    let payments: Vec<_> = (0..100).map(|to| self.payment([owner(to + 1)])).collect();
                    let sent = payments.into_iter().map(|payment| self.node.view.submit(payment, false));
                    futures::future::try_join_all(sent).await.unwrap();
                }
            }
            "blocks" => self.until(|node| node.view.state.load().height.0 >= range.end as u64).await,
            // Connections that subscribe to all payments, or to one address or txid each.
            "subscribers" | "wallets" | "txids" => {
                for number in range {
                    let mut socket = match what {
                        "wallets" => self.call("subscribeaddress", json!([self.address(number)])).await,
                        "txids" => self.call("subscribefinality", json!([[format!("{number:064x}")]])).await,
                        _ => self.call("subscribefinality", json!([])).await,
                    };
                    tokio::spawn(async move { tokio::io::copy_buf(&mut socket, &mut tokio::io::sink()).await });
                }
            }
            _ => panic!("unknown size {what}"),
        }
    }

    async fn fill(&mut self, range: Range<usize>, owner: fn(usize) -> Owner) {
        for first in range.step_by(FAN_OUT) {
            let payment = self.payment((first..first + FAN_OUT).map(owner));
            self.node.view.submit(payment, false).await.unwrap();
            self.until(|node| node.view.payments().pool().len() < 400).await;
        }
        self.until(|node| node.view.payments().pool().next().is_none()).await;
        // Wait for the last checkpoint, until the process is nearly idle.
        let mut before = Duration::ZERO;
        while usage().0 - before > Duration::from_millis(100) {
            before = usage().0;
            sleep(Duration::from_secs(2)).await;
        }
    }

    async fn until(&self, is_done: impl Fn(&Node) -> bool) {
        while !is_done(&self.node) {
            sleep(Duration::from_millis(10)).await;
        }
    }

    fn address(&self, number: usize) -> String {
        address_text(&owner(number), self.node.view.network())
    }

    fn payment(&mut self, to: impl IntoIterator<Item = Owner>) -> Transaction {
        self.spent += 1;
        let genesis = &self.node.view.genesis_hash;
        let input = genesis_output(genesis, self.spent);
        let outputs = to.into_iter().map(|owner| Output { amount: Amount(1_000_000), lock: Lock::Address(owner) });
        spend([(input, COIN_UNITS)], Vec::from_iter(outputs), "", &[&self.payer], genesis)
    }

    /// Returns the CPU time per payment, and the 99th percentile of the time to admit one.
    async fn pay(&mut self) -> (Duration, Duration) {
        let payments: Vec<_> = (0..PAYMENTS).map(|to| self.payment([owner(to % 100)])).collect();
        let (before, mut ticks, mut calls) =
            (usage().0, interval(Duration::from_millis(1)), tokio::task::JoinSet::new());
        for payment in payments {
            let (due, view) = (ticks.tick().await, Arc::clone(&self.node.view));
            calls.spawn(async move { view.submit(payment, false).await.map(|_| due.elapsed()).unwrap() });
        }
        let times = calls.join_all().await;
        ((usage().0 - before).div_f64(PAYMENTS as f64), percentile(times, 99))
    }

    async fn balance(&self) -> Duration {
        let mut times = Vec::new();
        for _ in 0..21 {
            let begin = Instant::now();
            self.call("getbalance", json!([self.address(0)])).await;
            times.push(begin.elapsed());
        }
        percentile(times, 50)
    }

    /// Makes a call on a new WebSocket. Nothing is parsed, so that clients cost little.
    async fn call(&self, method: &str, params: Value) -> BufReader<TcpStream> {
        let mut socket = TcpStream::connect(self.node.rpc.unwrap()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        let mut client = soketto::handshake::Client::new((&mut socket).compat(), "localhost", "/");
        client.handshake().await.unwrap();
        let (mut sender, mut receiver) = client.into_builder().finish();
        let request = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params});
        sender.send_text(request.to_string()).await.unwrap();
        let mut answer = Vec::new();
        receiver.receive_data(&mut answer).await.unwrap();
        assert!(String::from_utf8_lossy(&answer).contains(r#""result""#));
        drop((sender, receiver));
        BufReader::new(socket)
    }
}
