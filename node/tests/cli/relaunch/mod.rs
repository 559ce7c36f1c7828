//! `timed relaunch`: survivors carry the money of a halted network into a new one.
#![cfg(unix)]

mod advice;
mod large;
mod load;
mod page;
pub mod stopped;

use std::collections::BTreeMap;
use std::path::Path;
use timecoin_core::config::read_genesis;
use timecoin_protocol::address::Owner;
use timecoin_protocol::transaction::Lock;

/// Returns the coin of each owner in a genesis file, and checks that none has two.
fn coins(file: &Path) -> BTreeMap<Owner, u64> {
    let mut coins = BTreeMap::new();
    for output in read_genesis(file).unwrap().utxos().map(|(_, coin)| coin.output) {
        if let Lock::Address(owner) = output.lock {
            assert_eq!(coins.insert(owner, output.amount.0), None);
        }
    }
    coins
}
