//! The network of all targets: four validators, of which one may lie, and some coins.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::LazyLock;
use timecoin_protocol::address::Owner;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{ID_TAG_BYTES, Lock, OutPoint, Output, Utxo};
use timecoin_testkit::{Network, bond, coin, devnet};

/// Number of validators.
pub const VALIDATORS: usize = 4;
/// Number of coins. Coin `n` belongs to wallet `n`.
pub const COINS: usize = 8;
/// Units of each coin: enough for a bond.
pub const COIN_UNITS: u64 = 5_000 * UNITS_PER_TIME;

/// The network and its keys.
#[derive(Debug)]
pub struct World {
    network: Network,
    /// The UTXO set of genesis.
    pub utxos: BTreeMap<OutPoint, Utxo>,
    /// A key without coins or a bond.
    pub stranger: SecretKey,
    /// Public keys of the wallets.
    pub wallets: Vec<PublicKey>,
    /// The key of each wallet and validator, by owner.
    pub keys: BTreeMap<Owner, PublicKey>,
}

impl Deref for World {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

fn secret(n: usize, tag: u8) -> SecretKey {
    SecretKey::from_seed(&[tag + u8::try_from(n).expect("few keys"); 32])
}

fn make() -> World {
    let mut validators: Vec<_> = (0..VALIDATORS).map(|n| secret(n, 0x40)).collect();
    validators.sort_by_key(SecretKey::public);
    let wallets: Vec<_> = (0..COINS).map(|n| secret(n, 0x80).public()).collect();
    // Any three are a quorum, no two are.
    let bonds = (0_u64..).zip(&validators).map(|(n, key)| bond(key.public(), (1_000 + n * 100) * UNITS_PER_TIME));
    let coins = wallets.iter().map(|key| coin(key, COIN_UNITS));
    // Sealing begins after the second block of an epoch.
    let genesis = devnet("fuzzing", 3, coins.chain(bonds));
    let everybody = wallets.iter().copied().chain(validators.iter().map(SecretKey::public));
    World {
        utxos: genesis.utxos().collect(),
        keys: everybody.map(|key| (Owner::from(&key), key)).collect(),
        stranger: secret(0, 0xc0),
        network: Network::new(genesis, validators),
        wallets,
    }
}

/// Returns the network.
pub fn network() -> &'static World {
    static NETWORK: LazyLock<World> = LazyLock::new(make);
    &NETWORK
}

/// Returns the outpoints and outputs of genesis.
#[must_use]
pub fn genesis_coins() -> Vec<(OutPoint, Output)> {
    network().utxos.iter().map(|(outpoint, utxo)| (*outpoint, utxo.output)).collect()
}

/// Returns two id coins (L-14) for each of two wallets.
#[must_use]
pub fn id_coins() -> Vec<(OutPoint, Output)> {
    let of = |owner| {
        [1, 2].map(|tag| {
            (OutPoint::id([tag; ID_TAG_BYTES], &owner), Output { amount: Amount::ZERO, lock: Lock::Address(owner) })
        })
    };
    network().wallets.iter().take(2).map(Owner::from).flat_map(of).collect()
}

/// Returns a transaction's outputs with their outpoints.
pub fn coins_of(txid: Txid, outputs: &[Output]) -> impl Iterator<Item = (OutPoint, Output)> + '_ {
    (0..).zip(outputs).map(move |(index, output)| (OutPoint { txid, index }, *output))
}
