//! The JavaScript package with its wallet page, which are part of the program. The public endpoint
//! serves them as a directory, so the keys' origin is never that of the explorer.

use crate::view::View;
use axum::body::{Body, Bytes};
use axum::http::header::{
    ACCEPT_ENCODING, CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH,
    REFERRER_POLICY, VARY, X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;
use std::io::Write as _;
use std::sync::LazyLock;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::trust::Checkpoint;

macro_rules! embedded {
    ($($path:literal),* $(,)?) => {
        &[$((concat!("/", $path), include_bytes!(concat!("../../../client/js/", $path)))),*]
    };
}

const EMBEDDED: &[(&str, &[u8])] = embedded![
    "timecoin.wasm",
    "src/api.js",
    "src/browser.js",
    "src/client.js",
    "src/core.js",
    "src/database.js",
    "src/endpoint.js",
    "src/error.js",
    "wallet/backup.js",
    "wallet/checkout.html",
    "wallet/checkout.js",
    "wallet/home.js",
    "wallet/icon.svg",
    "wallet/index.html",
    "wallet/keys.js",
    "wallet/page.js",
    "wallet/pay.js",
    "wallet/style.css",
    "wallet/wallet.js",
];

/// The files, compressed at the first request.
static FILES: LazyLock<Vec<File>> =
    LazyLock::new(|| EMBEDDED.iter().map(|(path, content)| File::new(path, Bytes::from_static(content))).collect());

/// The file that tells the pages their network.
const SETTINGS: &str = "/wallet/network.json";

/// The pages load only these files, talk only to this node, and cannot be framed.
const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'";

const HEADERS: [(HeaderName, &str); 5] = [
    // Browsers ask each time whether a file has changed, so that an upgrade never mixes versions.
    (CACHE_CONTROL, "no-cache"),
    (VARY, "accept-encoding"),
    (CONTENT_SECURITY_POLICY, POLICY),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

#[derive(Clone)]
pub(super) struct File {
    path: &'static str,
    plain: Bytes,
    gzip: Option<Bytes>,
    tag: String,
}

impl File {
    fn new(path: &'static str, plain: Bytes) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let gzip = encoder.write_all(&plain).and_then(|()| encoder.finish()).ok().map(Bytes::from);
        // The tag is weak, since it stands for both encodings.
        Self { path, gzip, tag: format!("W/\"{:.16}\"", blake3::hash(&plain).to_hex()), plain }
    }

    /// Returns the file at the path of a URL.
    pub(super) async fn find(path: &str, view: &View) -> Option<Self> {
        if path == SETTINGS {
            return Some(Self::new(SETTINGS, settings(view).into()));
        }
        let path = if path == "/wallet/" { "/wallet/index.html" } else { path };
        let at = EMBEDDED.iter().position(|(known, _)| *known == path)?;
        // The compression must not hold up other clients.
        tokio::task::spawn_blocking(move || FILES.get(at).cloned()).await.ok()?
    }

    /// Returns the response to a request with these headers.
    pub(super) fn response(self, request: &HeaderMap) -> Response {
        let lists = |name, wanted: &str| {
            let text = request.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
            text.split(',').any(|item| item.trim() == wanted)
        };
        let mut response = Response::new(Body::empty());
        match self.gzip.filter(|_| lists(ACCEPT_ENCODING, "gzip")) {
            _ if lists(IF_NONE_MATCH, &self.tag) => *response.status_mut() = StatusCode::NOT_MODIFIED,
            Some(gzip) => {
                *response.body_mut() = gzip.into();
                response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
            }
            None => *response.body_mut() = self.plain.into(),
        }
        let headers = response.headers_mut();
        headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(self.path)));
        headers.extend(HeaderValue::from_str(&self.tag).ok().map(|tag| (ETAG, tag)));
        response
    }
}

/// Returns the settings of the pages. Their visitors trust this node with their keys, and so with the checkpoint.
fn settings(view: &View) -> String {
    let is_mainnet = view.genesis.network == NetworkKind::Mainnet;
    let checkpoints = Vec::from_iter(is_mainnet.then(|| Checkpoint::of(&view.state.load()).to_string()));
    let (wallet, faucet) = (view.invitation.wallet.get(), &view.invitation.faucet);
    json!({"rpc": "../", "genesis": view.genesis_hash, "checkpoints": checkpoints, "wallet": wallet, "faucet": faucet})
        .to_string()
}

fn content_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("wasm") => "application/wasm",
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("json") => "application/json",
        _ => "text/javascript; charset=utf-8",
    }
}
