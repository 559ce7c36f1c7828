//! HTTP and WebSocket over a raw socket, since real clients choose no source address and always read.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpSocket, TcpStream};

/// Size of a visitor's socket buffers, in bytes. Small ones leave unread data in the node.
const BUFFER_BYTES: u32 = 4_096;
const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                       Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n\r\n";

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
        self.exchange(&request(body), "HTTP/1.1 200").await
    }

    /// Turns the connection into a WebSocket.
    pub async fn upgrade(&mut self) -> io::Result<()> {
        self.exchange(UPGRADE, "HTTP/1.1 101").await
    }

    async fn exchange(&mut self, request: &str, status: &str) -> io::Result<()> {
        self.stream.write_all(request.as_bytes()).await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.stream.read_line(&mut head).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        if !head.starts_with(status) {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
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
    format!("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// Returns a WebSocket text frame of less than 64 KiB, masked with zeros.
pub fn frame(text: &str) -> io::Result<Vec<u8>> {
    let [high, low] = u16::try_from(text.len()).map_err(io::Error::other)?.to_be_bytes();
    let length = if text.len() < 126 { vec![0x80 | low] } else { vec![0x80 | 126, high, low] };
    Ok([&[0x81], length.as_slice(), &[0; 4], text.as_bytes()].concat())
}
