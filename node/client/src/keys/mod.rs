//! Keys, and all that needs no more than them: recovery phrases, keystores, addresses, amounts, payment requests, coin
//! selection, and building and signing transactions. Other crates know this module as `wallet`.
//!
//! Nothing here talks to a node. Secrets are wiped from memory when they are dropped.

mod address;
mod amount;
mod build;
mod coin_set;
mod coins;
mod draft;
mod id_key;
mod phrase;
mod request;
mod sign;
mod voucher;
mod watch_only;

pub use address::{Address, read_address};
pub use amount::{AmountError, format_time, parse_amount, read_amount};
pub use build::{BuildError, Payment, Plan, bond, pay, withdraw};
pub use coins::{Coin, Selection, SelectionError};
pub use draft::Draft;
pub use id_key::IdKey;
pub use phrase::{Phrase, PhraseError};
pub use request::{PaymentRequest, RequestError};
pub use sign::{Fees, fee_limit};
pub use voucher::{Voucher, read_page_url};

pub(crate) use address::OwnerSet;
pub(crate) use build::check_target;
pub(crate) use coin_set::CoinSet;
pub(crate) use coins::{Target, choose_all, choose_with, inputs, largest_after};
pub(crate) use draft::sorted;
pub(crate) use draft::{OneOrder, Remarks, unsigned};
pub(crate) use id_key::{PUBLISHED, has_id_coin, id_coins, shares_id};
pub(crate) use phrase::{ACCOUNT, path_text};
pub(crate) use request::link_parameters;
pub(crate) use sign::check_fee;
pub(crate) use watch_only::WatchOnly;

/// Maximum number of addresses per wallet.
pub(crate) const ADDRESSES_MAX: usize = 10_000;
/// Number of addresses beyond the last used one that each search covers.
pub(crate) const GAP: usize = 100;
/// Maximum number of payees of one payment. One more output is for the change.
pub(crate) const PAYEES_MAX: usize = timecoin_protocol::bounds::OUTPUTS_MAX - 1;

// Files, which need an operating system.
#[cfg(not(target_family = "wasm"))]
mod keyfile;
#[cfg(not(target_family = "wasm"))]
mod keystore;
#[cfg(not(target_family = "wasm"))]
mod private_file;
#[cfg(not(target_family = "wasm"))]
mod public_key;
#[cfg(not(target_family = "wasm"))]
pub use {
    crate::platform::{create_private_directory, sync_directory},
    keyfile::{create_key, read_key},
    keystore::{Keystore, KeystoreError, UnlockedWallet},
    private_file::{
        PrivateFileError, check_json_kind, check_kind, create_private, directory_of, read_private, read_private_text,
        replace_private, state_beside,
    },
};
#[cfg(not(target_family = "wasm"))]
pub(crate) use {
    amount::DECIMALS,
    build::withdrawal,
    private_file::link_target,
    public_key::{check_public_key, parse_public_key},
};
