//! Floods of the public endpoint, each from many loopback addresses.

use super::wire::{self, Visitor};
use crate::abuse::strangers::Strangers;
use serde::Serialize;
use serde_json::{Value, json};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use timecoin_core::rpc::bounds::{HEADERS_MAX, HISTORY_LIMIT_MAX, UNSPENT_LIMIT_MAX, WAIT_MS_MAX};
use timecoin_protocol::hash::Txid;
use tokio::io::AsyncWriteExt as _;

/// Number of source addresses. Each is a client with limits of its own.
const ADDRESSES: u8 = 250;
/// Delay before a stranger who was turned away returns.
const PAUSE: Duration = Duration::from_millis(500);
/// Time after which an idle connection is reopened. The node's own timeout is longer, so a
/// connection that it closes earlier was evicted.
const IDLE: Duration = Duration::from_secs(15);
/// Number of waiting calls on one WebSocket.
const WAITS_PER_SOCKET: usize = 100;
/// Number of costly calls in one batch.
const BATCH_CALLS: usize = 20;
/// Size of a request that is never completed, in bytes: nearly the largest allowed.
const UNFINISHED_BYTES: usize = 40_000;

/// A way to exhaust the public endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Flood {
    /// Batches of the largest reads, and payments that only a signature check refuses.
    CostlyCalls,
    /// Calls that wait for a payment that never comes, over HTTP and WebSocket.
    WaitingCalls,
    /// Connections that send nothing, or half a request.
    IdleConnections,
    /// WebSockets that subscribe, keep asking for large answers, and never read.
    UnreadSockets,
}

/// The endpoint under attack, and the material for costly calls.
#[derive(Debug)]
pub struct Endpoint {
    /// The listening address.
    pub address: SocketAddr,
    /// An address with many outputs and a long history.
    pub busy: String,
    /// A payment with a wrong signature, in hexadecimal.
    pub forged: String,
}

/// Floods that last until this is dropped.
#[derive(Debug)]
pub struct Flooding {
    _strangers: Strangers,
    turned_away: Arc<AtomicU64>,
}

impl Flooding {
    /// Starts all `floods` at once.
    ///
    /// # Errors
    /// A thread could not be spawned.
    pub fn begin(floods: &'static [Flood], endpoint: Arc<Endpoint>) -> io::Result<Self> {
        let turned_away = Arc::new(AtomicU64::new(0));
        let counter = Arc::clone(&turned_away);
        let strangers = Strangers::start(move |strangers| {
            for &flood in floods {
                for number in 0..flood.connections_per_address() {
                    for host in 1..=ADDRESSES {
                        let source = Ipv4Addr::new(127, 0, 10, host);
                        strangers.spawn(flood.repeat(Arc::clone(&endpoint), source, number, Arc::clone(&counter)));
                    }
                }
            }
        })?;
        Ok(Self { _strangers: strangers, turned_away })
    }

    /// Returns the number of connections that the node has closed, or answered with HTTP 429.
    pub fn turned_away(&self) -> u64 {
        self.turned_away.load(Ordering::Relaxed)
    }
}

impl Flood {
    /// All floods.
    pub const ALL: [Self; 4] = [Self::CostlyCalls, Self::WaitingCalls, Self::IdleConnections, Self::UnreadSockets];

    /// Returns a human-readable name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::CostlyCalls => "costly calls",
            Self::WaitingCalls => "26,000 waiting calls",
            Self::IdleConnections => "2,500 idle connections",
            Self::UnreadSockets => "WebSockets that never read",
        }
    }

    /// Returns enough connections for each flood by itself to exceed the endpoint's limits.
    const fn connections_per_address(self) -> usize {
        match self {
            Self::CostlyCalls | Self::WaitingCalls | Self::UnreadSockets => 5,
            Self::IdleConnections => 10,
        }
    }

    /// Runs connection `number` of an address, and reopens it whenever it ends.
    async fn repeat(self, endpoint: Arc<Endpoint>, source: Ipv4Addr, number: usize, turned_away: Arc<AtomicU64>) {
        loop {
            if let Ok(visitor) = Visitor::connect(source, endpoint.address).await
                && self.once(visitor, &endpoint, number).await.is_err()
            {
                turned_away.fetch_add(1, Ordering::Relaxed);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Uses one connection. Fails when the node turns it away.
    async fn once(self, mut visitor: Visitor, endpoint: &Endpoint, number: usize) -> io::Result<()> {
        let wait = || call("waittransactionfinality", &json!([Txid([1; 32]), WAIT_MS_MAX])).to_string();
        match self {
            Self::CostlyCalls => {
                let batch = json!(vec![endpoint.costly_call(number); BATCH_CALLS]).to_string();
                loop {
                    visitor.post(&batch).await?;
                }
            }
            Self::WaitingCalls if number == 0 => {
                visitor.upgrade().await?;
                visitor.stream.write_all(&wire::frame(&wait()).repeat(WAITS_PER_SOCKET)).await?;
                Err(visitor.closed().await)
            }
            Self::WaitingCalls => visitor.post(&wait()).await,
            Self::IdleConnections => {
                // Unfinished bodies take the places of requests, and the others only those of connections.
                let request = wire::request(&" ".repeat(UNFINISHED_BYTES));
                let sent = match number {
                    0..2 => request.len() - 1,
                    2..6 => "POST / HTTP/1.1\r\n".len(),
                    _ => 0,
                };
                visitor.stream.write_all(request.as_bytes().split_at(sent).0).await?;
                tokio::time::timeout(IDLE, visitor.closed()).await.map_or(Ok(()), Err)
            }
            Self::UnreadSockets => {
                visitor.upgrade().await?;
                for subscription in
                    [call("subscribeblocks", &json!([1])), call("subscribeaddress", &json!([endpoint.busy, 1]))]
                {
                    visitor.stream.write_all(&wire::frame(&subscription.to_string())).await?;
                }
                let calls = wire::frame(&endpoint.costly_call(number).to_string()).repeat(BATCH_CALLS);
                loop {
                    visitor.stream.write_all(&calls).await?;
                }
            }
        }
    }
}

impl Endpoint {
    /// Returns one of five kinds of costly calls.
    fn costly_call(&self, number: usize) -> Value {
        match number % 5 {
            0 => call("listunspent", &json!([self.busy, {"limit": UNSPENT_LIMIT_MAX}])),
            1 => call("getaddresshistory", &json!([self.busy, HISTORY_LIMIT_MAX])),
            2 => call("getheaders", &json!([1, HEADERS_MAX])),
            3 => call("getbalance", &json!([self.busy])),
            _ => call("sendrawtransaction", &json!([self.forged])),
        }
    }
}

fn call(method: &str, params: &Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
}
