//! Every bound of the node, with its unit in its name, and what happens when it is reached.
//! The protocol's own bounds are in `timecoin_protocol::bounds`.

/// Commands that wait for the swarm. When full: the sender drops gossip and fails requests.
pub const NETWORK_COMMANDS_MAX: usize = 8_192;
/// Checked inputs that wait for the driver. When full: verifiers wait, and their own queue fills.
pub const DRIVER_INPUTS_MAX: usize = 4_096;
/// Inputs that one turn takes before its group commit.
pub const TURN_INPUTS_MAX: usize = 256;
/// News that a slow subscriber may fall behind; when exceeded it loses the oldest and is told so.
pub const NEWS_MAX: usize = 16_384;
/// Finished transactions (committed or rejected) whose outcome is kept in memory for RPC; the
/// oldest is forgotten first. Committed ones stay in the database.
pub const OUTCOMES_MAX: usize = 200_000;
/// Peers that may be connected at once, incoming and outgoing, besides nodes of validators. When there are
/// more: the node parts with one (N-19).
pub const PEERS_MAX: usize = 256;
/// Nodes of validators, of this epoch and the next one, that may be connected besides.
pub const VALIDATOR_PEERS_MAX: usize = 2 * timecoin_protocol::bounds::VALIDATORS_MAX;
/// Connections with one peer. Further ones are refused.
pub const CONNECTIONS_PER_PEER_MAX: usize = 4;
/// Gossiped messages that wait for a verdict; the oldest is ignored when there are more.
pub const VERDICTS_PENDING_MAX: usize = 8_192;
/// Requests on the way to one peer; further ones fail at once.
pub const REQUESTS_PER_PEER_MAX: usize = 64;

/// Blocks above the checkpoint from which on a checkpoint is made. A lookup asks each of them.
pub const CHECKPOINT_LAYERS: usize = 64;
/// Rows in these blocks (outputs made or spent, transactions) from which on a checkpoint is made.
/// After a crash they are replayed: some 25,000 payments, well under a second.
pub const CHECKPOINT_ROWS: usize = 125_000;
/// Blocks above the checkpoint at which the driver waits for the checkpoint in progress.
/// Each holds up to 512 KiB of sums of the UTXO set (H-4) besides its rows.
pub const LAYERS_MAX: usize = 256;
/// Rows in these blocks at which the driver waits for the checkpoint in progress.
pub const ROWS_MAX: usize = 500_000;
/// Decoded blocks kept for readers; the one kept longest makes room.
pub const BLOCKS_CACHED_MAX: usize = 128;
/// Transactions in these blocks; beyond it blocks make room until one is left.
pub const CACHED_TRANSACTIONS_MAX: usize = 40_000;
/// Page cache of the file of blocks, in bytes. Decoded ones are kept besides.
pub const BLOCKS_CACHE_BYTES: usize = 32 * 1024 * 1024;
/// Page cache of the ledger, in bytes. Small ones cost: 32 MiB make a warm lookup four times slower.
pub const LEDGER_CACHE_BYTES: usize = 256 * 1024 * 1024;

const _: () = assert!(CHECKPOINT_LAYERS < LAYERS_MAX && CHECKPOINT_ROWS < ROWS_MAX);

// ---- network -------------------------------------------------------------------------------

/// Commands, and likewise swarm events, that are handled before the other kind has its turn.
pub const NETWORK_BURST_MAX: usize = 64;
/// Peers that are dialled at once. When reached: only bootstrap peers and nodes of validators.
pub const DIALS_MAX: usize = 128;
/// Incoming connections that may be in the making, over TCP and likewise over QUIC. When reached: new ones are refused.
pub const HANDSHAKES_MAX: usize = 2_048;
/// Of these, connections from one public subnet. When reached: new ones from there are refused.
pub const HANDSHAKES_PER_SUBNET_MAX: usize = 32;
/// Connections that one public subnet may open in a second, over TCP and likewise over QUIC; twice as many at once. Then: refused before the
/// handshake, which takes half a millisecond of a processor.
pub const SUBNET_CONNECTIONS_PER_SECOND_MAX: u32 = 4;
/// Streams of requests on one connection: those on the way in both directions, with some
/// room for those that only one side counts as over. When reached: the stream is dropped.
pub const REQUEST_STREAMS_MAX: usize = 2 * REQUESTS_PER_PEER_MAX + 32;
/// Bytes of incomplete requests on one connection. When reached: further requests are refused.
pub(crate) const ARRIVING_REQUESTS_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Bytes of a TCP connection that no stream has read. When reached: the socket is not read.
pub(crate) const UNREAD_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Bytes per millisecond that leave [`UNREAD_BYTES_MAX`] unread: frame headers and dropped streams.
pub(crate) const UNREAD_BYTES_FORGIVEN_PER_MS: usize = 128;
/// Requests of validators' nodes that wait for an answer. When reached: further ones are refused.
pub const INBOUND_REQUESTS_MAX: usize = 4_096;
/// Requests of all other peers that wait for an answer. A request is refused if its peer has as many as there are places left, so one
/// peer alone has half of them.
pub const STRANGERS_REQUESTS_MAX: usize = 2 * REQUESTS_PER_PEER_MAX;
/// Bytes of answers that peers have not read yet; one always fits. Half of them for peers that are no validators' nodes. When
/// reached: requests are refused.
pub const ANSWERS_BYTES_MAX: usize = 256 * 1024 * 1024;
/// Bytes of answers, blocks apart, that the node of a validator has not read yet; one always fits. When reached: its requests are refused.
pub const VALIDATOR_ANSWERS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Bytes of answers, blocks apart, that any other peer has not read yet; one always fits. When reached: its requests are refused.
pub const STRANGER_ANSWERS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Snapshots kept for nodes that join: one that fetches the older one has 6 epochs more to finish.
pub const SNAPSHOTS_KEPT: usize = 2;
/// Epochs whose blocks every node keeps: a node that takes the older snapshot needs the blocks after it.
pub const EPOCHS_KEPT_MIN: u64 = 12;
/// Old blocks that are removed at once. Consensus writes no block meanwhile.
pub const PRUNED_BLOCKS: usize = 256;
/// Transactions in these blocks, after which no further one is removed with them.
pub const PRUNED_TRANSACTIONS: usize = 4_096;
/// Peers that parts of a snapshot are fetched from at once.
pub const SNAPSHOT_PEERS_MAX: usize = 8;
/// Pieces that one part of a snapshot may have, of 1.4 MB each. They are in memory until the part is checked. Sets of 67,000,000 outputs fit.
pub const SNAPSHOT_PIECES_MAX: u32 = 16;
/// Time without a part after which a snapshot is given up, in milliseconds; the next one may be had.
pub const SNAPSHOT_SILENCE_MS_MAX: u64 = 60_000;
/// Peers that are asked at once which snapshot they have; each answers with a whole block.
pub const SNAPSHOT_OFFERS_MAX: usize = 3;
/// Attempts to fetch a snapshot; then a new node fetches all blocks.
pub const SNAPSHOT_ATTEMPTS_MAX: u32 = 5;
/// How long a request may take, in milliseconds. Then: it failed.
pub const REQUEST_TIMEOUT_MS: u64 = 10_000;
/// Addresses kept for one peer; further ones are ignored.
pub const ADDRESSES_PER_PEER_MAX: usize = 8;
/// Longest address taken from a peer, in bytes; longer ones are ignored.
pub const ADDRESS_BYTES_MAX: usize = 128;
/// Longest agent name kept of a peer, in characters; the rest is cut off.
pub const AGENT_CHARS_MAX: usize = 64;
/// Peers whose addresses are kept for dialling again, beside the bootstrap peers. When full: the
/// one that failed most is forgotten.
pub const KNOWN_PEERS_MAX: usize = 4_096;
/// Below this number of connected peers, all known ones are dialled again and again.
pub const PEERS_WANTED: usize = 8;
/// First pause before a lost or unreachable peer is dialled again, in milliseconds; doubled each time.
pub const REDIAL_FIRST_MS: u64 = 100;
/// Longest pause between two dials of a bootstrap peer, in milliseconds.
pub const REDIAL_MAX_MS: u64 = 5_000;
/// Time after which a connection that is being made is given up, in milliseconds. The system repeats the first TCP packet after 1, 3
/// and 7 s: a new attempt reaches a peer that is back sooner than the last of these.
pub const CONNECT_TIMEOUT_MS: u64 = 5_000;
/// Interval between pings of each connection, in milliseconds.
pub const PING_INTERVAL_MS: u64 = 2_000;
/// Time after which a ping has failed, in milliseconds. libp2p reports the second failure in a row, some 16 s after the last answer; TCP
/// itself notices a cut line after minutes. Shorter times would cut off peers that receive blocks over a slow line.
pub const PING_TIMEOUT_MS: u64 = 3_000;
/// Dials in vain after which a peer other than a bootstrap peer is forgotten.
pub const REDIALS_MAX: u32 = 10;
/// A connected peer that has not said who it is for so long, in milliseconds, is disconnected.
pub const IDENTIFY_TIMEOUT_MS: u64 = 15_000;
/// An identified peer that does not take part in gossip for so long, in milliseconds, is used for
/// requests alone.
pub const SUBSCRIBE_TIMEOUT_MS: u64 = 2_000;
/// Penalty points at which a peer is disconnected and blocked.
pub const PENALTY_BAN: u32 = 100;
/// Time in which one penalty point is forgiven, in milliseconds.
pub const PENALTY_DECAY_MS: u64 = 10_000;
/// How long a peer stays blocked for its penalties, in milliseconds.
pub const BAN_MS: u64 = 600_000;
/// Peers whose penalties are remembered. When full: the lightest is forgotten.
pub const PENALIZED_PEERS_MAX: usize = 4_096;
/// Peers that may be blocked at once. When full: the block that ends first is lifted.
pub const BANNED_PEERS_MAX: usize = 4_096;

const _: () = assert!(
    BLOCKS_CACHED_MAX >= timecoin_protocol::bounds::REQUEST_BLOCKS_MAX,
    "blocks of one answer, which are put on the chain in one turn, are not read back from the disk"
);
const _: () = assert!(KNOWN_PEERS_MAX > PEERS_MAX + VALIDATOR_PEERS_MAX, "who is connected is known");
/// Sampling queries that a peer may send in a second; twice as many at once. Then: refused.
pub const QUERIES_PER_SECOND_MAX: u32 = 2_000;
/// Requests for transactions, and likewise for certificates, that a peer may send in a second;
/// twice as many at once. Then: refused.
pub const REPAIRS_PER_SECOND_MAX: u32 = 500;
/// Txids in queries and in requests for transactions and certificates that a peer may send in a second; twice as many at once. Then: refused.
pub const STRANGER_TXIDS_PER_SECOND_MAX: u32 = 4_096;
/// Txids in such requests of a validator's node in a second; twice as many at once. Then: refused.
pub const VALIDATOR_TXIDS_PER_SECOND_MAX: u32 = 10 * STRANGER_TXIDS_PER_SECOND_MAX;
/// Requests for blocks that a peer may send in a second; twice as many at once. Then: refused.
pub const BLOCK_REQUESTS_PER_SECOND_MAX: u32 = 200;
/// Status requests that a peer may send in a second; twice as many at once. Then: refused.
pub const STATUS_REQUESTS_PER_SECOND_MAX: u32 = 100;
/// Of these, requests for what is held of a validator's signatures; twice as many at once. Then: refused. The answer may have
/// 4 MiB of votes and as much of seals; a validator that starts asks each other one twice in a second at most (D-18).
pub const VOTER_REQUESTS_PER_SECOND_MAX: u32 = 4;

// ---- verifiers and driver -----------------------------------------------------------------

/// Consensus messages (votes, proposals, answers to own requests) that wait for a verifier. When
/// full: gossip is ignored, an answer counts as failed.
pub const VERIFY_URGENT_MAX: usize = 4_096;
/// Their bytes; one message always fits.
pub const VERIFY_URGENT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Gossiped transactions, announcements and local submissions that wait for a verifier. When full:
/// gossip is ignored (votes name what is missing, and it is fetched), a caller is told "busy".
pub const VERIFY_BULK_MAX: usize = 4_096;
/// Their bytes; one message always fits.
pub const VERIFY_BULK_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Consensus messages that a verifier takes at once, to check their signatures in one batch.
pub const VERIFY_TAKE_MAX: usize = 64;
/// Bytes of messages of one class that a verifier takes at once; one message always fits. As votes these are some 2,600 signatures.
pub const VERIFY_TAKE_BYTES_MAX: usize = 256 * 1024;
/// Bytes of votes of one peer that wait to be checked; one message always fits. More are ignored: a peer may not hand in work
/// without end before its first bad signature is found. Six of the largest seals, or 64 bundles.
pub const VOTES_PEER_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Bytes of gossiped transactions of one peer that wait for a verdict; one message always fits. More are ignored: transactions that nobody can judge cost
/// their sender nothing, and the queue is for all.
pub const TRANSACTIONS_PEER_BYTES_MAX: usize = VERIFY_BULK_BYTES_MAX / 32;
/// Room in bytes that a message of transactions takes at least, so that no peer fills the queue with small ones.
pub const TRANSACTIONS_ROOM_BYTES_MIN: usize = 4 * TRANSACTIONS_PEER_BYTES_MAX / VERIFY_BULK_MAX;
/// Room in bytes that a message of votes takes at least, likewise.
pub const VOTES_ROOM_BYTES_MIN: usize = 4 * 1024;
/// How long a gossiped message waits for its verdict, in milliseconds (N-13); it is ignored then.
pub const VERDICT_MS_MAX: u64 = 7_000;
/// Verifier threads that take everything; there is one more for consensus messages alone.
pub const VERIFY_THREADS_MAX: usize = 8;
/// Signatures found valid that one generation of the cache holds; two generations are kept, and
/// the older one is forgotten whole.
pub const SIGNATURES_CACHED_MAX: usize = 65_536;
/// For so long at least, in milliseconds, a vote or proposal is remembered; twice as long at most.
pub const VOTES_SEEN_MS: u64 = 30_000;
/// Votes and proposals that are remembered in each half of that time; when there are more, the time is shorter. 20 bytes each: a
/// thousand validators that sign as often as F-6 lets them make 600,000 batches in 30 s.
pub const VOTES_SEEN_MAX: usize = 1_048_576;
/// Size of a message that the driver checks itself when it has nothing else to do, in bytes: up to some five signatures.
pub const LONE_BYTES_MAX: usize = 1_024;
/// Bytes of consensus inputs that wait for the driver; one input always fits.
pub const DRIVER_URGENT_BYTES_MAX: usize = 128 * 1024 * 1024;
/// Bytes of transactions that wait for the driver; one input always fits.
pub const DRIVER_BULK_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Bytes of new transactions that one turn takes; one input always fits.
pub const TURN_BULK_BYTES_MAX: usize = 256 * 1024;
/// Calls from RPC on the way to the driver; further ones are told "busy".
pub const CALLS_MAX: usize = 1_024;
/// Admissions that local callers wait for; the oldest is told "busy" when there are more.
pub const CALLS_WAITING_MAX: usize = 8_192;
/// Peers that the engine has a number for; the number given first is forgotten first.
pub const PEER_TAGS_MAX: usize = 2 * (PEERS_MAX + VALIDATOR_PEERS_MAX);
/// Announced nodes of keys that are not validators now (they may be once this node has caught
/// up); further ones are ignored.
pub const ANNOUNCED_STRANGERS_MAX: usize = 256;
/// Largest encoded announcement, in bytes.
pub const ANNOUNCEMENT_BYTES_MAX: usize = 2 * 1024;
/// Checked announcements that wait for the directory; further ones are ignored.
pub const ANNOUNCEMENTS_PENDING_MAX: usize = 1_024;
/// How far ahead of this node's clock an announcement may be dated, in milliseconds.
pub const ANNOUNCEMENT_AHEAD_MS_MAX: u64 = 60_000;
/// Least distance between two announcements of one validator that are forwarded, in milliseconds.
pub const ANNOUNCEMENT_DISTANCE_MS_MIN: u64 = 200;
/// Peers' requests for blocks that are served at once; further ones are refused.
pub const BLOCK_READS_MAX: usize = 4;
/// Longest that gossiped transactions wait for company, in milliseconds; the first after a pause
/// of this length leaves at once.
pub const GOSSIP_INTERVAL_MS: u64 = 5;
/// Longest that votes of others wait for company before they are passed on, in milliseconds; the first after a pause of this
/// length leave at once.
pub const RELAY_INTERVAL_MS: u64 = 10;
/// Peers that pass votes on to a node that lacks connections with validators.
pub const RELAYS: usize = 2;
/// Time after which one of them is replaced if no votes came from it, in milliseconds.
pub const RELAY_SILENCE_MS: u64 = 10_000;
/// Bytes of one validator's votes that this node passes on in a second; twice as many at once, which the largest seal is less than. The
/// votes for 5,000 payments a second take 330 kB. More is not passed on.
pub const RELAYED_BYTES_PER_SECOND_MAX: u32 = 512 * 1024;
/// Peers that this node passes votes on to. Others are refused and choose somebody else.
pub const RELAY_TAKERS_MAX: usize = 32;
/// Messages of votes that wait for one peer to read them. When full: that peer loses votes, and asks for them.
pub const VOTES_UNREAD_MAX: usize = 256;

/// Blocks after which the journal is rewritten without what is no longer needed.
pub const COMPACT_BLOCKS: u64 = 64;
/// Bytes of the journal after which it is rewritten at the next turn.
pub const COMPACT_BYTES: u64 = 64 * 1024 * 1024;
/// Room on the disk below which a node stops, in bytes: enough for what a clean stop writes.
pub const DISK_FREE_BYTES_MIN: u64 = 256 * 1024 * 1024;
/// Room on the disk below which the operator is told to make more, in bytes.
pub const DISK_FREE_BYTES_WARNED: u64 = 2_000_000_000;
/// How often the room on the disk is looked at, in milliseconds. A node with 1,000 payments a second writes 8 MB meanwhile.
pub const DISK_CHECK_INTERVAL_MS: u64 = 5_000;
/// How far the clock of this machine may be from those of the validators before the operator is told, in milliseconds.
pub const CLOCK_OFFSET_MS_MAX: u64 = 10_000;
/// How often numbers for gauges are taken while nothing else changes, in milliseconds.
pub const GAUGES_INTERVAL_MS: u64 = 100;
/// Peers kept in the file of known peers.
pub const KNOWN_NODES_MAX: usize = 512;
/// First pause between two announcements of this node, in milliseconds; doubled each time, and
/// begun anew when a peer becomes ready.
pub const ANNOUNCE_FIRST_MS: u64 = 250;
/// Longest pause between two announcements of this node, in milliseconds.
pub const ANNOUNCE_MAX_MS: u64 = 30_000;
/// First pause between two dials of a validator's node, in milliseconds; doubled each time.
pub const DIAL_FIRST_MS: u64 = 500;
/// Longest pause between two dials of a validator's node, in milliseconds.
pub const DIAL_MAX_MS: u64 = 60_000;
/// The same while the connected validators are no quorum: the chain stands still then, and goes on with the connections.
pub const DIAL_WITHOUT_QUORUM_MAX_MS: u64 = 1_000;
/// Time after its start in which a node that follows waits for votes to reach it, in milliseconds. Then it dials nodes of validators.
pub const FOLLOWER_PATIENCE_MS: u64 = 10_000;
/// First pause before a local transaction is gossiped again, in milliseconds; doubled each time.
pub const REBROADCAST_FIRST_MS: u64 = 2_000;
/// Longest pause before a local transaction is gossiped again, in milliseconds.
pub const REBROADCAST_MAX_MS: u64 = 60_000;
/// Local transactions that are looked after in this way; those whose time is furthest away are
/// left to themselves when there are more.
pub const REBROADCAST_MAX: usize = 10_000;

// ---- HTTP -----------------------------------------------------------------------------------

/// Connections with browsers at once, and likewise with readers of metrics. A further one is closed as soon as it is made.
pub const HTTP_CONNECTIONS_MAX: usize = 1_024;
/// Longest time in which the headers of a request must arrive, also of the next one on the same connection, in milliseconds. Then
/// the connection is closed.
pub const HTTP_HEADERS_MS_MAX: u64 = 20_000;
/// Longest life of a connection with a browser or a reader of metrics, in milliseconds. Then it is closed after the request in progress.
pub const HTTP_CONNECTION_MS_MAX: u64 = 600_000;
/// Longest time in which the last answer of a connection must be read, in milliseconds.
pub const HTTP_LAST_ANSWER_MS_MAX: u64 = 10_000;
/// Buffer for the headers of a request, in bytes. Longer headers are refused.
pub const HTTP_HEADERS_BYTES_MAX: usize = 16 * 1024;
