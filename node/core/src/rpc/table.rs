//! The table of all RPC methods, with those that describe the table or concern the server itself.

pub(crate) use super::method::Handler;
pub use super::method::{Access, Answer, Method, optional, required};

use super::context::Context;
use super::method::Args;
use super::methods::define::{cost, methods};
use super::methods::{
    activity, addresses, chain, consensus, finality, headers, ids, network, operator, outputs, pool, receipts,
    subscriptions, transactions,
};
use super::param_schemas::schema_of;
use super::schema::Schemas;
use crate::query::{RpcError, code};
use serde_json::{Value, json};
use std::fmt::Write as _;
use std::sync::LazyLock;
use timecoin_api::OpenRpc;

/// The methods by subject, in the order in which they are listed.
pub(crate) const SUBJECTS: &[(&str, &[Method])] = &[
    ("Chain", chain::METHODS),
    ("Transactions", transactions::METHODS),
    ("Finality", finality::METHODS),
    ("Receipts", receipts::METHODS),
    ("Headers and validators", headers::METHODS),
    ("Outputs", outputs::METHODS),
    ("Ids", ids::METHODS),
    ("Addresses", addresses::METHODS),
    ("Many addresses", activity::METHODS),
    ("Pool", pool::METHODS),
    ("Network", network::METHODS),
    ("Operator", operator::METHODS),
    ("Consensus", consensus::METHODS),
    ("Subscriptions", subscriptions::METHODS),
    ("Control", METHODS),
];

methods![
    Method {
        name: "help",
        about: "Returns the list of methods, or the full description of one.",
        params: &[optional("method", "string", "method name")],
        result: "the text",
        errors: &[code::NOT_FOUND],
        example: r#"["getblock"]"#,
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(help),
    },
    Method {
        name: "rpc.discover",
        about: "Returns an OpenRPC description of all methods, with JSON Schemas of results and \
                notifications.",
        params: &[],
        result: "the OpenRPC document",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::READ),
        about_money: false,
        handler: Memory(open_rpc),
    },
    Method {
        name: "uptime",
        about: "Returns the node's uptime in seconds.",
        params: &[],
        result: "the number of seconds",
        errors: &[],
        example: "[]",
        access: Access::Read,
        public: Some(cost::MEMORY),
        about_money: false,
        handler: Memory(uptime),
    },
    Method {
        name: "stop",
        about: "Stops the node after it finishes the work in progress.",
        params: &[],
        result: "a confirmation",
        errors: &[code::METHOD_NOT_FOUND],
        example: "[]",
        access: Access::Unsafe,
        public: None,
        about_money: false,
        handler: Memory(stop),
    },
];

/// The schemas of all results and notifications.
pub(super) static SCHEMAS: LazyLock<Schemas> = LazyLock::new(|| Schemas::new(&Vec::from_iter(methods())));

/// Returns all methods.
pub fn methods() -> impl Iterator<Item = &'static Method> {
    SUBJECTS.iter().flat_map(|(_, methods)| methods.iter())
}

/// Returns the method of this name.
#[must_use]
pub fn method(name: &str) -> Option<&'static Method> {
    methods().find(|method| method.name == name)
}

/// Returns the methods of each subject: all, or those of the public endpoint.
fn offered(is_public: bool) -> impl Iterator<Item = (&'static str, Vec<&'static Method>)> {
    let is_offered = move |method: &&Method| !is_public || method.public.is_some();
    SUBJECTS.iter().map(move |(subject, methods)| (*subject, methods.iter().filter(is_offered).collect()))
}

/// Returns one line for each method, by subject.
#[must_use]
pub fn overview() -> String {
    overview_of(false)
}

fn overview_of(is_public: bool) -> String {
    let mut text = String::new();
    for (subject, methods) in offered(is_public).filter(|(_, methods)| !methods.is_empty()) {
        let _ = writeln!(text, "== {subject} ==");
        for method in methods {
            let _ = writeln!(text, "{}", method.signature());
        }
        text.push('\n');
    }
    text.trim_end().to_owned()
}

/// Returns the OpenRPC description of all methods.
#[must_use]
pub fn discover() -> Value {
    description(false)
}

fn description(is_public: bool) -> Value {
    let of_subject =
        |(subject, methods): (_, Vec<&'static Method>)| methods.into_iter().map(move |method| method.describe(subject));
    json!({
        "openrpc": "1.2.6",
        "info": {"title": "TimeCoin JSON-RPC", "version": env!("CARGO_PKG_VERSION")},
        "methods": offered(is_public).flat_map(of_subject).collect::<Vec<_>>(),
        "components": {"schemas": SCHEMAS.components},
    })
}

impl Method {
    /// Returns the full help text.
    #[must_use]
    pub fn help(&self) -> String {
        let mut text = format!("{}\n\n{}\n", self.signature(), self.about);
        for param in self.params {
            let note = if param.required { "" } else { ", optional" };
            let _ = write!(text, "\n  {} ({}{note}): {}", param.name, param.kind, param.about);
        }
        let _ = write!(text, "\n\nResult: {}", self.result);
        let schema = match self.handler {
            Handler::Subscription { notification, .. } => notification,
            _ => self.name,
        };
        for (field, about) in SCHEMAS.fields(schema) {
            let _ = write!(text, "\n  {field}: {about}");
        }
        if !self.errors.is_empty() {
            let codes: Vec<String> = self.errors.iter().map(ToString::to_string).collect();
            let _ = write!(text, "\nErrors: {}", codes.join(", "));
        }
        if self.access == Access::Unsafe {
            text.push_str("\nRefused unless the node allows unsafe methods.");
        }
        let _ = write!(
            text,
            "\n\nExample: {{\"jsonrpc\": \"2.0\", \"id\": 1, \"method\": \"{}\", \"params\": {}}}",
            self.name, self.example
        );
        text
    }

    fn describe(&self, subject: &str) -> Value {
        let params: Vec<Value> = self
            .params
            .iter()
            .map(|param| {
                let schema = schema_of(param);
                json!({"name": param.name, "description": param.about, "required": param.required, "schema": schema})
            })
            .collect();
        let errors: Vec<Value> =
            self.errors.iter().map(|code| json!({"code": code, "message": code::meaning(*code)})).collect();
        let example: Value = serde_json::from_str(self.example).unwrap_or_default();
        let mut description = json!({
            "name": self.name,
            "summary": self.about,
            "paramStructure": "either",
            "params": params,
            "result": {"name": "result", "description": self.result, "schema": SCHEMAS.named.get(self.name)},
            "errors": errors,
            "x-example-params": example,
            "x-unsafe": self.access == Access::Unsafe,
            "x-public-cost": self.public,
            "tags": [{"name": subject}],
        });
        if let (Handler::Subscription { notification, unsubscribe, .. }, Some(fields)) =
            (&self.handler, description.as_object_mut())
        {
            fields.insert("x-notification".to_owned(), json!(notification));
            fields.insert("x-notification-schema".to_owned(), json!(SCHEMAS.named.get(notification)));
            fields.insert("x-unsubscribe".to_owned(), json!(unsubscribe));
        }
        description
    }
}

fn help(context: &Context, args: &Args) -> Result<String, RpcError> {
    let Some(name) = args.optional::<String>("method")? else { return Ok(overview_of(context.is_public())) };
    let hint = "`help` without a parameter lists all methods";
    method(&name).map(Method::help).ok_or_else(|| RpcError::not_found("method", hint))
}

fn open_rpc(context: &Context, _: &Args) -> Result<OpenRpc, RpcError> {
    serde_json::from_value(description(context.is_public())).map_err(|error| RpcError::internal(error.to_string()))
}

fn uptime(context: &Context, _: &Args) -> Result<u64, RpcError> {
    Ok(context.view.uptime_ms() / 1_000)
}

fn stop(context: &Context, _: &Args) -> Result<&'static str, RpcError> {
    tracing::info!("asked over RPC to stop");
    context.stop.cancel();
    Ok("timed stopping")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;
    use timecoin_protocol::hash::Txid;

    #[test]
    fn no_two_methods_have_the_same_name() {
        let names: Vec<&str> = methods().map(|method| method.name).collect();
        let unique: BTreeSet<&str> = names.iter().copied().collect();
        assert_eq!(names.len(), unique.len());
    }

    #[test]
    fn every_example_is_accepted_by_its_own_parameters() {
        for method in methods() {
            let args = Args::parse(method, Some(method.example));
            let args = args.unwrap_or_else(|error| panic!("{}: {error}", method.name));
            for param in method.params.iter().filter(|param| param.required) {
                assert!(args.value(param.name).is_some(), "the example of {} lacks {}", method.name, param.name);
            }
        }
    }

    #[test]
    fn required_parameters_come_before_optional_ones() {
        for method in methods() {
            assert!(method.params.is_sorted_by_key(|param| !param.required), "{}", method.name);
        }
    }

    #[test]
    fn every_parameter_kind_is_a_json_schema_type() {
        let known = ["string", "integer", "boolean", "array", "object"];
        for param in methods().flat_map(|method| method.params) {
            assert!(param.kind.split('|').all(|kind| known.contains(&kind)), "{}: {}", param.name, param.kind);
        }
    }

    #[test]
    fn no_method_that_changes_the_node_is_public() {
        for method in methods().filter(|method| !matches!(method.access, Access::Read | Access::Send)) {
            assert_eq!(method.public, None, "{}", method.name);
        }
    }

    fn args(name: &str, params: &str) -> Result<Args, RpcError> {
        Args::parse(method(name).unwrap(), Some(params))
    }

    #[test]
    fn positions_and_names_mean_the_same() {
        let txid = "ab".repeat(32);
        for params in [format!("[\"{txid}\", 3]"), format!("{{\"n\": 3, \"txid\": \"{txid}\"}}")] {
            let args = args("gettxout", &params).unwrap();
            assert_eq!(args.required::<Txid>("txid").unwrap(), Txid([0xab; 32]));
            assert_eq!(args.required::<u32>("n").unwrap(), 3);
            assert_eq!(args.optional::<bool>("include_mempool").unwrap(), None);
        }
    }

    #[test]
    fn an_unknown_name_is_refused_with_the_names_that_exist() {
        let error = args("gettxout", r#"{"txid": "", "vout": 0}"#).unwrap_err();
        assert_eq!(error.code, code::INVALID_PARAMS);
        assert!(error.message.contains("`vout` is not a parameter"), "{error}");
        assert!(error.message.contains("gettxout(txid, n, include_mempool?)"), "{error}");
    }

    #[test]
    fn too_many_positions_are_refused() {
        assert!(args("getblockcount", "[1]").unwrap_err().message.contains("1 parameters were given"));
    }

    #[test]
    fn a_value_of_the_wrong_type_is_named_with_what_was_expected_and_what_was_found() {
        let args = args("gettxout", r#"["xyz", -1]"#).unwrap();
        let error = args.required::<Txid>("txid").unwrap_err();
        assert_eq!(error.message, "parameter `txid`: expected a txid of 64 hexadecimal digits, found \"xyz\"");
        let error = args.required::<u32>("n").unwrap_err();
        assert!(error.message.ends_with("found -1"), "{error}");
        assert_eq!(error.data["parameter"], "n");
    }

    #[test]
    fn null_counts_as_absent() {
        let args = args("gettxout", "[null, null, null]").unwrap();
        assert!(args.required::<Txid>("txid").unwrap_err().message.ends_with("found nothing"));
        assert_eq!(args.optional::<bool>("include_mempool").unwrap(), None);
    }
}
