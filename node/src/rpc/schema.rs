//! JSON Schemas of results and notifications, built from the definitions in `results.txt`.
//!
//! `rpc.discover` publishes them. They also mark the amounts that [`add_amount_texts`] repeats as
//! text, for clients whose JSON parser rounds integers above 2^53.

use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

/// Prefix of a reference to a shared component.
const COMPONENTS: &str = "#/components/schemas/";

/// Unparsed definitions by name.
type Definitions<'a> = BTreeMap<&'a str, &'a str>;

static SCHEMAS: LazyLock<Map<String, Value>> = LazyLock::new(|| {
    let lines: Vec<&str> = include_str!("results.txt").lines().filter(|line| !line.starts_with('#')).collect();
    let text = lines.join(" ");
    let definitions: Definitions<'_> = text.split(';').filter_map(|entry| entry.trim().split_once(" = ")).collect();
    let schema = |body: &str| if body.contains([':', '.']) { object(body, &definitions) } else { of_type(body) };
    definitions.iter().map(|(name, body)| ((*name).to_owned(), schema(body))).collect()
});

/// Returns the schema of a method's result, a notification or a component.
pub(super) fn named(name: &str) -> Option<&'static Value> {
    SCHEMAS.get(name)
}

/// Returns the shared components by name.
pub(super) fn components() -> BTreeMap<&'static String, &'static Value> {
    SCHEMAS.iter().filter(|(name, _)| name.starts_with(char::is_uppercase)).collect()
}

fn of_type(kind: &str) -> Value {
    if kind.starts_with('\'') {
        let texts: Vec<&str> = kind.split('|').map(|text| text.trim_matches('\'')).collect();
        json!({"type": "string", "enum": texts})
    } else if kind.contains('|') {
        json!({"anyOf": kind.split('|').map(of_type).collect::<Vec<_>>()})
    } else if let Some(item) = kind.strip_suffix("[]") {
        json!({"type": "array", "items": of_type(item)})
    } else if let Some(item) = kind.strip_suffix("{}") {
        json!({"type": "object", "additionalProperties": of_type(item)})
    } else if kind.starts_with(char::is_uppercase) {
        json!({"$ref": format!("{COMPONENTS}{kind}")})
    } else {
        json!({"type": kind})
    }
}

fn object(body: &str, definitions: &Definitions<'_>) -> Value {
    let (mut properties, mut required) = (Map::new(), BTreeSet::new());
    let mut words: Vec<&str> = body.split_whitespace().collect();
    while let Some(word) = words.pop() {
        if let Some(included) = word.strip_prefix("..").and_then(|name| definitions.get(name)) {
            words.extend(included.split_whitespace());
        }
        let Some((fields, kind)) = word.split_once(':') else { continue };
        for field in fields.split(',') {
            let name = field.trim_end_matches('?');
            if name == field {
                required.insert(name);
            }
            properties.insert(name.to_owned(), of_type(kind));
            if kind.starts_with("Units") {
                let mut text = of_type(&kind.replace("Units", "string"));
                super::shape::extend(&mut text, json!({"x-text-of": name}));
                properties.insert(format!("{name}_text"), text);
            }
        }
    }
    json!({"type": "object", "properties": properties, "required": required})
}

/// Adds a sibling `<field>_text` to each amount in `value`, whose schema is called `name`.
pub(super) fn add_amount_texts(name: &str, value: &mut Value) {
    if let Some(schema) = named(name) {
        add_texts(schema, value);
    }
}

fn add_texts(schema: &Value, value: &mut Value) {
    if let Some(path) = schema.get("$ref").and_then(Value::as_str) {
        add_amount_texts(path.trim_start_matches(COMPONENTS), value);
    }
    for alternative in schema.get("anyOf").and_then(Value::as_array).into_iter().flatten() {
        add_texts(alternative, value);
    }
    if let (Some(schema), Some(items)) = (schema.get("items"), value.as_array_mut()) {
        for item in items {
            add_texts(schema, item);
        }
    }
    let Some(fields) = value.as_object_mut() else { return };
    if let Some(schema) = schema.get("additionalProperties") {
        for field in fields.values_mut() {
            add_texts(schema, field);
        }
    }
    for (name, schema) in schema.get("properties").and_then(Value::as_object).into_iter().flatten() {
        if let Some(amount) = schema.get("x-text-of").and_then(|source| fields.get(source.as_str()?)) {
            let text = amount.as_number().map(ToString::to_string);
            fields.insert(name.clone(), text.into());
        } else if let Some(field) = fields.get_mut(name) {
            add_texts(schema, field);
        }
    }
}
