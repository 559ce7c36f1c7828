//! A network whose validators' keys are known.

use std::sync::Arc;
use timecoin_protocol::engine::{Config, Engine, MemoryLedger, Past, Time, Tuning};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::ledger::{ChainState, genesis_state};

/// A genesis with its initial state and all validator keys.
#[derive(Clone, Debug)]
pub struct Network {
    /// The description.
    pub genesis: Arc<Genesis>,
    /// Its hash.
    pub hash: GenesisHash,
    /// The chain state before the first block.
    pub state: ChainState,
    /// Validators' keys, in the order of the set.
    pub validators: Vec<SecretKey>,
}

impl Network {
    /// Returns the network of a genesis with the keys of its validators.
    ///
    /// # Panics
    /// The genesis is not valid.
    pub fn new(genesis: Genesis, validators: impl IntoIterator<Item = SecretKey>) -> Self {
        let mut validators: Vec<_> = validators.into_iter().collect();
        validators.sort_by_key(SecretKey::public);
        let state = genesis_state(&genesis).expect("the genesis is valid");
        Self { hash: genesis.hash(), genesis: Arc::new(genesis), state, validators }
    }

    /// Returns the position of a validator in the set of genesis.
    #[must_use]
    pub fn position(&self, key: &PublicKey) -> Option<usize> {
        self.validators.iter().position(|own| own.public() == *key)
    }

    /// Returns the nodes' start time, which is before the first height begins.
    #[must_use]
    pub fn start(&self) -> Time {
        Time(self.genesis.time_ms * 1_000).plus_ms(100)
    }

    /// Returns an engine at genesis that has not started, for [`Host`](crate::Host).
    #[must_use]
    pub fn engine(&self, key: &SecretKey, tuning: Tuning, past: Past) -> Engine<MemoryLedger> {
        let config = Config { genesis: Arc::clone(&self.genesis), key: Some(key.clone()), tuning, past, seed: [7; 32] };
        Engine::new(config, self.state.clone(), None, MemoryLedger::new(self.genesis.utxos()))
    }
}
