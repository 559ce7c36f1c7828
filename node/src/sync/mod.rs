//! Catching up with the network. `node/docs/SYNC.md` is the manual.
//!
//! [`PeerHeights`] tracks the heights of peers, [`fetch`] downloads a snapshot, [`keep`]
//! writes snapshots for other nodes, `repair` replaces damaged blocks, and `hold` stops at a block with
//! unknown rules. New blocks are fetched by the engine (`protocol/src/engine/peers/catch_up.rs`), where simulations can run it.

pub mod fetch;
pub(crate) mod hold;
pub mod keep;
mod parts;
mod peer_heights;
pub(crate) mod repair;
mod requests;

#[doc(no_inline)]
pub use crate::compat::driver::Level;
pub use crate::status::sync_state::SyncState;
pub(crate) use peer_heights::Lag;
pub use peer_heights::PeerHeights;
pub use requests::SnapshotRequests;

use crate::view::View;
use std::sync::atomic::Ordering;
use timecoin_protocol::wire::RequestKind;

/// Returns whether the engine's requests of a kind are skipped, because catching up brings the
/// data.
pub(crate) fn supersedes(view: &View, lag: Lag, kind: RequestKind) -> bool {
    match kind {
        RequestKind::Blocks => view.prefers_snapshot.load(Ordering::Relaxed) && lag.is_far_behind,
        // Missing parents are in the missing blocks. A validator asks anyway: it needs proposed
        // transactions, and peers may lie about being ahead.
        RequestKind::Transactions => view.validator.is_none() && !lag.is_synced,
        _ => false,
    }
}
