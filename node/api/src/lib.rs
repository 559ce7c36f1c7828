//! The results of TimeCoin's JSON-RPC methods, as types that node and client share.
//!
//! This crate does no I/O and compiles to WebAssembly. The doc comments of its fields are also the
//! descriptions in `rpc.discover`, `help` and `node/docs/RPC.md`.
//!
//! - Amounts and weights are in units, and times count from 1970 UTC.
//! - An `Option` is `null` in JSON, or absent with `skip_serializing_if`. A nested `Option` can be either.
//! - Answers of the last release parse too: a field that it lacks has a default, or is `None`.
//! - Later versions add fields to answers. Programs read these types and do not construct them, and their
//!   patterns end in `..`.

/// Defines result structs, with the traits that all of them have.
macro_rules! results {
    ($($(#[$attribute:meta])* pub struct $name:ident { $($fields:tt)* })*) => {$(
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
        $(#[$attribute])*
        pub struct $name { $($fields)* }
    )*};
}

mod address;
mod chain;
mod discover;
mod ids;
mod network;
mod notification;
mod operator;
mod pool;
mod slashing;
mod status;
mod transaction;
mod unique_names;
mod validator;
mod validator_table;

pub use address::*;
pub use chain::*;
pub use discover::*;
pub use ids::*;
pub use network::*;
pub use notification::*;
pub use operator::*;
pub use pool::*;
pub use slashing::*;
pub use status::*;
pub use transaction::*;
pub use unique_names::check_unique_names;
pub use validator::*;
pub use validator_table::*;
