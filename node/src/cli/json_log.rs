//! Log lines as JSON objects, in which the name of a field decides its type.
//!
//! Log stores reject a line whose field has another type than before. The type therefore does not
//! depend on how a call or a library passes the value.

use serde_json::{Map, Number, Value};
use std::fmt::{self, Debug};
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::format::{JsonFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormattedFields};
use tracing_subscriber::registry::LookupSpan;

/// Names of numeric fields, besides those with a unit. `LOGS.md` lists them too.
const NUMBERS: [&str; 13] = [
    "bytes",
    "exit",
    "from",
    "height",
    "ignored",
    "kept",
    "limit",
    "log_lines_dropped",
    "outputs",
    "payments",
    "peers",
    "to",
    "transactions",
];
/// Endings of the names of numeric fields.
const UNITS: [&str; 4] = ["_bytes", "_ms", "_percent", "_seconds"];
/// Names that the line itself uses.
const RESERVED: [&str; 5] = ["timestamp", "level", "target", "span", "spans"];

/// Returns a field with the type of its name. A value that cannot have its name gets `NAME_text`.
fn typed(name: &str, text: String) -> (String, Value) {
    let is_number = NUMBERS.contains(&name) || UNITS.iter().any(|unit| name.ends_with(unit));
    match text.parse::<Number>() {
        Ok(number) if is_number => (name.to_owned(), number.into()),
        _ if is_number || RESERVED.contains(&name) => (format!("{name}_text"), text.into()),
        _ => (name.to_owned(), text.into()),
    }
}

/// The fields of one line, in their order.
struct Line(Vec<(String, Value)>);

impl Line {
    fn new(level: Level) -> Self {
        let mut timestamp = String::new();
        // Writing into a string cannot fail.
        let _ = SystemTime.format_time(&mut Writer::new(&mut timestamp));
        Self(vec![("timestamp".to_owned(), timestamp.into()), ("level".to_owned(), level.as_str().into())])
    }

    fn push(&mut self, name: &str, value: impl Into<Value>) {
        self.0.push((name.to_owned(), value.into()));
    }

    fn text(&self) -> String {
        let fields = self.0.iter().map(|(name, value)| format!("{}:{value}", Value::from(name.as_str())));
        format!("{{{}}}\n", fields.collect::<Vec<_>>().join(","))
    }
}

impl Visit for Line {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.push(typed(field.name(), value.to_owned()));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0.push(typed(field.name().trim_start_matches("r#"), format!("{value:?}")));
    }
}

/// Returns a line that no filter can hide. Fields without a value are left out.
pub fn line(level: Level, message: &str, fields: &[(&str, Option<String>)]) -> String {
    let mut line = Line::new(level);
    line.push("message", message);
    line.0.extend(fields.iter().filter_map(|(name, text)| Some(typed(name, text.clone()?))));
    line.push("target", "timed");
    line.text()
}

/// The format of events.
pub struct JsonLines;

impl<S: Subscriber + for<'a> LookupSpan<'a>> FormatEvent<S, JsonFields> for JsonLines {
    fn format_event(
        &self,
        context: &FmtContext<'_, S, JsonFields>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut line = Line::new(*event.metadata().level());
        event.record(&mut line);
        line.push("target", event.metadata().target());
        let spans = context.event_scope().into_iter().flat_map(|scope| scope.from_root());
        let spans: Vec<Value> = spans.map(|span| span_object(span.name(), span.extensions().get())).collect();
        if let Some(innermost) = spans.last() {
            line.push("span", innermost.clone());
            line.push("spans", spans);
        }
        writer.write_str(&line.text())
    }
}

fn span_object(name: &str, fields: Option<&FormattedFields<JsonFields>>) -> Value {
    let fields: Map<String, Value> = fields.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let fields = fields.iter().map(|(name, value)| typed(name, text(value)));
    fields.chain([typed("name", name.to_owned())]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use tracing_subscriber::util::SubscriberInitExt;

    #[test]
    fn the_name_of_a_field_decides_its_type() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let format = tracing_subscriber::fmt().json().event_format(JsonLines).with_writer(file.reopen().unwrap());
        let _log = format.finish().set_default();
        tracing::info!(height = 7, version = "0.2.0", took_ms = 1.5, "two\nlines");
        let _span = tracing::info_span!("dial", height = "9", id = 3).entered();
        tracing::info!(height = %8, version = 2, took_ms = "long", target = "a peer");

        let text = std::fs::read_to_string(file.path()).unwrap();
        let mut lines: Vec<Map<String, Value>> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(lines.iter_mut().all(|line| line.remove("timestamp").is_some()));
        let (target, span) = (module_path!(), json!({"name": "dial", "height": 9, "id": "3"}));
        let expected = json!([
            {
                "level": "INFO", "message": "two\nlines", "height": 7, "version": "0.2.0", "took_ms": 1.5,
                "target": target,
            },
            {
                "level": "INFO", "height": 8, "version": "2", "took_ms_text": "long", "target_text": "a peer",
                "target": target, "span": span, "spans": [span],
            },
        ]);
        assert_eq!(json!(lines), expected);
    }

    #[test]
    fn the_manual_lists_the_numeric_fields() {
        let manual = include_str!("../../docs/LOGS.md");
        for name in NUMBERS.iter().chain(&UNITS) {
            assert!(manual.contains(&format!("`{name}`")), "{name}");
        }
    }
}
