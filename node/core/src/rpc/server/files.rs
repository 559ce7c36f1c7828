//! The JavaScript package with its wallet page. The public endpoint
//! serves them as a directory, so the keys' origin is never that of the explorer.

use super::encoding::{GZIP, accepts, gzip, lists};
use crate::view::View;
use axum::body::{Body, Bytes};
use axum::http::header::{
    CACHE_CONTROL, CONTENT_ENCODING, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, REFERRER_POLICY, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use axum::response::Response;
use flate2::Compression;
use serde_json::json;
use std::sync::{LazyLock, OnceLock};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::trust::Checkpoint;

/// Files by the paths of their URLs.
type Contents = &'static [(&'static str, &'static [u8])];

/// The JavaScript package and its pages, which the crate above this one embeds.
#[derive(Clone, Copy, Debug, Default)]
pub struct WalletPages {
    /// All files.
    pub plain: Contents,
    /// Copies with Brotli, which is too slow to apply at run time. Browsers accept it only over HTTPS.
    pub brotli: Contents,
}

static PAGES: OnceLock<WalletPages> = OnceLock::new();

impl WalletPages {
    /// Makes all nodes of this process serve these pages. It must precede the first request for one.
    pub fn serve(self) {
        let _ = PAGES.set(self);
    }

    fn served() -> Self {
        *PAGES.get_or_init(Self::default)
    }
}

/// A hash of all files. `/wallet/VERSION/` holds them a second time, for browsers to keep.
static VERSION: LazyLock<String> = LazyLock::new(|| {
    let mut hasher = blake3::Hasher::new();
    WalletPages::served().plain.iter().for_each(|(_, content)| _ = hasher.update(blake3::hash(content).as_bytes()));
    format!("{:.16}", hasher.finalize().to_hex())
});

/// The files, compressed at the first request.
static FILES: LazyLock<Vec<File>> =
    LazyLock::new(|| WalletPages::served().plain.iter().map(|(path, content)| File::embedded(path, content)).collect());

/// The file that tells the pages their network.
const SETTINGS: &str = "/wallet/network.json";

/// The pages load only these files, talk only to this node, and cannot be framed.
const POLICY: &str = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; style-src 'self'; img-src 'self'; \
                      connect-src 'self'; form-action 'none'; base-uri 'none'; frame-ancestors 'none'";

const HEADERS: [(HeaderName, &str); 4] = [
    (VARY, "accept-encoding"),
    (CONTENT_SECURITY_POLICY, POLICY),
    (REFERRER_POLICY, "no-referrer"),
    (X_CONTENT_TYPE_OPTIONS, "nosniff"),
];

#[derive(Clone)]
pub(super) struct File {
    path: &'static str,
    plain: Bytes,
    /// The compressed forms by their names, smallest first.
    encodings: Vec<(&'static str, Bytes)>,
    tag: String,
    /// Whether its URL has the version, so that its content never changes.
    is_immutable: bool,
}

impl File {
    fn new(path: &'static str, plain: Bytes) -> Self {
        // The tag is weak, since it stands for all encodings.
        let tag = format!("W/\"{:.16}\"", blake3::hash(&plain).to_hex());
        Self { path, plain, encodings: Vec::new(), tag, is_immutable: false }
    }

    fn embedded(path: &'static str, content: &'static [u8]) -> Self {
        let plain = if path.ends_with(".html") { with_versioned_links(content).into() } else { content.into() };
        let mut file = Self::new(path, plain);
        let brotli = WalletPages::served().brotli.iter().find(|(copy, _)| copy.strip_suffix(".br") == Some(path));
        file.encodings.extend(brotli.map(|(_, compressed)| ("br", Bytes::from_static(compressed))));
        file.encodings.extend(gzip(&file.plain, Compression::best()).map(|compressed| (GZIP, compressed.into())));
        file
    }

    /// Returns the file at the path of a URL.
    pub(super) async fn find(path: &str, view: &View) -> Option<Self> {
        if path == SETTINGS {
            return Some(Self::new(SETTINGS, settings(view).into()));
        }
        let versioned = path.strip_prefix("/wallet/").and_then(|rest| rest.strip_prefix(VERSION.as_str()));
        let path = if path == "/wallet/" { "/wallet/index.html" } else { versioned.unwrap_or(path) };
        let at = WalletPages::served().plain.iter().position(|(known, _)| *known == path)?;
        // The compression must not hold up other clients.
        let file = tokio::task::spawn_blocking(move || FILES.get(at).cloned()).await.ok()??;
        Some(Self { is_immutable: versioned.is_some(), ..file })
    }

    /// Returns the response to a request with these headers.
    pub(super) fn response(self, request: &HeaderMap) -> Response {
        let mut response = Response::new(Body::empty());
        match self.encodings.into_iter().find(|(name, _)| accepts(request, name)) {
            _ if lists(request, IF_NONE_MATCH, &self.tag) => *response.status_mut() = StatusCode::NOT_MODIFIED,
            Some((name, compressed)) => {
                *response.body_mut() = compressed.into();
                response.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static(name));
            }
            None => *response.body_mut() = self.plain.into(),
        }
        // Browsers ask each time whether a page has changed, so that an upgrade never mixes versions.
        let caching = if self.is_immutable { "max-age=31536000, immutable" } else { "no-cache" };
        let headers = response.headers_mut();
        headers.extend(HEADERS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static(caching));
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type(self.path)));
        headers.extend(HeaderValue::from_str(&self.tag).ok().map(|tag| (ETAG, tag)));
        response
    }
}

/// Returns the relative link for a request target in which a mail or chat program has written `#` as `%23`.
/// The target may hold a voucher's key, so it must not be logged.
pub(super) fn with_fragment(target: &str) -> Option<String> {
    let (page, fragment) = target.split_once("%23").filter(|(page, _)| page.starts_with("/wallet"))?;
    let is_link = ["voucher", "timecoin"].iter().any(|start| fragment.starts_with(start));
    let path = page.split('?').next()?;
    let file = page.get(path.rfind('/')? + 1..)?;
    is_link.then(|| format!("./{file}#{fragment}"))
}

/// Returns a page that loads its files, except the settings, from the directory of this version.
fn with_versioned_links(page: &[u8]) -> String {
    let directory = format!("{}/wallet/", *VERSION);
    String::from_utf8_lossy(page)
        .replace(" href=\"", &format!(" href=\"{directory}"))
        .replace(" src=\"", &format!(" src=\"{directory}"))
        .replace(&format!("{directory}network.json"), "network.json")
}

/// Returns the settings of the pages. Their visitors trust this node with their keys, and so with the checkpoint.
fn settings(view: &View) -> String {
    let state = view.state.load();
    // A checkpoint costs the page a round trip, and saves a new phone the path from genesis.
    let is_useful = match view.genesis.network {
        NetworkKind::Mainnet => true,
        NetworkKind::Testnet => state.validators != view.first_set.validators,
        NetworkKind::Devnet => false,
    };
    let checkpoints = Vec::from_iter(is_useful.then(|| Checkpoint::of(&state).to_string()));
    let wallet = view.invitation.wallet.get();
    let faucet = &view.invitation.faucet;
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
