//! Attacks that any outsider can run against a node.

use super::liar::lie;
use super::peer::{Peer, Target, Way, begin_handshakes, connect_from_afar};
use super::strangers::Strangers;
use crate::rpc::NodeClient;
use serde::Serialize;
use serde_json::json;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use timecoin_core::network::RequestKind;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::validator::{Epoch, Height};
use timecoin_protocol::wire::{BlocksRequest, Query};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};

/// An attack that needs no validator key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Attack {
    /// Peers request blocks and never read the responses.
    UnreadBlocks,
    /// Peers repeatedly request the votes for all payments in the pool.
    Certificates,
    /// Peers send queries of the maximum size.
    Queries,
    /// Connections are opened and never used.
    SilentConnections,
    /// QUIC handshakes are started and never completed.
    Handshakes,
    /// 300 peers from one subnet take every slot.
    Identities,
    /// Nodes claim blocks that they lack, gossip spends of nonexistent outputs, and advertise dead
    /// addresses.
    Lies,
    /// Clients of JSON-RPC subscribe to everything, and read nothing.
    UnreadNews,
    /// Payments with as many signers as fit.
    Signers,
    /// More minimum-fee payments than the pool can hold.
    FullPool,
    /// Peers surround a node that has just lost all connections.
    Eclipse,
    /// Connections to all ports of a node with a low open-file limit.
    Files,
    /// Clients send payments with bad signatures, which spoil the batches of honest ones.
    Forgeries,
}

/// Delay before a disconnected attacker returns.
const PAUSE: Duration = Duration::from_millis(500);
/// Number of idle connections per node. 128 used to lock out all other peers.
const SILENT: u8 = 200;
/// Time after which idle connections are reopened, since the node drops them.
const SILENT_AGAIN: Duration = Duration::from_secs(4);
/// Interval between abandoned handshakes.
const HANDSHAKE_INTERVAL: Duration = Duration::from_millis(4);
/// Time for which a lying peer stays connected.
const LYING: Duration = Duration::from_secs(1);
/// Time for which a stalled client stays subscribed. The node closes the subscription after 10 s.
const SUBSCRIBED: Duration = Duration::from_secs(12);
/// Number of connections to each port in the open-files attack.
const FILES: usize = 300;
/// Txids in a request for certificates.
const ASKED_TXIDS: usize = 1_024;
/// Txids in a query.
const QUERY_TXIDS: usize = 4_096;

impl Attack {
    /// Attacks that target all nodes at once, with default settings.
    pub const ON_ALL: [Self; 10] = [
        Self::UnreadBlocks,
        Self::Certificates,
        Self::Queries,
        Self::SilentConnections,
        Self::Handshakes,
        Self::Identities,
        Self::Lies,
        Self::UnreadNews,
        Self::Signers,
        Self::Forgeries,
    ];
    /// Attacks that target one follower.
    pub const ON_FOLLOWER: [Self; 2] = [Self::Eclipse, Self::Files];

    /// Returns a human-readable name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::UnreadBlocks => "blocks asked for and not read",
            Self::Certificates => "votes asked for",
            Self::Queries => "long queries",
            Self::SilentConnections => "silent connections",
            Self::Handshakes => "250 handshakes a second over QUIC",
            Self::Identities => "300 peers of one subnet",
            Self::Lies => "lies about blocks, money, addresses",
            Self::UnreadNews => "news not read",
            Self::Signers => "payments with 122 signers",
            Self::Forgeries => "500 bad signatures a second",
            Self::FullPool => "a full pool",
            Self::Eclipse => "a follower surrounded",
            Self::Files => "a follower without free files",
        }
    }

    /// Returns the number of attackers per node.
    const fn strangers(self) -> usize {
        match self {
            Self::SilentConnections | Self::Handshakes => 1,
            Self::UnreadBlocks | Self::Certificates | Self::Queries => 3,
            Self::Lies => 8,
            Self::UnreadNews => 100,
            Self::Identities | Self::Eclipse => 300,
            Self::Files => 1,
            Self::Signers | Self::FullPool | Self::Forgeries => 0, // these send only payments
        }
    }

    /// Returns the attackers' total payments per second.
    pub const fn payments_per_second(self) -> usize {
        match self {
            Self::Signers => 10,
            Self::FullPool | Self::Forgeries => 500,
            _ => 0,
        }
    }

    /// Attacks the targets until the result is dropped.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub fn begin(self, targets: Vec<Target>) -> io::Result<Strangers> {
        Strangers::start(move |strangers| {
            for target in targets {
                for _ in 0..self.strangers() {
                    strangers.spawn(self.again_and_again(target.clone()));
                }
            }
        })
    }

    /// Runs one attacker, which returns with a new identity whenever it is disconnected.
    async fn again_and_again(self, target: Target) {
        loop {
            // An error means that the node or the OS refused.
            let _ = Box::pin(self.once(&target)).await;
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn once(self, target: &Target) -> io::Result<()> {
        match self {
            Self::UnreadBlocks => {
                let blocks = encode(&BlocksRequest { from: Height(1), count: 128 });
                Peer::new(target, Way::Afar, false).await?.press(RequestKind::Blocks, &blocks, usize::MAX).await;
            }
            Self::Certificates => ask_for_pool(target).await?,
            Self::Queries => {
                let query = encode(&Query { epoch: Epoch(0), txids: vec![Txid([1; 32]); QUERY_TXIDS] });
                Peer::new(target, Way::Afar, true).await?.press(RequestKind::Query, &query, usize::MAX).await;
            }
            Self::SilentConnections => keep_silent(target.tcp).await,
            Self::Handshakes => begin_handshakes(target, HANDSHAKE_INTERVAL).await?,
            Self::Identities | Self::Eclipse => Peer::new(target, Way::Afar, true).await?.stay().await,
            Self::Files => take_all_files(target).await,
            Self::Lies => Box::pin(lie(target, LYING)).await?,
            Self::UnreadNews => {
                let _unread = subscribe(&target.rpc).await?;
                tokio::time::sleep(SUBSCRIBED).await;
            }
            Self::Signers | Self::FullPool | Self::Forgeries => {}
        }
        Ok(())
    }
}

/// Requests the votes for the transactions in the pool.
async fn ask_for_pool(target: &Target) -> io::Result<()> {
    let client = NodeClient::connect(&target.rpc).await.map_err(io::Error::other)?;
    let mut peer = Peer::new(target, Way::Afar, true).await?;
    while peer.is_connected() {
        let mut txids: Vec<Txid> = client.call("getrawmempool", json!([])).await.map_err(io::Error::other)?;
        txids.truncate(ASKED_TXIDS);
        peer.press(RequestKind::Certificates, &encode(&txids), 100).await;
    }
    Ok(())
}

/// Opens connections and stays silent until the node drops them.
async fn keep_silent(target: SocketAddr) {
    let mut silent = Vec::new();
    for host in 0..SILENT {
        silent.extend(connect_from_afar(target, host).await);
    }
    tokio::time::sleep(SILENT_AGAIN).await;
}

/// Holds more connections to all ports than the node has file descriptors.
async fn take_all_files(target: &Target) {
    let mut silent = Vec::new();
    for _ in 0..FILES {
        for port in &target.ports {
            silent.extend(TcpStream::connect(port).await);
        }
    }
    tokio::time::sleep(SILENT_AGAIN).await;
}

/// Subscribes over a raw socket, since a real client would read.
async fn subscribe(url: &str) -> io::Result<TcpStream> {
    let address = url.trim_start_matches("ws://").trim_end_matches('/');
    let socket = TcpSocket::new_v4()?;
    // Keep the OS from buffering much data.
    socket.set_recv_buffer_size(4_096)?;
    let mut stream = socket.connect(address.parse().map_err(io::Error::other)?).await?;
    let upgrade = format!(
        "GET / HTTP/1.1\r\nHost: {address}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n"
    );
    stream.write_all(upgrade.as_bytes()).await?;
    let mut head = [0; 12];
    stream.read_exact(&mut head).await?;
    let text = json!({"jsonrpc": "2.0", "id": 1, "method": "subscribefinality", "params": []}).to_string();
    // A text frame of 126 bytes at most, masked with zeros.
    let length = u8::try_from(text.len()).map_err(io::Error::other)?;
    stream.write_all(&[&[0x81, 0x80 | length, 0, 0, 0, 0], text.as_bytes()].concat()).await?;
    Ok(stream)
}
