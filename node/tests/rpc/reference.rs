//! Keeps the methods and types in `RPC.md` equal to `rpc.discover`. The introductions of the
//! subjects, and each method's text from its first example on, are written by hand.

use crate::support::schema::{DOCUMENT, methods};
use serde_json::Value;
use std::fmt::Write as _;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/RPC.md");
const BEGIN: &str = "\n## Methods\n";
const END: &str = "\n## Resuming a subscription\n";
const UPDATE: &str = "TIMECOIN_UPDATE_REFERENCE";

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn type_name(schema: &Value) -> String {
    let join = |names: Vec<String>| names.join(" or ");
    if let Some(path) = schema["$ref"].as_str() {
        return match path.rsplit('/').next().unwrap() {
            "Units" => "units".to_owned(),
            name => format!("[{name}](#{})", name.to_lowercase()),
        };
    }
    match schema["type"].as_str() {
        None if schema["type"].is_array() => join(list(&schema["type"]).iter().map(|kind| text(kind).into()).collect()),
        None => join(list(&schema["anyOf"]).iter().map(type_name).collect()),
        Some("array") if schema["items"].is_object() => format!("list of {}", type_name(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_name(&schema["additionalProperties"]))
        }
        Some(_) if schema["enum"].is_array() => {
            join(list(&schema["enum"]).iter().map(|word| format!("`{}`", text(word))).collect())
        }
        Some(kind) => kind.to_owned(),
    }
}

/// Returns the table of an object's fields, or nothing for other schemas.
fn field_table(schema: &Value) -> String {
    let Some(fields) = schema["properties"].as_object() else { return String::new() };
    let mut table = "\n| field | type | meaning |\n|---|---|---|\n".to_owned();
    for (name, field) in fields.iter().filter(|(_, field)| field["x-text-of"].is_null()) {
        let mark = if list(&schema["required"]).contains(&name.as_str().into()) { "" } else { "?" };
        let about = field["description"].as_str().unwrap_or_else(|| panic!("{name} has no doc comment"));
        writeln!(table, "| `{name}{mark}` | {} | {about} |", type_name(field)).unwrap();
    }
    table
}

fn method_section(method: &Value, old: &str) -> String {
    let name = text(&method["name"]);
    let signature = timecoin_core::rpc::table::method(name).unwrap().signature();
    let mut section = format!("\n#### `{signature}`\n\n{}\n\n", text(&method["summary"]));
    for param in list(&method["params"]) {
        let note = if param["required"] == true { "" } else { ", optional" };
        let (name, about) = (text(&param["name"]), text(&param["description"]));
        writeln!(section, "- `{name}` ({}{note}): {about}", type_name(&param["schema"])).unwrap();
    }
    let result = &method["result"];
    section = format!(
        "{}\n\nResult ({}): {}.\n",
        section.trim_end(),
        type_name(&result["schema"]),
        text(&result["description"])
    );
    section += &field_table(&result["schema"]);
    if let Some(schema) = method.get("x-notification-schema") {
        write!(section, "\nNotification: {}.\n{}", type_name(schema), field_table(schema)).unwrap();
    }
    let codes: Vec<String> = list(&method["errors"]).iter().map(|error| error["code"].to_string()).collect();
    let errors = if codes.is_empty() { String::new() } else { format!("Errors: {}. ", codes.join(", ")) };
    let access = match (&method["x-public-cost"], method["x-unsafe"] == true) {
        (_, true) => "Needs `rpc.unsafe_methods`.".to_owned(),
        (Value::Null, _) => "Not public.".to_owned(),
        (cost, _) => format!("Public, base cost {cost}."),
    };
    let old_section = old.split("\n##").find(|section| section.starts_with(&format!("## `{name}(")));
    let example = old_section.and_then(|section| Some(section[section.find("```")?..].trim_end().to_owned()));
    let request = || format!("```json\n{{\"method\": \"{name}\", \"params\": {}}}\n```", method["x-example-params"]);
    format!("{section}\n{errors}{access}\n\n{}\n", example.unwrap_or_else(request))
}

fn generated(old: &str) -> String {
    let mut page =
        "\nA field with `?` may be absent. Objects that several methods share are under [Types](#types).\n".to_owned();
    let mut subject = "";
    for method in methods() {
        if std::mem::replace(&mut subject, text(&method["tags"][0]["name"])) != subject {
            let heading = format!("\n### {subject}\n");
            let introduction = old.split_once(&heading).and_then(|(_, rest)| rest.split("\n####").next());
            page += &(heading + introduction.unwrap_or_default());
        }
        page += &method_section(method, old);
    }
    page += "\n## Types\n";
    let mut components: Vec<_> = DOCUMENT["components"]["schemas"].as_object().unwrap().iter().collect();
    let mut sections = std::collections::BTreeMap::new();
    // A type is listed if a method or a listed type links to it.
    while let Some(at) = components.iter().position(|(name, _)| {
        std::iter::once(&page).chain(sections.values()).any(|text: &String| text.contains(&format!("[{name}](#")))
    }) {
        let (name, schema) = components.remove(at);
        let body = if schema["properties"].is_object() {
            field_table(schema)
        } else {
            format!("\nOne of {}.\n", type_name(schema))
        };
        sections.insert(name, format!("\n### {name}\n\n{}\n{body}", text(&schema["description"])));
    }
    page.extend(sections.into_values());
    page
}

#[test]
fn the_reference_describes_every_method_and_type_as_it_is() {
    let page = std::fs::read_to_string(PATH).unwrap().replace("\r\n", "\n");
    let (head, rest) = page.split_once(BEGIN).unwrap();
    let (old, tail) = rest.split_once(END).unwrap();
    let new = generated(old);
    if std::env::var_os(UPDATE).is_some() {
        return std::fs::write(PATH, [head, BEGIN, &new, END, tail].concat()).unwrap();
    }
    let difference = old.lines().zip(new.lines()).find(|(old, new)| old != new);
    assert!(
        old == new,
        "RPC.md is outdated: {difference:#?}\nrun `{UPDATE}=1 cargo test --workspace --test rpc reference`"
    );
}
