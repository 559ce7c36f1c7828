//! The network of the model: four validators of equal weight, one coin, and two payments that spend
//! it.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::LazyLock;
use timecoin_protocol::engine::{Engine, MemoryLedger, Past, Tuning};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::ledger::{BlockParts, build_block};
use timecoin_protocol::transaction::Transaction;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round};
use timecoin_testkit::{Network, bond, coin, devnet, genesis_output, spend};

/// Number of validators. Their weights are equal, so three are a quorum.
pub const VALIDATORS: usize = 4;
/// Weight of a quorum, in validators.
pub const QUORUM: usize = 3;
/// Block interval. It exceeds the wait before a block may settle an uncertified payment (B-11), so
/// that this path is covered.
pub const BLOCK_INTERVAL_MS: u64 = 2_000;
/// Blocks per epoch. Sealing begins after the first.
pub const EPOCH_BLOCKS: u64 = 2;
const COIN_UNITS: u64 = 1_000_000_000;
const FEE_UNITS: u64 = 20_000;
const BOND_UNITS: u64 = 100_000_000_000;

/// Data shared by all nodes.
#[derive(Debug)]
pub struct Setting {
    network: Network,
    /// The faulty validator. If the first block is empty, it proposes in round 1 of height 1, and
    /// never in round 0 of heights 1 to 3.
    pub byzantine: usize,
    /// Two conflicting payments.
    pub payments: [Transaction; 2],
}

/// The one network that is checked.
pub static SETTING: LazyLock<Setting> = LazyLock::new(Setting::new);

impl Deref for Setting {
    type Target = Network;

    fn deref(&self) -> &Network {
        &self.network
    }
}

impl Setting {
    fn new() -> Self {
        let mut keys: Vec<_> = (1..=4_u8).map(|n| SecretKey::from_seed(&[0x60 + n; 32])).collect();
        keys.sort_by_key(SecretKey::public);
        let payer = SecretKey::from_seed(&[0x70; 32]);
        let network = |number: u32| {
            let bonds = keys.iter().map(|key| bond(key.public(), BOND_UNITS));
            let outputs = bonds.chain([coin(&payer.public(), COIN_UNITS)]);
            let mut genesis = devnet(&format!("model {number}"), EPOCH_BLOCKS, outputs);
            genesis.params.block_interval_ms = BLOCK_INTERVAL_MS;
            Network::new(genesis, keys.clone())
        };
        // Search for a genesis hash that yields the wanted proposer schedule (V-3).
        let fitting = (0..).map(network).find_map(|network| Some((byzantine_in(&network)?, network)));
        let (byzantine, network) = fitting.unwrap_or_else(|| (VALIDATORS - 1, network(0)));
        let input = (genesis_output(&network.hash, VALIDATORS), COIN_UNITS);
        let change = coin(&payer.public(), COIN_UNITS - FEE_UNITS);
        let payments = ["\u{1}", "\u{2}"].map(|memo| spend([input], [change], memo, &[&payer], &network.hash));
        Self { network, byzantine, payments }
    }

    /// Returns the index of the payment with this txid.
    pub fn payment_of(&self, txid: &Txid) -> Option<usize> {
        self.payments.iter().position(|payment| payment.txid() == *txid)
    }

    /// Returns the initial engine of validator `own`.
    pub fn engine(&self, own: usize) -> Engine<MemoryLedger> {
        let tuning = Tuning { vote_interval_ms: 0, ..Tuning::default() }; // send votes at once
        self.network.engine(&self.validators[own], tuning, Past::default())
    }
}

/// Returns the proposer of height 1, round 1, unless it also proposes in round 0 of heights 1 to 3.
/// Height 3 starts the second epoch, whose seed is taken from an empty first block (V-3).
fn byzantine_in(Network { genesis, state, .. }: &Network) -> Option<usize> {
    let proposer = |seed, height, round| {
        let turns = ProposerSchedule { seed, height: Height(height) };
        Some(state.validators.proposer(turns, Round(round))?.key)
    };
    let first = proposer(state.seed, 1, 0)?;
    let utxos: BTreeMap<_, _> = genesis.utxos().collect();
    let nothing = BlockParts { parent_commit: None, transactions: &[], seals: &[], evidence: &[] };
    let (block, _) = build_block(state, &genesis.params, &utxos, 0, first, nothing, state.rules).ok()?;
    let honest = [Some(first), proposer(state.seed, 2, 0), proposer(block.header.hash(), 3, 0)];
    let byzantine = proposer(state.seed, 1, 1).filter(|key| !honest.contains(&Some(*key)))?;
    state.validators.index_of(&byzantine).map(usize::from)
}
