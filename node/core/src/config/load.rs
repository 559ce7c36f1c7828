//! Merges the layers: defaults, file, environment, flags. The last one to set a key wins.

use super::error::{ConfigError, Origin};
use super::keys::Key;
use super::layers::{self, Entry, Layer, Override, Value};
use super::settings::Settings;
use super::{DEFAULT_FILE, KEYS};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use timecoin_common::text::read_text;

/// Largest configuration file, in bytes. A thousand watched validators fit. Parsing can take 800 times as much.
const FILE_BYTES_MAX: usize = 256 << 10;

/// The sources of the configuration.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The configuration file, if there is one.
    pub file: Option<PathBuf>,
    /// The environment; see [`process_environment`].
    pub environment: Vec<(String, String)>,
    /// The command line.
    pub flags: Vec<Override>,
}

impl Sources {
    /// Returns whether the last source that sets `key` sets it to `text`. Ignores all problems.
    pub fn sets(&self, key: &str, text: &str) -> bool {
        let file = self.file.as_deref().and_then(|path| read_file(path).ok()).unwrap_or_default();
        let layers = [file, layers::environment(self.environment.iter().cloned()), layers::flags(&self.flags)];
        let last = layers.into_iter().flat_map(|layer| layer.entries).rfind(|entry| entry.key.name == key);
        last.is_some_and(|entry| entry.value == Value::Text(text.to_owned()))
    }
}

/// Returns the environment of this process. Invalid UTF-8 becomes U+FFFD, which paths refuse.
#[must_use]
pub fn process_environment() -> Vec<(String, String)> {
    let text = |raw: std::ffi::OsString| raw.to_string_lossy().into_owned();
    std::env::vars_os().map(|(name, value)| (text(name), text(value))).collect()
}

/// The effective configuration, with the source of each value.
#[derive(Clone, Debug)]
pub struct Effective {
    /// The values, which are not checked yet.
    pub settings: Settings,
    /// The configuration file, if there is one.
    pub(crate) file: Option<PathBuf>,
    entries: BTreeMap<&'static str, Entry>,
}

impl Effective {
    /// Merges the defaults and `given`, of which later entries win.
    pub(super) fn merge(file: Option<PathBuf>, given: impl IntoIterator<Item = Entry>) -> Self {
        // A test holds the default file to having a valid value for every key.
        let defaults = layers::file(Path::new("default.toml"), DEFAULT_FILE).unwrap_or_default().entries;
        let defaults = defaults.into_iter().map(|entry| Entry { origin: Origin::Default, ..entry });
        let entries: BTreeMap<_, _> = defaults.chain(given).map(|entry| (entry.key.name, entry)).collect();
        let mut settings = Settings::default();
        entries.values().for_each(|entry| settings.set(entry.key, entry.value.clone()));
        Self { settings, file, entries }
    }

    /// Returns the source of a key's value.
    #[must_use]
    pub fn origin(&self, key: &str) -> Origin {
        self.entries.get(key).map_or(Origin::Default, |entry| entry.origin.clone())
    }

    /// Returns every key with its value, as JSON, and its origin, in the order of the default file.
    #[must_use]
    pub fn values(&self) -> Vec<(&'static Key, serde_json::Value, Origin)> {
        let entries = KEYS.iter().filter_map(|key| self.entries.get(key.name));
        entries.map(|entry| (entry.key, entry.value.to_json(), entry.origin.clone())).collect()
    }
}

/// Reads all sources.
///
/// # Errors
/// [`ConfigError`]: the file cannot be read or is not TOML; or the complete list of unknown keys
/// and of values of the wrong kind or range.
pub fn load(sources: &Sources) -> Result<Effective, ConfigError> {
    let file = sources.file.as_deref().map(read_file).transpose()?.unwrap_or_default();
    let environment = layers::environment(sources.environment.iter().cloned());
    let flags = layers::flags(&sources.flags);
    let problems: Vec<_> =
        [&file, &environment, &flags].into_iter().flat_map(|layer| layer.problems.iter().cloned()).collect();
    if !problems.is_empty() {
        return Err(ConfigError::Problems(problems));
    }
    let given = [file, environment, flags].into_iter().flat_map(|layer| layer.entries);
    Ok(Effective::merge(sources.file.clone(), given))
}

fn read_file(path: &Path) -> Result<Layer, ConfigError> {
    let unreadable = |source| ConfigError::Unreadable { path: path.to_owned(), source };
    let text = read_text(path).map_err(unreadable)?;
    if text.len() > FILE_BYTES_MAX {
        let limit = format!("it is larger than {} KiB; is it the right file?", FILE_BYTES_MAX >> 10);
        return Err(unreadable(io::Error::new(io::ErrorKind::FileTooLarge, limit)));
    }
    layers::file(path, &text)
}
