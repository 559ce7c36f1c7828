//! A WebSocket client that never blocks, so that it can share a thread with its server.

use serde_json::json;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use timecoin_harness::socket::{body, frame};
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::Transaction;

/// The first byte of a frame with a whole text.
const TEXT_FRAME: u8 = 0x81;
const HANDSHAKE: &str = "GET / HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
const COMMITTED: &str = r#""status":"committed""#;

pub(crate) struct Client {
    stream: TcpStream,
    /// The end of the received text, which has no whole notification of a committed payment.
    rest: String,
    /// Number of those notifications.
    pub committed: usize,
}

impl Client {
    pub fn connect(server: SocketAddr) -> Self {
        let mut stream = TcpStream::connect(server).unwrap();
        stream.write_all(HANDSHAKE.as_bytes()).unwrap();
        stream.set_nodelay(true).and_then(|()| stream.set_nonblocking(true)).unwrap();
        Self { stream, rest: String::new(), committed: 0 }
    }

    pub fn subscribe(&mut self, txids: &[Txid]) {
        self.stream.write_all(&frame(TEXT_FRAME, body("subscribefinality", json!([txids])).as_bytes())).unwrap();
    }

    pub fn send<'a>(&mut self, payments: impl Iterator<Item = &'a Transaction>) {
        let call = |payment| body("sendrawtransaction", json!([hex::encode(encode::<Transaction>(payment))]));
        let frames: Vec<u8> = payments.flat_map(|payment| frame(TEXT_FRAME, call(payment).as_bytes())).collect();
        self.stream.write_all(&frames).unwrap();
    }

    /// Reads all that has arrived, and returns whether there was anything.
    pub fn read(&mut self) -> bool {
        let mut bytes = Vec::new();
        assert_eq!(self.stream.read_to_end(&mut bytes).unwrap_err().kind(), ErrorKind::WouldBlock);
        self.rest.push_str(&String::from_utf8_lossy(&bytes));
        self.committed += self.rest.matches(COMMITTED).count();
        // Only the last frame can be incomplete. Searching older text again would slow the measurement.
        let last = self.rest.rsplit(COMMITTED).next().unwrap_or_default();
        let start = last.rfind(r#"{"jsonrpc""#).unwrap_or_default();
        self.rest = last[start..].to_owned();
        !bytes.is_empty()
    }

    /// Returns the end of the received text.
    pub fn last(&self) -> &str {
        &self.rest
    }
}
