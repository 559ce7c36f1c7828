//! A survivor's knowledge of the old network, in a form that others can check.

use super::error::Defect;
use crate::store::{Remains, StoreError};
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::block::{CommitSignature, CompactBlock, Proposal};
use timecoin_protocol::codec::{Decode, Encode};
use timecoin_protocol::engine::Record;
use timecoin_protocol::finality::VoteBatch;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::{GenesisHash, Txid};
use timecoin_protocol::keys::{PublicKey, Signature, Signed, verify_batch};
use timecoin_protocol::ledger::{CarriedState, UtxoSetHash, genesis_state};
use timecoin_protocol::transaction::TransactionBody;
use timecoin_protocol::trust::{Checkpoint, SignedHeader, TrustedSet};
use timecoin_protocol::validator::{Height, Round};

/// A block above the last one that a quorum has prevoted. Lost validators may have decided it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LockedBlock {
    /// Round of the prevotes.
    pub round: Round,
    pub block: CompactBlock,
    /// The proof of lock.
    pub prevotes: Vec<CommitSignature>,
}

/// A survivor's last block, and the payments above it with their votes. Its file also has the unspent outputs, which
/// may be too many for memory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Export {
    /// The old network.
    pub genesis: Genesis,
    /// Headers in ascending order that lead to the last block, which comes last. Empty at genesis.
    pub headers: Vec<SignedHeader>,
    /// The state after the last block.
    pub state: CarriedState,
    /// Payments of the vote history that are in no block.
    pub bodies: BTreeMap<Txid, TransactionBody>,
    /// Votes of the present epoch for `bodies`.
    pub votes: Vec<VoteBatch>,
    /// The block with the latest proof of lock.
    pub locked: Option<LockedBlock>,
    /// The validator that signs the export, if its retired vote history is complete.
    pub validator: Option<PublicKey>,
}

impl Export {
    /// Collects the export of a chain and the records of its vote history. It names no validator.
    pub fn collect<'a>(
        genesis: &Genesis,
        chain: &Remains,
        records: impl Iterator<Item = &'a Record> + Clone,
    ) -> Result<Self, StoreError> {
        let mut export = Self {
            genesis: genesis.clone(),
            headers: chain.headers.values().cloned().collect(),
            state: chain.state.carried(),
            bodies: BTreeMap::new(),
            votes: Vec::new(),
            locked: None,
            validator: None,
        };
        for record in records.clone() {
            if let Record::Transaction(transaction) = record
                && !chain.has_transaction(&transaction.txid())?
            {
                export.bodies.insert(transaction.txid(), transaction.body.clone());
            }
        }
        let mut seen = BTreeSet::new();
        for record in records.clone() {
            if let Record::Votes(batch) = record
                && batch.epoch == chain.state.epoch
                && batch.votes.iter().any(|(_, txid)| export.bodies.contains_key(txid))
                && seen.insert((batch.voter, batch.signature))
            {
                export.votes.push(VoteBatch::clone(batch));
            }
        }
        export.locked = export.latest_lock(records, chain.state.height.next());
        Ok(export)
    }

    /// Returns the block at `height` with the latest proof of lock in `records`.
    fn latest_lock<'a>(
        &self,
        records: impl Iterator<Item = &'a Record> + Clone,
        height: Height,
    ) -> Option<LockedBlock> {
        let blocks = records.clone().filter_map(|record| match record {
            Record::Proposal(proposal) if proposal.block.header.height == height => Some(&proposal.block),
            _ => None,
        });
        let blocks: BTreeMap<_, _> = blocks.map(|block| (block.header.hash(), block)).collect();
        let locks = records.filter_map(|record| {
            let Record::Prevotes(_, round, hash, prevotes) = record else { return None };
            Some(LockedBlock {
                round: *round,
                block: CompactBlock::clone(blocks.get(hash)?),
                prevotes: prevotes.clone(),
            })
        });
        locks.filter(|locked| self.proves(locked)).max_by_key(|locked| locked.round)
    }

    /// Returns the last block; genesis if there is none.
    pub fn tip(&self) -> Checkpoint {
        let first =
            || Checkpoint { height: Height(0), hash: self.genesis.hash().as_block(), time_ms: self.genesis.time_ms };
        self.headers.last().map_or_else(first, |last| Checkpoint::of_header(&last.header))
    }

    /// Returns the validators of the height after the last block.
    pub(crate) fn validators(&self) -> TrustedSet {
        self.headers.last().map_or_else(|| TrustedSet::of_genesis(&self.genesis), SignedHeader::names)
    }

    /// Returns whether quorums, beginning with one of `trusted`, vouch for the last block (T-5).
    pub(crate) fn follows_from(&self, first: TrustedSet) -> bool {
        let network = self.genesis.hash();
        let params = &self.genesis.params;
        let mut is_proven = false;
        let mut trusted = vec![first];
        // The headers serve several starting points. One before a gap can be a dead end (D-28).
        for signed in &self.headers {
            let next = trusted.iter().rev().find_map(|set| set.follow(signed, &network, params, None).ok());
            is_proven = next.is_some();
            trusted.extend(next);
        }
        is_proven
    }

    /// Checks every part against signatures of the old validators. `found` is the hash of the outputs, if they are in order.
    pub(super) fn check(&self, found: Option<&UtxoSetHash>) -> Result<(), Defect> {
        let (state, outputs) = match self.headers.last() {
            Some(last) if self.follows_from(TrustedSet::of_genesis(&self.genesis)) => {
                (last.header.state, last.header.utxo_set)
            }
            Some(_) => return Err(Defect::Unproven),
            None => {
                let first = genesis_state(&self.genesis).map_err(|_| Defect::Unproven)?;
                (first.carried().hash(), first.utxo_set.commitment())
            }
        };
        if self.state.hash() != state {
            return Err(Defect::Ledger("rewards or validators"));
        }
        if found.map(UtxoSetHash::commitment) != Some(outputs) {
            return Err(Defect::Ledger("unspent outputs"));
        }
        if !are_signed(&self.votes, &self.genesis.hash()) {
            return Err(Defect::Vote);
        }
        if self.locked.as_ref().is_some_and(|locked| !self.proves(locked)) {
            return Err(Defect::Locked);
        }
        Ok(())
    }

    /// Returns whether a quorum prevoted `locked` as the next block, and all its payments are here.
    fn proves(&self, locked: &LockedBlock) -> bool {
        let header = &locked.block.header;
        let trusted = self.validators();
        // A re-proposal checks a proof of lock; its own signature plays no part in that.
        let proposal = Proposal {
            round: locked.round,
            valid_round: Some(locked.round),
            proof: locked.prevotes.clone(),
            block: locked.block.clone(),
            proposer: header.proposer,
            signature: Signature([0; 64]),
        };
        let checks = proposal.proof_checks(&trusted.validators, &self.genesis.hash());
        (header.parent, header.epoch) == (self.tip().hash, trusted.epoch)
            && locked.block.matches_header()
            && locked.block.txids.iter().all(|txid| self.bodies.contains_key(txid))
            && checks.is_some_and(|checks| verify_batch(&checks, &mut rand::rng()))
    }
}

fn are_signed(batches: &[VoteBatch], network: &GenesisHash) -> bool {
    let mut checks = Vec::new();
    batches.iter().for_each(|batch| batch.signature_checks(network, &mut checks));
    batches.iter().all(VoteBatch::has_valid_form) && verify_batch(&checks, &mut rand::rng())
}
