//! The limits that several modules share, or that depend on each other. Each other one stands beside the code
//! that it bounds, and the protocol's are in `timecoin_protocol::bounds`.
//!
//! # Queues
//!
//! The swarm never waits for a queue. Dropping a peer's message costs only time, since a node can request everything
//! that it needs again. The metric `timecoin_dropped_total` counts a loss under the `kind` in parentheses. Besides
//! these queues, QUIC buffers up to 10 MB per connection.
//!
//! | Queue from peers | Limit | When it is full |
//! |---|---|---|
//! | unverified gossip of one peer | 4 MiB of votes, 1 MiB of transactions | That peer's further messages are ignored (`gossip`). |
//! | gossip awaiting a verdict | 8,192 messages, 7 s | The oldest is ignored, and so not forwarded (`gossip`). |
//! | verifiers, urgent: votes, proposals, responses | 4,096 messages, 128 MiB | Gossip is ignored. A response is dropped, and its request fails (`gossip`, `answers`). |
//! | verifiers, bulk: transactions, announcements | 4,096 messages, 32 MiB | Gossip is ignored. A local caller gets "busy" (`gossip`). |
//! | driver, urgent | 4,096 inputs, 128 MiB | Verifiers wait, so their own queue fills. Peers' requests are refused, and answers to polls are dropped (`requests`, `answers`). |
//! | driver, bulk | 4,096 inputs, 16 MiB | Verifiers wait. One verifier takes only urgent messages, so consensus continues. |
//! | verified announcements | 1,024 | The announcement is ignored; validators repeat theirs (`announcements`). |
//! | unanswered requests of peers | 4,096 from validators; 128 from others, at most half from one peer | The request is refused (`requests`). |
//! | reads of blocks for peers | 4 at once | The request is refused (`requests`). |
//!
//! | Queue to peers | Limit | When it is full |
//! |---|---|---|
//! | commands for the swarm | 8,192 | Gossip and responses are dropped. A request fails at once (`commands`). |
//! | requests in flight to one peer | 64 | A further request fails at once. |
//! | unread responses of one peer, besides blocks | 4 MiB; 32 MiB for a validator | That peer's requests are refused (`requests`). |
//! | unread responses of all peers | 256 MiB, half of it for non-validators | Requests are refused, and the ordinary peer with the most unread bytes is disconnected (`requests`). |
//! | unsent votes for one peer | 256 messages | The peer misses votes, and requests them. |
//!
//! | Queue for local work | Limit | When it is full |
//! |---|---|---|
//! | pending turns | 32 | The driver waits for the writer. |
//! | blocks not yet in the ledger file | 256 blocks, 500,000 rows | The writer waits for the running checkpoint. Nothing is dropped. |
//! | payments in progress (`view/backlog.rs`) | 100 to 300 ms of work (P-8) | Callers get "busy", unless they pay more. Peers are still served. |
//! | calls for the driver | 1,024 | The caller gets "busy". |
//! | events for one subscriber | 32,768 | The subscriber loses the oldest, and is notified (`news`, for the metrics' own subscriber). |
//! | long polls of pages | 512 | The browser is told to retry later. |
//! | log lines for one stream | 1 MiB | Lines are dropped; `timecoin_log_lines_dropped_total` counts them. |

/// Capacity of the driver's input queue. If it is full, verifiers block and their own queue fills.
pub const DRIVER_INPUTS_MAX: usize = 4_096;
/// Maximum number of inputs per turn, and so per group commit.
pub const TURN_INPUTS_MAX: usize = 256;
/// Number of events a subscriber may lag behind. Beyond this, it loses the oldest and is notified.
pub const EVENTS_MAX: usize = 32_768;
const _: () = assert!(EVENTS_MAX > timecoin_protocol::bounds::BLOCK_TRANSACTIONS_MAX, "a block's events come at once");
/// Interval at which statistics read the events, so that no single one wakes them, in milliseconds.
pub const EVENT_COUNT_INTERVAL_MS: u64 = 200;
/// Upper bounds of the buckets of all latency histograms, in microseconds. Each is at most a third above the one
/// before, which limits the error of a quantile. The thresholds of panels and alerts are among them.
pub(crate) const LATENCY_BUCKETS_US: [u32; 44] = [
    500, 600, 800, 1_000, 1_250, 1_500, 2_000, 2_500, 3_000, 4_000, 5_000, 6_000, 7_500, 10_000, 12_500, 15_000,
    20_000, 25_000, 30_000, 40_000, 50_000, 60_000, 80_000, 100_000, 125_000, 150_000, 200_000, 250_000, 300_000,
    400_000, 500_000, 600_000, 800_000, 1_000_000, 1_250_000, 1_500_000, 2_000_000, 2_500_000, 3_000_000, 4_000_000,
    5_000_000, 6_000_000, 8_000_000, 10_000_000,
];
/// Maximum number of inbound peers, excluding validators. Beyond this, one is disconnected (N-19).
pub const PEERS_MAX: usize = 256;
/// Additional peer slots for the validators of this epoch and the next.
pub(crate) const VALIDATOR_PEERS_MAX: usize = 2 * timecoin_protocol::bounds::VALIDATORS_MAX;
/// Maximum number of connections per peer. Further ones are refused.
pub(crate) const CONNECTIONS_PER_PEER_MAX: usize = 4;
/// Maximum number of requests in flight per peer. Further ones fail at once.
pub const REQUESTS_PER_PEER_MAX: usize = 64;

/// Number of in-memory layers (blocks) that triggers a checkpoint. A lookup searches every layer,
/// and a checkpoint writes over a megabyte even for empty blocks.
pub const CHECKPOINT_LAYERS: usize = 128;
/// Number of rows in the layers (outputs created or spent, and transactions) that triggers a
/// checkpoint. This is about 25,000 payments, replayed in well under a second after a crash.
pub const CHECKPOINT_ROWS: usize = 125_000;
/// Number of layers at which the driver waits for the running checkpoint. Each holds up to 512 KiB
/// of UTXO set sums (H-4) besides its rows.
pub const LAYERS_MAX: usize = 256;
/// Number of rows in the layers at which the driver waits for the running checkpoint.
pub(crate) const ROWS_MAX: usize = 500_000;

const _: () = assert!(CHECKPOINT_LAYERS < LAYERS_MAX && CHECKPOINT_ROWS < ROWS_MAX);

// ---- caches --------------------------------------------------------------------------------
// The engine adds about 10 MB for `RECENT_SPENDS_MAX` and `RECENT_TRANSACTIONS_MAX`.

/// Size of the block database's page cache, in bytes.
pub(crate) const BLOCKS_CACHE_BYTES: usize = 8 * 1024 * 1024;
/// Maximum number of cached blocks.
pub const BLOCKS_CACHED_MAX: usize = 128;
/// Number of committed or rejected transactions whose outcome is cached for RPC, about 20 MB. The
/// oldest is dropped first; committed ones stay in the database.
pub(crate) const OUTCOMES_MAX: usize = 50_000;

// ---- network -------------------------------------------------------------------------------

/// Maximum number of incoming handshakes per transport (TCP, QUIC). Further ones are refused.
pub(crate) const HANDSHAKES_MAX: usize = 2_048;
/// Maximum number of request streams per connection. Covers both directions, plus streams that only
/// one side has closed. Further streams are dropped.
pub(crate) const REQUEST_STREAMS_MAX: usize = 2 * REQUESTS_PER_PEER_MAX + 32;
/// Maximum number of unanswered requests from non-validators. A peer is refused once it holds as
/// many slots as remain free, so it can take at most half.
pub(crate) const STRANGERS_REQUESTS_MAX: usize = 2 * REQUESTS_PER_PEER_MAX;
/// Maximum size of a validator's unread responses, excluding blocks, in bytes. One response always
/// fits. Beyond this, its requests are refused.
pub(crate) const VALIDATOR_ANSWERS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Maximum size of a non-validator's unread responses, excluding blocks, in bytes. One response
/// always fits. Beyond this, its requests are refused.
pub(crate) const STRANGER_ANSWERS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Minimum interval between overlapping requests for pieces, in milliseconds. It keeps to the quota (N-16), and lets
/// a peer that refuses overlapping requests write one answer before the next request arrives.
pub(crate) const PIECE_INTERVAL_MS: u64 = 1_000 / BLOCK_REQUESTS_PER_SECOND_MAX as u64;
/// Number of snapshots kept for joining nodes. Keeping two gives a download 6 more epochs to
/// finish.
pub(crate) const SNAPSHOTS_KEPT: usize = 2;
/// Minimum number of epochs of blocks to keep. A node that joins from the older snapshot needs all
/// blocks after it.
pub const EPOCHS_KEPT_MIN: u64 = 12;
/// Number of unverified pieces of a snapshot from which a peer must finish one part before it begins another.
pub(crate) const SNAPSHOT_PIECES_MAX: u32 = 16;
/// Time without a new part after which a snapshot download is abandoned, in milliseconds. A newer
/// snapshot may be available.
pub(crate) const SNAPSHOT_SILENCE_MS_MAX: u64 = 60_000;
/// Time within which a request must end or make progress, in milliseconds (N-14).
pub const REQUEST_TIMEOUT_MS: u64 = 10_000;
/// Addresses kept for one peer; further ones are ignored.
pub(crate) const ADDRESSES_PER_PEER_MAX: usize = 8;
/// Longest address taken from a peer, in bytes; longer ones are ignored.
pub(crate) const ADDRESS_BYTES_MAX: usize = 128;
/// Maximum length of a peer's user agent, in characters. Longer ones are truncated.
pub(crate) const AGENT_CHARS_MAX: usize = 64;
/// Maximum number of peers remembered for redialling, besides bootstrap peers. The one with the
/// most failures is dropped first.
pub(crate) const KNOWN_PEERS_MAX: usize = 4_096;
/// Number of outbound peers with a path to the validators that a node seeks (N-18).
pub(crate) const PEERS_WANTED: usize = 8;
/// Initial delay before redialling a lost or unreachable peer, in milliseconds. Doubles each time.
pub(crate) const REDIAL_FIRST_MS: u64 = 100;
/// Maximum delay between dials of a bootstrap peer, in milliseconds.
pub(crate) const REDIAL_MAX_MS: u64 = 5_000;
/// Connection timeout, in milliseconds. The OS retransmits a TCP SYN after 1, 3 and 7 s, so a new
/// attempt reaches a restarted peer sooner than the last retransmission.
pub(crate) const CONNECT_TIMEOUT_MS: u64 = 5_000;
// A follower's dial can last until its timeout, as where UDP is dropped, and its pause has up to 25 % of jitter. Then a
// handshake, a status and a block must fit.
const _: () = assert!(
    timecoin_protocol::bounds::LISTENING_MS >= CONNECT_TIMEOUT_MS + REDIAL_MAX_MS * 5 / 4 + 3_500,
    "a validator listens until each follower has redialled (D-18)"
);
/// Interval between pings of each connection, in milliseconds.
pub(crate) const PING_INTERVAL_MS: u64 = 2_000;
/// Ping timeout, in milliseconds. A shorter timeout would drop peers that receive blocks over a slow link.
pub(crate) const PING_TIMEOUT_MS: u64 = 3_000;
/// Number of relays with which a validator keeps a reservation (N-39).
pub(crate) const RELAYS_WANTED: usize = 2;
/// Duration of the visit of a peer above the limit, in milliseconds.
pub(crate) const VISIT_MS: u64 = 3_000;
/// Highest value of `network.peers_max`.
pub(crate) const PEERS_SETTING_MAX: usize = 2_000;
/// Number of failed dials after which a non-bootstrap peer is forgotten.
pub(crate) const REDIALS_MAX: u32 = 10;
/// Maximum size of a network's description, in bytes: about 140,000 genesis outputs (N-44).
pub const DESCRIPTION_BYTES_MAX: usize = 4 << 20;
/// Time a peer has to identify itself before it is disconnected, in milliseconds.
pub(crate) const IDENTIFY_TIMEOUT_MS: u64 = 15_000;
/// Time an identified peer has to subscribe to gossip, in milliseconds. After that it is used only
/// for requests.
pub(crate) const SUBSCRIBE_TIMEOUT_MS: u64 = 2_000;
/// Number of banned peers beyond which an automatic ban lifts the automatic ban that ends soonest.
pub(crate) const BANNED_PEERS_MAX: usize = 4_096;

const _: () = assert!(
    BLOCKS_CACHED_MAX >= timecoin_protocol::bounds::REQUEST_BLOCKS_MAX,
    "blocks of one answer, which are put on the chain in one turn, are not read back from the disk"
);
const _: () = assert!(KNOWN_PEERS_MAX > PEERS_SETTING_MAX + VALIDATOR_PEERS_MAX, "every connected peer is known");
const _: () = assert!(PEER_TAGS_MAX > PEERS_SETTING_MAX + VALIDATOR_PEERS_MAX, "every connected peer has a tag");
/// Sampling queries allowed per peer and second, with a burst of twice that.
pub(crate) const QUERIES_PER_SECOND_MAX: u32 = 2_000;
/// Transaction requests allowed per peer and second, with a burst of twice that. Certificate
/// requests have an equal quota.
pub(crate) const REPAIRS_PER_SECOND_MAX: u32 = 500;
/// Txids a non-validator may query or request per second, with a burst of twice that.
pub const STRANGER_TXIDS_PER_SECOND_MAX: u32 = 4_096;
/// Txids a validator may query or request per second, with a burst of twice that.
pub(crate) const VALIDATOR_TXIDS_PER_SECOND_MAX: u32 = 10 * STRANGER_TXIDS_PER_SECOND_MAX;
/// Block requests allowed per peer and second, with a burst of twice that.
pub(crate) const BLOCK_REQUESTS_PER_SECOND_MAX: u32 = 200;
/// Status requests allowed per peer and second, with a burst of twice that.
pub(crate) const STATUS_REQUESTS_PER_SECOND_MAX: u32 = 100;
/// Signature recovery requests allowed per peer and second, with a burst of twice that. A response
/// may hold 4 MiB each of votes and seals. An honest node sends two per second for D-18, and two for P-10.
pub const VOTER_REQUESTS_PER_SECOND_MAX: u32 = 4;

// ---- verifiers and driver -----------------------------------------------------------------

/// Maximum number of bulk messages (transactions, announcements) queued for verification. Beyond
/// this, callers get "busy" and gossip is ignored. Dropped transactions are fetched once votes name
/// them.
pub(crate) const VERIFY_BULK_MAX: usize = 4_096;
/// Maximum size of the bulk messages queued for verification, in bytes. One message always fits.
pub(crate) const VERIFY_BULK_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Maximum size of one peer's unverified votes, in bytes: six of the largest seals, or 64 bundles.
/// One message always fits, and the excess is ignored. Bounds the work a peer can queue before its
/// first bad signature is found.
pub(crate) const VOTES_PEER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum size of one peer's gossiped transactions awaiting a verdict, in bytes. One message
/// always fits, and the excess is ignored. Protects the shared queue, since transactions that
/// cannot be validated cost their sender nothing.
pub(crate) const TRANSACTIONS_PEER_BYTES_MAX: usize = VERIFY_BULK_BYTES_MAX / 32;
/// Minimum size charged for a transaction message, in bytes, so that small ones cannot fill the
/// queue.
pub(crate) const TRANSACTIONS_ROOM_BYTES_MIN: usize = 4 * TRANSACTIONS_PEER_BYTES_MAX / VERIFY_BULK_MAX;
/// Minimum size charged for a vote message, in bytes, so that small ones cannot fill the queue.
pub(crate) const VOTES_ROOM_BYTES_MIN: usize = 4 * 1024;
/// Maximum size of a message that the driver verifies itself, in bytes: about five signatures.
pub const LONE_BYTES_MAX: usize = 1_024;
/// Maximum size of the new transactions in one turn, in bytes. One input always fits.
pub(crate) const TURN_BULK_BYTES_MAX: usize = 128 * 1024;
/// Number of outputs per database read when summing a balance.
pub(crate) const BALANCE_PAGE_OUTPUTS: usize = 1_000;
/// Maximum number of RPC calls queued for the driver. Further calls get "busy".
pub(crate) const CALLS_MAX: usize = 1_024;
/// Maximum number of peer tags. The oldest is dropped first.
pub(crate) const PEER_TAGS_MAX: usize = 2 * (PEERS_MAX + VALIDATOR_PEERS_MAX);
/// Maximum number of announcements kept from unknown keys, which may turn out to be validators once
/// this node catches up. Further ones are ignored.
pub const ANNOUNCED_STRANGERS_MAX: usize = 256;
/// Maximum number of verified announcements queued for the directory. Further ones are ignored.
pub(crate) const ANNOUNCEMENTS_PENDING_MAX: usize = 1_024;
/// Maximum time an announcement may be dated in the future, in milliseconds.
pub const ANNOUNCEMENT_AHEAD_MS_MAX: u64 = 60_000;
/// Minimum interval between forwarded announcements of one validator, in milliseconds.
pub const ANNOUNCEMENT_DISTANCE_MS_MIN: u64 = 200;
/// Time for which a new source of votes must overlap with an old one to take over without a gap, in milliseconds (P-10).
/// A dead connection is noticed only after up to 16 s.
pub(crate) const SOURCE_OVERLAP_MS: u64 = 20_000;
/// Bytes of a validator's Prepare and Commit votes for one payment under load: two txids, and their share of the batches.
const VOTE_BYTES_PER_PAYMENT: usize = 66;
/// Bytes of votes relayed per validator and second: those for a full block of payments. The burst is twice that, enough
/// for the largest seal.
pub(crate) const RELAYED_BYTES_PER_SECOND_MAX: u32 =
    (VOTE_BYTES_PER_PAYMENT * timecoin_protocol::bounds::BLOCK_TRANSACTIONS_MAX) as u32;
/// Number of peers that this node relays votes to under any load, besides validators and bootstrap peers.
/// Others are served while its bandwidth allows, and prefer another relay.
pub const RELAY_TAKERS_MAX: usize = 32;

/// Number of blocks after which the journal is compacted.
pub const COMPACT_BLOCKS: u64 = 64;
/// Journal size that triggers compaction at the next turn, in bytes.
pub const COMPACT_BYTES: u64 = 64 * 1024 * 1024;
/// Free disk space below which the node stops, in bytes. Leaves enough for a clean shutdown.
pub const DISK_FREE_BYTES_MIN: u64 = 256 * 1024 * 1024;
/// Free disk space below which a node with a budget removes further blocks, in bytes (D-24). The margin above the
/// minimum is for the growth of its files between two checks.
pub(crate) const DISK_FREE_BYTES_PRUNED: u64 = DISK_FREE_BYTES_MIN + 64 * 1024 * 1024;
/// Free disk space below which the operator is warned, in bytes.
pub(crate) const DISK_FREE_BYTES_WARNED: u64 = 2_000_000_000;
/// Free space on the vote history's disk below which the node stops, in bytes.
pub(crate) const HISTORY_FREE_BYTES_MIN: u64 = 32 * 1024 * 1024;
/// Free space on the vote history's disk below which the operator is warned, in bytes.
pub(crate) const HISTORY_FREE_BYTES_WARNED: u64 = 2 * HISTORY_FREE_BYTES_MIN;
/// Interval between checks of each disk, in milliseconds. At 1,000 payments per second, a
/// node writes 8 MB in this time.
pub(crate) const DISK_CHECK_INTERVAL_MS: u64 = 5_000;
/// Maximum interval between this node's announcements, in milliseconds.
pub(crate) const ANNOUNCE_MAX_MS: u64 = 30_000;
/// Age up to which an announcement shows that its node runs, in milliseconds. One repetition may be lost.
pub(crate) const ANNOUNCEMENT_FRESH_MS: u64 = 2 * ANNOUNCE_MAX_MS + 10_000;
/// Initial delay between dials of a validator, in milliseconds. Doubles each time.
pub(crate) const DIAL_FIRST_MS: u64 = 500;
/// Maximum delay between dials of a validator, in milliseconds.
pub(crate) const DIAL_MAX_MS: u64 = 60_000;
/// Time a follower waits for an overdue block, or after startup, before it dials validators, in
/// milliseconds.
pub(crate) const FOLLOWER_PATIENCE_MS: u64 = 10_000;

// ---- HTTP -----------------------------------------------------------------------------------

/// Time a client has to read the last response of a connection, in milliseconds.
pub(crate) const HTTP_LAST_ANSWER_MS_MAX: u64 = 10_000;

/// Returns [`LATENCY_BUCKETS_US`] together with further bounds, ascending and in seconds.
pub(crate) fn latency_buckets(further_us: &[u32]) -> impl Iterator<Item = f64> {
    let all_us: std::collections::BTreeSet<_> = LATENCY_BUCKETS_US.iter().chain(further_us).collect();
    all_us.into_iter().map(|bound| f64::from(*bound) / 1e6)
}
