//! The password for one node.
//!
//! The password of a cookie file goes only to a loopback address, or to a URL that names its user, as
//! `https://shop@node.example.org` does. The file and the URL are set apart from each other, often by a variable and a
//! flag, so the file alone does not show that the node is the user's own. Nor does a request for a password, which
//! anybody's server can make.

use super::proxy::is_loopback;
use crate::RpcFailure;
use crate::locks::locked;
use crate::text::{printable, read_text};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use jsonrpsee::ws_client::HeaderValue;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The characters of a user name that a URL must escape.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'_').remove(b'-').remove(b'.');

/// The sources of one node's password.
#[derive(Debug)]
pub(super) struct Login {
    /// The node's URL, without user and password.
    url: String,
    is_loopback: bool,
    /// The header for the part of the URL before `@`.
    in_url: Option<HeaderValue>,
    /// That part, if it is a user without a password.
    user: Option<String>,
    cookie: Option<PathBuf>,
    /// The header that was used last.
    known: Mutex<Option<HeaderValue>>,
}

fn basic(credentials: &[u8]) -> Option<HeaderValue> {
    let mut value = HeaderValue::from_str(&format!("Basic {}", BASE64_STANDARD.encode(credentials))).ok()?;
    value.set_sensitive(true);
    Some(value)
}

impl Login {
    /// Returns the login at `url`, whose host is `host`, and which had `before_host` before its `@`.
    pub(super) fn new(url: &str, host: &str, before_host: Option<&str>, cookie: Option<&Path>) -> Self {
        let in_url = before_host.and_then(|text| basic(&percent_decode_str(text).collect::<Vec<_>>()));
        let user = before_host.filter(|text| !text.contains(':'));
        Self {
            url: url.to_owned(),
            is_loopback: is_loopback(&host.to_ascii_lowercase()),
            known: Mutex::new(if user.is_some() { None } else { in_url.clone() }),
            in_url,
            user: user.map(|user| percent_decode_str(user).decode_utf8_lossy().into_owned()),
            cookie: cookie.map(Path::to_owned),
        }
    }

    /// Returns whether a refusal is worth a second try, since a node makes a new cookie at each start.
    pub(super) const fn has_cookie(&self) -> bool {
        self.cookie.is_some()
    }

    /// Returns the `Authorization` header. The cookie file is read at first, and after the node `has_refused`.
    pub(super) fn header(&self, has_refused: bool) -> Result<Option<HeaderValue>, RpcFailure> {
        let mut known = locked(&self.known);
        let may_be_own = self.is_loopback || self.user.is_some();
        if let Some(cookie) = &self.cookie
            && (has_refused || (may_be_own && known.is_none()))
        {
            let credentials = self.read(cookie)?;
            let user = credentials.split(':').next().unwrap_or_default();
            if self.is_loopback || self.user.as_deref() == Some(user) {
                *known = basic(credentials.as_bytes());
            } else if has_refused {
                return Err(self.withheld(cookie, user));
            }
        }
        Ok(known.clone().or_else(|| self.in_url.clone()))
    }

    /// Returns the `user:password` of a cookie file.
    fn read(&self, cookie: &Path) -> Result<String, RpcFailure> {
        let unusable = |why: &str| self.forbidden(format!("cannot use the cookie file {}: {why}", cookie.display()));
        let text = read_text(cookie).map_err(|error| match error.kind() {
            std::io::ErrorKind::NotFound => RpcFailure::NoCookie(cookie.to_owned()),
            _ => unusable(&error.to_string()),
        })?;
        if !text.contains(':') || text.trim().contains(char::is_whitespace) {
            return Err(unusable("it must hold user:password, on one line and nothing else"));
        }
        Ok(text.trim().to_owned())
    }

    fn withheld(&self, cookie: &Path, user: &str) -> RpcFailure {
        let own = self.url.replacen("://", &format!("://{}@", utf8_percent_encode(user, ESCAPED)), 1);
        self.forbidden(format!(
            "it asks for a password, and that of {} was not sent, since it is for your own node. Only if this is that \
             node, name the user in its URL: {}",
            cookie.display(),
            printable(&own)
        ))
    }

    fn forbidden(&self, why: String) -> RpcFailure {
        RpcFailure::Forbidden { url: self.url.clone(), why }
    }
}
