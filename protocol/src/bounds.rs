//! All limits of the protocol, with units in their names, and the relations among them.
//!
//! The code that enforces a limit describes what happens when it is reached. Ledger limits are
//! consensus rules (`SPEC.md` L-*). The others only bound what a peer can make a node store.
//!
//! The ledger's constants here are those of rule set 1. [`crate::rules`] has the later ones.
//!
//! # Queues
//!
//! After every turn, the simulation checks the limits that `engine/usage.rs` lists.
//!
//! | Queue in the engine | Limit | When it is full |
//! |---|---|---|
//! | pool | 10,000 non-final payments, 300 MB (configurable) | A payment with a higher fee rate evicts the cheapest; others are refused. Payments that this node voted for stay. |
//! | payments with an unknown parent | 1,024, for 30 s | The oldest is dropped. |
//! | polls in flight | 32 | Further conflicts wait for 100 ms and try again. |
//! | votes for the next epoch | 1,024 batches, 65,536 votes | Further votes are dropped, and requested in that epoch. |
//! | blocks that arrived out of order | 32 MiB, for 60 s | The highest are dropped and requested again. |
//! | evidence awaiting a block | 8 MiB | Further evidence is ignored. |

/// Largest encoded transaction, in bytes (L-2).
pub const TRANSACTION_BYTES_MAX: usize = 16 * 1024;
/// Maximum number of inputs per transaction (L-2).
pub const INPUTS_MAX: usize = 256;
/// Maximum number of outputs per transfer (L-2). A coinbase is exempt: it has one per owner paid.
pub const OUTPUTS_MAX: usize = 256;
/// Longest memo, in bytes (L-2).
pub const MEMO_BYTES_MAX: usize = 80;
/// Smallest amount of an output, in units (L-4).
pub const DUST_UNITS: u64 = 546;
/// Smallest priced size of a transfer, in bytes (L-5).
pub const PRICED_BYTES_MIN: u64 = 1_000;
/// Extra priced size for each output beyond the number of inputs, in bytes (L-5).
pub(crate) const PRICED_BYTES_PER_NEW_OUTPUT: u64 = 10_000;
/// Floor of the minimum fee rate, in units per priced byte (L-11).
pub const FEE_RATE_MIN: u64 = 1;
/// Average transfer bytes per block in an epoch above which the minimum fee rate doubles (L-11).
pub const BUSY_BLOCK_BYTES: u64 = BLOCK_BYTES_MAX as u64 / 4;
/// Average transfer bytes per block in an epoch below which the minimum fee rate halves (L-11).
pub const CALM_BLOCK_BYTES: u64 = BUSY_BLOCK_BYTES / 2;
/// Smallest bond, in units: the Bronze tier (L-8).
pub const BOND_UNITS_MIN: u64 = 1_000 * crate::amount::UNITS_PER_TIME;
/// Smallest output of a withdrawal, in units: every node keeps all of them in memory (L-8).
pub const UNBONDING_UNITS_MIN: u64 = BOND_UNITS_MIN / 2;
/// An offender's bond is divided by this to get the amount burned (L-12).
pub const BURN_DIVISOR: u64 = 10;

/// Maximum number of transfers per block (B-4).
pub const BLOCK_TRANSACTIONS_MAX: usize = 20_000;
/// Maximum total size of the transfers in a block, in bytes (B-4).
pub const BLOCK_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum number of voting validators in an epoch (V-1).
pub const VALIDATORS_MAX: usize = 1_024;
/// The total weight is divided by this to get the minimum weight of a voting validator (V-5).
pub const VALIDATOR_SHARE_DIVISOR: u64 = 2_048;
/// Number of seats: places in a set for bonded keys without weight (V-7).
pub const SEATS: usize = 8;
/// Number of seats that go to the newest bonds. The others are drawn by lot (V-7).
pub const SEATS_FOR_NEW_BONDS: usize = 4;
/// Minimum number of epochs in which a weight goes from 0 to the bond, or back (V-6).
pub(crate) const WEIGHT_STEPS_MIN: u64 = 6;
/// The unbonding time in epochs is divided by this to get the number of weight steps (V-6).
pub(crate) const UNBONDING_EPOCHS_PER_WEIGHT_STEP: u64 = 24;

/// Largest gossip message, in bytes (N-8). gossipsub compares its own limit with the whole read
/// buffer, so its limit is 16 KiB above this one.
pub const GOSSIP_BYTES_MAX: usize = 1024 * 1024 - 16 * 1024;
/// Maximum number of transactions per gossip batch (N-3).
pub const GOSSIP_TRANSACTIONS_MAX: usize = 1_024;
/// Total transaction size at which a node ends a gossip batch, in bytes (N-3).
pub const GOSSIP_TRANSACTIONS_BYTES_TARGET: usize = 128 * 1024;
/// Maximum number of finality votes per batch (F-2).
pub const VOTES_PER_BATCH_MAX: usize = 512;
/// Size at which a vote bundle is sent, in bytes (N-36). Without its last vote, a bundle must be
/// smaller than this.
pub const VOTES_BUNDLE_BYTES_TARGET: usize = 64 * 1024;
/// Maximum number of txids per sampling query (S-1).
pub const QUERY_TXIDS_MAX: usize = 4_096;
/// Maximum number of txids per transactions request (N-5).
pub const REQUEST_TRANSACTIONS_MAX: usize = 1_024;
/// Maximum number of txids per certificates request (N-5).
pub const REQUEST_CERTIFICATES_MAX: usize = 1_024;
/// Maximum number of txids in a seal (E-4). A validator pauses its Commit votes while this many of
/// them are for transactions not yet in a block.
pub const SEAL_TXIDS_MAX: usize = 20_000;
/// Maximum total size of the bitmaps in a closing block, in bytes (E-5).
pub const CLOSING_LISTED_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum size of one piece of evidence, in bytes: two bodies, two full Merkle paths and the
/// signed fields.
pub const EVIDENCE_BYTES_MAX: usize = 2 * TRANSACTION_BYTES_MAX + 2 * 1024;
/// Maximum number of pieces of evidence in a closing block.
pub const CLOSING_EVIDENCE_MAX: usize = 256;
/// Maximum total size of the evidence in a closing block, in bytes.
pub const CLOSING_EVIDENCE_BYTES_MAX: usize = 64 * 1024;
/// Maximum total size of evidence waiting for a block, in bytes. Further evidence is ignored.
pub(crate) const EVIDENCE_HELD_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum size of the evidence in a status response, in bytes (N-6).
pub(crate) const STATUS_EVIDENCE_BYTES_MAX: usize = 256 * 1024;
/// Minimum epoch length, in blocks (G-3).
pub const EPOCH_BLOCKS_MIN: u64 = 2;
/// Shortest unbonding time, in epochs (G-3).
pub const UNBONDING_EPOCHS_MIN: u64 = 3;
/// Maximum size of the seals in a status response, in bytes (N-6).
pub(crate) const STATUS_SEALS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum number of proposals in a status response (N-6).
pub(crate) const STATUS_PROPOSALS_MAX: usize = 2;
/// Maximum number of block votes in a status response (N-6): sixteen rounds of the largest
/// validator set.
pub(crate) const STATUS_VOTES_MAX: usize = 32 * VALIDATORS_MAX;
/// Maximum number of vote batches in a status response, newest first (N-6).
pub const STATUS_BATCHES_MAX: usize = 64;
/// Maximum size of the vote batches in a status response, in bytes.
pub(crate) const STATUS_BATCHES_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum time a block may be dated ahead of this node's clock, in milliseconds (B-12). A block that is dated in
/// the future stops the chain until then, so this bounds the harm of a faulty proposer.
pub(crate) const CLOCK_DRIFT_MS_MAX: u64 = 2_000;
/// Largest lead of the system's date over the chain that counts at once, and the least time for which a larger one must
/// last, in milliseconds (B-12).
pub const DATE_GRACE_MS: u64 = 60_000;

/// Returns the time for which a date that leads the chain's by `lead_ms` must last before it dates blocks, in
/// milliseconds: a minute for each whole week, and at least one (B-12).
#[must_use]
pub fn date_patience_ms(lead_ms: u64) -> u64 {
    DATE_GRACE_MS.saturating_mul((lead_ms / (7 * 86_400_000)).max(1))
}

/// A suspended key signs again after an epoch closes with a block dated more than this many
/// milliseconds after its last possible vote (D-15). Blocks may be dated up to 2,000 ms
/// ahead (B-12); the rest allows for clock skew.
pub(crate) const HISTORY_MARGIN_MS: u64 = 10_000;

/// Time for which a validator listens after its start, in milliseconds (D-18). The node asserts that it outlasts the
/// longest pause between two dials of a follower.
pub const LISTENING_MS: u64 = 15_000;

/// Returns the age of the last block above which a chain is stale (D-18), in milliseconds. That is ten block intervals,
/// but at least a minute, since an absent proposer can cost more than ten short ones.
// Shared with the node's health check, and not part of the API.
#[doc(hidden)]
#[must_use]
pub fn tip_age_ms_max(block_interval_ms: u64) -> u64 {
    block_interval_ms.saturating_mul(10).max(60_000)
}
/// Maximum number of blocks per request (N-5).
pub const REQUEST_BLOCKS_MAX: usize = 128;
/// Maximum size of the blocks in a response, in bytes. A single block may exceed it (N-16).
pub const ANSWER_BLOCKS_BYTES: usize = 4 * 1024 * 1024;
/// Interval between snapshots, in epochs. Each is taken at the first block of its epoch (D-21).
pub const SNAPSHOT_EPOCHS: u64 = 6;
/// Number of outputs in a full snapshot piece, about 1.4 MB (D-21).
pub const SNAPSHOT_PIECE_OUTPUTS: usize = 16_384;
/// Largest response body, in bytes (N-8).
pub const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Largest request body, in bytes (N-8).
pub const REQUEST_BYTES_MAX: usize = 256 * 1024;
/// Maximum size of the answer to a query, in bytes: one conflicting txid per queried txid.
pub const ANSWER_BYTES_MAX: usize = QUERY_TXIDS_MAX * 33 + 16;
/// Maximum size of an encoded receipt, in bytes (T-7). Enough for several changes to a set of a
/// thousand validators.
pub const RECEIPT_BYTES_MAX: usize = 1024 * 1024;
/// Maximum number of addresses in a masternode announcement (N-4).
pub const ANNOUNCED_ADDRESSES_MAX: usize = 8;
/// Longest announced peer id, in bytes (N-4).
pub(crate) const PEER_ID_BYTES_MAX: usize = 64;
/// Longest announced multiaddr, in bytes (N-4).
pub const ANNOUNCED_ADDRESS_BYTES_MAX: usize = 128;

/// Number of future rounds for which proposals and block votes are kept.
pub const ROUNDS_AHEAD_MAX: u32 = 16;

/// Cap on the growth of round timeouts, in milliseconds. Agreement needs messages to arrive
/// within a third of this; overloaded machines on different continents take a tenth.
pub(crate) const ROUND_TIMEOUT_MS_MAX: u64 = 10_000;

/// Maximum number of conflicting spends kept for one outpoint (P-3).
pub(crate) const SPENDS_PER_OUTPOINT_MAX: usize = 2;

// Limits on peer data held by the engine. `Engine::kept` reports the usage, and simulations check
// it after every turn.

/// Room in the pool for final payments, beyond the configured number of transactions (P-5). Honest
/// validators together finalize no more between two blocks, so only a node that lacks blocks fills
/// it. It then takes further payments from the blocks.
pub(crate) const POOL_FINALS_MAX: usize = 3 * SEAL_TXIDS_MAX;
/// Maximum length of a chain of non-final ancestors (P-4).
pub const ANCESTORS_MAX: usize = 64;
/// Maximum number of transactions waiting for an unknown input. The oldest is dropped first (P-2).
pub const ORPHANS_MAX: usize = 1_024;
/// Maximum number of polls in flight (S-12); further polls wait. A full poll sends one request to
/// each validator, and each peer allows 64 concurrent requests (N-14).
pub(crate) const POLLS_MAX: usize = 32;
/// Maximum number of missing transaction bodies tracked at once. Others are requested when they are
/// next needed.
pub const WANTED_MAX: usize = 16_384;
/// Maximum number of tallies for transactions whose body is missing. The oldest is dropped first,
/// and its votes are requested again if needed.
pub(crate) const EARLY_TALLIES_MAX: usize = 32_768;
/// Maximum number of votes (32 bytes each) in batches retained for unknown transactions. One
/// unknown transaction can retain a batch of 512 votes per validator.
pub(crate) const EARLY_VOTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum number of peer votes whose write is deferred to the next record. Beyond this they are
/// persisted at once.
pub(crate) const DEFERRED_VOTES_MAX: usize = 65_536;
/// Maximum number of buffered vote batches of the next epoch. Others are requested later (F-6).
pub(crate) const AHEAD_BATCHES_MAX: usize = 1_024;
/// Maximum number of votes in buffered batches of the next epoch.
pub(crate) const AHEAD_BATCH_VOTES_MAX: usize = 65_536;
/// Number of transactions remembered after losing a conflict, to answer queries about them.
pub(crate) const LOSERS_MAX: usize = 16_384;
/// Number of transactions in blocks of this epoch for which a vote history remembers that it has voted (D-17).
pub(crate) const SETTLED_VOTES_MAX: usize = 16_384;
/// Number of recently spent outpoints whose spender is remembered, at about 100 bytes each.
pub const RECENT_SPENDS_MAX: usize = 65_536;
/// Number of transactions from recent blocks remembered to answer queries.
pub const RECENT_TRANSACTIONS_MAX: usize = 65_536;
/// Number of recent block hashes kept for comparison with peers (T-4).
pub(crate) const RECENT_BLOCKS_MAX: usize = 16;
/// Number of rounds of the next height whose votes and proposals are buffered. Later rounds are
/// recovered by status requests (N-22).
pub const AHEAD_ROUNDS: u32 = 2;
/// Maximum number of buffered votes for the next height: two phases per buffered round, for this
/// epoch and the next.
pub(crate) const AHEAD_VOTES_MAX: usize = 8 * VALIDATORS_MAX;
/// Maximum number of distinct seals kept per validator, besides those named by a proposal. An
/// honest validator makes only one.
pub(crate) const SEALS_PER_VALIDATOR_MAX: usize = 2;
/// Maximum number of peers tracked as block sources (N-22). The one with the shortest remaining
/// backoff is dropped first.
pub(crate) const BLOCK_SOURCES_MAX: usize = 1_024;
/// Maximum size of buffered out-of-order blocks, in bytes (N-22). The highest are dropped first and
/// requested again.
pub const EARLY_BLOCKS_BYTES_MAX: usize = 32 * 1024 * 1024;
/// Minimum size charged for a buffered blocks response, in bytes. Limits the buffer to about a
/// thousand responses.
pub(crate) const EARLY_ANSWER_BYTES_MIN: usize = 32 * 1024;
/// Maximum number of conflicting payment bodies kept, at up to 16 KiB each. The oldest is dropped
/// first. A flood of double spends can therefore hide an equivocation from one node, but not from
/// all, so it gains nothing.
pub(crate) const OPPOSED_MAX: usize = 1_024;

const _: () = assert!(
    BLOCK_TRANSACTIONS_MAX * 32 + VALIDATORS_MAX * 300 + CLOSING_EVIDENCE_BYTES_MAX < GOSSIP_BYTES_MAX,
    "a compact proposal fits a gossip message"
);
const _: () = assert!(VALIDATORS_MAX as u64 <= VALIDATOR_SHARE_DIVISOR, "equal validators have a vote, however many");
const _: () = assert!(VOTES_PER_BATCH_MAX * 32 + 1024 < GOSSIP_BYTES_MAX);
const _: () = assert!(SEAL_TXIDS_MAX * 32 + 1024 < GOSSIP_BYTES_MAX, "a seal fits a gossip message");
const _: () = assert!(SEAL_TXIDS_MAX * 32 + 1024 < STATUS_SEALS_BYTES_MAX);
const _: () = assert!(EVIDENCE_BYTES_MAX <= CLOSING_EVIDENCE_BYTES_MAX, "every piece of evidence fits a closing block");
const _: () = assert!(EVIDENCE_BYTES_MAX <= STATUS_EVIDENCE_BYTES_MAX);
const _: () = assert!(
    (STATUS_VOTES_MAX + VALIDATORS_MAX) * 160
        + STATUS_SEALS_BYTES_MAX
        + STATUS_EVIDENCE_BYTES_MAX
        + STATUS_PROPOSALS_MAX * GOSSIP_BYTES_MAX
        < RESPONSE_BYTES_MAX,
    "a status fits a response"
);
const _: () = assert!(QUERY_TXIDS_MAX * 32 + 1024 <= REQUEST_BYTES_MAX);
const _: () = assert!(GOSSIP_TRANSACTIONS_BYTES_TARGET + TRANSACTION_BYTES_MAX < GOSSIP_BYTES_MAX);
const _: () = assert!(
    BLOCK_BYTES_MAX + CLOSING_LISTED_BYTES_MAX + CLOSING_EVIDENCE_BYTES_MAX + 1024 * 1024 < RESPONSE_BYTES_MAX,
    "any block fits a response"
);
const _: () = assert!(VALIDATORS_MAX <= crate::validator::ValidatorIndex::MAX as usize, "a validator has an index");
const _: () = assert!(SEATS_FOR_NEW_BONDS < SEATS && SEATS < VALIDATORS_MAX, "every waiting key can get a seat");
