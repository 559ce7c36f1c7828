//! Steps back over a checkpoint that closes an epoch, for a snapshot (`SPEC.md` D-21).
//!
//! A closing block can have no snapshot (D-20), and a halted chain brings no later block. So such a checkpoint
//! keeps undo data, with which a snapshot of the block before it is still possible.

use super::base::Base;
use super::checkpoint::has_closed_epoch;
use super::overlay::Overlay;
use super::tables::META_UNDO;
use crate::store::database::schema::META;
use redb::WriteTransaction;
use timecoin_protocol::codec::{Decode, Encode, encode};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::transaction::{OutPoint, Utxo};

/// The part of the ledger that the checkpoint's block has replaced.
#[derive(Debug, Encode, Decode)]
pub struct Undo {
    /// The chain state before the block.
    pub state: ChainState,
    /// The outputs that the block has spent, in order of outpoint.
    spent: Vec<(OutPoint, Utxo)>,
}

impl Undo {
    /// Returns the undo data of the last layer, if its block closes an epoch.
    fn of(ledger: &Overlay) -> Option<Self> {
        let mut deltas = ledger.layers().iter().rev().map(|layer| layer.changes().delta());
        let last = deltas.next().filter(|last| has_closed_epoch(&last.state))?;
        let state = deltas.next().map_or_else(|| ledger.base().state(), |before| &before.state).clone();
        let mut spent = last.spent.clone();
        spent.sort_unstable_by_key(|(outpoint, _)| *outpoint);
        Some(Self { state, spent })
    }

    /// Replaces the stored undo data, in the transaction that makes the tip of `ledger` the checkpoint.
    pub fn write(transaction: &WriteTransaction, ledger: &Overlay) -> Result<(), redb::Error> {
        let mut meta = transaction.open_table(META)?;
        match Self::of(ledger).map(|undo| encode(&undo)) {
            Some(row) => meta.insert(META_UNDO, row.as_slice())?,
            None => meta.remove(META_UNDO)?,
        };
        Ok(())
    }

    /// Returns all outputs from before the block at which `base` stands, in order of outpoint.
    pub fn outputs<'a>(
        &'a self,
        base: &'a Base,
    ) -> Result<impl Iterator<Item = Result<(OutPoint, Utxo), redb::Error>> + 'a, redb::Error> {
        let is_new = |(_, utxo): &(OutPoint, Utxo)| utxo.height > self.state.height.0;
        let mut unspent = base.outputs()?.filter(move |output| !output.as_ref().is_ok_and(is_new)).peekable();
        let mut spent = self.spent.iter().copied().peekable();
        Ok(std::iter::from_fn(move || {
            let is_next = |(outpoint, _): &(OutPoint, Utxo)| match unspent.peek() {
                Some(Ok((other, _))) => outpoint < other,
                Some(Err(_)) => false,
                None => true,
            };
            spent.next_if(is_next).map(Ok).or_else(|| unspent.next())
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreFile;
    use crate::store::database::{DatabaseFile, durable_write};
    use crate::store::ledger::checkpoint::{replace_outputs, write_genesis};
    use redb::backends::InMemoryBackend;
    use timecoin_protocol::bounds::BOND_UNITS_MIN;
    use timecoin_protocol::hash::Txid;
    use timecoin_protocol::ledger::genesis_state;
    use timecoin_protocol::validator::Height;
    use timecoin_testkit::{bond, coin, devnet, key};

    #[test]
    fn the_way_back_drops_the_outputs_of_the_last_block_and_restores_those_that_it_spent() {
        let genesis = devnet("undo", 60, [bond(key(1, 0).public(), BOND_UNITS_MIN)]);
        let state = ChainState { height: Height(4), ..genesis_state(&genesis).unwrap() };
        let output = |byte, height| {
            let utxo = Utxo { output: coin(&key(2, 0).public(), 1_000), height, coinbase: false };
            (OutPoint { txid: Txid([byte; 32]), index: 0 }, utxo)
        };
        let unspent = [output(10, 4), output(200, 1)];
        let spent = [output(0, 2), output(100, 4), output(255, 3)];
        let database = DatabaseFile::on(StoreFile::Ledger, InMemoryBackend::new()).unwrap();
        write_genesis(&database, &genesis, &state).unwrap();
        let transaction = durable_write(&database).unwrap();
        let all = Vec::from_iter(genesis.utxos().chain(unspent).chain([output(5, 5), output(250, 5)]));
        replace_outputs(&transaction, &all).unwrap();
        transaction.commit().unwrap();

        let mut expected: Vec<_> = genesis.utxos().chain(unspent).chain(spent).collect();
        expected.sort_by_key(|(outpoint, _)| *outpoint);
        let (undo, base) = (Undo { state, spent: spent.to_vec() }, Base::of(&database).unwrap());
        assert_eq!(undo.outputs(&base).unwrap().collect::<Result<Vec<_>, _>>().unwrap(), expected);
    }
}
