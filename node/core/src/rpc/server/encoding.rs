//! Compression of HTTP responses.

use axum::http::header::ACCEPT_ENCODING;
use axum::http::{HeaderMap, HeaderName};
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write as _;

pub(super) const GZIP: &str = "gzip";

/// Returns whether a header's comma-separated list has this item.
pub(super) fn lists(headers: &HeaderMap, name: HeaderName, wanted: &str) -> bool {
    let text = headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default();
    text.split(',').any(|item| item.trim() == wanted)
}

/// Returns whether a request names this encoding.
pub(super) fn accepts(request: &HeaderMap, encoding: &str) -> bool {
    lists(request, ACCEPT_ENCODING, encoding)
}

pub(super) fn gzip(plain: &[u8], level: Compression) -> Option<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), level);
    encoder.write_all(plain).and_then(|()| encoder.finish()).ok()
}
