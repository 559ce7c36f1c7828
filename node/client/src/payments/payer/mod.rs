//! A wallet that pays each order exactly once.
//!
//! A payment passes through the [stages](super::journal::Stage) of one record in the journal. Each file uses only
//! those above it:
//!
//! | file | job |
//! |---|---|
//! | `regime` | the guard of the wallet's ids |
//! | `keys`, `wallet` | keys, addresses and money |
//! | `group` | the members of a group, and whether it can pay |
//! | `step` | the state of one call, and its next steps |
//! | `earlier` | earlier payments of requests and refunds |
//! | `ids` | the coins of ids, and the result of a used one |
//! | `old_ids` | the rule for ids that may have been paid without a coin |
//! | `selection` | the choice of coins |
//! | `splitting` | change in pieces, for calls that wait for a coin |
//! | `funding` | the node's offer, and the transaction |
//! | `recall` | payments that use remembered coins, or share an answer |
//! | `stake` | bonds that would lose money |
//! | `prepare` | the next step, under the journal's lock |
//! | `live` | the result of a call that fails while an attempt lives |
//! | `run` | sending and reporting |
//! | `parts`, `sweep` | prices and drafts of several transactions |
//! | `closing` | the state of an id, and its cancellation |
//! | `unfinished` | listing, forgetting and cancelling payments |
//! | `submit` | signed drafts |
//! | `predecessors` | ids of a wallet that this one has replaced |
//! | `vouchers` | links that carry money |

mod closing;
mod earlier;
mod funding;
#[cfg(not(target_family = "wasm"))]
mod group;
mod ids;
mod keys;
mod live;
mod old_ids;
mod parts;
#[cfg(not(target_family = "wasm"))]
mod predecessors;
mod prepare;
mod recall;
mod regime;
mod run;
mod selection;
mod splitting;
mod stake;
mod step;
mod submit;
#[cfg(not(target_family = "wasm"))]
mod sweep;
mod unfinished;
mod vouchers;
mod wallet;

pub use keys::Signer;
pub(crate) use live::PayFailure;
pub(crate) use parts::Prices;
pub(crate) use regime::Regime;
#[cfg(target_family = "wasm")]
pub(crate) use step::Witness;
pub use step::{Earlier, Observer};
pub(crate) use unfinished::Unfinished;
pub use wallet::Wallet;
#[cfg(not(target_family = "wasm"))]
pub(crate) use {
    funding::SALTS,
    group::{group_rules, groups_frozen},
    ids::begins_list,
    old_ids::pays_order,
    parts::ID_COINS_MAX,
    predecessors::refuse_id_of_other,
    submit::Submission,
};
