//! `timed healthcheck`: for containers and scripts.

use super::flags::FileFlags;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use clap::Args;
use serde_json::json;
use std::io::{Error, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;
use timecoin_common::exit::Exit;
use timecoin_common::files::read_key;
use timecoin_core::metrics::{IDENTITY_HEADER, identity};
use timecoin_core::node::keypair;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Maximum response size, in bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;

/// Arguments of `healthcheck`.
#[derive(Clone, Debug, Args)]
pub struct HealthcheckArgs {
    /// URL to check; by default, /readyz at the configured metrics.listen.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Configuration file of the node [default: the variable TIMED_CONFIG].
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Show every check, also warnings that leave the node ready.
    #[arg(long, conflicts_with = "url")]
    verbose: bool,
    /// Timeout, in seconds.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=600))]
    timeout: u64,
}

impl HealthcheckArgs {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        let (url, expected) = self.target()?;
        let (host, path) = split(&url)?;
        let answer = tokio::time::timeout(Duration::from_secs(self.timeout), ask(host, path));
        let answer = answer.await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
        let Answer { status, node, mut body } =
            answer.map_err(|source| Failure::Unreachable { url: url.clone(), source })?;
        let mut ready = (200..300).contains(&status);
        if let Some(([peer, file], [own_peer, own_file])) = node.zip(expected)
            && peer != own_peer
            && file != own_file
        {
            ready = false;
            body = format!(
                "another node, {peer}, answers at {host}; the node of this configuration is {own_peer}. Give each node \
                 a metrics.listen of its own"
            );
        }
        output.result(&json!({"url": url, "ready": ready, "status": status, "answer": body}), || {
            let reason =
                if body.trim().is_empty() { format!("HTTP status {status}") } else { completed(&body.trim_end()) };
            let gap = if self.verbose { '\n' } else { ' ' };
            format!("{}:{gap}{reason}", if ready { "ready" } else { "not ready" })
        });
        Ok(if ready { Exit::Ok } else { Exit::Runtime })
    }

    /// Returns the URL, and the identity of the node that must answer, if `--config` names one whose key is readable.
    fn target(&self) -> Result<(String, Option<[String; 2]>), Failure> {
        if let Some(url) = &self.url {
            return Ok((url.clone(), None));
        }
        let files = FileFlags::of_file(self.config.clone());
        let config = files.read()?;
        let listen = config.metrics.ok_or(Misuse::MetricsOff)?;
        let expected = files.file().and_then(|file| {
            if !config.node_key_file.is_file() {
                return None;
            }
            let peer = keypair(&read_key(&config.node_key_file).ok()?).ok()?.public().to_peer_id();
            Some(identity(peer, &file.canonicalize().ok()?))
        });
        let path = if self.verbose { "healthz?verbose" } else { "readyz" };
        Ok((format!("http://{}/{path}", crate::cli::own_address(listen)), expected))
    }
}

/// Returns the text of the check `files` of the node whose metrics are at `listen`, if it has one.
pub(super) async fn files_warning(listen: std::net::SocketAddr) -> Option<String> {
    let host = crate::cli::own_address(listen).to_string();
    let answer = tokio::time::timeout(Duration::from_secs(3), ask(&host, "/healthz?verbose")).await.ok()?.ok()?;
    answer.body.lines().find_map(|line| Some(line.split_once("] files: ")?.1.to_owned()))
}

/// Splits an `http://` URL into host (with port) and path.
fn split(url: &str) -> Result<(&str, &str), Misuse> {
    let malformed = || Misuse::HealthUrl(url.to_owned());
    let rest = url.strip_prefix("http://").ok_or_else(malformed)?;
    let at = rest.find('/').unwrap_or(rest.len());
    let (host, path) = (rest.get(..at).unwrap_or_default(), rest.get(at..).unwrap_or_default());
    if !host.contains(':') || url.contains(char::is_whitespace) {
        return Err(malformed());
    }
    Ok((host, if path.is_empty() { "/readyz" } else { path }))
}

struct Answer {
    status: u16,
    /// The identity of the node, if a node has answered.
    node: Option<[String; 2]>,
    body: String,
}

/// Sends one HTTP/1.0 request and reads until the connection closes. `ureq` could bound the whole call only with a
/// thread, which a container at its limit cannot start.
async fn ask(host: &str, path: &str) -> Result<Answer, Error> {
    let mut stream = TcpStream::connect(host).await?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes()).await?;
    let mut bytes = Vec::new();
    stream.take(ANSWER_BYTES_MAX).read_to_end(&mut bytes).await?;
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((text.as_ref(), ""));
    let status = head.strip_prefix("HTTP/").and_then(|rest| rest.split_whitespace().nth(1)?.parse().ok());
    let status = status.ok_or(ErrorKind::InvalidData)?;
    let node = head.lines().find_map(|line| line.strip_prefix(IDENTITY_HEADER)?.strip_prefix(": ")?.split_once(' '));
    Ok(Answer { status, node: node.map(|(peer, file)| [peer, file].map(str::to_owned)), body: body.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_split_into_host_and_path() {
        assert_eq!(split("http://127.0.0.1:1/livez"), Ok(("127.0.0.1:1", "/livez")));
        assert_eq!(split("http://[::1]:1"), Ok(("[::1]:1", "/readyz")));
        for url in ["https://127.0.0.1:1/", "127.0.0.1:1", "http://localhost/", "http://a:1/x y"] {
            assert!(split(url).is_err(), "{url}");
        }
    }
}
