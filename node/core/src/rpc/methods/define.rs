//! Defines methods from typed functions.
//!
//! A method is one type in `timecoin-api`, one function that returns it, and one entry in a
//! [`methods!`] list. The function's return type yields the schema, the help text and the field table.

use crate::query::RpcError;
use crate::rpc::context::Context;
use crate::rpc::method::{Answer, Args};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::Serialize;
use std::sync::Arc;

/// Base costs of calls to the public endpoint, in points.
pub mod cost {
    /// An answer from memory.
    pub(crate) const MEMORY: u32 = 1;
    /// A read of the database.
    pub(crate) const READ: u32 = 5;
    /// A call to the driver, or a pass over the pool.
    pub(crate) const SEND: u32 = 10;
}

/// Defines `METHODS`. An entry has the fields of `Method` that do not follow from its `handler`, which is one of:
///
/// | handler | function |
/// |---|---|
/// | `Memory(f)` | `fn(&Context, &Args) -> Result<T, RpcError>`, which must not block |
/// | `Storage(f)` | the same, on a blocking thread |
/// | `Async(f)` | `async fn(Arc<Context>, Args) -> Result<T, RpcError>`, which ends soon |
/// | `Waiting(f)` | the same, but it waits for the network |
/// | `Subscription(topic)` | none |
macro_rules! methods {
    (@handler Subscription $topic:expr) => {
        $crate::rpc::method::Handler::Subscription {
            notification: $topic.names().0,
            unsubscribe: $topic.names().1,
            topic: $topic,
        }
    };
    (@handler Async $function:expr) => { methods!(@handler Waiting $function) };
    (@handler Waiting $function:expr) => {
        $crate::rpc::method::Handler::Waiting(|context, args| {
            Box::pin(async move { $crate::rpc::methods::define::answer($function(context, args).await?) })
        })
    };
    (@handler $kind:ident $function:expr) => {
        $crate::rpc::method::Handler::$kind(|context, args| {
            $crate::rpc::methods::define::answer($function(context, args)?)
        })
    };
    (@schema Subscription $topic:expr) => { schemars::SchemaGenerator::subschema_for::<u64> };
    (@schema Async $function:expr) => { methods!(@schema Waiting $function) };
    (@schema Waiting $function:expr) => {
        |generator| $crate::rpc::methods::define::schema_of_async($function, generator)
    };
    (@schema $kind:ident $function:expr) => {
        |generator| $crate::rpc::methods::define::schema_of($function, generator)
    };
    (@is_waiting Waiting) => { true };
    (@is_waiting $kind:ident) => { false };
    ($(Method {
        name: $name:expr, about: $about:expr, params: $params:expr, result: $result:expr, errors: $errors:expr,
        example: $example:expr, access: $access:expr, public: $public:expr, about_money: $about_money:expr,
        handler: $kind:ident($function:expr) $(,)?
    }),* $(,)?) => {
        pub(in crate::rpc) const METHODS: &[$crate::rpc::method::Method] = &[$($crate::rpc::method::Method {
            name: $name,
            about: $about,
            params: $params,
            result: $result,
            errors: $errors,
            example: $example,
            access: $access,
            handler: methods!(@handler $kind $function),
            public: $public,
            about_money: $about_money,
            is_waiting: methods!(@is_waiting $kind),
            schema: methods!(@schema $kind $function),
        }),*];
    };
}
pub(in crate::rpc) use methods;

/// Converts a result to JSON.
pub fn answer(result: impl Serialize) -> Answer {
    serde_json::to_value(result).map_err(|error| RpcError::internal(error.to_string()))
}

/// Returns the schema of a function's result.
pub(crate) fn schema_of<T: JsonSchema>(
    _: fn(&Context, &Args) -> Result<T, RpcError>,
    generator: &mut SchemaGenerator,
) -> Schema {
    generator.subschema_for::<T>()
}

/// Returns the schema of an async function's result.
pub(crate) fn schema_of_async<T: JsonSchema, F: Future<Output = Result<T, RpcError>>>(
    _: fn(Arc<Context>, Args) -> F,
    generator: &mut SchemaGenerator,
) -> Schema {
    generator.subschema_for::<T>()
}
