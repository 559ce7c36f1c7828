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
    pub const MEMORY: u32 = 1;
    /// A read of the database.
    pub const READ: u32 = 5;
    /// A call to the driver, or a pass over the pool.
    pub const SEND: u32 = 10;
}

/// The properties of a method that the released `Method` has no fields for.
#[derive(Debug)]
pub struct Details {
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

/// Defines `METHODS` and `DETAILS`, in the same order. An entry has the fields of `Method`, with
/// `public` and `about_money` as in [`Details`]. Its `handler` is one of:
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
        }),*];

        pub(in crate::rpc) const DETAILS: &[$crate::rpc::methods::define::Details] = &[$(
            $crate::rpc::methods::define::Details {
                public: $public,
                about_money: $about_money,
                is_waiting: methods!(@is_waiting $kind),
                schema: methods!(@schema $kind $function),
            }
        ),*];
    };
}
pub(in crate::rpc) use methods;

/// Converts a result to JSON.
pub fn answer(result: impl Serialize) -> Answer {
    serde_json::to_value(result).map_err(|error| RpcError::internal(error.to_string()))
}

/// Returns the schema of a function's result.
pub fn schema_of<T: JsonSchema>(
    _: fn(&Context, &Args) -> Result<T, RpcError>,
    generator: &mut SchemaGenerator,
) -> Schema {
    generator.subschema_for::<T>()
}

/// Returns the schema of an async function's result.
pub fn schema_of_async<T: JsonSchema, F: Future<Output = Result<T, RpcError>>>(
    _: fn(Arc<Context>, Args) -> F,
    generator: &mut SchemaGenerator,
) -> Schema {
    generator.subschema_for::<T>()
}
