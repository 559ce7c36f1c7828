//! Brings a node that is behind up to date. `node/docs/SYNC.md` is the manual.
//!
//! There are two ways to catch up. *Block sync* fetches and executes every missing block. The engine
//! does that (`protocol/src/engine/peers/catch_up.rs`), so that simulations cover it. *State sync*
//! downloads a snapshot of the unspent outputs instead. It is much faster, but leaves a gap in the
//! node's history. So only a new node prefers it, and any other takes it as the last resort:
//!
//! ```text
//! peers are ahead ─► we are new, and six epochs behind ─► fetch a snapshot ─► restart from it
//!                        │ otherwise                           ▲                    │
//!                        ▼                                     │                    │
//!                   fetch blocks ── far behind, none for 60 s ─┘                    │
//!                        ▲                                                          │
//!                        └──────────────────────────────────────────────────────────┘
//! ```
//!
//! No block comes if peers have pruned the next. The wait is 30 s, at any distance, if all peers have said that
//! they lack the next block. An archive node never takes a snapshot. If no peer offers one, a new node fetches
//! all blocks.
//!
//! # Why a snapshot from a stranger is safe
//!
//! A snapshot belongs to a block, whose header commits to the validators and to the hashes of 256 parts
//! of the UTXO set. The block is proven as for a light client: by a checkpoint, or by signed headers that
//! lead from validators that we know to its own. Each part is then checked against its hash. So parts can
//! come from many peers at once, and a wrong one names its sender. On a mainnet, known validators count
//! only for a trust period, since they could sell their keys once their bonds are free. After that the
//! operator must supply a checkpoint (weak subjectivity).
//!
//! # Invariants
//!
//! - The heights that peers claim are unsigned. They steer only requests and the status. Whether we are in sync
//!   or far behind follows their median, which a minority cannot control ([`PeerHeights`]).
//! - A download is written beside the live databases, and only the next start adopts it. An
//!   interrupted one changes nothing, and a finished one survives a restart.
//! - A node never skips a decided block that it cannot validate. It stops there, and keeps serving
//!   what it has (`hold`), since the network has probably changed its rules.
//!
//! # Tasks
//!
//! [`fetch`] downloads a snapshot, and `repair` replaces damaged blocks with copies from peers. Both are
//! async tasks that keep a `pipeline` of requests to each peer, and check and write on blocking threads.
//! [`keep`] writes snapshots for other nodes and prunes old blocks, on a thread of low priority. The driver
//! tracks the heights of peers, and the `trend` of its distance to them.

pub mod fetch;
pub(crate) mod hold;
pub mod keep;
mod parts;
mod peer_heights;
mod pipeline;
pub(crate) mod repair;
mod requests;
mod trend;

pub use crate::status::sync_state::SyncState;
pub(crate) use peer_heights::PeerHeights;
pub use requests::SnapshotRequests;

use crate::view::View;
use std::sync::atomic::Ordering;
use timecoin_protocol::wire::Request;

/// Returns whether the engine's request is skipped, because catching up brings the data.
pub(crate) fn supersedes(view: &View, request: &Request) -> bool {
    match request {
        // A validator that listens looks for its own signature in the last block of a peer (D-18).
        Request::Blocks(range) if range.count == 1 && range.from > view.state.load().height.next() => false,
        Request::Blocks(_) => view.prefers_snapshot.load(Ordering::Relaxed) && view.is_far_behind(),
        // A node that is behind need not request missing transactions, since they are in the blocks that it will fetch.
        // A validator asks anyway: it needs the transactions of proposals, and peers may lie about being ahead.
        Request::Transactions(_) => view.validator.is_none() && !view.is_synced(),
        _ => false,
    }
}
