//! The node's state in words, for its operator. Log, health checks, RPC, pages and metrics all read it here.
//!
//! | module | question |
//! |---|---|
//! | `liveness` | Does the chain move, so that waiting can help? |
//! | `signing` | Does the validator key sign, and if not, when will it? |
//! | `validators` | How much weight has each bonded key, now and later? |
//! | `stake` | Which money is bonded for a key, or unbonding? |
//! | `quorum` | Which validators are online, and are they enough? |
//! | `upgrade` | Which validators are ready for the next rule set? |
//! | `sync_state` | Is this node in sync with the network? |
//! | `health` | Is this node ready and current, by all of these? |

pub mod health;
pub(crate) mod key_elsewhere;
pub(crate) mod liveness;
pub mod quorum;
pub mod signing;
pub(crate) mod stake;
pub mod sync_state;
pub(crate) mod upgrade;
pub mod validators;
