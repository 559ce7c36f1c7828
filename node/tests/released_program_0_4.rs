//! A program written against the libraries of version 0.4.0 (7e3c5f9), with the API that their introductions
//! recommend. Never edit it: if it stops compiling, the programs of users do, too.
//!
//! It spells out types, since `cargo-semver-checks` does not notice when one changes.
#![allow(deprecated, reason = "a later version may deprecate what it uses")]
#![allow(clippy::type_complexity, reason = "the types are its subject")]

use futures::StreamExt;
use libp2p::core::{muxing::StreamMuxerBox, transport::Boxed};
use libp2p::identity::Keypair;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use timecoin_client::wallet::{Coin, Draft, PaymentRequest, Phrase};
use timecoin_client::watch::{Incoming, Watcher};
use timecoin_client::{Address, Balance, Chain, Client, Error, Invoice, InvoiceState, InvoiceStatus};
use timecoin_client::{Observer, Order, Paid, Signer, Trust, Unfinished, Wallet};
use timecoin_node::config::{Effective, GenesisFile, Sources, WatchedValidator, load};
use timecoin_node::network::{Behaviour, NetworkError, Notice, swarm_config};
use timecoin_node::node::{Node, NodeBuilder, NodeError, NodeEvent, NodeHandle, NodeOptions};
use timecoin_node::rpc::PublicOptions;
use timecoin_node::view::{Outcome, SubmitError, View, ViewEvent};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::{Admitted, Config, Effect, Engine, Input, Journal, MemoryLedger, Past, PeerTag};
use timecoin_protocol::engine::{Record, ReplyTag, Source, Status, Time, Tuning, Turn};
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey, Verified};
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork};
use timecoin_protocol::transaction::{self, Lock, Output, Transaction, TransactionBody};

type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PATIENCE: Duration = Duration::from_secs(120);

/// Awaits a future that must be `Send`, with an output of exactly the type `T`.
fn sent<'a, T>(future: impl Future<Output = T> + Send + 'a) -> futures::future::BoxFuture<'a, T> {
    Box::pin(future)
}

/// Returns the builder of a node of the network in `home`, with further lines in its configuration file.
fn builder(home: &Path, name: &str, lines: &str) -> Fallible<NodeBuilder> {
    let file = home.join(name).join("program.toml");
    std::fs::create_dir_all(home.join(name))?;
    let common = "node.genesis = '../genesis.toml'\nnetwork.listen = ['/ip4/127.0.0.1/tcp/0']\n\
                  rpc.listen = '127.0.0.1:0'\nmetrics.enabled = false\nweb.enabled = false";
    std::fs::write(&file, format!("{common}\n{lines}"))?;
    let config: Effective = load(&Sources { file: Some(file), ..Sources::default() })?;
    let built: Result<NodeBuilder, NodeError> = NodeBuilder::from_config(&config);
    Ok(built?)
}

/// Pays a request twice under one id, and checks the one payment as its seller.
async fn pay_and_get_paid(home: &Path, validator: &Node) -> Fallible<Txid> {
    let url = format!("http://{}", validator.rpc.ok_or("no RPC")?);
    let client: Client = Client::new(&url, Some(&home.join("node-1/data/rpc.cookie")))?;
    let trust = || Trust { genesis: Some(validator.view.genesis_hash), ..Trust::default() };
    let connect = || sent::<Result<Chain, Error>>(Chain::connect(client.clone(), trust()));
    let phrase: Phrase = Phrase::parse(&std::fs::read_to_string(home.join("mnemonic.txt"))?)?;
    let payer: Wallet = Wallet::from_phrase(connect().await?, phrase, Some(&home.join("state")))?;
    let key: PublicKey = SecretKey::from_seed(&[3; 32]).public();
    let shop: Wallet = Wallet::watch_only(connect().await?, vec![key], 1_usize, None::<&Path>)?;

    let address: Address = Address::new(shop.home(), NetworkKind::Devnet);
    let request: PaymentRequest = format!("timecoin:{address}?amount=2&reference=order-17").parse()?;
    let invoice = sent::<Result<Invoice, Error>>(Invoice::issued_on(shop.chain(), request, 10 * PATIENCE)).await?;
    let mut order: Order = Order::for_request(&invoice, None::<Amount>)?.with_id("order-17");
    order.wait = PATIENCE;
    let paid = sent::<Result<Paid, Error>>(payer.pay(&order)).await?;
    assert_eq!(sent(payer.pay(&order)).await?.txid, paid.txid);

    let status = sent::<Result<InvoiceStatus, Error>>(invoice.status(shop.chain(), PATIENCE)).await?;
    assert_eq!(status.state, InvoiceState::Paid);
    assert_eq!(sent::<Result<Balance, Error>>(shop.balance()).await?.spendable, 200_000_000_u64);
    let mut watcher: Watcher = Watcher::new(client, (shop.home(), address.network()), &home.join("progress"));
    watcher.from = Some(1_u64);
    let (sender, mut payments) = tokio::sync::mpsc::unbounded_channel();
    let book = |payment: Incoming| {
        assert!(sender.send(payment).is_ok());
        std::future::ready(Ok(()))
    };
    let receipt: Receipt = tokio::select! {
        ended = sent::<Result<Infallible, Error>>(watcher.run(book, |_: &str| {})) => match ended? {},
        Some(payment) = payments.recv() => Receipt::parse(&payment.receipt)?,
    };
    let ReceiptNetwork::Description(genesis) = &receipt.network else { return Err("no description".into()) };
    assert_eq!(receipt.check(genesis, &[], 0_u64)?.txid, paid.txid);
    Ok(paid.txid)
}

#[derive(NetworkBehaviour)]
struct App {
    timecoin: Behaviour,
    ping: libp2p::ping::Behaviour,
}

async fn embed_and_pay(home: &Path) -> Fallible {
    let validating = builder(home, "node-1", "validator.key_file = 'validator.key'")?;
    let validator = sent::<Result<Node, NodeError>>(validating.start()).await?;
    let bootstrap: &Multiaddr = validator.addresses.first().ok_or("no address")?;
    let following = builder(home, "embedded", &format!("network.bootstrap = ['{bootstrap}']"))?.keep_other_peers();
    let (mut timecoin, mut node) = sent::<Result<(Behaviour, NodeHandle), NodeError>>(following.embed()).await?;
    let transport: Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> = timecoin.transport();
    let keypair: &Keypair = following.keypair();
    let app = App { timecoin, ping: libp2p::ping::Behaviour::default() };
    let mut swarm = Swarm::new(transport?, app, keypair.public().to_peer_id(), swarm_config());
    while !matches!(swarm.select_next_some().await, SwarmEvent::Behaviour(AppEvent::Timecoin(Notice::PeerReady(_)))) {}
    tokio::spawn(swarm.for_each(|_| async {}));

    let paid = sent(pay_and_get_paid(home, &validator)).await?;
    loop {
        match sent::<Option<NodeEvent>>(node.next_event()).await.ok_or("the node has stopped")? {
            NodeEvent::News(ViewEvent::Status { txid, outcome, .. }) => {
                if txid == paid && matches!(outcome.status, Status::Final(_)) {
                    break;
                }
            }
            NodeEvent::Failed(reason) => return Err(reason.text.into()),
            NodeEvent::Missed(count) => assert_eq!(count, 0_u64),
            _ => {}
        }
    }
    let view: Option<Arc<View>> = node.view();
    assert_eq!(view.map(|view| view.genesis_hash), Some(validator.view.genesis_hash));
    assert!(sent::<bool>(node.stop()).await && sent::<bool>(validator.stop(PATIENCE)).await);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_of_0_4_0_embeds_a_node_pays_and_gets_paid() -> Fallible {
    // The files of `timed init --output`.
    let network = timecoin_harness::NetworkDirectory::with_epochs(1, 10_000);
    tokio::time::timeout(PATIENCE, Box::pin(embed_and_pay(&network.path("")))).await?
}

struct Log(Vec<Record>);

impl Journal for Log {
    type Error = Infallible;

    fn append(&mut self, records: &[Record]) -> Result<(), Infallible> {
        self.0.extend_from_slice(records);
        Ok(())
    }
}

#[test]
fn a_program_of_0_4_0_steps_two_engines_to_a_certificate() -> Fallible {
    let [payer, validators @ ..] = [1, 2, 3].map(|seed| SecretKey::from_seed(&[seed; 32]));
    let owner = Owner::from(&payer.public());
    let mut outputs = vec![Output { amount: Amount(1_000_000), lock: Lock::Address(owner) }];
    for key in &validators {
        outputs.push(Output { amount: Amount(BOND_UNITS_MIN), lock: Lock::Bond { validator: key.public(), owner } });
    }
    let params = Params { block_interval_ms: 1_000, block_reward_units: 0, unbonding_blocks: 180, epoch_blocks: 60 };
    let time_ms = 1_700_000_000_000_u64;
    let genesis = Arc::new(Genesis { name: "released".into(), network: NetworkKind::Devnet, time_ms, params, outputs });
    let now: Time = Time(0).plus_ms(time_ms);
    let mut nodes: Vec<(Engine<MemoryLedger>, Log)> = Vec::new();
    for key in validators {
        let (tuning, past) = (Tuning::default(), Past::default());
        let config = Config { genesis: genesis.clone(), key: Some(key), tuning, past, seed: [0_u8; 32] };
        let mut engine = Engine::new(config, genesis_state(&genesis)?, None, MemoryLedger::new(genesis.utxos()));
        let mut log = Log(Vec::new());
        engine.start(now)?.commit(&mut log)?;
        nodes.push((engine, log));
    }

    let (outpoint, coin) = genesis.utxos().next().ok_or("no coin")?;
    let inputs = vec![transaction::Input { outpoint, amount: coin.output.amount }];
    let outputs = vec![Output { amount: Amount(990_000), lock: Lock::Address(owner) }];
    let body = TransactionBody { inputs, outputs, memo: Vec::new(), signers: Vec::new() };
    let payment: Transaction = Transaction::sign(body, &[&payer], &genesis.hash());
    let offer = || Input::Transactions(Source::Local(ReplyTag(0)), vec![Verified::assume_verified(payment.clone())]);
    let mut network = VecDeque::from([(0_usize, offer()), (1, offer())]);
    while let Some((node, input)) = network.pop_front() {
        let (engine, log) = nodes.get_mut(node).ok_or("no node")?;
        let mut turn = Turn::default();
        engine.step(now, input, &mut turn)?;
        engine.finish(now, &mut turn)?;
        for effect in turn.commit(log)? {
            let Effect::PublishVote(vote) = effect else { continue };
            network.push_back((1 - node, Input::Votes(PeerTag(node as u64), vec![Verified::assume_verified(vote)])));
        }
    }
    for (engine, _) in &nodes {
        let certificate: Certificate = engine.certificate(&payment.txid()).ok_or("the payment is not final")?;
        certificate.verify(engine.validators(), &genesis.hash())?;
    }
    Ok(())
}

#[expect(dead_code, reason = "these items only have to keep their types")]
async fn node_signatures(node: &NodeHandle, view: &View, payment: Transaction, peer: PeerId) -> Fallible {
    let _: fn(NodeOptions) -> NodeBuilder = Node::builder;
    let _: fn(&Effective, GenesisFile) -> Result<NodeBuilder, NodeError> = NodeBuilder::from_config_on;
    let _: fn(NodeBuilder, Vec<WatchedValidator>) -> NodeBuilder = NodeBuilder::watch;
    let _: fn(NodeBuilder, PublicOptions) -> NodeBuilder = NodeBuilder::public_rpc;
    let _: fn(NodeBuilder, &Node) -> NodeBuilder = NodeBuilder::listen_as;
    let _: fn(&NodeHandle, PeerId) = NodeHandle::drop_peer;
    let _: fn(&View) -> tokio::sync::broadcast::Receiver<ViewEvent> = View::subscribe;
    let _: fn(&View, &Txid) -> Option<Outcome> = View::outcome;
    sent::<()>(node.add_peer(peer, Vec::<Multiaddr>::new())).await;
    sent::<()>(node.ban_peer(peer)).await;
    sent::<()>(node.unban_peer(peer)).await;
    sent::<Option<Certificate>>(view.certificate(payment.txid())).await;
    sent::<Result<Admitted, SubmitError>>(view.submit(payment, false)).await?;
    Ok(())
}

#[expect(dead_code, reason = "these items only have to keep their types")]
async fn wallet_signatures(
    wallet: &Wallet,
    order: &Order,
    txid: Txid,
    observer: &mut (impl Observer + Send),
) -> Fallible {
    let _: fn(Wallet, Arc<dyn Signer>) -> Wallet = Wallet::with_signer;
    let _: fn(PublicKey, Owner, Amount) -> Order = Order::bond_for;
    let _: fn(PaymentRequest, u64, Option<Duration>) -> Invoice = Invoice::issued_at;
    let _: fn(&Address, NetworkKind) -> Result<Owner, Error> = Address::on;
    sent::<Result<Paid, Error>>(wallet.pay_observed(order, observer)).await?;
    sent::<Result<Draft, Error>>(wallet.draft(order, observer)).await?;
    sent::<Result<Vec<Unfinished>, Error>>(wallet.unfinished()).await?;
    sent::<Result<Option<Txid>, Error>>(wallet.cancel(txid, None::<u64>, PATIENCE)).await?;
    sent::<Result<Option<Txid>, Error>>(wallet.last_payment(order)).await?;
    sent::<Result<Address, Error>>(wallet.new_address()).await?;
    sent::<Result<Vec<Address>, Error>>(wallet.addresses()).await?;
    sent::<Result<Vec<Coin>, Error>>(wallet.coins()).await?;
    Ok(())
}
