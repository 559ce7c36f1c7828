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

pub use crate::query::{RpcError, code, fallback_name, path_name, reject_kind};
pub use calls::Calls;
pub use server::{COOKIE_USER, Credentials, RpcServer, serve, serve_public};
