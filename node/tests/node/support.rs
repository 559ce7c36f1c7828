//! A view over fresh storage, for the parts between network and engine.

use std::sync::Arc;
use tempfile::TempDir;
use timecoin_core::store::Store;
use timecoin_core::view::{Call, View};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_protocol::engine::Time;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::transaction::{OutPoint, Transaction};
use timecoin_testkit::{bond, coin, devnet, spend};
use tokio::sync::mpsc;

/// A view and its backing storage.
pub struct Fixture {
    pub view: Arc<View>,
    pub _calls: mpsc::Receiver<Call>,
    pub _dir: TempDir,
}

/// Returns the key of validator `number`, from 0 to 3.
pub fn validator(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number + 1; 32])
}

/// This node's own validator key, which has no bond yet.
pub fn own() -> SecretKey {
    SecretKey::from_seed(&[98; 32])
}

/// Returns a key that belongs to no validator.
pub fn stranger() -> SecretKey {
    SecretKey::from_seed(&[99; 32])
}

/// Returns a view of a network of four validators at height 0.
pub fn fixture() -> Fixture {
    let bonds = (0..4).map(|number| bond(validator(number).public(), BOND_UNITS_MIN));
    fixture_of(Arc::new(devnet("parts", 60, bonds)))
}

/// Returns a view of the given network at height 0.
pub fn fixture_of(genesis: Arc<Genesis>) -> Fixture {
    let dir = TempDir::new().unwrap();
    let opened = Store::open(dir.path(), &genesis).unwrap();
    let (sender, calls) = mpsc::channel(4);
    let peer = libp2p::PeerId::random();
    let view = View::new(genesis, Some(own().public()), peer, opened.state, opened.reader, Time(0), sender);
    Fixture { view: Arc::new(view), _calls: calls, _dir: dir }
}

/// Returns a transaction with one valid signature. `note` makes it unique.
pub fn transaction(view: &View, note: &str) -> Transaction {
    let key = stranger();
    let input = (OutPoint { txid: Txid([7; 32]), index: 0 }, 12_000);
    spend([input], [coin(&key.public(), 10_000)], note, &[&key], &view.genesis_hash)
}

/// Returns a transaction that carries another transaction's signature.
pub fn forged(view: &View, note: &str) -> Transaction {
    Transaction::new(transaction(view, note).body.clone(), transaction(view, "another").signatures.clone())
}
