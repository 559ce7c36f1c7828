//! A raw WebSocket client (RFC 6455), so that tests control each frame.

use crate::http::{Stream, read_head, request};
use crate::soon;
use serde_json::{Value, json};
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// Opcode of a message's later frames.
pub const CONTINUATION: u8 = 0;
/// Opcode of a text message.
pub const TEXT: u8 = 1;
/// Opcode that ends a connection.
pub const CLOSE: u8 = 8;
/// Opcode that asks for a pong.
pub const PING: u8 = 9;
/// Opcode that answers a ping.
pub const PONG: u8 = 10;
/// Flag of a message's last frame.
pub const FIN: u8 = 0x80;
/// Headers that ask for a WebSocket.
pub const UPGRADE: [&str; 4] = [
    "Connection: Upgrade",
    "Upgrade: websocket",
    "Sec-WebSocket-Version: 13",
    "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==",
];

/// Returns the text of a JSON-RPC call.
pub fn body(method: &str, params: Value) -> String {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string()
}

/// Returns a client's frame. Its mask of zeros leaves the payload as it is.
pub fn frame(first_byte: u8, payload: &[u8]) -> Vec<u8> {
    let length = match payload.len() {
        length @ ..126 => vec![0x80 | length as u8],
        length @ ..65_536 => [&[0xfe][..], &(length as u16).to_be_bytes()].concat(),
        length => [&[0xff][..], &(length as u64).to_be_bytes()].concat(),
    };
    [&[first_byte][..], &length, &[0; 4], payload].concat()
}

/// The client's end of a WebSocket.
pub struct Socket(pub BufReader<Box<dyn Stream>>);

impl Socket {
    /// Opens a connection, or returns the head of the refusal.
    pub async fn open(server: SocketAddr, headers: &[&str]) -> Result<Self, String> {
        Self::upgrade(Box::new(TcpStream::connect(server).await.unwrap()), "/", "localhost", headers).await
    }

    /// Upgrades a connection, or returns the head of the refusal.
    pub async fn upgrade(stream: Box<dyn Stream>, path: &str, host: &str, headers: &[&str]) -> Result<Self, String> {
        let mut socket = Self(BufReader::new(stream));
        socket.write(request("GET", path, host, &[&UPGRADE, headers].concat(), "").as_bytes()).await;
        let response = soon("an upgrade", read_head(&mut socket.0)).await.unwrap();
        if response.status == 101 { Ok(socket) } else { Err(response.head) }
    }

    async fn write(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
        self.0.flush().await.unwrap();
    }

    /// Sends a frame.
    pub async fn send(&mut self, first_byte: u8, payload: &[u8]) {
        self.write(&frame(first_byte, payload)).await;
    }

    async fn read_frame(&mut self) -> io::Result<(u8, Vec<u8>)> {
        let opcode = self.0.read_u8().await? & 0x0f;
        let length = match self.0.read_u8().await? {
            126 => self.0.read_u16().await?.into(),
            127 => self.0.read_u64().await? as usize,
            length => length.into(),
        };
        let mut payload = vec![0; length];
        self.0.read_exact(&mut payload).await?;
        Ok((opcode, payload))
    }

    /// Returns the opcode and the payload of the next frame.
    pub async fn frame(&mut self) -> (u8, Vec<u8>) {
        soon("a frame", self.read_frame()).await.unwrap()
    }

    /// Answers pings, and returns the next other frame, which must have the opcode `expected`. Has no timeout.
    pub async fn receive(&mut self, expected: u8) -> io::Result<Vec<u8>> {
        loop {
            match self.read_frame().await? {
                (PING, payload) => self.send(FIN | PONG, &payload).await,
                (opcode, payload) if opcode == expected => return Ok(payload),
                (opcode, payload) => {
                    return Err(io::Error::other(format!("opcode {opcode}: {}", payload.escape_ascii())));
                }
            }
        }
    }

    /// Returns the next message.
    pub async fn json(&mut self) -> Value {
        serde_json::from_slice(&soon("a message", self.receive(TEXT)).await.unwrap()).unwrap()
    }

    /// Returns the code with which the server closes the connection.
    pub async fn close_code(&mut self) -> u16 {
        u16::from_be_bytes(*soon("a close frame", self.receive(CLOSE)).await.unwrap().first_chunk().unwrap())
    }

    /// Sends a call, and returns the next message.
    pub async fn call(&mut self, method: &str, params: Value) -> Value {
        self.send(FIN | TEXT, body(method, params).as_bytes()).await;
        self.json().await
    }
}
