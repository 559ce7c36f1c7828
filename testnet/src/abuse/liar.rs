//! A lying peer. It claims blocks that it lacks, gossips spends of nonexistent outputs, and
//! advertises dead addresses.

use super::peer::{Target, door, over_tcp};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use prometheus_client::registry::Registry;
use std::io;
use std::net::Ipv4Addr;
use std::time::Duration;
use timecoin_core::network::{Command, Event, NetworkConfig, RequestKind, listen};
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::{BlockHash, GenesisHash, Txid};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{Lock, OutPoint, Output};
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{StatusResponse, Topic, TransactionBatch};
use timecoin_testkit::spend;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Payments in one message.
const PAYMENTS: u32 = 256;
/// Time for which the dead addresses stay open after the liar has left.
const NOWHERE: Duration = Duration::from_secs(30);

/// Connects to a node, lies to it for a while, and leaves.
///
/// # Errors
/// An I/O error occurred.
pub async fn lie(target: &Target, duration: Duration) -> io::Result<()> {
    let nowhere = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let mut config = NetworkConfig::new(target.genesis, Keypair::generate_ed25519());
    config.bootstrap = vec![over_tcp(door(target.tcp).await?).with(Protocol::P2p(target.peer))];
    config.external = vec![over_tcp(nowhere.local_addr()?)];
    // The node dials these addresses after the liar has left.
    tokio::spawn(async move {
        tokio::time::sleep(NOWHERE).await;
        drop(nowhere);
    });
    let network = listen(config, &mut Registry::default()).await.map_err(io::Error::other)?;
    let (commands, (happened, mut events)) = (network.commands.clone(), mpsc::unbounded_channel());
    let stop = CancellationToken::new();
    let _end = stop.clone().drop_guard();
    // An error means that this function has ended.
    network.run(move |event| drop(happened.send(event)), stop);
    let lies = async {
        while let Some(event) = events.recv().await {
            let lie = match event {
                Event::PeerReady(_) => Command::Publish(Topic::Transactions, payments(&target.genesis)),
                Event::Request { id, kind: RequestKind::Status, .. } => Command::Respond(id, encode(&claim())),
                // Ignore all other requests and forward nothing.
                _ => continue,
            };
            let _ = commands.send(lie).await;
        }
    };
    let _ = tokio::time::timeout(duration, lies).await;
    Ok(())
}

/// Returns a status that claims an unreached height.
fn claim() -> StatusResponse {
    StatusResponse {
        tip: Height(1_000_000),
        hash: BlockHash([7; 32]),
        epoch: Epoch(0),
        proposals: Vec::new(),
        votes: Vec::new(),
        seals: Vec::new(),
        evidence: Vec::new(),
        batches: Vec::new(),
    }
}

/// Returns correctly signed spends of nonexistent outputs.
fn payments(genesis: &GenesisHash) -> Vec<u8> {
    let key = SecretKey::from_seed(&rand::random());
    let unknown = Txid(rand::random());
    let output = Output { amount: Amount(900_000), lock: Lock::Address(Owner::from(&key.public())) };
    let payment = |index| spend([(OutPoint { txid: unknown, index }, 1_000_000)], [output], "", &[&key], genesis);
    encode(&TransactionBatch { transactions: (0..PAYMENTS).map(payment).collect(), repeat: 0 })
}
