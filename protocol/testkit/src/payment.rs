//! Builds signed transactions and peer messages.

use timecoin_protocol::amount::Amount;
use timecoin_protocol::block::{Block, CompactBlock};
use timecoin_protocol::engine::{Input, PeerTag};
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{SecretKey, Verified};
use timecoin_protocol::transaction::{self, OutPoint, Output, Transaction, TransactionBody};
use timecoin_protocol::wire::Vote;

/// Returns the outpoint of a genesis output.
#[must_use]
pub fn genesis_output(genesis: &GenesisHash, index: usize) -> OutPoint {
    OutPoint { txid: Txid(genesis.0), index: u32::try_from(index).expect("genesis has fewer outputs") }
}

/// Returns a signed transaction. Inputs are outpoints with their amounts, and any surplus is the
/// fee.
#[must_use]
pub fn spend(
    inputs: impl IntoIterator<Item = (OutPoint, u64)>,
    outputs: impl Into<Vec<Output>>,
    memo: &str,
    keys: &[&SecretKey],
    genesis: &GenesisHash,
) -> Transaction {
    let input = |(outpoint, units)| transaction::Input { outpoint, amount: Amount(units) };
    let body = TransactionBody {
        inputs: inputs.into_iter().map(input).collect(),
        outputs: outputs.into(),
        memo: memo.as_bytes().to_vec(),
        signers: Vec::new(),
    };
    Transaction::sign(body, keys, genesis)
}

/// Returns a block as it is proposed: with ids in place of transactions.
#[must_use]
pub fn compact(block: Block) -> CompactBlock {
    let txids = block.transactions.iter().map(Transaction::txid).collect();
    let Block { header, parent_commit, coinbase, closing, .. } = block;
    CompactBlock { header, parent_commit, coinbase, txids, closing }
}

/// Returns the engine input for a vote from a peer.
#[must_use]
pub fn heard(from: PeerTag, vote: Vote) -> Input {
    Input::Votes(from, vec![Verified::assume_verified(vote)])
}
