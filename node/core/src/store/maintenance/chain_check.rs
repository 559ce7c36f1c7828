//! Checks the links and signatures of stored blocks.

use crate::store::StoreError;
use crate::store::blocks::BlockStore;
use std::collections::HashMap;
use std::sync::Arc;
use timecoin_protocol::block::{CommittedBlock, Header};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Hash};
use timecoin_protocol::keys::{Signed, verify_batch};
use timecoin_protocol::ledger::{ChainState, genesis_state};
use timecoin_protocol::validator::{Height, ValidatorSet};

/// Known validator sets, by hash.
#[derive(Debug, Default)]
pub struct KnownSets(HashMap<Hash, Arc<ValidatorSet>>);

impl KnownSets {
    /// Adds the validator sets of a chain state.
    pub fn add(&mut self, state: &ChainState) {
        let sets = [&state.validators, &state.next_validators, &state.signers.validators];
        self.0.extend(sets.map(|set| (set.hash(), Arc::clone(set))));
    }
}

/// Checks the blocks of a file in ascending order.
#[derive(Debug)]
pub struct ChainCheck {
    genesis: GenesisHash,
    sets: KnownSets,
    /// First height at which signatures are checked.
    signed_from: Height,
    before: Option<Header>,
    /// Number of blocks whose commits were checked.
    pub commits: u64,
}

impl ChainCheck {
    /// Creates a checker that verifies signatures from height `signed_from` on.
    pub fn new(genesis: &Genesis, mut sets: KnownSets, signed_from: Height) -> Result<Self, StoreError> {
        sets.add(&genesis_state(genesis)?);
        Ok(Self { genesis: genesis.hash(), sets, signed_from, before: None, commits: 0 })
    }

    /// Reads the block at `height` and checks that it extends the previous one.
    pub fn next(&mut self, blocks: &BlockStore, height: Height) -> Result<Arc<CommittedBlock>, StoreError> {
        self.before.take_if(|before| before.height.next() != height);
        let fault = |what: &str| blocks.files().fault(height, &format!("it {what}"));
        let block = blocks.block(height)?.ok_or_else(|| fault("is missing"))?;
        let header = &block.block.header;
        if header.height != height {
            return Err(fault("has a different height in its header"));
        }
        let parent = match &self.before {
            Some(before) => Some(before.hash()),
            None if height == Height(1) => Some(self.genesis.as_block()),
            None => None,
        };
        if parent.is_some_and(|parent| parent != header.parent) {
            return Err(fault("does not follow the block before it"));
        }
        if !block.block.matches_header() {
            return Err(fault("does not have the content that its header names"));
        }
        if block.commit.block != header.hash() || block.commit.height != height {
            return Err(fault("has the commit of another block"));
        }
        if height >= self.signed_from {
            self.check_signatures(&block).map_err(|cause| blocks.files().fault(height, &cause))?;
        }
        self.before = Some(header.clone());
        Ok(block)
    }

    /// Returns the cause if a signature is invalid.
    fn check_signatures(&mut self, block: &CommittedBlock) -> Result<(), String> {
        let header = &block.block.header;
        let mut checks = Vec::new();
        block.signature_checks(&self.genesis, &mut checks);
        if !verify_batch(&checks, &mut rand::rng()) {
            return Err("a signature in it is invalid".to_owned());
        }
        // A block is signed by the validators that its parent names. Its own header names the same set, unless it
        // closes an epoch. A closing block whose parent is not at hand cannot be checked.
        let signers = match &self.before {
            Some(before) if block.block.closing.closes() => before.next_validators,
            None if block.block.closing.closes() => return Ok(()),
            _ => header.next_validators,
        };
        if let Some(signers) = self.sets.0.get(&signers) {
            let verified = block.commit.verify(header.epoch, signers, &self.genesis);
            verified.map_err(|error| error.to_string())?;
            self.commits += 1;
        }
        Ok(())
    }
}
