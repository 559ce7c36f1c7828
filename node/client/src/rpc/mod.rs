//! The wallet's only way to a node: a typed function for each JSON-RPC method.
//!
//! The rules about money should not depend on the spelling of a call. So method names, positional parameters and the
//! reasons of refusals all stay in here.
//!
//! | file | job |
//! |---|---|
//! | `failure`, `refusal` | errors, and the kinds of refusals that callers tell apart |
//! | `answers` | the fields that are read |
//! | `client/` | the transport: failover, rate limits, batches, shared requests, and repeats for nodes that lag |
//! | `blocks`, `transactions`, `sending`, `money`, `history`, `ids`, `validators` | the calls |
//! | `unproven` | calls that other crates make too, to read coins and to wait without a proof |
//!
//! # Invariants
//!
//! - An answer is the node's word. [`Chain`](crate::Chain) checks proofs.
//! - The questions are those of the last release. A node that lacks a parameter or a field gets no second, older form,
//!   since the answer to that could not be shown to be complete.

mod answers;
mod blocks;
mod client;
mod failure;
mod history;
mod ids;
mod money;
mod refusal;
mod sending;
mod transactions;
pub mod unproven;
#[cfg(not(target_family = "wasm"))]
mod validators;

pub(crate) use answers::{ChainInfo, History, HistoryEntry, Unspent};
pub(crate) use blocks::CommittedHeader;
#[cfg(not(target_family = "wasm"))]
pub(crate) use client::CALL_TIMEOUT;
pub use client::Client;
pub(crate) use client::{Backoff, LAG_WAIT, View};
pub use failure::{Cause, Rejection, RpcFailure};
pub(crate) use history::{ADDRESSES_PER_CALL, PageRequest, Tip, prefix};
pub use money::Balance;
pub(crate) use money::Survey;
pub(crate) use refusal::Refusal;
pub(crate) use sending::{Obstacle, Sent};
pub(crate) use transactions::Presence;

use crate::codec::from_hex;
use timecoin_protocol::codec::{Decode, Encode};

/// The methods that begin and end a subscription to an address.
#[cfg(not(target_family = "wasm"))]
pub(crate) const ADDRESS_SUBSCRIPTION: (&str, &str) = ("subscribeaddress", "unsubscribeaddress");

/// The results of the calls in a batch, in order.
pub(crate) type Each<T> = Vec<Result<T, RpcFailure>>;

/// Decodes canonical bytes in the answer to `method`.
fn decoded<T: Encode + Decode<()>>(method: &'static str, hex: &str) -> Result<T, RpcFailure> {
    from_hex(hex).ok_or(RpcFailure::Answer { method, what: "an encoded record" })
}
