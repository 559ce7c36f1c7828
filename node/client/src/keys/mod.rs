//! Keys, and all that needs no more than them: recovery phrases, keystores, addresses, amounts, payment requests, coin
//! selection, and building and signing transactions. Other crates know this module as `wallet`.
//!
//! Nothing here talks to a node. Secrets are wiped from memory when they are dropped.

mod address;
mod build;
mod coin_set;
mod coins;
mod draft;
mod id_key;
mod phrase;
mod sign;
mod voucher;
mod watch_only;

pub use address::{Address, read_address};
pub use build::{BuildError, Payment, Plan, bond, pay, withdraw};
pub use coins::{Coin, Selection, SelectionError};
pub use draft::Draft;
pub use id_key::IdKey;
pub use phrase::{Phrase, PhraseError};
pub use sign::{Fees, fee_limit};
pub(crate) use timecoin_common::amount::format_time;
pub use timecoin_common::amount::{AmountError, parse_amount};
pub use timecoin_common::request::{PaymentRequest, RequestError};
pub use voucher::Voucher;

pub(crate) use address::OwnerSet;
pub(crate) use build::check_target;
pub(crate) use coin_set::CoinSet;
pub(crate) use coins::{Target, choose_all, choose_with, inputs, largest_after};
pub(crate) use draft::sorted;
pub(crate) use draft::{OneOrder, Remarks, unsigned};
pub(crate) use id_key::{PUBLISHED, has_id_coin, id_coins, shares_id};
pub(crate) use phrase::{ACCOUNT, path_text};
pub(crate) use sign::check_fee;
pub(crate) use timecoin_common::request::{link_parameters, read_page_url};
pub(crate) use watch_only::WatchOnly;

/// Maximum number of addresses per wallet.
pub(crate) const ADDRESSES_MAX: usize = 10_000;
/// Number of addresses beyond the last used one that each search covers.
pub(crate) const GAP: usize = 100;
/// Maximum number of payees of one payment. One more output is for the change.
pub(crate) const PAYEES_MAX: usize = timecoin_protocol::bounds::OUTPUTS_MAX - 1;

// Files, which need an operating system.
#[cfg(not(target_family = "wasm"))]
mod keystore;
#[cfg(not(target_family = "wasm"))]
mod public_key;
#[cfg(not(target_family = "wasm"))]
pub(crate) use {
    build::withdrawal,
    public_key::{check_public_key, parse_public_key},
    timecoin_common::amount::DECIMALS,
    timecoin_common::files::{
        check_json_kind, create_private, directory_of, link_target, read_key, read_private_text, replace_private,
        state_beside,
    },
};
#[cfg(not(target_family = "wasm"))]
pub use {
    keystore::{Keystore, KeystoreError, UnlockedWallet},
    timecoin_common::files::PrivateFileError,
};
