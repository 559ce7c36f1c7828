//! `time-cli rpc METHOD …` and `time-cli METHOD …`.

use super::node_args::NodeArgs;
use crate::Error;
use crate::cli::output::Output;
use crate::exit::Exit;
use crate::text::{is_steering, printable};
use clap::Args;
use serde_json::Value;
use std::time::Duration;
use timecoin_api::check_unique_names;

/// Maximum time that a method such as `waittransactionfinality` may block.
const WAIT_MAX: Duration = Duration::from_secs(600);
/// A parameter with at least this many digits is treated as hexadecimal, even if all digits are
/// decimal.
const HEX_DIGITS_MIN: usize = 40;
/// Maximum edit distance between a typed word and the command that is suggested for it.
const TYPOS_MAX: usize = 2;

/// Arguments of `rpc`.
#[derive(Clone, Debug, Args)]
pub struct RpcArgs {
    /// The method; `time-cli rpc help` lists them.
    method: String,
    /// Positional parameters, parsed as JSON if possible and as text otherwise. A single object
    /// passes parameters by name.
    #[arg(allow_hyphen_values = true)]
    params: Vec<String>,
}

impl RpcArgs {
    /// Builds the arguments from a method name followed by its parameters.
    pub fn of_words(words: Vec<String>) -> Self {
        let mut words = words.into_iter();
        Self { method: words.next().unwrap_or_default(), params: words.collect() }
    }

    /// Runs the command. Prints strings without quotes, and everything else as JSON.
    pub async fn run(&self, node: &NodeArgs, output: Output) -> Result<Exit, Error> {
        let parameters = self.parameters()?;
        let answer = node.waiting_client(WAIT_MAX, output)?.call(&self.method, parameters).await?;
        output.result(&answer, || match &answer {
            Value::String(text) => escaped(text),
            other => escaped(&format!("{other:#}")),
        });
        Ok(Exit::Ok)
    }

    /// Names the command of which the method may be a misspelling.
    pub fn suggest(&self, program: &clap::Command, output: Output) {
        let distance = |name: &&str| strsim::damerau_levenshtein(name, &self.method.to_lowercase());
        let nearest = program.get_subcommands().map(clap::Command::get_name).min_by_key(distance);
        if let Some(name) = nearest.filter(|name| distance(name) <= TYPOS_MAX) {
            output.note(&format!("this was taken for an RPC method; did you mean `time-cli {name}`?"));
        }
    }

    fn parameters(&self) -> Result<Value, Error> {
        let mut values = self.params.iter().map(|text| parameter(text)).collect::<Result<Vec<_>, _>>()?;
        Ok(match values.as_mut_slice() {
            [only @ Value::Object(_)] => only.take(),
            _ => Value::Array(values),
        })
    }
}

/// Writes the characters that steer as JSON's escapes, since answers hold the memos and names of strangers.
fn escaped(text: &str) -> String {
    let mut shown = String::new();
    for letter in text.chars() {
        if is_steering(letter) && letter != '\n' {
            shown.push_str(&format!("\\u{:04x}", u32::from(letter)));
        } else {
            shown.push(letter);
        }
    }
    shown
}

fn parameter(text: &str) -> Result<Value, Error> {
    let is_hex = text.len() >= HEX_DIGITS_MIN && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hex {
        return Ok(text.into());
    }
    let Ok(value) = serde_json::from_str(text) else { return Ok(text.into()) };
    // The value has kept only one of two equal names, so the node could not refuse them.
    check_unique_names(text).map_err(|error| {
        Error::input(format!(
            "{}; nothing was sent. To pay an address twice, use a list of objects",
            printable(&error.to_string())
        ))
    })?;
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn parameters(words: &[&str]) -> Value {
        let words = std::iter::once("m").chain(words.iter().copied()).map(str::to_owned).collect();
        RpcArgs::of_words(words).parameters().unwrap()
    }

    #[test]
    fn parameters_are_json_where_they_are_json_and_text_elsewhere() {
        assert_eq!(
            parameters(&["12", "true", "dtime1abc", "[1]", "\"12\""]),
            json!([12, true, "dtime1abc", [1], "12"])
        );
        assert_eq!(parameters(&[]), json!([]));
    }

    #[test]
    fn one_object_gives_parameters_by_name() {
        assert_eq!(parameters(&["{\"height\": 3}"]), json!({"height": 3}));
        assert_eq!(parameters(&["dtime1abc", "{\"limit\": 3}"]), json!(["dtime1abc", {"limit": 3}]));
    }

    /// Regression test: the first of two amounts for one address became fee.
    #[test]
    fn a_name_that_appears_twice_is_refused() {
        for text in [r#"{"A": 100000000, "A": 200000000}"#, r#"[{"amount": 1, "\u0061mount": 2}]"#] {
            let error = parameter(text).unwrap_err();
            assert!(error.to_string().contains("appears twice") && error.exit() == Exit::Usage, "{error}");
        }
    }

    #[test]
    fn a_printed_answer_has_no_direction_control_and_keeps_its_value() {
        let answer = json!({"memo_text": "a\u{2067}b\u{9b}"});
        let shown = escaped(&format!("{answer:#}"));
        assert!(shown.is_ascii() && shown.lines().count() == 3, "{shown}");
        assert_eq!(serde_json::from_str::<Value>(&shown).unwrap(), answer);
    }

    #[test]
    fn a_hash_of_decimal_digits_stays_a_text() {
        let hash = "1".repeat(64);
        assert_eq!(parameters(&[&hash]), json!([hash]));
    }
}
