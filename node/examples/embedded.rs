//! A TimeCoin node in a program's own swarm, beside a protocol of that program.
//!
//! `cargo run --example embedded -- my-node/config.toml` joins the node's network, prints final
//! payments, and answers `/example/kad`, a DHT of its own. A crash loses unread events, so a shop needs a `Watcher`.

use futures::StreamExt;
use libp2p::kad::{self, store::MemoryStore};
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{StreamProtocol, Swarm};
use timecoin_node::config::{Sources, load};
use timecoin_node::network::{self, swarm_config};
use timecoin_node::node::{NodeBuilder, NodeEvent};
use timecoin_node::view::ViewEvent;
use timecoin_protocol::engine::Status;

#[derive(NetworkBehaviour)]
struct App {
    // First, so that its limits and bans spare the others all work.
    timecoin: network::Behaviour,
    dht: kad::Behaviour<MemoryStore>,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let file = std::env::args_os().nth(1).ok_or("usage: embedded CONFIG_FILE")?;
    let sources = Sources { file: Some(file.into()), ..Sources::default() };
    let builder = NodeBuilder::from_config(&load(&sources)?)?.keep_other_peers();
    let (mut timecoin, mut node) = builder.embed().await?;
    let transport = timecoin.transport()?;

    let id = builder.keypair().public().to_peer_id();
    let mut dht =
        kad::Behaviour::with_config(id, MemoryStore::new(id), kad::Config::new(StreamProtocol::new("/example/kad")));
    dht.set_mode(Some(kad::Mode::Server));
    let mut swarm = Swarm::new(transport, App { timecoin, dht }, id, swarm_config());

    loop {
        tokio::select! {
            event = swarm.select_next_some() => match event {
                SwarmEvent::NewListenAddr { address, .. } => println!("listening {address}/p2p/{id}"),
                SwarmEvent::Behaviour(AppEvent::Timecoin(notice)) => println!("{notice:?}"),
                _ => {}
            },
            event = node.next_event() => match event {
                Some(NodeEvent::News(ViewEvent::Status { txid, outcome, .. })) if matches!(outcome.status, Status::Final(_)) => {
                    println!("final {txid}");
                }
                Some(NodeEvent::Failed(reason)) => return Err(reason.text.into()),
                Some(_) => {}
                None => return Ok(()),
            },
        }
    }
}
