//! Blocking HTTP and WebSocket clients over any stream, so that tests choose the source address, TLS
//! and the exact text of each request.
#![allow(dead_code, reason = "each test binary uses its own part")]

use serde_json::Value;
use std::io::{self, BufRead, BufReader, Read, Write};

/// WebSocket opcodes (RFC 6455, 5.2).
const TEXT: u8 = 1;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;
/// Flag of a message's last frame.
const FINAL: u8 = 0x80;
/// Flag of a masked frame.
const MASKED: u8 = 0x80;

/// An HTTP response.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    head: String,
    pub body: Vec<u8>,
}

impl Reply {
    fn read(stream: &mut impl BufRead) -> io::Result<Self> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if stream.read_line(&mut head)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let mut reply = Self { status: head.split(' ').nth(1).unwrap().parse().unwrap(), head, body: Vec::new() };
        assert_eq!(reply.header("transfer-encoding"), None, "this client needs a length");
        reply.body = vec![0; reply.header("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut reply.body)?;
        Ok(reply)
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find_map(|(found, value)| found.eq_ignore_ascii_case(name).then_some(value))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}{}", self.head, self.text()))
    }
}

/// Returns the text of a request. `start` is the method and the path; `headers` include `Host`.
fn request(start: &str, headers: &[&str], body: &str) -> String {
    format!("{start} HTTP/1.1\r\n{}\r\nContent-Length: {}\r\n\r\n{body}", headers.join("\r\n"), body.len())
}

/// Sends one request. `start` is the method and the path; `headers` include `Host`.
pub fn exchange(mut stream: impl Read + Write, start: &str, headers: &[&str], body: &str) -> io::Result<Reply> {
    stream.write_all(request(start, headers, body).as_bytes())?;
    Reply::read(&mut BufReader::new(stream))
}

/// The client's end of a WebSocket.
pub struct Socket<S>(BufReader<S>);

impl<S: Read + Write> Socket<S> {
    /// Upgrades a connection. `headers` include `Host`.
    pub fn open(mut stream: S, path: &str, headers: &[&str]) -> Self {
        let upgrade = [
            "Upgrade: websocket",
            "Connection: Upgrade",
            "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==",
            "Sec-WebSocket-Version: 13",
        ];
        stream.write_all(request(&format!("GET {path}"), &[headers, &upgrade].concat(), "").as_bytes()).unwrap();
        let mut stream = BufReader::new(stream);
        let reply = Reply::read(&mut stream).unwrap();
        assert_eq!(reply.status, 101, "{}{}", reply.head, reply.text());
        Self(stream)
    }

    pub fn stream(&self) -> &S {
        self.0.get_ref()
    }

    pub fn send(&mut self, text: &str) -> io::Result<()> {
        self.send_frame(TEXT, text.as_bytes())
    }

    fn send_frame(&mut self, opcode: u8, payload: &[u8]) -> io::Result<()> {
        let [high, low] = u16::try_from(payload.len()).unwrap().to_be_bytes();
        let length = if payload.len() < 126 { vec![MASKED | low] } else { vec![MASKED | 126, high, low] };
        // A mask of zeros leaves the payload as it is.
        self.0.get_mut().write_all(&[&[FINAL | opcode], length.as_slice(), &[0; 4], payload].concat())
    }

    /// Returns the next message, and answers pings meanwhile.
    pub fn receive(&mut self) -> io::Result<Value> {
        let mut message = Vec::new();
        loop {
            let [first, length] = self.bytes()?;
            let length = match length {
                126 => u16::from_be_bytes(self.bytes()?).into(),
                127 => usize::try_from(u64::from_be_bytes(self.bytes()?)).unwrap(),
                short => short.into(),
            };
            let mut payload = vec![0; length];
            self.0.read_exact(&mut payload)?;
            match first & !FINAL {
                CLOSE => return Err(io::ErrorKind::ConnectionAborted.into()),
                PING => self.send_frame(PONG, &payload)?,
                _ if first & FINAL == 0 => message.extend(payload),
                _ => return Ok(serde_json::from_slice(&[message, payload].concat())?),
            }
        }
    }

    fn bytes<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}
