//! The wallet library: recovery phrases, key derivation, keystores, key files, amount parsing,
//! payment requests, coin selection, and building and signing transactions.
//!
//! Nothing here talks to a node. Secrets are wiped from memory when they are dropped.

mod address;
mod amount;
mod build;
mod coins;
mod draft;
mod phrase;
mod request;
mod sign;
mod voucher;
mod watch_only;

pub use address::read_address;
pub use amount::{AmountError, format_time, parse_amount, read_amount};
pub use build::{BuildError, Payment, Plan, bond, pay, withdraw};
pub use coins::{Coin, Selection, SelectionError};
pub use draft::Draft;
pub use phrase::{COIN_TYPE_MAINNET, COIN_TYPE_TEST, Phrase, PhraseError, path_text};
pub use request::{PaymentRequest, RequestError};
pub use sign::{FEE_MAX, Fees, fee_limit};
pub use voucher::{Voucher, read_page_url};
pub use watch_only::WatchOnly;

pub(crate) use build::check_target;
pub(crate) use coins::{Target, choose_all, choose_with};
pub(crate) use draft::{OneOrder, Remarks, unsigned};
pub(crate) use phrase::ACCOUNT;
pub(crate) use request::link_parameters;
pub(crate) use sign::check_fee;

/// Maximum number of payees of one payment. One more output is for the change.
pub(crate) const PAYEES_MAX: usize = timecoin_protocol::bounds::OUTPUTS_MAX - 1;

// Files, which need an operating system.
#[cfg(not(target_family = "wasm"))]
mod keyfile;
#[cfg(not(target_family = "wasm"))]
mod keystore;
#[cfg(not(target_family = "wasm"))]
mod payees;
#[cfg(not(target_family = "wasm"))]
mod private_file;
#[cfg(not(target_family = "wasm"))]
mod public_key;
#[cfg(not(target_family = "wasm"))]
pub use crate::platform::{create_private_directory, sync_directory};
#[cfg(not(target_family = "wasm"))]
pub(crate) use build::withdrawal;
#[cfg(not(target_family = "wasm"))]
pub use keyfile::{create_key, read_key};
#[cfg(not(target_family = "wasm"))]
pub use keystore::{Keystore, KeystoreError, UnlockedWallet};
#[cfg(not(target_family = "wasm"))]
pub(crate) use payees::{Columns, PayeeList, PayeesError, read_list};
#[cfg(not(target_family = "wasm"))]
pub(crate) use private_file::link_target;
#[cfg(not(target_family = "wasm"))]
pub use private_file::{
    PrivateFileError, check_json_kind, check_kind, create_private, directory_of, read_private, read_private_text,
    replace_private, state_beside,
};
#[cfg(not(target_family = "wasm"))]
pub(crate) use public_key::{check_public_key, parse_public_key};
