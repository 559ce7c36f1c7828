//! Merges the layers: defaults, file, environment, flags. The last one to set a key wins.

use super::DEFAULT_FILE;
use super::error::{ConfigError, Origin};
use super::keys::{KEYS, Key};
use super::layers::{self, Entry, Layer, Override, Value};
use super::settings::Settings;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use timecoin_client::text::read_text;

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
    pub(crate) fn sets(&self, key: &str, text: &str) -> bool {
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
    /// The values of the keys that version 0.2.0 had. [`values`](Self::values) has all.
    pub settings: Settings,
    /// Base directory for relative paths in the file.
    pub directory: PathBuf,
    /// The configuration file, if there is one.
    pub(crate) file: Option<PathBuf>,
    origins: BTreeMap<&'static str, Origin>,
    /// The values of the keys that [`Settings`] lacks, since it cannot gain fields.
    added: BTreeMap<&'static str, Value>,
}

impl Effective {
    /// Returns the source of a key's value.
    #[must_use]
    pub fn origin(&self, key: &str) -> Origin {
        self.origins.get(key).cloned().unwrap_or(Origin::Default)
    }

    /// Returns every key with its value, as JSON, and its origin, in the order of the default file.
    #[must_use]
    pub fn values(&self) -> Vec<(&'static Key, serde_json::Value, Origin)> {
        let all = serde_json::to_value(&self.settings).unwrap_or_default();
        let value = |key: &Key| match self.added(key.name) {
            Some(value) => value.to_json(),
            None => all.pointer(&pointer(key)).cloned().unwrap_or_default(),
        };
        KEYS.iter().map(|key| (key, value(key), self.origin(key.name))).collect()
    }

    /// Returns the value of a key that [`Settings`] lacks.
    pub(crate) fn added(&self, key: &str) -> Option<&Value> {
        self.added.get(key)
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
    let entries: Vec<Entry> = [file, environment, flags].into_iter().flat_map(|layer| layer.entries).collect();
    let defaults = layers::file(Path::new("default.toml"), &all_defaults())?.entries;
    let directory = sources.file.as_deref().and_then(Path::parent).map(Path::to_owned).unwrap_or_default();
    Ok(Effective { file: sources.file.clone(), ..merge(&defaults, &entries, directory)? })
}

/// Returns the default file with the keys that are commented out in it.
fn all_defaults() -> String {
    let is_key = |rest: &&str| rest.starts_with(|first: char| first.is_ascii_lowercase());
    DEFAULT_FILE.split_inclusive('\n').map(|line| line.strip_prefix('#').filter(is_key).unwrap_or(line)).collect()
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

/// Merges entries, of which later ones win. Only keys that [`Settings`] lacks need `defaults`.
fn merge(defaults: &[Entry], entries: &[Entry], directory: PathBuf) -> Result<Effective, ConfigError> {
    let fields = serde_json::to_value(Settings::default()).unwrap_or_default();
    let has_field = |entry: &&Entry| fields.pointer(&pointer(entry.key)).is_some();
    let mut settings = config::Config::builder();
    for entry in entries.iter().filter(has_field) {
        settings = settings.set_override(entry.key.name, config::ValueKind::from(entry.value.clone()))?;
    }
    let added = defaults.iter().chain(entries).filter(|entry| !has_field(entry));
    Ok(Effective {
        settings: settings.build()?.try_deserialize()?,
        directory,
        file: None,
        origins: entries.iter().map(|entry| (entry.key.name, entry.origin.clone())).collect(),
        added: added.map(|entry| (entry.key.name, entry.value.clone())).collect(),
    })
}

/// Returns the JSON pointer of a key in [`Settings`].
fn pointer(key: &Key) -> String {
    format!("/{}", key.name.replace('.', "/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Kind;

    #[test]
    fn a_key_without_a_field_has_a_default_and_can_be_overridden() {
        static LATER: Key = Key { name: "node.later", kind: Kind::Switch };
        static ARCHIVE: Key = Key { name: "node.archive", kind: Kind::Switch };
        let flag = Origin::Flag { flag: "--set".to_owned() };
        let entry = |key, on| Entry { key, value: Value::Switch(on), origin: flag.clone() };
        let defaults = [entry(&LATER, false)];

        let unset = merge(&defaults, &[], PathBuf::new()).unwrap();
        assert_eq!((unset.added(LATER.name), unset.origin(LATER.name)), (Some(&Value::Switch(false)), Origin::Default));
        let set = merge(&defaults, &[entry(&LATER, true), entry(&ARCHIVE, true)], PathBuf::new()).unwrap();
        assert_eq!((set.added(LATER.name), set.origin(LATER.name)), (Some(&Value::Switch(true)), flag));
        assert!(set.settings.node.archive && set.added(ARCHIVE.name).is_none());
    }
}
