//! The configuration layers: file, environment and flags. Each is parsed into entries with known
//! keys and well-typed values in range. Anything else is a [`Problem`].

use super::error::{ConfigError, Origin, Problem};
use super::keys::{ENVIRONMENT_PREFIX, Key, Kind, find, nearest};
use std::path::Path;
use timecoin_common::text::{clean_text, toml_advice};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Number of problems after which the rest of a file is skipped. It is then hardly a configuration.
const PROBLEMS_MAX: usize = 100;

/// A value of a known key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// A string.
    Text(String),
    /// A list.
    List(Vec<String>),
    /// A boolean.
    Switch(bool),
    /// A number.
    Number(u64),
}

impl Value {
    pub(super) fn to_json(&self) -> serde_json::Value {
        match self {
            Self::Text(text) => text.as_str().into(),
            Self::List(items) => items.as_slice().into(),
            Self::Switch(on) => (*on).into(),
            Self::Number(number) => (*number).into(),
        }
    }
}

/// One key set by a layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key.
    pub key: &'static Key,
    /// Its value.
    pub value: Value,
    /// Source of the value.
    pub origin: Origin,
}

/// One setting of the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Override {
    /// `section.key`.
    pub key: String,
    /// The value as typed; lists are separated by commas.
    pub text: String,
    /// The flag as typed.
    pub flag: String,
}

/// The entries and problems of one layer.
#[derive(Debug, Default)]
pub(super) struct Layer {
    pub entries: Vec<Entry>,
    pub problems: Vec<Problem>,
}

impl Layer {
    fn add(&mut self, key: &'static Key, value: Result<Value, String>, origin: Origin) {
        match (value, key.kind) {
            (Ok(Value::Number(found)), Kind::Number { min, max }) if found < min || found > max => {
                self.problems.push(Problem::OutOfRange { origin, key: key.name, min, max, found });
            }
            (Ok(value), _) => self.entries.push(Entry { key, value, origin }),
            (Err(found), kind) => {
                self.problems.push(Problem::WrongKind { origin, key: key.name, expected: kind.name(), found });
            }
        }
    }

    fn unknown(&mut self, key: &str, origin: Origin) {
        self.problems.push(Problem::UnknownKey { origin, key: key.to_owned(), near: nearest(key) });
    }

    fn add_text(&mut self, name: &str, text: &str, origin: Origin) {
        match find(name) {
            Some(key) => self.add(key, value_of_text(key, text), origin),
            None => self.unknown(name, origin),
        }
    }
}

/// Reads the text of a configuration file; `path` is for messages only.
pub(super) fn file(path: &Path, text: &str) -> Result<Layer, ConfigError> {
    let table = DeTable::parse(text).map_err(|error| ConfigError::Syntax {
        path: path.to_owned(),
        line: error.span().map_or(1, |span| line_of(text, span.start)),
        message: format!("{}{}", error.message(), toml_advice(text, &error)),
    })?;
    let mut layer = Layer::default();
    for (section, content) in table.get_ref() {
        if layer.problems.len() >= PROBLEMS_MAX {
            break;
        }
        let at = |start: usize| Origin::File { path: path.to_owned(), line: line_of(text, start) };
        let Some(keys) = content.get_ref().as_table() else {
            layer.unknown(section.get_ref(), at(section.span().start));
            continue;
        };
        if keys.is_empty() && !is_section(section.get_ref()) {
            layer.unknown(section.get_ref(), at(section.span().start));
        }
        for (name, value) in keys.iter().take(PROBLEMS_MAX) {
            let full = format!("{}.{}", section.get_ref(), name.get_ref());
            let origin = at(name.span().start);
            match find(&full) {
                Some(key) => layer.add(key, value_of_toml(key.kind, value), origin),
                None => layer.unknown(&full, origin),
            }
        }
    }
    Ok(layer)
}

fn is_section(name: &str) -> bool {
    super::KEYS.iter().any(|key| key.name.split('.').next() == Some(name))
}

fn line_of(text: &str, offset: usize) -> usize {
    text.bytes().take(offset).filter(|byte| *byte == b'\n').count().saturating_add(1)
}

/// The variable that names the configuration file, and so is no setting.
pub const CONFIG_VARIABLE: &str = "TIMED_CONFIG";

/// Reads the variables that begin with `TIMED_` and ignores all others.
pub(super) fn environment(variables: impl IntoIterator<Item = (String, String)>) -> Layer {
    let mut layer = Layer::default();
    for (variable, text) in variables {
        // The first name in a `.env` file may start with a byte-order mark.
        let variable = clean_text(&variable).to_owned();
        let Some(rest) = variable.strip_prefix(ENVIRONMENT_PREFIX) else { continue };
        if variable == CONFIG_VARIABLE || super::kubernetes::is_service_link(&variable, &text) {
            continue;
        }
        let name = rest.to_lowercase().replace("__", ".");
        layer.add_text(&name, &text, Origin::Environment { variable });
    }
    layer
}

/// Reads the settings of the command line.
pub(super) fn flags(overrides: &[Override]) -> Layer {
    let mut layer = Layer::default();
    for Override { key, text, flag } in overrides {
        layer.add_text(key, text, Origin::Flag { flag: flag.clone() });
    }
    layer
}

/// Parses a value, or returns a description of what was found instead.
fn value_of_text(key: &Key, written: &str) -> Result<Value, String> {
    let text = clean_text(written);
    let wrong = || format!("\"{text}\"");
    match key.kind {
        // Paths are cleaned later, unless they exist as written.
        Kind::Text if key.is_path() && !text.is_empty() => Ok(Value::Text(written.to_owned())),
        Kind::Text => Ok(Value::Text(text.to_owned())),
        Kind::List => {
            // Accept the syntax of the file, too. Brackets without quotes enclose an IPv6 address.
            let array = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
            let text = array.filter(|items| items.is_empty() || items.contains(['"', '\''])).unwrap_or(text);
            let items = text.split(',').map(clean_text).filter(|item| !item.is_empty());
            Ok(Value::List(items.map(str::to_owned).collect()))
        }
        Kind::Switch => text.parse().map(Value::Switch).map_err(|_| wrong()),
        Kind::Number { .. } => text.parse().map(Value::Number).map_err(|_| wrong()),
    }
}

fn value_of_toml(kind: Kind, value: &Spanned<DeValue<'_>>) -> Result<Value, String> {
    let value = value.get_ref();
    let read = match kind {
        Kind::Text => value.as_str().map(|text| Value::Text(text.to_owned())),
        Kind::List => value.as_array().and_then(|items| {
            let texts = items.iter().map(|item| item.get_ref().as_str().map(str::to_owned));
            texts.collect::<Option<Vec<_>>>().map(Value::List)
        }),
        Kind::Switch => value.as_bool().map(Value::Switch),
        Kind::Number { .. } => value
            .as_integer()
            .and_then(|digits| u64::from_str_radix(digits.as_str(), digits.radix()).ok())
            .map(Value::Number),
    };
    read.ok_or_else(|| describe(value))
}

fn describe(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("\"{text}\""),
        DeValue::Integer(digits) => digits.as_str().to_owned(),
        DeValue::Float(digits) => digits.as_str().to_owned(),
        DeValue::Boolean(on) => on.to_string(),
        other => format!("a value of type {}", other.type_str()),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_syntax_error_names_curly_quotes_backslashes_and_no_break_spaces() {
        let read = |line: &str| super::file("config.toml".as_ref(), &format!("# “a\\b”\r\n[node]\r\n{line}\r\n"));
        let cases = [
            ("data_dir = “data”", "curly quotes"),
            ("data_dir = \"data”", "curly quotes"),
            ("data_dir = „my data“", "curly quotes"),
            (r#"data_dir = "C:\Users\data""#, "single quotes"),
            (r#"data_dir = "D:\""#, "single quotes"),
            ("data_dir\u{a0}= \"data\"", "no-break space"),
        ];
        for (line, cause) in cases {
            let message = read(line).unwrap_err().to_string();
            assert!(message.starts_with("config.toml:3: ") && message.contains(cause), "{message}");
        }
        assert!(!read("data_dir = # “none”").unwrap_err().to_string().contains("curly"));
        assert!(read(r"data_dir = 'C:\node\data'").unwrap().problems.is_empty());
        // TOML accepts `\n` and `\t` as escapes, so only the path shows the mistake.
        let fault = crate::config::values::path("".as_ref(), "C:\node\temp", false).unwrap_err();
        assert!(fault.to_string().contains("single quotes"), "{fault}");
    }
}
