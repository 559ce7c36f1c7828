//! Tests with a peer that violates the protocol.

use crate::network::cluster::{Node, TCP, config};
use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, StreamExt};
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{StreamProtocol, Swarm, SwarmBuilder, identify, noise, tcp, yamux};
use std::io;
use std::time::Duration;
use timecoin_core::network::{Command, Event, RequestKind, network_name};
use timecoin_harness::WAIT_TIMEOUT;
use timecoin_protocol::bounds::REQUEST_BYTES_MAX;

/// A codec that writes raw requests, without adding the kind and length.
#[derive(Clone, Default)]
struct Raw {
    /// Whether responses are left unread.
    is_deaf: bool,
}

impl request_response::Codec for Raw {
    type Protocol = StreamProtocol;
    type Request = Vec<u8>;
    type Response = Vec<u8>;

    async fn read_request<T>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<Vec<u8>>
    where
        T: AsyncRead + Unpin + Send,
    {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn read_response<T>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<Vec<u8>>
    where
        T: AsyncRead + Unpin + Send,
    {
        if self.is_deaf {
            std::future::pending::<()>().await;
        }
        let mut bytes = Vec::new();
        io.read_to_end(&mut bytes).await?;
        if bytes.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(bytes) }
    }

    async fn write_request<T>(&mut self, _: &StreamProtocol, io: &mut T, request: Vec<u8>) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        io.write_all(&request).await
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, _: &mut T, _: Vec<u8>) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[derive(NetworkBehaviour)]
struct Stranger {
    identify: identify::Behaviour,
    status: request_response::Behaviour<Raw>,
}

/// Returns a peer that uses the network's protocol names but has no gossip.
fn stranger(network: &str) -> Swarm<Stranger> {
    stranger_with(network, Raw::default())
}

fn stranger_with(network: &str, codec: Raw) -> Swarm<Stranger> {
    let protocol = StreamProtocol::try_from_owned(format!("{network}/requests")).unwrap();
    SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|keypair| Stranger {
            identify: identify::Behaviour::new(identify::Config::new(network.to_owned(), keypair.public())),
            status: request_response::Behaviour::with_codec(
                codec,
                [(protocol, ProtocolSupport::Outbound)],
                request_response::Config::default(),
            ),
        })
        .unwrap()
        .build()
}

/// Sends one request and returns its response, if any.
async fn exchange(swarm: &mut Swarm<Stranger>, node: libp2p::PeerId, request: Vec<u8>) -> Option<Vec<u8>> {
    let end = tokio::time::timeout(WAIT_TIMEOUT, end_of_request(swarm, node, request)).await;
    end.unwrap_or_else(|_| panic!("a request has not ended within {WAIT_TIMEOUT:?}"))
}

async fn end_of_request(swarm: &mut Swarm<Stranger>, node: libp2p::PeerId, request: Vec<u8>) -> Option<Vec<u8>> {
    swarm.behaviour_mut().status.send_request(&node, request);
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::Behaviour(StrangerEvent::Status(event)) => match event {
                request_response::Event::Message { message, .. } => match message {
                    request_response::Message::Response { response, .. } => return Some(response),
                    request_response::Message::Request { .. } => {}
                },
                request_response::Event::OutboundFailure { .. } => return None,
                _ => {}
            },
            SwarmEvent::ConnectionClosed { .. } => panic!("the connection was closed"),
            _ => {}
        }
    }
}

/// Answers one request with its own content.
async fn answer(node: &mut Node) {
    let (id, body) = node
        .expect("request", |event| match event {
            Event::Request { id, body, .. } => Some((*id, body.clone())),
            _ => None,
        })
        .await;
    node.tell(Command::Respond(id, body)).await;
}

#[tokio::test]
async fn malformed_and_oversized_requests_cost_their_stream_and_nothing_else() {
    // Covers request framing and limits (N-14).
    let settings = config(TCP);
    let network = network_name(&settings.genesis_hash);
    let mut node = Node::start(settings).await;
    let peer = node.network.peer_id;
    let mut swarm = stranger(&network);
    swarm.dial(node.address()).unwrap();

    let of_length = |length: u32| [&[RequestKind::Status as u8], length.to_le_bytes().as_slice()].concat();
    let too_long = u32::try_from(REQUEST_BYTES_MAX + 1).unwrap();
    let unknown = vec![u8::try_from(RequestKind::ALL.len()).unwrap(), 0, 0, 0, 0];
    for bad in [Vec::new(), vec![4, 1], of_length(u32::MAX), of_length(too_long), of_length(9), unknown] {
        assert_eq!(exchange(&mut swarm, peer, bad).await, None);
    }
    let good = b"\x04\x02\0\0\0hi and some bytes that nobody asked for".to_vec();
    let (response, ()) = tokio::join!(exchange(&mut swarm, peer, good), answer(&mut node));
    assert_eq!(response, Some(b"\x02\0\0\0hi".to_vec()));
}

/// Regression test: three peers that requested blocks and never read them took 2 GB of memory in 18
/// seconds.
#[tokio::test]
async fn a_peer_that_does_not_read_its_answers_gets_no_more_of_them_n_16() {
    const ANSWER_BYTES: usize = 3 * 1024 * 1024;
    let settings = config(TCP);
    let network = network_name(&settings.genesis_hash);
    let mut node = Node::start(settings).await;
    let peer = node.network.peer_id;
    let mut swarm = stranger_with(&network, Raw { is_deaf: true });
    swarm.dial(node.address()).unwrap();
    // Send the maximum number of concurrent requests of each kind.
    for kind in [RequestKind::Blocks, RequestKind::Certificates] {
        for _ in 0..50 {
            swarm.behaviour_mut().status.send_request(&peer, vec![kind as u8, 0, 0, 0, 0]);
        }
    }
    let (mut answered, dropped) = ([0, 0], node.network.counters.requests_dropped.clone());
    let answer_all = async {
        while dropped.get() < 47 + 49 || answered[0] + answered[1] < 4 {
            let next = node.expect("request", |event| match event {
                Event::Request { id, kind, .. } => Some((*id, *kind)),
                _ => None,
            });
            let Ok((id, kind)) = tokio::time::timeout(Duration::from_millis(100), next).await else { continue };
            answered[usize::from(kind == RequestKind::Certificates)] += 1;
            node.tell(Command::Respond(id, vec![0; ANSWER_BYTES])).await;
        }
    };
    tokio::select! {
        () = answer_all => {}
        () = async { loop { swarm.select_next_some().await; } } => {}
        () = tokio::time::sleep(WAIT_TIMEOUT) => panic!("{answered:?} requests arrived, {} were refused", dropped.get()),
    }
    assert_eq!(answered, [3, 1], "requests wait behind 8 MiB of unread blocks, or behind one answer with certificates");
}

#[derive(NetworkBehaviour)]
struct Nameless {
    requests: request_response::Behaviour<Raw>,
}

/// Regression test: peers that sent requests before identifying were never forgotten. After a few
/// thousand, the node refused signature recovery to new peers, so restarted validators could not
/// sign.
#[tokio::test]
async fn a_peer_that_asked_and_never_named_its_network_is_forgotten_when_it_goes_n_16() {
    let settings = config(TCP);
    let protocol = format!("{}/requests", network_name(&settings.genesis_hash));
    let mut node = Node::start(settings).await;
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|_| Nameless {
            requests: request_response::Behaviour::with_codec(
                Raw::default(),
                [(StreamProtocol::try_from_owned(protocol).unwrap(), ProtocolSupport::Outbound)],
                request_response::Config::default(),
            ),
        })
        .unwrap()
        .build();
    let own = *swarm.local_peer_id();
    swarm.dial(node.address()).unwrap();
    swarm.behaviour_mut().requests.send_request(&node.network.peer_id, vec![RequestKind::Status as u8, 0, 0, 0, 0]);
    let asked =
        node.expect("request", |event| matches!(event, Event::Request { peer, .. } if *peer == own).then_some(()));
    tokio::select! {
        () = asked => {}
        () = async { loop { swarm.select_next_some().await; } } => {}
    }
    drop(swarm);
    node.expect("PeerGone", |event| matches!(event, Event::PeerGone(who) if *who == own).then_some(())).await;
    assert!(!node.has_seen(|event| matches!(event, Event::PeerReady(_))));
}

#[tokio::test]
async fn a_peer_without_gossip_becomes_ready_for_requests() {
    // Covers peer identification (N-10).
    let settings = config(TCP);
    let network = network_name(&settings.genesis_hash);
    let mut node = Node::start(settings).await;
    let mut swarm = stranger(&network);
    swarm.dial(node.address()).unwrap();
    let own = *swarm.local_peer_id();
    let ready = node.expect("PeerReady", |event| matches!(event, Event::PeerReady(who) if *who == own).then_some(()));
    tokio::select! {
        () = ready => {}
        () = async { loop { swarm.select_next_some().await; } } => {}
    }
}
