//! All limits of the RPC server, with units in their names, and what happens when each is reached.

/// Largest request body, in bytes. A larger one is answered with HTTP 413 and not read.
pub const REQUEST_BYTES_MAX: u32 = 4 * 1024 * 1024;
/// Time allowed for sending a request body, in milliseconds. A slower client gets HTTP 408.
pub const REQUEST_MS_MAX: u64 = 30_000;
/// Largest response body, in bytes. A larger one is replaced by error -32008; ask for less
/// (verbosity 1 instead of 2, a smaller limit).
pub const RESPONSE_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Maximum number of requests per batch. A longer batch is refused with error -32010.
pub const BATCH_REQUESTS_MAX: u32 = 1_000;
/// Maximum number of HTTP connections; further ones are closed at once. Also limits active requests
/// plus WebSocket connections; further requests get HTTP 429.
pub const CONNECTIONS_MAX: u32 = 2_048;
/// Maximum number of subscriptions per WebSocket. Further ones are refused with error -32006.
pub const SUBSCRIPTIONS_PER_CONNECTION_MAX: u32 = 64;
/// Socket send buffer per client, in bytes (some systems double it). Writing pauses when it is
/// full. Allows 1 MB/s at a 100 ms round trip.
pub const UNREAD_BYTES_MAX: u32 = 64 * 1024;
/// Capacity of a WebSocket's send queue. If it is full, subscriptions wait and fall behind. The
/// maximum number of stalled clients takes about 60 MB.
pub const CONNECTION_MESSAGES_MAX: u32 = 128;
/// Interval between WebSocket pings, in milliseconds. A client that is silent for two intervals is
/// disconnected.
pub const PING_INTERVAL_MS: u64 = 30_000;
/// Time a subscription may wait on a full send queue before it is closed, in milliseconds.
pub const SUBSCRIBER_STALL_MS_MAX: u64 = 10_000;
/// Number of readers of all events from which subscribers to all payments are notified in groups.
pub(super) const PROMPT_SUBSCRIBERS_MAX: usize = 20;
/// Maximum interval between groups of notifications, in milliseconds.
pub(super) const SUBSCRIBER_PAUSE_MS_MAX: u64 = 50;
/// Maximum number of concurrent database reads. Further calls wait.
pub const STORAGE_READS_MAX: usize = 32;
/// Maximum number of clients waiting for finality. Further ones are refused with reason `busy`.
pub const WAITERS_MAX: usize = 100_000;
/// Maximum finality timeout that a call may request, in milliseconds.
pub const WAIT_MS_MAX: u64 = 600_000;
/// Default finality timeout, in milliseconds.
pub const WAIT_MS_DEFAULT: u64 = 30_000;
/// Maximum number of transactions per `testmempoolaccept` call.
pub const TESTED_TRANSACTIONS_MAX: usize = 25;
/// Maximum number of transactions per `sendrawtransactions` call.
pub const SENT_TRANSACTIONS_MAX: usize = 1_000;
/// Maximum number of transactions that one `sendrawtransactions` call submits concurrently.
pub const SENT_AT_ONCE_MAX: usize = 256;
/// Maximum page size of `listunspent`.
pub const UNSPENT_LIMIT_MAX: u64 = 10_000;
/// Default page size of `listunspent`.
pub const UNSPENT_LIMIT_DEFAULT: u64 = 1_000;
/// Maximum page size of `getaddresshistory`.
pub const HISTORY_LIMIT_MAX: u64 = 1_000;
/// Default page size of `getaddresshistory`.
pub const HISTORY_LIMIT_DEFAULT: u64 = 50;
/// Number of outputs per database read when summing a balance.
pub const BALANCE_PAGE_OUTPUTS: usize = 1_000;
/// Maximum page size of `getheaders`.
pub const HEADERS_MAX: u64 = 1_000;
/// Default page size of `getheaders`.
pub const HEADERS_DEFAULT: u64 = 100;
/// Size at which a `getheaders` page ends early, in bytes of JSON.
pub const HEADERS_BYTES_TARGET: usize = 4 * 1024 * 1024;
/// Maximum number of attempts to read the pool and the chain at the same height. The last attempt
/// is used regardless.
pub const READ_ATTEMPTS_MAX: usize = 3;
/// Number of txids up to which a subscription is routed. One with more reads all events itself.
pub(super) const ROUTED_TXIDS_MAX: usize = 1_000;
/// Maximum number of events queued per routed subscription. Beyond this, it has lagged.
pub const FOLLOWED_TRANSACTIONS_MAX: usize = crate::bounds::NEWS_MAX;

const _: () = assert!(
    REQUEST_BYTES_MAX as usize > 2 * timecoin_protocol::bounds::TRANSACTION_BYTES_MAX * TESTED_TRANSACTIONS_MAX,
    "as many of the largest transactions as may be tested at once fit one request"
);
const _: () = assert!(
    RESPONSE_BYTES_MAX as usize > 4 * timecoin_protocol::bounds::BLOCK_BYTES_MAX,
    "any block fits a response in hexadecimal"
);
const _: () = assert!(WAIT_MS_DEFAULT <= WAIT_MS_MAX);
const _: () = assert!(SENT_AT_ONCE_MAX <= crate::bounds::CALLS_MAX / 4, "one client does not fill the queue of calls");
const _: () = assert!(UNSPENT_LIMIT_DEFAULT <= UNSPENT_LIMIT_MAX && HISTORY_LIMIT_DEFAULT <= HISTORY_LIMIT_MAX);
