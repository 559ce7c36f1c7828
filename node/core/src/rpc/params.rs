//! The types that parameters can have.

use serde_json::Value;
use timecoin_api::Position;
use timecoin_protocol::amount::Amount;
use timecoin_protocol::hash::{BlockHash, Txid};
use timecoin_protocol::validator::Height;

/// A type that a parameter can have.
pub trait FromParam: Sized {
    /// Description of the type for error messages, such as "64 hexadecimal digits".
    const EXPECTED: &'static str;
    /// Converts a JSON value, or returns `None` if it has the wrong type.
    fn from_param(value: &Value) -> Option<Self>;
}

/// Describes a value briefly, for an error message.
#[must_use]
pub fn describe(value: &Value) -> String {
    match value {
        Value::Null => "null".to_owned(),
        Value::Array(list) => format!("a list of {}", list.len()),
        Value::Object(_) => "an object".to_owned(),
        Value::String(text) if text.starts_with("0x") && text.len() > 80 => "a text that begins with 0x".to_owned(),
        Value::String(text) if text.chars().count() > 80 => format!("a text of {} bytes", text.len()),
        other => other.to_string(),
    }
}

impl FromParam for Txid {
    const EXPECTED: &'static str = "a txid of 64 hexadecimal digits";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_str()?.parse().ok()
    }
}

impl FromParam for BlockHash {
    const EXPECTED: &'static str = "a block hash of 64 hexadecimal digits";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_str()?.parse().ok()
    }
}

impl FromParam for Height {
    const EXPECTED: &'static str = "a height, 0 or more";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_u64().map(Self)
    }
}

impl FromParam for u64 {
    const EXPECTED: &'static str = "an integer, 0 or more";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_u64()
    }
}

impl FromParam for Amount {
    const EXPECTED: &'static str = "a whole number of units (1 TIME is 100000000 units)";
    fn from_param(value: &Value) -> Option<Self> {
        let digits = value.as_str().filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
        value.as_u64().or_else(|| digits?.parse().ok()).map(Self)
    }
}

impl FromParam for u32 {
    const EXPECTED: &'static str = "an integer from 0 to 4294967295";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_u64()?.try_into().ok()
    }
}

impl FromParam for bool {
    const EXPECTED: &'static str = "true or false";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_bool()
    }
}

impl FromParam for String {
    const EXPECTED: &'static str = "a text";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_str().map(str::to_owned)
    }
}

impl FromParam for Vec<Value> {
    const EXPECTED: &'static str = "a list";
    fn from_param(value: &Value) -> Option<Self> {
        value.as_array().cloned()
    }
}

impl FromParam for Position {
    const EXPECTED: &'static str = "{\"height\": integer, \"position\": integer}";
    fn from_param(value: &Value) -> Option<Self> {
        let height = Height::from_param(value.get("height")?)?;
        Some(Self { height, position: u32::from_param(value.get("position")?)? })
    }
}

/// The text of one address, or a list of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses(pub Vec<String>);

impl FromParam for Addresses {
    const EXPECTED: &'static str = "a text, or a list of one or more texts";
    fn from_param(value: &Value) -> Option<Self> {
        let items = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        if items.is_empty() {
            return None;
        }
        items.iter().map(String::from_param).collect::<Option<_>>().map(Self)
    }
}

/// Bytes in hexadecimal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HexBytes(pub Vec<u8>);

impl FromParam for HexBytes {
    const EXPECTED: &'static str = "bytes in hexadecimal";
    fn from_param(value: &Value) -> Option<Self> {
        // Each payment passes through here. Both loops are free of branches, so the compiler makes them vector code.
        let digits = value.as_str()?.as_bytes();
        let is_hex = digits.iter().fold(true, |is_hex, digit| is_hex & digit.is_ascii_hexdigit());
        let (pairs, odd) = digits.as_chunks();
        // Letters of either case have bit 6 set, and count from 1 in their low bits.
        let nibble = |digit: u8| (digit & 0xf) + 9 * (digit >> 6);
        (is_hex && odd.is_empty())
            .then(|| Self(pairs.iter().map(|[high, low]| nibble(*high) << 4 | nibble(*low)).collect()))
    }
}

/// A block by its hash or its height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockId {
    /// By hash.
    Hash(BlockHash),
    /// By height.
    Height(Height),
}

impl FromParam for BlockId {
    const EXPECTED: &'static str = "a block hash of 64 hexadecimal digits, or a height";
    fn from_param(value: &Value) -> Option<Self> {
        if let Some(height) = value.as_u64() {
            return Some(Self::Height(Height(height)));
        }
        BlockHash::from_param(value).map(Self::Hash)
    }
}

/// Level of detail: 0, 1 or 2. `false` and `true` mean 0 and 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Verbosity(pub u64);

impl FromParam for Verbosity {
    const EXPECTED: &'static str = "0, 1, 2, true or false";
    fn from_param(value: &Value) -> Option<Self> {
        let level = value.as_bool().map(u64::from).or_else(|| value.as_u64())?;
        (level <= 2).then_some(Self(level))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn true_is_verbosity_one() {
        assert_eq!(Verbosity::from_param(&Value::Bool(true)), Some(Verbosity(1)));
        assert_eq!(Verbosity::from_param(&serde_json::json!(3)), None);
    }
}
