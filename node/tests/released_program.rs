//! A program written against the libraries of version 0.2.0 (dd84637). Never edit it: if it stops
//! compiling, the programs of users do, too.
//!
//! It spells out types, since `cargo-semver-checks` does not notice when one changes.
#![allow(warnings, clippy::all, clippy::restriction)]

use libp2p::identity::Keypair;
use libp2p::{Multiaddr, PeerId};
use serde_json::{Value, json};
use std::convert::Infallible;
use std::error::Error as StdError;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use timecoin_client::history::{Entry, Extent, Payee, to_csv};
use timecoin_client::wallet::{
    self, Keystore, KeystoreError, PaymentRequest, Phrase, PrivateFileError, UnlockedWallet,
};
use timecoin_client::watch::{Declined, Incoming, Receiver, Watcher};
use timecoin_client::{
    Chain, Client, Error, Invoice, InvoiceState, InvoiceStatus, Order, Paid, Proof, Rejection, RpcFailure, Trust,
    Wallet,
};
use timecoin_node::config::{self, ConfigError, Effective, GenesisFile, NodeConfig, Override, Sources};
use timecoin_node::exit::Exit;
use timecoin_node::failure::Reason;
use timecoin_node::node::{Node, NodeOptions, StartError};
use timecoin_node::rpc::{Pages, RpcOptions};
use timecoin_node::store::{HistoryAt, StoreError, create_history};
use timecoin_node::view::{News, View};
use timecoin_node::web::WebOptions;
use timecoin_node::{disk_space, open_files, priority, signals};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::Tuning;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::receipt::{Proven, Receipt};
use timecoin_protocol::transaction::{Lock, Output, Transaction, TransactionBody};
use timecoin_protocol::trust::Checkpoint;

type Outcome<T = ()> = Result<T, Box<dyn StdError + Send + Sync>>;

const TIME: u64 = 100_000_000;
const PATIENCE: Duration = Duration::from_secs(120);

/// Awaits a future that must be `Send`, with an output of exactly the type `T`.
async fn sent<T>(future: impl Future<Output = T> + Send) -> T {
    Box::pin(future).await
}

fn options(home: &Path, validator: &SecretKey, payer: Owner) -> Outcome<NodeOptions> {
    let bond = Lock::Bond { validator: validator.public(), owner: Owner::from(&validator.public()) };
    let genesis = Genesis {
        name: String::from("released"),
        network: NetworkKind::Devnet,
        time_ms: timecoin_node::clock::date().millis(),
        params: Params {
            block_interval_ms: 100_u64,
            block_reward_units: TIME,
            unbonding_blocks: 3_000_u64,
            epoch_blocks: 1_000_u64,
        },
        outputs: vec![
            Output { amount: Amount(10_000 * TIME), lock: bond },
            Output { amount: Amount(100 * TIME), lock: Lock::Address(payer) },
        ],
    };
    let history = HistoryAt { path: home.join("votes.history"), key: validator.public() };
    let created: Result<(), StoreError> = create_history(&history);
    created?;
    let any_port: SocketAddr = "127.0.0.1:0".parse()?;
    Ok(NodeOptions {
        genesis: Arc::new(genesis),
        data_dir: home.join("data"),
        validator_key: Some(validator.clone()),
        history_file: history.path,
        node_key: Keypair::generate_ed25519(),
        listen: vec!["/ip4/127.0.0.1/tcp/0".parse::<Multiaddr>()?],
        bootstrap: Vec::<Multiaddr>::new(),
        external: Vec::<Multiaddr>::new(),
        checkpoints: Vec::<Checkpoint>::new(),
        archive: true,
        keep_epochs: None::<u64>,
        rpc: Some(RpcOptions {
            listen: any_port,
            cookie: Some(home.join("rpc.cookie")),
            unsafe_methods: false,
            allowed_hosts: Vec::<String>::new(),
            pages: Pages { origins: Vec::<String>::new(), may_send: false },
        }),
        metrics: Some(any_port),
        web: Some(WebOptions { listen: any_port, allowed_hosts: Vec::<String>::new() }),
        tuning: Tuning { vote_interval_ms: 10_u64, pool_transactions_max: 1_000_usize, ..Tuning::default() },
    })
}

async fn first_payment(client: Client, shop: Owner, progress: &Path) -> Outcome<Incoming> {
    let mut watcher: Watcher = Watcher::new(client, (shop, NetworkKind::Devnet), progress);
    watcher.from = Some(1_u64);
    let (sender, mut payments) = tokio::sync::mpsc::unbounded_channel();
    let book =
        |payment: Incoming| std::future::ready(sender.send(payment).map_err(|e| Declined::Refused(e.to_string())));
    tokio::select! {
        ended = sent::<Result<Infallible, Error>>(watcher.run(book, |_note: &str| {})) => match ended? {},
        Some(payment) = payments.recv() => Ok(payment),
    }
}

async fn pay_and_get_paid(home: &Path, client: Client, hash: GenesisHash, payer: SecretKey) -> Outcome {
    let trust = Trust { genesis: Some(hash), checkpoints: Vec::<Checkpoint>::new(), file: None::<PathBuf> };
    let chain = sent::<Result<Chain, Error>>(Chain::connect(client.clone(), trust)).await?;
    let wallet: Wallet = Wallet::new(chain, vec![payer], Some(&home.join("state")))?;
    let chain: &Chain = wallet.chain();
    let shop = Owner::from(&SecretKey::from_seed(&[3; 32]).public());
    let address: String = chain.address(&shop);
    let request: PaymentRequest = format!("timecoin:{address}?amount=2&reference=order-17").parse()?;
    let invoice = Invoice { request, period: None::<Range<u64>> };

    let mut order: Order = Order::new(chain.owner(wallet::read_address(&address)?)?, wallet::parse_amount("2")?);
    order = order.with_memo("order-17");
    (order.fee_rate, order.max_fee, order.wait, order.again) = (None::<u64>, None::<Amount>, PATIENCE, false);
    let fee = sent::<Result<Amount, Error>>(wallet.estimate_fee(&order)).await?;
    let paid = sent::<Result<Paid, Error>>(wallet.pay(&order)).await?;
    let (txid, body, proven, _): (Txid, TransactionBody, Option<Proven>, Option<u64>) =
        (paid.txid, paid.body, paid.proven, paid.finality_ms);
    assert_eq!((body.fee(), proven.map(|proven| proven.txid)), (Some(fee), Some(txid)));

    let status = sent::<Result<InvoiceStatus, Error>>(invoice.status(chain, PATIENCE)).await?;
    assert_eq!((status.state, status.received, status.txids), (InvoiceState::Paid, Amount(2 * TIME), vec![txid]));
    let Proof { receipt, proven, checkpoint } = sent::<Result<Proof, Error>>(chain.receipt(txid, None::<u64>)).await?;
    let (receipt, _, _): (Receipt, Proven, Option<Checkpoint>) = (receipt, proven, checkpoint);
    assert_eq!(receipt.check(chain.genesis(), &[], 0_u64)?.txid, txid);

    let incoming = first_payment(client, shop, &home.join("progress")).await?;
    let _: (&String, &String, &Vec<String>, Option<u64>) =
        (&incoming.id, &incoming.memo, &incoming.payers, incoming.height);
    assert_eq!((incoming.txid, incoming.amount, incoming.address), (txid, Amount(2 * TIME), address));
    assert_eq!(incoming.reference, Some(String::from("order-17")));
    assert_eq!(Receipt::parse(&incoming.receipt)?.check(chain.genesis(), &[], 0)?.txid, txid);

    let extent = Extent { count: 10_usize, since_ms: 0_u64, rewards: false };
    let entries = sent::<Result<Vec<Entry>, Error>>(chain.history(&[shop], extent)).await?;
    let _: (&String, Option<u32>, &Vec<Payee>) = (&entries[0].status, entries[0].position, &entries[0].booking.payees);
    assert_eq!((entries[0].received, entries[0].booking.amount), (2 * TIME, Some(200_000_000_i64)));
    assert!(to_csv(&entries, false).contains("order-17"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_of_0_2_0_runs_a_node_pays_and_gets_paid() -> Outcome {
    let home = tempfile::tempdir()?;
    let payer = SecretKey::from_seed(&[2; 32]);
    let mut options = options(home.path(), &SecretKey::from_seed(&[1; 32]), Owner::from(&payer.public()))?;
    let node = sent::<Result<Node, StartError>>(Node::start(options.clone())).await?;
    let _: (&Vec<Multiaddr>, Option<SocketAddr>, Option<SocketAddr>) = (&node.addresses, node.metrics, node.web);
    let view: &Arc<View> = &node.view;
    let _: (&Arc<Genesis>, Option<PublicKey>, PeerId) = (&view.genesis, view.validator, view.peer_id);
    let _: (Arc<ChainState>, tokio::sync::broadcast::Receiver<News>) = (view.state.load_full(), view.subscribe());

    let url = format!("http://{}", node.rpc.ok_or("no RPC")?);
    let client: Client = Client::new(&url, Some(&home.path().join("rpc.cookie")))?;
    match sent::<Result<Value, RpcFailure>>(client.call("nosuchmethod", json!([]))).await {
        Err(RpcFailure::Refused(Rejection { code, message: _, data: _ })) => assert_eq!(code, -32_601_i32),
        other => panic!("{other:?}"),
    }
    tokio::select! {
        done = tokio::time::timeout(PATIENCE, pay_and_get_paid(home.path(), client, view.genesis_hash, payer)) => done??,
        Reason { text, exit } = sent::<Reason>(node.failed()) => panic!("{text}: {}", Exit::code(exit)),
        () = node.stop_requested() => panic!("stopped"),
        () = node.snapshot_fetched() => panic!("fetched"),
    }

    options.listen_as(&node);
    assert!(sent::<bool>(node.stop(PATIENCE)).await);
    Ok(())
}

/// Paths of 0.1.0 that 0.2.0 hid or moved, which `cargo-semver-checks` does not see.
mod hidden {
    use timecoin_node::cli::account::{Finality, LockShape, Network, Unspent, coins, finality, submit, wait_final};
    use timecoin_node::cli::{Client, Rejection, RpcFailure, time_cli_main};
    use timecoin_node::driver::snapshots::fetch::{BLOCKLESS_MAX, Fetcher};
    use timecoin_node::driver::snapshots::keep::keep;
    use timecoin_node::driver::{Level, Listeners};
    use timecoin_node::verify::{Checked, From};
}

/// Items that only have to keep their types.
fn signatures(chain: &Chain, wallet: &Wallet, transaction: &Transaction, txid: Txid, order: &Order) {
    let _ = sent::<Result<Paid, Error>>(chain.send(transaction, None::<Amount>, PATIENCE));
    let _ = sent::<Result<(), Error>>(chain.refresh());
    let _ = sent::<Result<u64, Error>>(chain.first_block());
    let _ = sent::<Result<Paid, Error>>(wallet.pay_with(order, |_: &Transaction| {}));
    let _ = sent::<Result<Order, Error>>(wallet.refund(txid, None::<Amount>));
    let _ = sent::<Result<(), Error>>(wallet.forget(txid));
    let _ = sent::<Result<Vec<SecretKey>, Error>>(wallet.keys());
    let _: fn(Chain, UnlockedWallet, Option<&Path>) -> Result<Wallet, Error> = Wallet::unlocked;
    let _: fn(&Wallet) -> Owner = Wallet::home;
    let _: fn(&str, Option<&Path>, Duration) -> Result<Client, Error> = Client::waiting;
    let _: fn(Vec<(Owner, Amount)>) -> Order = Order::many;
    let _: fn(Owner) -> Order = Order::everything;
    let _: fn(wallet::Payment) -> Order = Order::once;
    let _: fn(SecretKey, Owner, Amount) -> Order = Order::bond;
    let _: fn(PaymentRequest, Option<Duration>) -> Invoice = Invoice::new;
    let _: fn(&str, Option<&Path>) -> Result<Receiver, Error> = Receiver::webhook;
    let _: fn(&Error) -> Exit = Error::exit;
    let _: fn(&Error) -> Option<String> = Error::hint;

    // The node's path to the wallet names the same types.
    let _: fn(&Path) -> Result<Keystore, KeystoreError> = timecoin_node::wallet::Keystore::read;
    let _: fn(&Keystore, &str) -> Result<UnlockedWallet, KeystoreError> = Keystore::unlock;
    let _: fn(&Phrase, NetworkKind, u32, Range<u32>) -> Vec<SecretKey> = Phrase::keys;
    let _: fn(&Path) -> Result<SecretKey, PrivateFileError> = wallet::read_key;
    let _: fn(&Path) -> std::io::Result<()> = timecoin_node::wallet::sync_directory;

    let _: fn(Arc<Genesis>, PathBuf, Keypair) -> NodeOptions = NodeOptions::local;
    let _: fn(&Sources) -> Result<Effective, ConfigError> = config::load;
    let _: fn(&Effective) -> Result<NodeConfig, ConfigError> = config::parse;
    let _: fn(&Path) -> Result<GenesisFile, ConfigError> = GenesisFile::read;
    let _ =
        Sources { file: None::<PathBuf>, environment: Vec::<(String, String)>::new(), flags: Vec::<Override>::new() };
    let _: &[config::Key] = config::KEYS;
    let _: fn(&Path) -> Option<u64> = disk_space::free_bytes;
    let _: fn(u64) -> disk_space::DiskSpace = disk_space::DiskSpace::of;
    let _: (fn(), fn() -> bool) = (open_files::allow_many, open_files::has_room);
    let _: (fn(i32), [i32; 2]) = (priority::stand_back, [priority::BEHIND_CONSENSUS, priority::BEHIND_EVERYBODY]);
    let _: fn() -> std::io::Result<signals::StopSignals> = signals::StopSignals::listen;
}
