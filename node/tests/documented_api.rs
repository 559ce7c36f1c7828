//! A program that uses the names which `docs/EMBEDDING.md` promises, with their types spelled out.
//!
//! If it stops compiling, so do the programs of users, and the changelog needs an upgrade step.
#![allow(clippy::type_complexity, reason = "the types are its subject")]

use futures::StreamExt;
use libp2p::core::{muxing::StreamMuxerBox, transport::Boxed};
use libp2p::identity::Keypair;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm};
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use timecoin_client::wallet::{BuildError, Draft, PaymentRequest, Phrase};
use timecoin_client::watch::{Incoming, Watcher};
use timecoin_client::{Address, Balance, Chain, Client, Error, Invoice, InvoiceState, InvoiceStatus};
use timecoin_client::{IdKey, List, Observer, Order, Paid, Row, Signer, Trust, Wallet};
use timecoin_node::config::{Effective, Sources, load};
use timecoin_node::network::{Behaviour, NetworkError, Notice, swarm_config};
use timecoin_node::node::{Node, NodeBuilder, NodeError, NodeEvent, NodeHandle};
use timecoin_node::view::{Outcome, SubmitError, View, ViewEvent};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::engine::{Admitted, Status};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork};
use timecoin_protocol::transaction::Transaction;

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
    let validating =
        builder(home, "node-1", "validator.key_file = 'validator.key'\nrpc.public_listen = '127.0.0.1:0'")?;
    let validator = sent::<Result<Node, NodeError>>(validating.start()).await?;
    // The core has the wallet's page only if the builder hands it over.
    let public = validator.public_rpc.ok_or("no public endpoint")?.to_string();
    let page = timecoin_harness::http::ask(&public, "GET /wallet/ HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    assert!(page.contains("/wallet/wallet.js"), "{page}");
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
async fn a_program_embeds_a_node_pays_and_gets_paid() -> Fallible {
    // The files of `timed init --output`.
    let network = timecoin_harness::NetworkDirectory::with_epochs(1, 10_000);
    tokio::time::timeout(PATIENCE, Box::pin(embed_and_pay(&network.path("")))).await?
}

#[expect(dead_code, reason = "these items only have to keep their types")]
async fn node_signatures(node: &Node, view: &View, payment: Transaction) -> Fallible {
    let _: fn(&View) -> tokio::sync::broadcast::Receiver<ViewEvent> = View::subscribe;
    let _: fn(&View, &Txid) -> Option<Outcome> = View::outcome;
    let _: (&Arc<Genesis>, Arc<ChainState>) = (&view.genesis, view.state.load_full());
    let _: String = sent(node.failed()).await.text;
    sent::<()>(node.snapshot_fetched()).await;
    sent::<Result<Admitted, SubmitError>>(view.submit(payment, false)).await?;
    Ok(())
}

#[expect(dead_code, reason = "these items only have to keep their types")]
async fn wallet_signatures(wallet: &Wallet, order: &Order, observer: &mut (impl Observer + Send)) -> Fallible {
    let _: fn(Wallet, Arc<dyn Signer>) -> Wallet = Wallet::with_signer;
    let _: fn(Wallet, IdKey) -> Wallet = Wallet::with_id_key;
    let _: fn(&Wallet) -> Option<IdKey> = Wallet::id_key;
    let _: IdKey = IdKey::PUBLIC.to_string().parse()?;
    let _: fn(Owner, Amount) -> Row = Row::new;
    let _: fn(&mut Draft, &[SecretKey]) = Draft::sign;
    let _: fn(&Draft, GenesisHash) -> Result<(), Error> = Draft::check_network;
    let _: fn(&Draft, Option<Amount>) -> Result<(), BuildError> = Draft::check_fee;
    let _: fn(&Error) -> Option<String> = Error::hint;
    sent::<Result<Paid, Error>>(wallet.pay_observed(order, observer)).await?;
    let mut row: Row = Row::new(wallet.home(), Amount(1_000));
    row.memo = String::new();
    row.id = None::<String>;
    let list: List = List::new("wages", vec![row]);
    sent::<Result<Vec<Txid>, Error>>(wallet.pay_list(&list, observer)).await?;
    sent::<Result<Draft, Error>>(wallet.draft(order, observer)).await?;
    sent::<Result<Address, Error>>(wallet.new_address()).await?;
    sent::<Result<(), Error>>(wallet.skip_addresses(1_usize)).await?;
    Ok(())
}
