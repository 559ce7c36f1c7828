//! Reads types from JSON, and writes it.
//!
//! `serde_json` can do this too, but its error messages, its two readers and its reading of structs
//! from arrays enlarge the WebAssembly module, which phones load. The callers word their own errors.

use serde::de::value::{BorrowedStrDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde_json::Value;

/// Returns the `T` in a JSON value, or `None` if it has another form.
pub(crate) fn read<T: DeserializeOwned>(value: &Value) -> Option<T> {
    T::deserialize(Reader(value)).ok()
}

/// Returns the `T` in a JSON text, or `None` if it is malformed or has another form.
pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> Option<T> {
    read(&serde_json::from_slice(text.as_bytes()).ok()?)
}

/// Returns a value as text. Its `Display` would link the `Debug` of strings, with 3 kB of tables of Unicode.
pub(crate) fn text(value: &Value) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

#[derive(Debug, thiserror::Error)]
#[error("unexpected JSON")]
struct Mismatch;

impl de::Error for Mismatch {
    fn custom<T>(_: T) -> Self {
        Self
    }
}

struct Reader<'a>(&'a Value);

impl<'a> IntoDeserializer<'a, Mismatch> for Reader<'a> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// Defines methods of [`Deserializer`] as calls of another one.
macro_rules! forward {
    ($target:ident: $($method:ident($($unused:ty),*))*) => {$(
        fn $method<V: Visitor<'a>>(self, $(_: $unused,)* visitor: V) -> Result<V::Value, Mismatch> {
            self.$target(visitor)
        }
    )*};
}

impl<'a> Deserializer<'a> for Reader<'a> {
    type Error = Mismatch;

    fn deserialize_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        match self.0 {
            Value::Null => visitor.visit_unit(),
            Value::Bool(_) => self.deserialize_bool(visitor),
            Value::Number(number) => match (number.as_u64(), number.as_i64()) {
                (Some(number), _) => visitor.visit_u64(number),
                (_, Some(number)) => visitor.visit_i64(number),
                _ => visitor.visit_f64(number.as_f64().ok_or(Mismatch)?),
            },
            Value::String(_) => self.deserialize_str(visitor),
            Value::Array(_) => self.deserialize_seq(visitor),
            Value::Object(_) => self.deserialize_map(visitor),
        }
    }

    fn deserialize_bool<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_bool(self.0.as_bool().ok_or(Mismatch)?)
    }

    fn deserialize_u64<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_u64(self.0.as_u64().ok_or(Mismatch)?)
    }

    fn deserialize_str<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_borrowed_str(self.0.as_str().ok_or(Mismatch)?)
    }

    fn deserialize_seq<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        SeqDeserializer::new(self.0.as_array().ok_or(Mismatch)?.iter().map(Reader)).deserialize_any(visitor)
    }

    fn deserialize_map<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_map(MapDeserializer::new(self.0.as_object().ok_or(Mismatch)?.iter().map(field)))
    }

    fn deserialize_option<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        if self.0.is_null() { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'a>>(self, _: &str, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_newtype_struct(self)
    }

    /// Reads a variant without fields.
    fn deserialize_enum<V: Visitor<'a>>(self, _: &str, _: &[&str], visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_enum(BorrowedStrDeserializer::new(self.0.as_str().ok_or(Mismatch)?))
    }

    fn deserialize_ignored_any<V: Visitor<'a>>(self, visitor: V) -> Result<V::Value, Mismatch> {
        visitor.visit_unit()
    }

    forward!(deserialize_u64: deserialize_u8() deserialize_u16() deserialize_u32());
    forward!(deserialize_str: deserialize_string() deserialize_identifier());
    forward!(deserialize_seq: deserialize_tuple(usize) deserialize_tuple_struct(&str, usize));
    forward!(deserialize_map: deserialize_struct(&str, &[&str]));

    serde::forward_to_deserialize_any! {
        <V: Visitor<'a>> i8 i16 i32 i64 i128 u128 f32 f64 char bytes byte_buf unit unit_struct
    }
}

fn field<'a>((name, value): (&'a String, &'a Value)) -> (BorrowedStrDeserializer<'a, Mismatch>, Reader<'a>) {
    (BorrowedStrDeserializer::new(name), Reader(value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use serde_json::json;
    use std::collections::BTreeMap;
    use timecoin_protocol::amount::Amount;
    use timecoin_protocol::hash::Txid;

    #[derive(Debug, PartialEq, Deserialize)]
    enum Kind {
        Known,
        #[serde(other)]
        Other,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Inner {
        amount: Amount,
        change: Option<i64>,
        share: Option<f64>,
    }

    #[derive(Debug, PartialEq, Deserialize)]
    struct Sample {
        kind: Kind,
        index: u32,
        is_set: Option<bool>,
        pair: [String; 2],
        heights: BTreeMap<Txid, Option<u64>>,
        #[serde(flatten)]
        inner: Inner,
    }

    #[test]
    fn any_value_in_any_field_is_read_as_serde_json_reads_it() {
        let heights = json!({"07".repeat(32): 5, "08".repeat(32): null});
        let whole = json!({"kind": "Known", "index": 1, "pair": ["a", "b"], "heights": heights, "amount": u64::MAX});
        assert_eq!(parse::<Sample>(&whole.to_string()).unwrap().inner.amount, Amount(u64::MAX));
        let values = json!([null, true, 0, -1, 1.5, 1_u64 << 32, "Known", "7", [], ["a"], ["c", "d"], ["a", "b", "c"], {}, {"a": 1}]);
        for name in ["kind", "index", "is_set", "pair", "heights", "amount", "change", "share", "unknown"] {
            for value in values.as_array().unwrap() {
                let mut changed = whole.clone();
                changed[name] = value.clone();
                assert_eq!(read(&changed), Sample::deserialize(&changed).ok(), "{changed}");
            }
            let mut lacking = whole.clone();
            lacking.as_object_mut().unwrap().remove(name);
            assert_eq!(read(&lacking), Sample::deserialize(&lacking).ok(), "{lacking}");
        }
    }

    #[test]
    fn a_torn_text_is_refused() {
        let text = r#"{"amount":12,"change":-3}"#;
        assert!(parse::<Inner>(text).is_some());
        assert!((0..text.len()).all(|length| parse::<Inner>(&text[..length]).is_none()));
    }
}
