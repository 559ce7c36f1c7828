//! HTTP and WebSocket over a raw socket, since real clients choose no source address and always read.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use timecoin_harness::http;
use timecoin_harness::socket::{self, FIN, TEXT, UPGRADE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};

/// Size of a visitor's socket buffers, in bytes. Small ones leave unread data in the node.
const BUFFER_BYTES: u32 = 4_096;

/// One connection of a stranger.
#[derive(Debug)]
pub struct Visitor {
    /// The connection.
    pub stream: BufReader<TcpStream>,
}

impl Visitor {
    /// Connects from a loopback address.
    pub async fn connect(source: Ipv4Addr, target: SocketAddr) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(BUFFER_BYTES)?;
        socket.set_send_buffer_size(BUFFER_BYTES)?;
        socket.bind((source, 0).into())?;
        Ok(Self { stream: BufReader::new(socket.connect(target).await?) })
    }

    /// Sends a request and discards the response. Fails unless its status is 200.
    pub async fn post(&mut self, body: &str) -> io::Result<()> {
        self.exchange(&request(body), 200).await
    }

    /// Turns the connection into a WebSocket.
    pub async fn upgrade(&mut self) -> io::Result<()> {
        self.exchange(&http::request("GET", "/", "localhost", &UPGRADE, ""), 101).await
    }

    async fn exchange(&mut self, request: &str, status: u16) -> io::Result<()> {
        self.stream.write_all(request.as_bytes()).await?;
        let response = http::read_head(&mut self.stream).await?;
        if response.status != status {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let length = response.header("content-length").and_then(|length| length.parse().ok());
        let mut body = (&mut self.stream).take(length.unwrap_or(0));
        tokio::io::copy_buf(&mut body, &mut tokio::io::sink()).await.map(drop)
    }

    /// Discards input until the node closes the connection.
    pub async fn closed(&mut self) -> io::Error {
        let read = tokio::io::copy_buf(&mut self.stream, &mut tokio::io::sink()).await;
        read.err().unwrap_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}

/// Returns the HTTP request for a body.
pub fn request(body: &str) -> String {
    http::request("POST", "/", "localhost", &[], body)
}

/// Returns a WebSocket text frame.
pub fn frame(text: &str) -> Vec<u8> {
    socket::frame(FIN | TEXT, text.as_bytes())
}
