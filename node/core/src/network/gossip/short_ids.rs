//! The short form of a vote bundle (`SPEC.md` N-37).
//!
//! Every validator hears the votes of all others, so a txid or key that one has sent in full needs
//! only six bytes afterwards. The receiver restores the exact bundle or none, so signatures and
//! penalties are unaffected.

use std::collections::BTreeSet;
use std::sync::Arc;
use timecoin_protocol::bounds::VOTES_PER_BATCH_MAX;
use timecoin_protocol::codec::{append, decode, encode};
use timecoin_protocol::finality::{Phase, VoteBatch};
use timecoin_protocol::hash::{Domain, DomainHasher, Txid};
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::validator::Epoch;
use timecoin_protocol::wire::{Vote, VoteBundle};

/// Number of txids and keys in each of two generations of short ids, about 4 MB in all (N-37).
const SHORT_IDS_MAX: usize = 32_768;
/// Number of validator nodes from which votes are sent in short form (N-37).
const SHORT_VOTES_VALIDATORS_MIN: usize = 11;
/// Maximum number of values with the same prefix that are compared with a short id.
const SHORT_ID_CANDIDATES_MAX: usize = 64;
/// First bytes of a short bundle. No valid bundle starts with zero, the length of an empty list.
pub(super) const SHORT: [u8; 2] = [0, 0];
/// First bytes of a request to send a bundle in full.
pub(super) const RESEND: [u8; 2] = [0, 1];
/// Flag of an id that is followed by all 32 bytes.
const FULL: u8 = 0x80;
/// Flag of the id of a Commit vote.
const COMMIT: u8 = 0x40;
/// Maximum size of a bundle with one batch, in either form, in bytes.
const BATCH_BYTES_MAX: usize = VOTES_PER_BATCH_MAX * 33 + 128;

/// A txid or a public key.
type Value = [u8; 32];
/// The hash of a bundle. It covers the signature, so only the voter can predict it.
pub(super) type Digest = [u8; 8];

/// Returns the digest and the rest of a message that starts with `kind`.
pub(super) fn split(message: &[u8], kind: [u8; 2]) -> Option<(&Digest, &[u8])> {
    message.strip_prefix(&kind)?.split_first_chunk()
}

/// Returns the digest of a short bundle, or `None` if the message is not a well-formed one.
pub(super) fn short_digest(message: &[u8]) -> Option<&Digest> {
    let (digest, body) = split(message, SHORT)?;
    decode::<(Epoch, Vec<u8>, Signature)>(body, BATCH_BYTES_MAX).ok().map(|_| digest)
}

fn digest(bundle: &[u8]) -> Digest {
    let mut digest = Digest::default();
    DomainHasher::new(Domain::MessageId).update(bundle).fill(&mut digest);
    digest
}

/// Returns 14 bits of a keyed hash (multiply-shift), then the first four bytes of the value. The
/// prefix finds the candidates; the hash tells apart those that were made to share it.
fn short_id(value: &Value, key: &Digest) -> [u8; 6] {
    let [a, b, c, d, rest @ ..] = *value;
    let word = rest.first_chunk().copied().map_or(0, u64::from_le_bytes);
    let [.., high, low] = (word.wrapping_mul(u64::from_le_bytes(*key) | 1) >> 50).to_be_bytes();
    [high, low, a, b, c, d]
}

/// Returns the batch of a bundle that holds nothing else.
pub(crate) fn lone_batch(bundle: &[u8]) -> Option<Arc<VoteBatch>> {
    match decode::<VoteBundle>(bundle, BATCH_BYTES_MAX).ok()?.votes.as_slice() {
        [Vote::Finality(batch)] => Some(Arc::clone(batch)),
        _ => None,
    }
}

/// Returns the voter and the txids of a batch, each with its phase flag.
fn values(batch: &VoteBatch) -> impl Iterator<Item = (u8, Value)> {
    let votes = batch.votes.iter().map(|(phase, txid)| (if *phase == Phase::Commit { COMMIT } else { 0 }, txid.0));
    [(0, batch.voter.0)].into_iter().chain(votes)
}

/// The txids and keys in recent votes of validators, in two generations. Only the younger one is
/// used for sending, so receivers remember a value longer than senders rely on it.
#[derive(Debug, Default)]
pub struct ShortIds {
    young: BTreeSet<Value>,
    old: BTreeSet<Value>,
}

impl ShortIds {
    /// Returns whether a set of this size uses short ids. In small sets, votes are little traffic.
    #[must_use]
    pub const fn are_used(validators: usize) -> bool {
        validators >= SHORT_VOTES_VALIDATORS_MIN
    }

    fn insert(&mut self, value: Value) {
        if self.young.insert(value) && self.young.len() >= SHORT_IDS_MAX {
            self.old = std::mem::take(&mut self.young);
        }
    }

    /// Remembers the values of a full bundle that a validator has sent.
    pub fn learn(&mut self, bundle: &[u8]) {
        lone_batch(bundle).iter().flat_map(|batch| values(batch)).for_each(|(_, value)| self.insert(value));
    }

    /// Returns the short form of this node's bundle, and remembers its values. Only a lone batch
    /// of payment votes has a short form, so blocks never depend on it.
    pub fn shorten(&mut self, bundle: &[u8]) -> Option<Vec<u8>> {
        let batch = lone_batch(bundle)?;
        let digest = digest(bundle);
        let mut ids = Vec::new();
        for (flag, value) in values(&batch) {
            let id @ [first, rest @ ..] = short_id(&value, &digest);
            if self.young.contains(&value) && self.find(id, &digest) == Some(value) {
                ids.push(flag | first);
                ids.extend(rest);
            } else {
                ids.push(flag | FULL);
                ids.extend(value);
            }
            self.insert(value);
        }
        let mut message = [SHORT.as_slice(), &digest].concat();
        append(&(batch.epoch, ids, batch.signature), &mut message);
        Some(message)
    }

    /// Restores a bundle from its short form, and remembers its values. Returns `None` if the
    /// message is malformed, or an id is unknown or was mistaken.
    pub fn expand(&mut self, message: &[u8]) -> Option<Vec<u8>> {
        let (key, body) = split(message, SHORT)?;
        let (epoch, ids, signature): (Epoch, Vec<u8>, Signature) = decode(body, BATCH_BYTES_MAX).ok()?;
        let mut rest = ids.as_slice();
        let mut found = Vec::new();
        // Read all entries, even after a short id that we cannot resolve has made this bundle unusable. Later entries
        // may carry a txid in full, and we must remember it, because later bundles refer to it only by its short id.
        while found.len() <= VOTES_PER_BATCH_MAX
            && let Some((&first, tail)) = rest.split_first()
        {
            let value;
            (value, rest) = if first & FULL == 0 {
                let (&[low, a, b, c, d], tail) = tail.split_first_chunk()?;
                (self.find([first & !COMMIT, low, a, b, c, d], key), tail)
            } else {
                tail.split_first_chunk().map(|(value, tail)| (Some(*value), tail))?
            };
            let phase = if first & COMMIT == 0 { Phase::Prepare } else { Phase::Commit };
            found.push(value.inspect(|value| self.insert(*value)).map(|value| (phase, Txid(value))));
        }
        let mut found = found.into_iter();
        let (_, Txid(voter)) = found.next()??;
        let batch = VoteBatch { epoch, voter: PublicKey(voter), votes: found.collect::<Option<_>>()?, signature };
        let bundle = encode(&VoteBundle { votes: vec![Vote::Finality(Arc::new(batch))] });
        (digest(&bundle) == *key).then_some(bundle)
    }

    fn find(&self, id: [u8; 6], key: &Digest) -> Option<Value> {
        let [_, _, prefix @ ..] = id;
        let lowest: Value = std::array::from_fn(|at| prefix.get(at).copied().unwrap_or(0));
        let sets = [&self.young, &self.old].into_iter();
        let candidates = sets.flat_map(|set| set.range(lowest..).take_while(|value| value.starts_with(&prefix)));
        candidates.take(SHORT_ID_CANDIDATES_MAX).find(|value| short_id(value, key) == id).copied()
    }
}

#[cfg(test)]
mod tests;
