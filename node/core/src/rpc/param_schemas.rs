//! JSON Schemas of parameters, with the contents of their lists and objects.

use super::method::Param;
use serde_json::{Value, json};

pub(super) fn schema_of(param: &Param) -> Value {
    let kinds: Vec<&str> = param.kind.split('|').collect();
    let is_nested = kinds.iter().any(|kind| matches!(*kind, "array" | "object"));
    let mut schema = if is_nested { contents(param.name) } else { json!({}) };
    if let Some(keywords) = schema.as_object_mut() {
        keywords.insert("type".to_owned(), if let [kind] = kinds.as_slice() { json!(kind) } else { json!(kinds) });
    }
    schema
}

/// Returns the keywords for the list or object in a parameter. A name means the same in all methods.
fn contents(name: &str) -> Value {
    let text = json!({"type": "string"});
    let integer = json!({"type": "integer"});
    let units = json!({"type": ["integer", "string"]});
    let object =
        |fields: Value, required: &[&str]| json!({"type": "object", "properties": fields, "required": required});
    let coin = object(json!({"txid": text, "vout": integer, "amount": units, "amount_text": text}), &["txid", "vout"]);
    match name {
        "address" | "addresses" | "ids" | "rawtxs" | "signers" | "txids" => json!({"items": text}),
        "before" => object(json!({"height": integer, "position": integer}), &["height", "position"]),
        "inputs" => json!({"items": {"anyOf": [coin, text]}}),
        "memo" => object(json!({"hex": text}), &["hex"]),
        "options" => object(json!({"limit": integer, "after": {"anyOf": [coin, {"type": "null"}]}}), &[]),
        "outputs" => {
            let bond = object(json!({"validator": text, "owner": text}), &["validator", "owner"]);
            let long = object(json!({"amount": units, "address": text, "bond": bond, "unbonding": bond}), &["amount"]);
            let short = json!({"type": "object", "additionalProperties": units});
            json!({"items": {"anyOf": [long, short]}, "additionalProperties": units})
        }
        _ => json!({}),
    }
}
