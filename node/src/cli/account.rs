//! The calls of [`timecoin_client::account`] with this crate's [`Client`] and [`Failure`].
//!
//! They believe the node. New programs use `timecoin_client::Wallet`, which checks proofs.

use crate::cli::{Client, Failure, RpcFailure};
use crate::wallet::Coin;
use std::time::Duration;
use timecoin_client::account;
pub use timecoin_client::account::{Finality, LockShape, Network, Unspent};
use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::Transaction;

macro_rules! forward {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $result:ty;)*) => {$(
        #[doc = concat!("See [`account::", stringify!($name), "`].")]
        pub async fn $name(client: &Client, $($argument: $kind),*) -> $result {
            account::$name(client, $($argument),*).await.map_err(Into::into)
        }
    )*};
}

forward! {
    network() -> Result<Network, RpcFailure>;
    unspent(owner: &Owner, network: NetworkKind) -> Result<Vec<Unspent>, RpcFailure>;
    coins(keys: &[SecretKey], network: NetworkKind) -> Result<Vec<Coin>, RpcFailure>;
    fee_rate() -> Result<u64, RpcFailure>;
    submit(transaction: &Transaction) -> Result<(), RpcFailure>;
    wait_final(txid: &Txid, wait: Duration) -> Result<Finality, Failure>;
    finality(txid: &Txid) -> Result<Finality, Failure>;
}
