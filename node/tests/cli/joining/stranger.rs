//! A peer that answers requests for the description as a test says, written from `SPEC.md` N-44.

use futures::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, StreamExt};
use libp2p::identity::Keypair;
use libp2p::request_response::{Behaviour, Codec, Config, Event, Message, ProtocolSupport};
use libp2p::swarm::SwarmEvent;
use libp2p::{StreamProtocol, Swarm};
use std::io;
use std::time::Duration;
use timecoin_core::network::{swarm_config, transport};
use timecoin_protocol::codec::encode;
use timecoin_protocol::genesis::Genesis;
use tokio::runtime::Runtime;

pub const PROTOCOL: &str = "/timecoin/description/1";
pub const PIECE_BYTES: usize = 65_536;

pub enum Reply {
    /// Sends these bytes after a delay.
    After(Duration, Vec<u8>),
    HangUp,
}

/// Returns the bytes of a response.
pub fn framed(total: usize, piece: &[u8]) -> Vec<u8> {
    [&(total as u32).to_le_bytes(), &(piece.len() as u32).to_le_bytes(), piece].concat()
}

/// Returns the correct reply for an offset.
pub fn piece(whole: &[u8], offset: usize) -> Reply {
    Reply::After(Duration::ZERO, framed(whole.len(), &whole[offset..whole.len().min(offset + PIECE_BYTES)]))
}

pub fn description(genesis: &Genesis, texts: &[(&str, String)]) -> Vec<u8> {
    encode(&(genesis, texts))
}

#[derive(Clone, Default)]
struct Raw;

impl Codec for Raw {
    type Protocol = StreamProtocol;
    type Request = usize;
    type Response = (Duration, Vec<u8>);

    async fn read_request<T: AsyncRead + Unpin + Send>(&mut self, _: &StreamProtocol, io: &mut T) -> io::Result<usize> {
        let mut offset = [0; 4];
        io.read_exact(&mut offset).await?;
        Ok(u32::from_le_bytes(offset) as usize)
    }

    async fn write_response<T>(&mut self, _: &StreamProtocol, io: &mut T, response: Self::Response) -> io::Result<()>
    where
        T: AsyncWrite + Unpin + Send,
    {
        tokio::time::sleep(response.0).await;
        io.write_all(&response.1).await
    }

    async fn read_response<T: Send>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<Self::Response> {
        unreachable!("it sends no requests")
    }

    async fn write_request<T: Send>(&mut self, _: &StreamProtocol, _: &mut T, _: usize) -> io::Result<()> {
        unreachable!("it sends no requests")
    }
}

pub struct Stranger {
    pub address: String,
    _runtime: Runtime,
}

impl Stranger {
    pub fn sending(whole: Vec<u8>) -> Self {
        Self::start(PROTOCOL, move |offset| piece(&whole, offset))
    }

    pub fn start(protocol: &'static str, mut reply: impl FnMut(usize) -> Reply + Send + 'static) -> Self {
        let runtime = Runtime::new().unwrap();
        let (sender, address) = std::sync::mpsc::channel();
        runtime.spawn(async move {
            let key = Keypair::generate_ed25519();
            let id = key.public().to_peer_id();
            let behaviour =
                Behaviour::<Raw>::new([(StreamProtocol::new(protocol), ProtocolSupport::Inbound)], Config::default());
            let mut swarm = Swarm::new(transport(&key).unwrap(), behaviour, id, swarm_config());
            swarm.listen_on("/ip4/127.0.0.1/tcp/0".parse().unwrap()).unwrap();
            loop {
                match swarm.select_next_some().await {
                    SwarmEvent::NewListenAddr { address, .. } => sender.send(format!("{address}/p2p/{id}")).unwrap(),
                    SwarmEvent::Behaviour(Event::Message {
                        peer,
                        message: Message::Request { request, channel, .. },
                        ..
                    }) => match reply(request) {
                        Reply::After(delay, bytes) => _ = swarm.behaviour_mut().send_response(channel, (delay, bytes)),
                        Reply::HangUp => _ = swarm.disconnect_peer_id(peer),
                    },
                    _ => {}
                }
            }
        });
        Self { address: address.recv().unwrap(), _runtime: runtime }
    }
}
