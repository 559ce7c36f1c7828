//! A misbehaving libp2p peer. It sends arbitrary requests at any rate, and may leave responses
//! unread.

use crate::endpoints::{Endpoints, NodeEndpoints};
use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::multiaddr::Protocol;
use libp2p::request_response::{self, Event, Message, ProtocolSupport};
use libp2p::swarm::dial_opts::DialOpts;
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, StreamProtocol, Swarm, SwarmBuilder, gossipsub, identify, noise, tcp, yamux};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use timecoin_core::network::{RequestKind, network_name};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::wire::Topic;
use tokio::net::{TcpListener, TcpSocket, TcpStream, UdpSocket};

/// Request timeout, the same as a node's.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// Number of requests that a peer keeps in flight.
const OPEN_MAX: usize = 32;
/// Pause after a request that was refused.
const REFUSED_PAUSE: Duration = Duration::from_millis(1);

/// The addresses of a node under attack.
#[derive(Clone, Debug)]
pub struct Target {
    /// Its TCP address for peers.
    pub tcp: SocketAddr,
    /// Its QUIC address for peers.
    pub quic: SocketAddr,
    /// JSON-RPC over WebSocket.
    pub rpc: String,
    /// All ports that it listens on over TCP.
    pub ports: Vec<SocketAddr>,
    /// The peer id.
    pub peer: PeerId,
    /// The network.
    pub genesis: GenesisHash,
}

impl Target {
    /// Returns all nodes.
    pub fn all(endpoints: &Endpoints) -> Vec<Self> {
        endpoints.nodes.iter().filter_map(|node| Self::of(node, endpoints.genesis_hash)).collect()
    }

    /// Returns a node's addresses, or `None` if one is missing.
    pub fn of(node: &NodeEndpoints, genesis: GenesisHash) -> Option<Self> {
        let socket = |protocol: &str| {
            let port = node.addresses.iter().find_map(|address| {
                let mut parts = address.split('/').skip_while(|part| *part != protocol);
                parts.nth(1)?.parse().ok()
            });
            port.map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        };
        let tcp = socket("tcp")?;
        let services = [&node.rpc, &node.metrics, &node.web].into_iter().flatten();
        let services = services.filter_map(|url| url.split('/').nth(2)?.parse().ok());
        Some(Self {
            tcp,
            ports: services.chain([tcp]).collect(),
            quic: socket("udp")?,
            rpc: node.ws.clone()?,
            peer: node.peer_id.parse().ok()?,
            genesis,
        })
    }
}

/// The route from a peer to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Over TCP, from the usual loopback address.
    Near,
    /// Over TCP, from another subnet.
    Afar,
    /// Over QUIC.
    Quic,
}

impl Way {
    async fn address(self, target: &Target) -> io::Result<Multiaddr> {
        Ok(match self {
            Self::Near => over_tcp(target.tcp),
            Self::Afar => over_tcp(door(target.tcp).await?),
            Self::Quic => over_quic(target.quic),
        })
    }
}

/// Returns the address of a TCP socket.
pub fn over_tcp(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(socket.ip()).with(Protocol::Tcp(socket.port()))
}

fn over_quic(socket: SocketAddr) -> Multiaddr {
    Multiaddr::from(socket.ip()).with(Protocol::Udp(socket.port())).with(Protocol::QuicV1)
}

/// Returns a loopback address in a separate subnet.
const fn afar(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 9, host)
}

/// Connects to a node from another subnet.
///
/// # Errors
/// The OS or the node refuses the connection.
pub async fn connect_from_afar(target: SocketAddr, host: u8) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind((afar(host), 0).into())?;
    socket.connect(target).await
}

/// Returns the address of a proxy that connects to the node from another subnet.
///
/// # Errors
/// An I/O error occurred.
pub async fn door(target: SocketAddr) -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let address = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut near, _)) = listener.accept().await {
            tokio::spawn(async move {
                let mut far = connect_from_afar(target, 1).await?;
                tokio::io::copy_bidirectional(&mut near, &mut far).await
            });
        }
    });
    Ok(address)
}

/// Returns the address of a proxy that forwards packets to the node and drops its replies.
async fn one_way_door(target: SocketAddr) -> io::Result<SocketAddr> {
    let (near, far) = (UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?, UdpSocket::bind((afar(1), 0)).await?);
    let address = near.local_addr()?;
    tokio::spawn(async move {
        let mut packet = [0; 2_048];
        loop {
            let (length, _) = near.recv_from(&mut packet).await?;
            far.send_to(packet.get(..length).unwrap_or_default(), target).await?;
        }
        #[allow(unreachable_code, reason = "names the type of the error")]
        io::Result::Ok(())
    });
    Ok(address)
}

/// Starts one QUIC handshake per interval, and completes none.
///
/// # Errors
/// An I/O error occurred.
pub async fn begin_handshakes(target: &Target, interval: Duration) -> io::Result<()> {
    let address = over_quic(one_way_door(target.quic).await?);
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_quic()
        .with_behaviour(|_| libp2p::swarm::dummy::Behaviour)
        .map_err(io::Error::other)?
        .build();
    let mut ticks = tokio::time::interval(interval);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let dial = DialOpts::unknown_peer_id().address(address.clone()).build();
                swarm.dial(dial).map_err(io::Error::other)?;
            }
            _ = swarm.select_next_some() => {}
        }
    }
}

/// A codec that writes raw requests and optionally reads responses.
#[derive(Clone, Copy, Debug)]
struct Raw {
    reads: bool,
}

impl request_response::Codec for Raw {
    type Protocol = StreamProtocol;
    type Request = Vec<u8>;
    type Response = Vec<u8>;

    async fn read_request<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        _: &mut T,
    ) -> io::Result<Vec<u8>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn read_response<T: AsyncRead + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
    ) -> io::Result<Vec<u8>> {
        if !self.reads {
            std::future::pending::<()>().await;
        }
        let mut bytes = Vec::new();
        io.read_to_end(&mut bytes).await?;
        if bytes.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes) }
    }

    async fn write_request<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        request: Vec<u8>,
    ) -> io::Result<()> {
        io.write_all(&request).await
    }

    async fn write_response<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        _: &mut T,
        _: Vec<u8>,
    ) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[derive(NetworkBehaviour)]
struct Protocols {
    gossip: gossipsub::Behaviour,
    identify: identify::Behaviour,
    requests: request_response::Behaviour<Raw>,
}

/// Returns a gossipsub that takes places in the mesh and forwards nothing: no message gets a
/// verdict.
fn silent_gossip(network: &str) -> io::Result<gossipsub::Behaviour> {
    let config = gossipsub::ConfigBuilder::default()
        .validation_mode(gossipsub::ValidationMode::Anonymous)
        .validate_messages()
        .max_transmit_size(2 * timecoin_protocol::bounds::GOSSIP_BYTES_MAX)
        .build()
        .map_err(io::Error::other)?;
    let mut gossip =
        gossipsub::Behaviour::new(gossipsub::MessageAuthenticity::Anonymous, config).map_err(io::Error::other)?;
    for topic in [Topic::Transactions, Topic::Blocks, Topic::Masternodes] {
        gossip
            .subscribe(&gossipsub::IdentTopic::new(format!("{network}/{}", topic.name())))
            .map_err(io::Error::other)?;
    }
    Ok(gossip)
}

/// A misbehaving peer.
pub struct Peer {
    swarm: Swarm<Protocols>,
    node: PeerId,
    is_connected: bool,
    /// Number of requests in flight.
    open: usize,
}

impl Peer {
    /// Starts connecting to a node.
    ///
    /// # Errors
    /// An I/O error occurred.
    pub async fn new(target: &Target, way: Way, reads: bool) -> io::Result<Self> {
        let network = network_name(&target.genesis);
        let protocol = StreamProtocol::try_from_owned(format!("{network}/requests")).map_err(io::Error::other)?;
        let gossip = silent_gossip(&network)?;
        let config = request_response::Config::default().with_request_timeout(REQUEST_TIMEOUT);
        let mut swarm = SwarmBuilder::with_new_identity()
            .with_tokio()
            .with_tcp(tcp::Config::default().nodelay(true), noise::Config::new, yamux::Config::default)
            .map_err(io::Error::other)?
            .with_quic()
            .with_behaviour(|keypair| Protocols {
                gossip,
                identify: identify::Behaviour::new(identify::Config::new(network, keypair.public())),
                requests: request_response::Behaviour::with_codec(
                    Raw { reads },
                    [(protocol, ProtocolSupport::Outbound)],
                    config,
                ),
            })
            .map_err(io::Error::other)?
            .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(600)))
            .build();
        let dial = DialOpts::peer_id(target.peer).addresses(vec![way.address(target).await?]).build();
        swarm.dial(dial).map_err(io::Error::other)?;
        Ok(Self { swarm, node: target.peer, is_connected: true, open: 0 })
    }

    /// Sends a request.
    pub fn ask(&mut self, kind: RequestKind, body: &[u8]) {
        let length = u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes();
        let request = [&[kind as u8], length.as_slice(), body].concat();
        self.swarm.behaviour_mut().requests.send_request(&self.node, request);
        self.open += 1;
    }

    /// Keeps the maximum number of requests in flight, until `requests` have finished or the node
    /// disconnects.
    pub async fn press(&mut self, kind: RequestKind, body: &[u8], requests: usize) {
        for _ in 0..requests {
            while self.open < OPEN_MAX {
                self.ask(kind, body);
            }
            if self.answer().await.is_none() {
                tokio::time::sleep(REFUSED_PAUSE).await;
            }
            if !self.is_connected {
                return;
            }
        }
    }

    /// Waits until the node disconnects.
    pub async fn stay(&mut self) {
        while self.answer().await.is_some() {}
    }

    /// Returns whether the peer is connected or still connecting.
    pub const fn is_connected(&self) -> bool {
        self.is_connected
    }

    /// Waits for a request to finish and returns its response, if any. Never resolves if the peer
    /// does not read and the connection stays open.
    pub async fn answer(&mut self) -> Option<Vec<u8>> {
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::Behaviour(ProtocolsEvent::Requests(event)) => match event {
                    Event::Message { message: Message::Response { response, .. }, .. } => {
                        self.open = self.open.saturating_sub(1);
                        return Some(response);
                    }
                    Event::OutboundFailure { .. } => {
                        self.open = self.open.saturating_sub(1);
                        return None;
                    }
                    _ => {}
                },
                SwarmEvent::ConnectionClosed { .. } | SwarmEvent::OutgoingConnectionError { .. } => {
                    self.is_connected = false;
                    return None;
                }
                _ => {}
            }
        }
    }
}
