//! The description of a method, and the arguments of a call to it.

use super::context::Context;
use super::events::Topic;
use super::params::{FromParam, describe};
use crate::query::{RpcError, code};
use futures::future::BoxFuture;
use schemars::{Schema, SchemaGenerator};
use serde_json::Value;
use std::sync::Arc;
use timecoin_api::check_unique_names;

/// The result of a call.
pub type Answer = Result<Value, RpcError>;

/// One parameter.
#[derive(Debug)]
pub struct Param {
    /// Its name.
    pub name: &'static str,
    /// JSON Schema type: "string", "integer", "boolean", "array", "object", or several with `|`.
    pub kind: &'static str,
    /// Whether it must be given.
    pub required: bool,
    /// Its description.
    pub about: &'static str,
}

/// Creates a required parameter.
#[must_use]
pub const fn required(name: &'static str, kind: &'static str, about: &'static str) -> Param {
    Param { name, kind, required: true, about }
}

/// Creates an optional parameter.
#[must_use]
pub const fn optional(name: &'static str, kind: &'static str, about: &'static str) -> Param {
    Param { name, kind, required: false, about }
}

/// The implementation of a method.
pub enum Handler {
    /// Answers immediately from memory.
    Memory(fn(&Context, &Args) -> Answer),
    /// May read the database, so it runs on a blocking thread.
    Storage(fn(&Context, &Args) -> Answer),
    /// Answers asynchronously.
    Waiting(fn(Arc<Context>, Args) -> BoxFuture<'static, Answer>),
    /// Opens a subscription (WebSocket only).
    Subscription {
        /// Method name of its notifications.
        notification: &'static str,
        /// Method that ends it.
        unsubscribe: &'static str,
        /// Its topic.
        topic: Topic,
    },
}

impl std::fmt::Debug for Handler {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Memory(_) => "Memory",
            Self::Storage(_) => "Storage",
            Self::Waiting(_) => "Waiting",
            Self::Subscription { .. } => "Subscription",
        })
    }
}

/// Callers that a method is open to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// All admitted callers, including allowed web pages.
    Read,
    /// All admitted callers, but web pages only if they may send payments.
    Send,
    /// Only authenticated clients, since it changes the node's state.
    Operator,
    /// Only authenticated clients, and only if unsafe methods are enabled.
    Unsafe,
}

/// One method.
#[derive(Debug)]
pub struct Method {
    /// Its name.
    pub name: &'static str,
    /// One-sentence description.
    pub about: &'static str,
    /// Its parameters, in order.
    pub params: &'static [Param],
    /// Summary of the result. `rpc.discover` and `help` describe its fields.
    pub result: &'static str,
    /// Possible error codes besides -32602 and -32603.
    pub errors: &'static [i32],
    /// Example parameters, as JSON.
    pub example: &'static str,
    /// Callers that the method is open to.
    pub access: Access,
    /// Its implementation.
    pub handler: Handler,
    /// Base cost on the public endpoint, or `None` if the method is not offered there.
    pub public: Option<u32>,
    /// Whether the answer depends on the latest payments. Its objects and errors then have the field `current`, which
    /// says whether this node can know those payments.
    pub about_money: bool,
    /// Whether a call waits for the network, and so lets later calls of its connection pass.
    pub is_waiting: bool,
    /// Returns the schema of the result.
    pub schema: fn(&mut SchemaGenerator) -> Schema,
}

impl Method {
    /// Returns the signature, such as `gettxout(txid, n, include_mempool?)`.
    #[must_use]
    pub fn signature(&self) -> String {
        let names: Vec<String> = self
            .params
            .iter()
            .map(|param| format!("{}{}", param.name, if param.required { "" } else { "?" }))
            .collect();
        format!("{}({})", self.name, names.join(", "))
    }
}

/// The parameters of one call, in the order of the method's table entry. `null` counts as absent.
#[derive(Clone, Debug)]
pub struct Args {
    method: &'static Method,
    values: Vec<Option<Value>>,
}

impl Args {
    /// Parses the `params` of a request to `method`. Absent parameters count as an empty list.
    ///
    /// # Errors
    /// Not a list or an object, too many parameters, an unknown name, or a repeated name.
    pub fn parse(method: &'static Method, params: Option<&str>) -> Result<Self, RpcError> {
        let params: Value = match params {
            None => Value::Null,
            Some(text) => check_unique_names(text)
                .and_then(|()| serde_json::from_str(text))
                .map_err(|error| Self::shape(method, &error.to_string()))?,
        };
        let mut values = vec![None; method.params.len()];
        match params {
            Value::Null => {}
            Value::Array(list) if list.len() > values.len() => {
                return Err(Self::shape(method, &format!("{} parameters were given", list.len())));
            }
            Value::Array(list) => {
                for (slot, value) in values.iter_mut().zip(list) {
                    *slot = Some(value);
                }
            }
            Value::Object(named) => {
                for (name, value) in named {
                    let at = method.params.iter().position(|param| param.name == name);
                    match at.and_then(|at| values.get_mut(at)) {
                        Some(slot) => *slot = Some(value),
                        None => return Err(Self::shape(method, &format!("`{name}` is not a parameter"))),
                    }
                }
            }
            other => return Err(Self::shape(method, &format!("the parameters are {}", describe(&other)))),
        }
        for value in &mut values {
            value.take_if(|value| value.is_null());
        }
        Ok(Self { method, values })
    }

    fn shape(method: &Method, problem: &str) -> RpcError {
        let message = format!("{problem}; expected {}", method.signature());
        RpcError::new(code::INVALID_PARAMS, message, "bad-parameter", "see `help METHOD` (`time-cli rpc help METHOD`)")
    }

    /// Returns the method that is called.
    #[must_use]
    pub const fn method(&self) -> &'static Method {
        self.method
    }

    /// Returns the raw value of a parameter.
    #[must_use]
    pub fn value(&self, name: &str) -> Option<&Value> {
        let at = self.method.params.iter().position(|param| param.name == name)?;
        self.values.get(at)?.as_ref()
    }

    /// Returns an optional parameter.
    ///
    /// # Errors
    /// It has the wrong type.
    pub fn optional<T: FromParam>(&self, name: &str) -> Result<Option<T>, RpcError> {
        let Some(value) = self.value(name) else { return Ok(None) };
        match T::from_param(value) {
            Some(parsed) => Ok(Some(parsed)),
            None => Err(RpcError::bad_parameter(name, T::EXPECTED, &describe(value))),
        }
    }

    /// Returns a required parameter.
    ///
    /// # Errors
    /// It is missing or has the wrong type.
    pub fn required<T: FromParam>(&self, name: &str) -> Result<T, RpcError> {
        self.optional(name)?.ok_or_else(|| RpcError::bad_parameter(name, T::EXPECTED, "nothing"))
    }

    /// Returns an optional number, or `default`.
    ///
    /// # Errors
    /// It has the wrong type, or lies outside `1..=max`.
    pub(super) fn count(&self, name: &str, default: u64, max: u64) -> Result<usize, RpcError> {
        let count = self.optional(name)?.unwrap_or(default);
        let within = if (1..=max).contains(&count) { usize::try_from(count).ok() } else { None };
        within.ok_or_else(|| RpcError::out_of_range(name, &format!("1 to {max}")))
    }
}
