//! Keys, and genesis descriptions that hold bonds and coins.

use timecoin_protocol::address::{NetworkKind, Owner};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::Header;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::hash::{BlockHash, Hash, MerkleRoot};
use timecoin_protocol::keys::{PublicKey, SecretKey};
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_protocol::validator::{Epoch, Height};

/// Derives a deterministic key from two numbers.
#[must_use]
pub fn key(domain: u8, number: usize) -> SecretKey {
    let mut seed = [domain; 32];
    for (to, from) in seed.iter_mut().zip((number as u64).to_le_bytes()) {
        *to = from;
    }
    SecretKey::from_seed(&seed)
}

/// Returns the bond of a validator, which it owns itself.
#[must_use]
pub fn bond(validator: PublicKey, units: u64) -> Output {
    Output { amount: Amount(units), lock: Lock::Bond { validator, owner: Owner::from(&validator) } }
}

/// Returns an output that `owner` can spend.
#[must_use]
pub fn coin(owner: &PublicKey, units: u64) -> Output {
    Output { amount: Amount(units), lock: Lock::Address(Owner::from(owner)) }
}

/// Returns the genesis of a devnet with a block each second. Bonds unbond for three epochs.
#[must_use]
pub fn devnet(name: &str, epoch_blocks: u64, outputs: impl IntoIterator<Item = Output>) -> Genesis {
    Genesis {
        name: name.to_owned(),
        network: NetworkKind::Devnet,
        time_ms: 1_700_000_000_000,
        params: Params {
            block_interval_ms: 1_000,
            block_reward_units: 10_000_000_000,
            unbonding_blocks: 3 * epoch_blocks,
            epoch_blocks,
        },
        outputs: outputs.into_iter().collect(),
    }
}

/// Returns a header in the first epoch that commits to nothing.
#[must_use]
pub const fn header(parent: BlockHash, height: Height) -> Header {
    const NOTHING: Hash = Hash([0; 32]);
    Header {
        parent,
        height,
        epoch: Epoch(0),
        time_ms: 0,
        proposer: PublicKey([7; 32]),
        transactions_root: MerkleRoot([0; 32]),
        utxo_set: NOTHING,
        next_validators: NOTHING,
        state: NOTHING,
        parent_commit: NOTHING,
        closing: NOTHING,
    }
}
