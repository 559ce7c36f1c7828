//! Parsers for paths, host names, web origins and watched validators.

use super::error::Fault;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use timecoin_common::text::clean_path;
use timecoin_protocol::keys::PublicKey;

/// Maximum length of the name of a watched validator, in characters.
const NAME_CHARS_MAX: usize = 64;

/// A validator that metrics and log report on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedValidator {
    /// The operator's name for the validator.
    pub name: String,
    /// The validator key.
    pub key: PublicKey,
}

/// Cleans a path and resolves it against `base`. A path that exists as written is kept, so that a
/// node still finds its data and its vote history.
pub(super) fn path(base: &Path, text: &str, from_environment: bool) -> Result<PathBuf, Fault> {
    let refused = |why: &str| Fault::Path { text: text.to_owned(), why: why.to_owned() };
    if text.is_empty() {
        Err(Fault::Empty)
    } else if base.join(text).exists() {
        Ok(base.join(text))
    } else if text.contains(char::REPLACEMENT_CHARACTER) {
        Err(refused("it is not valid UTF-8"))
    } else if text.trim().contains(char::is_control) && !from_environment {
        let why = "it has a control character; in TOML, `\\n` and `\\t` are escapes, so write a Windows path in single quotes";
        Err(Fault::Path { text: text.escape_debug().to_string(), why: why.to_owned() })
    } else {
        let path = base.join(clean_path(text).map_err(|error| refused(&error.to_string()))?);
        // `docker run --env-file` passes comments and variables on as they are.
        let is_odd = |name: &str| name.contains(" #") || name.contains("\t#") || name.contains('$');
        let mut new_names = path.ancestors().take_while(|part| !part.exists()).filter_map(Path::file_name);
        if from_environment && new_names.any(|name| is_odd(&name.to_string_lossy())) {
            return Err(refused("it contains a comment or an unexpanded variable; write only the path"));
        }
        Ok(path)
    }
}

/// Parses `NAME=KEY`.
pub(super) fn watched_validator(text: &str) -> Result<WatchedValidator, Fault> {
    let parsed = text.rsplit_once('=').and_then(|(name, key)| {
        let name = name.trim();
        let key = key.trim().parse().ok()?;
        let fits = (1..=NAME_CHARS_MAX).contains(&name.chars().count());
        (fits && !name.contains(char::is_control)).then(|| WatchedValidator { name: name.to_owned(), key })
    });
    parsed.ok_or_else(|| Fault::Watched(text.to_owned()))
}

/// Parses a name or IP address into the form that it has in a `Host` header, without a port.
pub fn host_name(text: &str) -> Result<String, Fault> {
    if let Ok(ip) = text.trim_matches(['[', ']']).parse::<Ipv6Addr>() {
        return Ok(format!("[{ip}]"));
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_name = !text.is_empty() && !text.starts_with('.') && text.bytes().all(is_allowed);
    if is_name { Ok(text.to_owned()) } else { Err(Fault::HostName(text.to_owned())) }
}

/// Parses an origin into the form that browsers send: scheme, host, and any non-default port.
pub fn web_origin(text: &str) -> Result<String, Fault> {
    for (scheme, default_port) in [("https://", ":443"), ("http://", ":80")] {
        let Some(host) = text.strip_prefix(scheme) else { continue };
        if !host.is_empty() && !host.contains(['/', '*', '?', '#', '@', ' ']) && host == host.to_lowercase() {
            return Ok(text.strip_suffix(default_port).unwrap_or(text).to_owned());
        }
    }
    Err(Fault::WebOrigin(text.to_owned()))
}
