//! The wallet library: recovery phrases, key derivation, keystores, key files, amount parsing,
//! payment requests, coin selection, and building and signing transactions.
//!
//! Nothing here talks to a node. Secrets are wiped from memory when they are dropped.

mod address;
mod amount;
mod build;
mod coins;
mod keyfile;
mod keystore;
mod payees;
mod phrase;
mod private_file;
mod request;
mod sign;

pub use crate::platform::{create_private_directory, sync_directory};
pub use address::read_address;
pub use amount::{AmountError, format_time, parse_amount};
pub use build::{BuildError, Payment, Plan, bond, pay, withdraw};
pub use coins::{Coin, Selection, SelectionError};
pub use keyfile::{create_key, read_key};
pub use keystore::{Keystore, KeystoreError, UnlockedWallet};
pub use payees::{PAYEES_MAX, PayeeList, PayeesError, parse_payees, read_payees};
pub use phrase::{COIN_TYPE_MAINNET, COIN_TYPE_TEST, Phrase, PhraseError, path_text};
pub use private_file::{
    PrivateFileError, create_private, directory_of, read_private, read_private_text, replace_private, state_beside,
};
pub use request::{PaymentRequest, RequestError};
pub use sign::{FEE_MAX, Fees, fee_limit};

pub(crate) use build::check_target;
pub(crate) use coins::{Limits, Target, choose_all, choose_with};
pub(crate) use keystore::ADDRESSES_MAX;
pub(crate) use private_file::link_target;
pub(crate) use request::link_parameters;
