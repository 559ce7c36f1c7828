//! Runs of a node's storage between two of its starts: without its key, and on a copy of its disk.

use super::Node;
use crate::sim::disk::{Disk, FileName};
use crate::sim::workbench::Done;
use std::sync::Arc;
use timecoin_core::store::{Disks, Opened, Store, StoreError};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::engine::{Config, Engine, Journal, Record};
use timecoin_protocol::keys::SecretKey;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::validator::Height;

impl Node {
    /// Returns the last block that a start with the key would find. Changes nothing.
    pub fn recorded_tip(&self) -> Result<Height, StoreError> {
        let copy = Disk::default();
        copy.restore(&self.disk.backup(), &FileName::ALL);
        let (files, owner) = (copy.files(), self.key().map(SecretKey::public));
        let opened = Store::open_on(files.clone(), Some(Box::new(files.blocks)), &self.config.genesis, owner)?;
        let to_replay = opened.records.iter().filter(|record| matches!(record, Record::Block(_))).count();
        Ok(Height(opened.state.height.0 + to_replay as u64))
    }

    /// Opens the disk without the key, and stores the blocks that `fetch` returns from a height on. If the
    /// run `stops` cleanly, it ends with a checkpoint. Returns the last block before and after.
    pub fn follow(
        &self,
        fetch: impl Fn(Height) -> Result<Vec<Arc<CommittedBlock>>, StoreError>,
        stops: bool,
    ) -> Done<(Height, Height)> {
        let files = self.disk.files();
        let files = Disks { journal: files.journal.beside(FileName::FollowerJournal), ..files };
        let Opened { mut journal, ledger, reader, state, last_commit, records, .. } =
            Store::open_on(files.clone(), Some(Box::new(files.blocks)), &self.config.genesis, None)?;
        let mut engine = Engine::new(Config { key: None, ..self.config.clone() }, state, last_commit, ledger);
        records.into_iter().try_for_each(|record| engine.restore(record))?;
        let before = engine.chain_state().height;
        let is_known = |block: &Arc<CommittedBlock>| {
            RuleSet::after(&block.block.coinbase).is_some_and(|rules| rules <= self.program())
        };
        for block in fetch(before.next())?.into_iter().take_while(is_known).map(Record::Block) {
            engine.restore(block.clone())?;
            journal.append(&[block])?;
        }
        engine.ledger_mut().publish()?;
        if stops {
            engine.ledger().checkpoint()?;
        }
        self.disk.detach();
        Ok((before, reader.tip()))
    }
}
