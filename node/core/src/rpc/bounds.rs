//! All limits of the RPC server, with units in their names, and what happens when each is reached.

/// Largest request body, in bytes. A larger one is answered with HTTP 413.
pub const REQUEST_BYTES_MAX: u32 = 4 * 1024 * 1024;
/// Largest oversized request that is read and discarded, in bytes, so that its sender gets the error.
/// Beyond it, the connection is closed; a WebSocket gets the close code 1009.
pub(super) const DISCARDED_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Time allowed for sending a request body, in milliseconds. A slower client gets HTTP 408.
pub(crate) const REQUEST_MS_MAX: u64 = 30_000;
/// Largest response body, in bytes. A larger one is replaced by error -32008; ask for less
/// (verbosity 1 instead of 2, a smaller limit).
pub const RESPONSE_BYTES_MAX: u32 = 64 * 1024 * 1024;
/// Sizes of the public endpoint's responses that browsers get compressed, in bytes. Smaller ones gain
/// nothing, and larger ones would hold up other clients.
pub(super) const COMPRESSED_BYTES: std::ops::RangeInclusive<usize> = 512..=32 * 1024;
/// Maximum number of requests per batch. A longer batch is refused with error -32010.
pub const BATCH_REQUESTS_MAX: u32 = 1_000;
/// Maximum number of the operator's active requests plus WebSocket connections. Further requests get
/// HTTP 429.
pub(crate) const CONNECTIONS_MAX: u32 = 2_048;
/// Maximum number of subscriptions per WebSocket. Further ones are refused with error -32006.
pub const SUBSCRIPTIONS_PER_CONNECTION_MAX: u32 = 64;
/// Socket send buffer per client, in bytes (some systems double it). Writing pauses when it is
/// full. Allows 1 MB/s at a 100 ms round trip.
pub(crate) const UNREAD_BYTES_MAX: u32 = 64 * 1024;
/// Capacity of a WebSocket's send queue. If it is full, subscriptions wait and fall behind.
pub(crate) const CONNECTION_MESSAGES_MAX: u32 = 128;
/// Maximum number of a WebSocket's requests that run or whose responses are unsent, not counting
/// those that wait for the network. At the limit, the node reads no further request.
pub(super) const SOCKET_REQUESTS_MAX: usize = 16;
/// Time for which a closed WebSocket's input is discarded, so that no reset destroys the Close
/// frame, in milliseconds.
pub(super) const SOCKET_LINGER_MS: u64 = 2_000;
/// Interval between WebSocket pings, in milliseconds. A client that is silent for two intervals is
/// disconnected.
pub(crate) const PING_INTERVAL_MS: u64 = 30_000;
/// Time a subscription may wait on a full send queue before it is closed, in milliseconds.
pub(crate) const SUBSCRIBER_STALL_MS_MAX: u64 = 10_000;
/// Number of readers of all events from which subscribers to all payments are notified in groups.
pub(super) const PROMPT_SUBSCRIBERS_MAX: usize = 20;
/// Maximum interval between groups of notifications, in milliseconds.
pub(super) const SUBSCRIBER_PAUSE_MS_MAX: u64 = 50;
/// Maximum number of concurrent database reads. Further calls wait.
pub(crate) const STORAGE_READS_MAX: usize = 32;
/// Maximum number of clients waiting for finality. Further ones are refused with reason `busy`.
pub(crate) const WAITERS_MAX: usize = 100_000;
/// Maximum finality timeout that a call may request, in milliseconds.
pub const WAIT_MS_MAX: u64 = 600_000;
/// Default finality timeout, in milliseconds.
pub(crate) const WAIT_MS_DEFAULT: u64 = 30_000;
/// Maximum number of transactions per `testmempoolaccept` call.
pub(crate) const TESTED_TRANSACTIONS_MAX: usize = 25;
/// Maximum number of transactions per call of `sendrawtransactions` or `sendallandwait`.
pub const SENT_TRANSACTIONS_MAX: usize = 1_000;
/// Maximum number of transactions that one such call submits concurrently.
pub(crate) const SENT_AT_ONCE_MAX: usize = 256;
/// Maximum number of transactions whose outcomes and receipts one call awaits concurrently. Each may hold a place in the
/// queues of the driver and the database.
pub(crate) const AWAITED_AT_ONCE_MAX: usize = 8;
/// Maximum page size of `listunspent`.
pub const UNSPENT_LIMIT_MAX: u64 = 10_000;
/// Default page size of `listunspent`.
pub(crate) const UNSPENT_LIMIT_DEFAULT: u64 = 1_000;
/// Maximum page size of `getaddresshistory`.
pub const HISTORY_LIMIT_MAX: u64 = 1_000;
/// Default page size of `getaddresshistory`.
pub(crate) const HISTORY_LIMIT_DEFAULT: u64 = 50;
/// Maximum number of addresses in one call, except for `sumbalances`.
pub(super) const ADDRESSES_MAX: usize = 100;
/// Maximum number of addresses in a call of `sumbalances`.
pub(super) const SUMMED_ADDRESSES_MAX: usize = 1_000;
/// Maximum page size of `getheaders`.
pub const HEADERS_MAX: u64 = 1_000;
/// Default page size of `getheaders`.
pub(crate) const HEADERS_DEFAULT: u64 = 100;
/// Size at which a `getheaders` page ends early, in bytes of JSON.
pub(crate) const HEADERS_BYTES_TARGET: usize = 4 * 1024 * 1024;
/// Number of txids up to which a subscription is routed. One with more reads all events itself.
pub(super) const ROUTED_TXIDS_MAX: usize = 1_000;
/// Maximum number of events queued per routed subscription. Beyond this, it has lagged.
pub(crate) const FOLLOWED_TRANSACTIONS_MAX: usize = crate::bounds::EVENTS_MAX;

// Guests are callers without the password: allowed web pages, and the public. Where a limit says
// "evicts", the client that holds the most loses its oldest connection.

/// Maximum number of a listener's connections that have not shown the password. A further one evicts.
pub(super) const GUEST_CONNECTIONS_MAX: usize = 2_048;
/// Maximum number of active requests plus WebSocket connections of a group of guests. A further one evicts.
pub(super) const GUEST_PLACES_MAX: usize = 1_024;
/// Maximum number of concurrent database reads of a group of guests. Further calls wait.
pub(super) const GUEST_STORAGE_READS_MAX: usize = 2;
/// Maximum number of concurrent calls to the driver by a group of guests. Further calls wait.
pub(super) const GUEST_DRIVER_CALLS_MAX: usize = 32;
/// Memory that a guest's request or subscription counts as, in bytes, besides four times its length.
pub(super) const GUEST_REQUEST_BYTES: usize = 4 * 1024;
/// Memory for the running requests and unsent responses of web pages, in bytes. More evicts.
pub(super) const PAGE_BUFFER_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Upper bound on the memory that the public endpoint adds to a node, in bytes.
pub const PUBLIC_MEMORY_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Memory for the public's running requests and unsent responses, in bytes. More evicts.
pub(super) const PUBLIC_BUFFER_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Largest public request, in bytes. A larger one gets HTTP 413, or the close code 1009.
pub(super) const PUBLIC_REQUEST_BYTES_MAX: usize = 40 * 1024;
/// Largest public response, in bytes. A larger one is replaced by error -32008.
pub(super) const PUBLIC_RESPONSE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum number of requests in a public batch. A longer batch is refused with error -32010.
pub(super) const PUBLIC_BATCH_REQUESTS_MAX: usize = 100;
/// Maximum number of active requests plus WebSocket connections of one public client. Further
/// requests get HTTP 429.
pub(super) const PUBLIC_CLIENT_PLACES_MAX: usize = 64;
/// Maximum number of output lookups for a public history page. Later entries that need one have no `spent`.
pub(super) const PUBLIC_LOOKUPS_MAX: usize = 2_000;
/// Default number of points that a public client may spend per second.
pub const PUBLIC_POINTS_PER_SECOND: u32 = 500;
/// Time for which a public client can save up points, in milliseconds.
pub(super) const PUBLIC_BURST_MS: u64 = 10_000;
/// Maximum time that a public call waits for its points, in milliseconds. Beyond it, the call gets
/// HTTP 429 or error -32005.
pub(super) const PUBLIC_DELAY_MS_MAX: u64 = 1_000;
/// Bytes of parameters that cost one point.
pub(super) const PARAMETER_BYTES_PER_POINT: usize = 32;
/// Bytes of the addresses of `sumbalances` that cost one point. Most are unused, which takes a few microseconds to find
/// out. A client's saved points pay for two searches of a wallet's 10,000.
pub(super) const SUMMED_BYTES_PER_POINT: usize = 256;
/// Bytes of a response or notification that cost one point.
pub(super) const RESPONSE_BYTES_PER_POINT: usize = 2_048;

/// Memory of a connection's buffers and task, in bytes, at most.
const CONNECTION_BYTES: usize = 32 * 1024;

const _: () = assert!(
    // A WebSocket holds an unfinished message and an unfinished frame. Each read builds one response.
    PUBLIC_BUFFER_BYTES_MAX
        + GUEST_CONNECTIONS_MAX * CONNECTION_BYTES
        + GUEST_PLACES_MAX * (CONNECTION_BYTES + 2 * PUBLIC_REQUEST_BYTES_MAX)
        + GUEST_STORAGE_READS_MAX * 3 * PUBLIC_RESPONSE_BYTES_MAX
        <= PUBLIC_MEMORY_BYTES_MAX
);
const _: () = assert!(PUBLIC_REQUEST_BYTES_MAX > 2 * timecoin_protocol::bounds::TRANSACTION_BYTES_MAX + 1_024);
const _: () = assert!(PUBLIC_RESPONSE_BYTES_MAX > HEADERS_BYTES_TARGET + 1024 * 1024);
const _: () = assert!(PAGE_BUFFER_BYTES_MAX > RESPONSE_BYTES_MAX as usize + 4 * REQUEST_BYTES_MAX as usize);
const _: () =
    assert!(2 * GUEST_DRIVER_CALLS_MAX <= crate::bounds::CALLS_MAX / 4, "guests do not fill the queue of calls");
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
