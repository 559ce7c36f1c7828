//! JSON Schemas of results and notifications, derived from their types.
//!
//! `rpc.discover` publishes them. They also mark the amounts that [`Schemas::add_amount_texts`]
//! repeats as text, for clients whose JSON parser rounds integers above 2^53.

use super::events::Topic;
use super::method::Method;
use schemars::generate::SchemaSettings;
use schemars::transform::{RecursiveTransform, Transform};
use schemars::{Schema, SchemaGenerator};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use timecoin_api as api;

/// Prefix of a reference to a shared component.
const COMPONENTS: &str = "#/components/schemas/";
/// Name of the component for amounts and weights.
const UNITS: &str = "Units";

/// Field that says whether the node is current. The server adds it to each object and error of a method about money.
pub(super) const CURRENT: &str = "current";

/// A function that returns the schema of a type.
pub(super) type Describe = fn(&mut SchemaGenerator) -> Schema;

/// The schemas of all results and notifications.
#[derive(Debug)]
pub(super) struct Schemas {
    /// Schemas by the name of their method or notification.
    pub(super) named: BTreeMap<&'static str, Value>,
    /// Shared components by name.
    pub(super) components: Map<String, Value>,
}

impl Schemas {
    /// Derives the schemas of the methods' results and of the notifications.
    pub(super) fn new(methods: &[&Method]) -> Self {
        let settings = SchemaSettings::draft2020_12().for_serialize();
        let mut generator = settings.with(|settings| settings.definitions_path = COMPONENTS.into()).into_generator();
        let notifications: [(_, Describe); 3] = [
            (Topic::Blocks.names().0, SchemaGenerator::subschema_for::<api::NewBlock>),
            (Topic::Finality.names().0, SchemaGenerator::subschema_for::<api::FinalityWithReceipt>),
            (Topic::Address.names().0, SchemaGenerator::subschema_for::<api::AddressNews>),
        ];
        let results = methods.iter().map(|method| (method.name, method.schema));
        let mut named: BTreeMap<_, Value> =
            results.chain(notifications).map(|(name, describe)| (name, describe(&mut generator).into())).collect();
        let mut components = generator.take_definitions(false);
        for schema in
            named.values_mut().chain(components.values_mut()).filter_map(|value| <&mut Schema>::try_from(value).ok())
        {
            RecursiveTransform(simplify).transform(schema);
            RecursiveTransform(complete_fields).transform(schema);
        }
        let mut schemas = Self { named, components };
        for method in methods.iter().filter(|method| method.about_money).map(|method| method.name) {
            if let Some(mut result) = schemas.named.remove(method) {
                schemas.declare_current(&mut result);
                schemas.named.insert(method, result);
            }
        }
        schemas
    }

    /// Adds the field [`CURRENT`] to the objects that a result is, or lists.
    fn declare_current(&mut self, schema: &mut Value) {
        if let Some((name, mut component)) = component_name(schema).and_then(|name| self.components.remove_entry(name))
        {
            self.declare_current(&mut component);
            self.components.insert(name, component);
        } else if let Some(Value::Object(fields)) = schema.get_mut("properties") {
            let about = "False if this node may not know the latest payments.";
            fields.insert(CURRENT.to_owned(), json!({"type": "boolean", "description": about}));
        } else if let Some(Value::Array(alternatives)) = schema.get_mut("anyOf") {
            alternatives.iter_mut().for_each(|alternative| self.declare_current(alternative));
        } else if let Some(item) = schema.get_mut("items") {
            self.declare_current(item);
        }
    }

    /// Returns the component that a schema refers to, or the schema itself.
    fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        component_name(schema).and_then(|name| self.components.get(name)).unwrap_or(schema)
    }

    /// Adds a sibling `<field>_text` to each amount in `value`, whose schema is called `name`.
    pub(super) fn add_amount_texts(&self, name: &str, value: &mut Value) {
        if let Some(schema) = self.named.get(name) {
            self.add_texts(schema, value);
        }
    }

    fn add_texts(&self, schema: &Value, value: &mut Value) {
        let schema = self.resolve(schema);
        for alternative in schema.get("anyOf").and_then(Value::as_array).into_iter().flatten() {
            self.add_texts(alternative, value);
        }
        if let (Some(schema), Some(items)) = (schema.get("items"), value.as_array_mut()) {
            for item in items {
                self.add_texts(schema, item);
            }
        }
        let Some(fields) = value.as_object_mut() else { return };
        if let Some(schema) = schema.get("additionalProperties") {
            for field in fields.values_mut() {
                self.add_texts(schema, field);
            }
        }
        for (name, schema) in schema.get("properties").and_then(Value::as_object).into_iter().flatten() {
            if let Some(amount) = schema.get("x-text-of").and_then(|source| fields.get(source.as_str()?)) {
                fields.insert(name.clone(), as_text(amount));
            } else if let Some(field) = fields.get_mut(name) {
                self.add_texts(schema, field);
            }
        }
    }

    /// Returns the names and descriptions of the fields that the schema called `name` can have at its
    /// top level, or in the entries of a list.
    pub(super) fn fields(&self, name: &str) -> BTreeMap<&str, &str> {
        let mut fields = BTreeMap::new();
        let mut open = Vec::from_iter(self.named.get(name));
        while let Some(schema) = open.pop().map(|schema| self.resolve(schema)) {
            open.extend(alternatives(schema).iter().filter(|other| *other != schema));
            open.extend(schema.get("items").or_else(|| schema.get("additionalProperties")));
            let properties = schema.get("properties").and_then(Value::as_object).into_iter().flatten();
            fields.extend(
                properties.filter_map(|(name, field)| Some((name.as_str(), field.get("description")?.as_str()?))),
            );
        }
        fields
    }
}

/// Returns an amount, or each one in a list, in decimal digits.
fn as_text(amount: &Value) -> Value {
    match amount {
        Value::Array(amounts) => amounts.iter().map(as_text).collect(),
        _ => amount.as_number().map(ToString::to_string).into(),
    }
}

fn component_name(schema: &Value) -> Option<&str> {
    schema.get("$ref")?.as_str()?.strip_prefix(COMPONENTS)
}

/// Returns the members of `anyOf`, or the schema itself.
fn alternatives(schema: &Value) -> &[Value] {
    schema.get("anyOf").and_then(Value::as_array).map_or(std::slice::from_ref(schema), Vec::as_slice)
}

/// Removes the details of Rust's types, and writes a list of types as `anyOf`.
fn simplify(schema: &mut Schema) {
    let Some(keywords) = schema.as_object_mut() else { return };
    keywords.retain(|name, value| match name.as_str() {
        "format" | "minimum" | "maximum" | "default" => false,
        _ => name != "additionalProperties" || value.is_object(),
    });
    if let Some(Value::String(description)) = keywords.get_mut("description") {
        *description = description.replace('\n', " ");
    }
    // schemars writes such a list only for an `Option`, as its type and "null".
    let Some(kind) = keywords.get("type").and_then(|kinds| kinds.get(0)).cloned() else { return };
    keywords.insert("type".to_owned(), kind);
    let annotations = ["description", "x-nullable"].map(|name| keywords.remove_entry(name));
    let inner = std::mem::take(keywords);
    keywords.insert("anyOf".to_owned(), json!([inner, {"type": "null"}]));
    keywords.extend(annotations.into_iter().flatten());
}

/// Takes `null` from the fields that are absent instead, and declares the text of each amount.
fn complete_fields(schema: &mut Schema) {
    let required = schema.get("required").and_then(Value::as_array).cloned().unwrap_or_default();
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    let mut texts = Vec::new();
    for (name, field) in properties.iter_mut() {
        let Some(keywords) = field.as_object_mut() else { continue };
        let is_nullable = keywords.remove("x-nullable").is_some() || required.iter().any(|other| other == name);
        if !is_nullable && let Some(Value::Array(alternatives)) = keywords.remove("anyOf") {
            keywords.extend(alternatives.first().and_then(Value::as_object).cloned().unwrap_or_default());
        }
        let text = match alternatives(field) {
            [only] if component_name(only) == Some(UNITS) => json!({"type": "string", "x-text-of": name}),
            [first, nothing] if component_name(first) == Some(UNITS) => {
                json!({"anyOf": [{"type": "string"}, nothing], "x-text-of": name})
            }
            [list] if list.get("items").and_then(component_name) == Some(UNITS) => {
                json!({"type": "array", "items": {"type": "string"}, "x-text-of": name})
            }
            _ => continue,
        };
        texts.push((format!("{name}_text"), text));
    }
    properties.extend(texts);
}
