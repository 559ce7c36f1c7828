//! A wallet that pays each order exactly once.
//!
//! A payment passes through the [stages](super::journal::Stage) of one record in the journal. Each file uses only
//! those above it:
//!
//! | file | job |
//! |---|---|
//! | `queue` | the order of calls that run at once |
//! | `keys`, `wallet` | keys, addresses and money |
//! | `group` | the members of a group, and whether it can pay |
//! | `step` | the state of one call, and its next steps |
//! | `earlier`, `copies`, `adoption` | earlier payments of requests and refunds, and of ids by copies of the wallet |
//! | `funding` | coins and the transaction |
//! | `parts` | prices and drafts of a long list |
//! | `stake` | bonds that would lose money |
//! | `prepare` | the next step, under the journal's lock |
//! | `live` | the result of a call that fails while an attempt lives |
//! | `run` | sending and reporting |
//! | `sweep` | drafts of everything in several transactions |
//! | `unfinished` | listing, cancelling and submitting |
//! | `tries`, `predecessors`, `give_up` | whether an id is unpaid, and may be given up |
//! | `vouchers` | links that carry money |

mod adoption;
mod copies;
mod earlier;
mod funding;
#[cfg(not(target_family = "wasm"))]
mod give_up;
#[cfg(not(target_family = "wasm"))]
mod group;
mod keys;
mod live;
#[cfg(not(target_family = "wasm"))]
mod parts;
#[cfg(not(target_family = "wasm"))]
mod predecessors;
mod prepare;
mod queue;
mod run;
mod stake;
mod step;
#[cfg(not(target_family = "wasm"))]
mod sweep;
#[cfg(not(target_family = "wasm"))]
mod tries;
mod unfinished;
mod vouchers;
mod wallet;

pub use keys::Signer;
pub(crate) use live::PayFailure;
pub use step::{Earlier, Observer};
pub(crate) use unfinished::Unfinished;
pub use wallet::Wallet;
#[cfg(not(target_family = "wasm"))]
pub(crate) use {
    copies::Copies,
    give_up::{HeldId, pays_order},
    group::{group_rules, groups_frozen},
    predecessors::refuse_id_of_other,
    step::SALTS,
    tries::{ANY_ORDER, Tries},
};
