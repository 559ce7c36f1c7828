//! `timed healthcheck`: for containers and scripts.

use super::flags::FileFlags;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use crate::exit::Exit;
use crate::metrics::{IDENTITY_HEADER, identity};
use crate::node::keypair;
use crate::wallet::read_key;
use clap::Args;
use serde_json::json;
use std::io::{Error, ErrorKind};
use std::path::PathBuf;
use std::time::Duration;
use ureq::http::Uri;

/// Maximum response size, in bytes.
const ANSWER_BYTES_MAX: u64 = 64 * 1024;

/// Arguments of `healthcheck`.
#[derive(Clone, Debug, Args)]
pub struct HealthcheckArgs {
    /// URL to check; by default, /readyz at the configured metrics.listen.
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    /// Configuration file of the node.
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
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        let (url, expected) = self.target()?;
        let uri = health_uri(&url)?;
        let host = uri.authority().map(ToString::to_string).unwrap_or_default();
        let Answer { status, node, mut body } = ask(uri, Duration::from_secs(self.timeout))
            .map_err(|source| Failure::Unreachable { url: url.clone(), source })?;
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
        let config = FileFlags::of_file(self.config.clone()).read()?;
        let listen = config.metrics.ok_or(Misuse::MetricsOff)?;
        let expected = self.config.as_ref().and_then(|file| {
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
pub(super) fn files_warning(listen: std::net::SocketAddr) -> Option<String> {
    let uri = format!("http://{}/healthz?verbose", crate::cli::own_address(listen)).parse().ok()?;
    let answer = ask(uri, Duration::from_secs(3)).ok()?;
    answer.body.lines().find_map(|line| Some(line.split_once("] files: ")?.1.to_owned()))
}

/// Parses an `http://` URL with a port. Without a path, it means `/readyz`.
fn health_uri(url: &str) -> Result<Uri, Misuse> {
    let has_path = url.matches('/').count() > 2;
    let uri = format!("{url}{}", if has_path { "" } else { "/readyz" }).parse::<Uri>().ok();
    uri.filter(|uri| uri.scheme_str() == Some("http") && uri.port().is_some())
        .ok_or_else(|| Misuse::HealthUrl(url.to_owned()))
}

struct Answer {
    status: u16,
    /// The identity of the node, if a node has answered.
    node: Option<[String; 2]>,
    body: String,
}

/// Asks the server itself, whatever proxy the environment names.
fn ask(uri: Uri, timeout: Duration) -> Result<Answer, Error> {
    let failed = |error| match error {
        ureq::Error::Timeout(_) => ErrorKind::TimedOut.into(),
        error => error.into_io(),
    };
    let config = ureq::get(uri).config().proxy(None).max_redirects(0).http_status_as_error(false);
    // A timeout for the whole call would need a thread, which a container at its limit cannot start.
    let limit = Some(timeout);
    let config = config.timeout_connect(limit).timeout_recv_response(limit).timeout_recv_body(limit);
    let mut response = config.build().call().map_err(failed)?;
    let identity = response.headers().get(IDENTITY_HEADER).and_then(|value| value.to_str().ok()?.split_once(' '));
    let node = identity.map(|(peer, file)| [peer, file].map(str::to_owned));
    let body = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).lossy_utf8(true).read_to_string();
    Ok(Answer { status: response.status().as_u16(), node, body: body.map_err(failed)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_needs_plain_http_and_a_port() {
        assert_eq!(health_uri("http://127.0.0.1:1/livez").unwrap(), "http://127.0.0.1:1/livez");
        assert_eq!(health_uri("http://[::1]:1").unwrap(), "http://[::1]:1/readyz");
        for url in ["https://127.0.0.1:1/", "127.0.0.1:1", "http://localhost/", "http://a:1/x y"] {
            assert!(health_uri(url).is_err(), "{url}");
        }
    }
}
