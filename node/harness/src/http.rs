//! A raw HTTP client, so that tests control the exact bytes sent.

use crate::{WAIT_TIMEOUT, soon};
use serde_json::Value;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncBufRead, AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// An HTTP response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    /// The body. It is empty for WebAssembly, and all others must be UTF-8.
    pub body: String,
}

impl Response {
    /// Returns the body as JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// Returns the value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find_map(|(found, value)| found.eq_ignore_ascii_case(name).then_some(value))
    }
}

/// Reads a response up to its body.
pub async fn read_head(stream: &mut (impl AsyncBufRead + Unpin)) -> io::Result<Response> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok()).ok_or(io::ErrorKind::InvalidData)?;
    Ok(Response { status, head, body: String::new() })
}

/// Sends a request on a connection, and reads the response.
pub async fn exchange(stream: &mut dyn Stream, request: &str) -> Response {
    let answer = async {
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let mut stream = BufReader::new(stream);
        let mut response = read_head(&mut stream).await.unwrap();
        assert_eq!(response.header("transfer-encoding"), None, "this client needs a length");
        let mut body = vec![0; response.header("content-length").map_or(0, |length| length.parse().unwrap())];
        stream.read_exact(&mut body).await.unwrap();
        if response.header("content-type") != Some("application/wasm") {
            response.body = String::from_utf8(body).unwrap();
        }
        response
    };
    soon(request, answer).await
}

/// Sends a request to `host`, and blocks until the server closes the connection. Returns the whole response.
pub fn ask(host: &str, request: &str) -> io::Result<String> {
    let mut stream = std::net::TcpStream::connect(host)?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
    io::Write::write_all(&mut stream, request.as_bytes())?;
    io::read_to_string(stream)
}

/// Sends a request without a body to the server of `url`. Returns the whole response, or an empty string.
pub fn fetch(url: &Value, head: &str) -> String {
    ask(url.as_str().unwrap().split('/').nth(2).unwrap(), &format!("{head}\r\n\r\n")).unwrap_or_default()
}

/// Returns the text of a request with these headers (lines, without `Host` and `Content-Length`).
pub fn request(method: &str, path: &str, host: &str, headers: &[&str], body: &str) -> String {
    let mut text = format!("{method} {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {}\r\n", body.len());
    for header in headers {
        text.push_str(header);
        text.push_str("\r\n");
    }
    text + "\r\n" + body
}

/// Sends a request on a new connection.
pub async fn send(address: SocketAddr, request: &str) -> Response {
    let mut stream = TcpStream::connect(address).await.unwrap();
    exchange(&mut stream, request).await
}

/// Posts a body with these headers.
pub async fn post_with(address: SocketAddr, headers: &[&str], body: &str) -> Response {
    send(address, &request("POST", "/", &address.to_string(), headers, body)).await
}

/// Posts JSON.
pub async fn post(address: SocketAddr, body: &str) -> Response {
    post_with(address, &["Content-Type: application/json"], body).await
}

/// Sends a GET request that accepts any type.
pub async fn get(address: SocketAddr, path: &str) -> Response {
    get_as(address, path, "*/*").await
}

/// Sends a GET request with an `Accept` header.
pub async fn get_as(address: SocketAddr, path: &str, accept: &str) -> Response {
    send(address, &request("GET", path, &address.to_string(), &[&format!("Accept: {accept}")], "")).await
}
