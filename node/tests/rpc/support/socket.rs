//! A raw WebSocket client, so that tests control each frame.

use super::http::{PATIENCE, request};
use serde_json::{Value, json};
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub const CONTINUATION: u8 = 0;
pub const TEXT: u8 = 1;
pub const CLOSE: u8 = 8;
pub const PING: u8 = 9;
pub const PONG: u8 = 10;
/// Marks the last frame of a message.
pub const FIN: u8 = 0x80;

pub fn body(method: &str, params: Value) -> String {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}).to_string()
}

pub struct Socket(pub TcpStream);

impl Socket {
    /// Opens a connection, or returns the head of the refusal.
    pub async fn open(server: SocketAddr, headers: &[&str]) -> Result<Self, String> {
        let upgrade = [
            "Connection: Upgrade",
            "Upgrade: websocket",
            "Sec-WebSocket-Version: 13",
            "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==",
        ];
        let mut stream = TcpStream::connect(server).await.unwrap();
        stream.write_all(request("GET", "/", "localhost", &[&upgrade, headers].concat(), "").as_bytes()).await.unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            head.push(stream.read_u8().await.unwrap().into());
        }
        if head.starts_with("HTTP/1.1 101") { Ok(Self(stream)) } else { Err(head) }
    }

    /// Sends a frame whose mask is zero.
    pub async fn send(&mut self, first_byte: u8, payload: &[u8]) {
        let length = match payload.len() {
            length @ ..126 => vec![0x80 | length as u8],
            length @ ..65_536 => [&[0xfe][..], &(length as u16).to_be_bytes()].concat(),
            length => [&[0xff][..], &(length as u64).to_be_bytes()].concat(),
        };
        self.0.write_all(&[&[first_byte][..], &length, &[0; 4], payload].concat()).await.unwrap();
    }

    /// Returns the opcode and the payload of the next frame.
    pub async fn frame(&mut self) -> (u8, Vec<u8>) {
        let opcode = tokio::time::timeout(PATIENCE, self.0.read_u8()).await.unwrap().unwrap() & 0x0f;
        let length = match self.0.read_u8().await.unwrap() {
            126 => self.0.read_u16().await.unwrap().into(),
            127 => self.0.read_u64().await.unwrap() as usize,
            length => length.into(),
        };
        let mut payload = vec![0; length];
        self.0.read_exact(&mut payload).await.unwrap();
        (opcode, payload)
    }

    /// Returns the next frame but pings, which must be of this kind.
    async fn next(&mut self, expected: u8) -> Vec<u8> {
        loop {
            match self.frame().await {
                (PING, _) => self.send(FIN | PONG, b"").await,
                (opcode, payload) if opcode == expected => return payload,
                (opcode, payload) => panic!("opcode {opcode}: {}", String::from_utf8_lossy(&payload)),
            }
        }
    }

    pub async fn json(&mut self) -> Value {
        serde_json::from_slice(&self.next(TEXT).await).unwrap()
    }

    pub async fn close_code(&mut self) -> u16 {
        u16::from_be_bytes(*self.next(CLOSE).await.first_chunk().unwrap())
    }

    pub async fn call(&mut self, method: &str, params: Value) -> Value {
        self.send(FIN | TEXT, body(method, params).as_bytes()).await;
        self.json().await
    }
}
