//! State reduction: merges local states that differ only in irrelevant details.
//!
//! The fingerprint omits:
//! - the identity of a quorum's voters, which affects only rewards (B-6); whether a quorum was
//!   received, and what is durable, still counts;
//! - requests, since only polls are answered in this model, and by all validators (S-14);
//! - the order of unrelated records.
//!
//! No omission relies on a rule under test, so a broken rule still shows. The reduction itself is
//! tested: `--exact` disables it and must yield the same classes.

use super::local::Local;
use super::setting::SETTING;
use std::collections::{BTreeMap, BTreeSet};
use timecoin_protocol::engine::Record;
use timecoin_protocol::finality::Phase;
use timecoin_protocol::keys::PublicKey;

/// Returns the fingerprint of the reduced state.
pub(super) fn look(local: &Local) -> u128 {
    let mut engine = local.engine.clone();
    engine.forget_voters();
    let certificates = SETTING.payments.iter().map(|payment| {
        let certificate = local.engine.certificate(&payment.txid());
        certificate.map(|certificate| certificate.epoch)
    });
    let known = (certificates.collect::<Vec<_>>(), local.proposals.keys().collect::<Vec<_>>());
    let asked: Vec<_> = local.asked.values().collect();
    local.kinds.print((local.told(), known, asked, on_disk(local), engine))
}

/// Summarizes the disk: counts of payment votes, and fingerprints of all other records.
fn on_disk(local: &Local) -> (Votes, BTreeSet<u128>) {
    let mut votes: BTreeMap<_, BTreeSet<PublicKey>> = BTreeMap::new();
    let mut rest = BTreeSet::new();
    let own = SETTING.validators[local.own].public();
    let next = local.engine.chain_state().height.next();
    for record in &local.journal {
        rest.insert(match record {
            // Skip agreement records of decided heights. The messages sent still count (R-9, D-13).
            Record::Proposal(proposal) if proposal.block.header.height < next => continue,
            Record::Prevotes(height, ..) if *height < next => continue,
            Record::BlockVote(vote, _) if vote.height < next => continue,
            // Skip other validators' seals, since `kinds` ignores which seals a block names.
            Record::Sealed(seal) if seal.voter != own => continue,
            Record::Votes(batch) => {
                for (phase, txid) in &batch.votes {
                    votes.entry((batch.epoch.0, *phase, *txid)).or_default().insert(batch.voter);
                }
                continue;
            }
            Record::Block(block) => local.kinds.print(block.block.header.hash()),
            Record::Proposal(proposal) => local.kinds.print(proposal.block.header.hash()),
            Record::Prevotes(height, round, block, _) => local.kinds.print((height, round, block)),
            Record::BlockVote(vote, locks) => {
                local.kinds.print((vote.height, vote.round, vote.phase, vote.block, locks))
            }
            other => local.kinds.print(other),
        });
    }
    let counts = votes.into_iter().map(|((epoch, phase, txid), voters)| {
        (epoch, phase, SETTING.payment_of(&txid), voters.contains(&own), voters.len())
    });
    (counts.collect(), rest)
}

/// Epoch, phase, payment, whether this validator voted, and the number of voters.
type Votes = Vec<(u64, Phase, Option<usize>, bool, usize)>;
