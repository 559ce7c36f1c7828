//! Validates answers against `rpc.discover`. Unlike JSON Schema, it refuses undeclared fields.

use serde_json::Value;
use std::sync::LazyLock;

pub static DOCUMENT: LazyLock<Value> = LazyLock::new(timecoin_core::rpc::table::discover);

pub fn methods() -> impl Iterator<Item = &'static Value> {
    DOCUMENT["methods"].as_array().unwrap().iter()
}

pub fn described(name: &str) -> &'static Value {
    methods().find(|method| method["name"] == name).unwrap()
}

pub fn assert_result(method: &str, result: &Value) {
    assert_eq!(check(&described(method)["result"]["schema"], result), Ok(()), "{method} differs from its schema");
}

/// Asserts that `value` is a notification of one of the subscriptions.
pub fn assert_notification(value: &Value) {
    let schemas = methods().filter_map(|method| method.get("x-notification-schema"));
    assert_eq!(check_any(schemas, value), Ok(()), "a notification differs from its schema");
}

fn check_any<'a>(schemas: impl Iterator<Item = &'a Value>, value: &Value) -> Result<(), String> {
    let errors: Option<Vec<String>> = schemas.map(|schema| check(schema, value).err()).collect();
    errors.map_or(Ok(()), |errors| Err(errors.join("; ")))
}

pub fn check(schema: &Value, value: &Value) -> Result<(), String> {
    if let Some(path) = schema["$ref"].as_str() {
        return check(DOCUMENT.pointer(path.trim_start_matches('#')).unwrap(), value);
    }
    if let Some(alternatives) = schema["anyOf"].as_array() {
        return check_any(alternatives.iter(), value);
    }
    if let Some(kinds) = schema["type"].as_array() {
        let mut alternatives = vec![schema.clone(); kinds.len()];
        alternatives.iter_mut().zip(kinds).for_each(|(alternative, kind)| alternative["type"] = kind.clone());
        return check_any(alternatives.iter(), value);
    }
    match (schema["type"].as_str().unwrap(), value) {
        ("null", Value::Null) | ("boolean", Value::Bool(_)) => Ok(()),
        ("integer", Value::Number(number)) if !number.is_f64() => Ok(()),
        ("string", Value::String(_)) if schema["enum"].as_array().is_none_or(|texts| texts.contains(value)) => Ok(()),
        ("array", Value::Array(items)) => items.iter().try_for_each(|item| check(&schema["items"], item)),
        ("object", Value::Object(fields)) => {
            for name in schema["required"].as_array().into_iter().flatten() {
                fields.get(name.as_str().unwrap()).ok_or_else(|| format!("{name} is missing"))?;
            }
            fields.iter().try_for_each(|(name, field)| {
                match schema["properties"].get(name).or_else(|| schema.get("additionalProperties")) {
                    Some(schema) => check(schema, field).map_err(|error| format!("{name}: {error}")),
                    None if schema["properties"].is_null() => Ok(()),
                    None => Err(format!("{name} is not declared")),
                }
            })
        }
        (kind, _) => Err(format!("expected {kind}, found {value}")),
    }
}
