//! Opens an HTTP `CONNECT` tunnel for a WebSocket, whose library knows no proxies.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use ureq::{Proxy, ProxyProtocol};

/// Maximum length of a proxy's answer to `CONNECT`, in bytes.
const HEAD_BYTES_MAX: usize = 16 * 1024;

/// A connection, with or without TLS.
pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Returns a connection to `host` through a proxy. `tls` applies if the proxy itself speaks HTTPS.
pub(super) async fn open(proxy: &Proxy, host: &str, port: u16, tls: &ClientConfig) -> io::Result<Box<dyn Stream>> {
    let proxy_host = proxy.host().trim_matches(['[', ']']);
    let socket = TcpStream::connect((proxy_host, proxy.port())).await?;
    socket.set_nodelay(true)?;
    let mut stream: Box<dyn Stream> = Box::new(socket);
    if proxy.protocol() == ProxyProtocol::Https {
        stream = encrypt(stream, proxy_host, tls).await?;
    }
    let target = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let authorization = proxy.username().map_or_else(String::new, |user| {
        let credentials = BASE64_STANDARD.encode(format!("{user}:{}", proxy.password().unwrap_or_default()));
        format!("Proxy-Authorization: Basic {credentials}\r\n")
    });
    stream.write_all(format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n{authorization}\r\n").as_bytes()).await?;
    stream.flush().await?;
    // Read single bytes, since all that follows the head belongs to the tunnel.
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if head.len() >= HEAD_BYTES_MAX {
            return Err(io::Error::other("its answer is too long"));
        }
        head.push(stream.read_u8().await?.into());
    }
    match head.split_whitespace().nth(1).and_then(|status| status.parse::<u16>().ok()) {
        Some(200) => Ok(stream),
        Some(status) => Err(io::Error::other(format!("it answered {status}"))),
        None => Err(io::Error::other("its answer is not HTTP")),
    }
}

/// Starts TLS with `host` on a connection.
pub(super) async fn encrypt(stream: Box<dyn Stream>, host: &str, tls: &ClientConfig) -> io::Result<Box<dyn Stream>> {
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    Ok(Box::new(TlsConnector::from(Arc::new(tls.clone())).connect(name, stream).await?))
}
