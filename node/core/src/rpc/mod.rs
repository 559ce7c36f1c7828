//! JSON-RPC over HTTP and WebSocket, for the operator and for the public.
//!
//! Results are the types of `timecoin-api`. The lookups that pages and metrics also need are in
//! [`query`](crate::query).
//!
//! Modules, each depending only on those before it:
//!
//! | module | job |
//! |---|---|
//! | [`bounds`], `calls`, `limits` | the limits, the metrics of calls, and what each client holds and spends |
//! | `shape`, `params` | conversions to results, and from parameters |
//! | `events`, `context` | the delivery of events, and the state that calls share |
//! | `method`, `methods` | the description of a method, and all methods by subject |
//! | `schema`, `param_schemas`, [`table`] | the schemas of results and parameters, and the list of methods with `help` and `rpc.discover` |
//! | `server` | listeners, access control, transports |
//!
//! # Decisions
//!
//! - The dispatcher is our own, and small. So HTTP and WebSocket share it, Bitcoin's dialects work, and queued
//!   notifications leave in one write.
//! - Each result is one type, which yields the method's schema, its help and its table in the manual.
//! - The operator, allowed pages and the public each have their own request slots, database reads and event tasks.
//!   Pages share the operator's port and threads, and all share the disk and the driver.
//! - Only files and answers for browsers are compressed. Keys, hashes and signatures are random, so zstd saves at most
//!   9 % of their binary form.

pub mod bounds;
mod calls;
mod context;
mod events;
mod limits;
mod method;
mod methods;
mod param_schemas;
mod params;
mod schema;
mod server;
mod shape;
pub mod table;

pub use crate::query::code;
pub use calls::Calls;
pub(crate) use server::Credentials;
pub use server::{RpcServer, WalletPages, serve, serve_public};
