//! Fuzzes every decoder (`SPEC.md` W-1…W-3). The first byte selects the decoder, and the rest is
//! its input. Decoded values must re-encode to the same bytes, and processing an unverified message
//! must not panic.

use crate::network::network;
use rand_chacha::ChaCha12Rng;
use rand_chacha::rand_core::SeedableRng;
use timecoin_protocol::bitmap::Bitmap;
use timecoin_protocol::block::{
    Block, BlockVote, Closing, Commit, CommitSignature, CommittedBlock, CompactBlock, Evidence, Header, Proposal,
};
use timecoin_protocol::bounds::{EVIDENCE_BYTES_MAX, GOSSIP_BYTES_MAX, VALIDATORS_MAX};
use timecoin_protocol::codec::{Decode, DecodeError, Encode, decode, encode, encoded_len};
use timecoin_protocol::engine::Record;
use timecoin_protocol::finality::{Certificate, Seal, VoteBatch, digest_from_vote};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::group::Entry;
use timecoin_protocol::hash::{BlockHash, MerklePath, Txid};
use timecoin_protocol::keys::{Signed, verify, verify_batch};
use timecoin_protocol::ledger::{CarriedState, ChainState, apply_block, check_transfer, genesis_state};
use timecoin_protocol::receipt::{Receipt, ReceiptNetwork};
use timecoin_protocol::transaction::{OutPoint, Output, Transaction, TransactionBody, Utxo};
use timecoin_protocol::trust::TrustedSet;
use timecoin_protocol::validator::{Height, ProposerSchedule, Round, Validator, ValidatorSet};
use timecoin_protocol::wire::{
    Announcement, Answer, BlocksRequest, Query, Response, SnapshotPiece, SnapshotRequest, StatusRequest,
    StatusResponse, TransactionBatch, Vote, VoteBundle,
};

/// Maximum number of signatures checked per message, to save time.
const SIGNATURES_MAX: usize = 6;

/// A type's name, and a function that tests bytes and returns whether they decode.
pub type Decoder = (&'static str, fn(&[u8]) -> bool);

/// All decoders. The corpus refers to them by index, so append new ones.
pub const DECODERS: [Decoder; 45] = [
    ("OutPoint", is::<OutPoint>),
    ("Output", is::<Output>),
    ("Utxo", is::<Utxo>),
    ("TransactionBody", is::<TransactionBody>),
    ("Transaction", |bytes| use_of(bytes, transaction)),
    ("TransactionBatch", |bytes| {
        use_of(bytes, |batch: TransactionBatch| batch.transactions.iter().for_each(signatures))
    }),
    ("VoteBatch", |bytes| use_of(bytes, vote_batch)),
    ("MerklePath", |bytes| use_of(bytes, merkle_path)),
    ("Certificate", |bytes| use_of(bytes, certificate)),
    ("BlockVote", |bytes| use_of(bytes, |vote: BlockVote| signatures(&vote))),
    ("Vote", |bytes| use_of(bytes, |vote: Vote| signatures(&vote))),
    ("Validator", is::<Validator>),
    ("ValidatorSet", |bytes| use_of(bytes, validators)),
    ("Header", is::<Header>),
    ("Commit", |bytes| use_of(bytes, commit)),
    ("Block", |bytes| use_of(bytes, block)),
    ("CompactBlock", |bytes| use_of(bytes, compact_block)),
    ("CommittedBlock", |bytes| use_of(bytes, |block: CommittedBlock| signatures(&block))),
    ("Proposal", |bytes| use_of(bytes, |proposal: Proposal| signatures(&proposal))),
    ("Announcement", |bytes| use_of(bytes, announcement)),
    ("Query", is::<Query>),
    ("Answer", is::<Answer>),
    ("TransactionsRequest", is::<Vec<Txid>>),
    ("TransactionsResponse", |bytes| use_of(bytes, |answer: Vec<Transaction>| answer.iter().for_each(signatures))),
    ("CertificatesRequest", is::<Vec<Txid>>),
    ("CertificatesResponse", |bytes| use_of(bytes, |answer: Vec<VoteBatch>| answer.into_iter().for_each(vote_batch))),
    ("BlocksRequest", is::<BlocksRequest>),
    ("BlocksResponse", |bytes| use_of(bytes, |answer: Vec<CommittedBlock>| answer.iter().for_each(signatures))),
    ("StatusRequest", is::<StatusRequest>),
    ("StatusResponse", |bytes| use_of(bytes, |status: StatusResponse| signatures(&Response::Status(status)))),
    ("Record", is::<Record>),
    ("list of Record", is::<Vec<Record>>),
    ("ChainState", is::<ChainState>),
    ("Genesis", |bytes| use_of(bytes, genesis)),
    ("CommitSignature", is::<CommitSignature>),
    ("list of OutPoint", is::<Vec<OutPoint>>),
    ("Seal", |bytes| use_of(bytes, |seal: Seal| signatures(&seal))),
    ("Closing", is::<Closing>),
    ("Bitmap", is::<Bitmap>),
    ("Evidence", |bytes| use_of(bytes, evidence)),
    ("VoteBundle", |bytes| use_of(bytes, |bundle: VoteBundle| bundle.votes.iter().for_each(signatures))),
    ("CarriedState", is::<CarriedState>),
    ("SnapshotRequest", is::<SnapshotRequest>),
    ("SnapshotPiece", |bytes| use_of(bytes, snapshot_piece)),
    ("Receipt", |bytes| use_of(bytes, receipt)),
];

/// Runs the decoder that the first byte selects.
pub fn run(bytes: &[u8]) {
    let _ = judge(bytes);
}

/// Returns whether the remaining bytes decode as the type that the first byte selects.
#[must_use]
pub fn judge(bytes: &[u8]) -> bool {
    let Some((which, rest)) = bytes.split_first() else { return false };
    let (_, decoder) = DECODERS[usize::from(*which) % DECODERS.len()];
    decoder(rest)
}

/// Checks that bytes decode only in canonical form (W-2).
fn canonical<T: Encode + Decode<()>>(bytes: &[u8]) -> Option<T> {
    if let Some(max) = bytes.len().checked_sub(1) {
        let short = decode::<T>(bytes, max).map(drop);
        assert_eq!(short, Err(DecodeError::TooLong { len: bytes.len(), max }), "W-3");
    }
    let value: T = decode(bytes, GOSSIP_BYTES_MAX).ok()?;
    assert!(encode(&value) == bytes, "a value has two encodings");
    assert_eq!(encoded_len(&value), bytes.len());
    Some(value)
}

fn is<T: Encode + Decode<()>>(bytes: &[u8]) -> bool {
    canonical::<T>(bytes).is_some()
}

fn use_of<T: Encode + Decode<()>>(bytes: &[u8], and_then: impl FnOnce(T)) -> bool {
    canonical(bytes).map(and_then).is_some()
}

/// Checks that batch and single verification agree (K-3).
fn signatures(message: &impl Signed) {
    let mut checks = Vec::new();
    message.signature_checks(&network().hash, &mut checks);
    checks.truncate(SIGNATURES_MAX);
    let alone = checks.iter().all(verify);
    assert_eq!(verify_batch(&checks, &mut ChaCha12Rng::seed_from_u64(1)), alone);
}

/// Checks that an entry has one encoding, and that no signer goes without a check (K-6).
fn entries(transaction: &Transaction) {
    let mut checks = Vec::new();
    transaction.signature_checks(&network().hash, &mut checks);
    let mut needed = 0;
    for (signer, slots) in transaction.slots_by_signer() {
        match Entry::read(signer, slots) {
            Some(entry) => {
                assert_eq!((entry.group().key(), entry.slots().as_slice()), (*signer, slots));
                needed += if entry.is_complete() { entry.group().threshold().need } else { 1 };
            }
            None => needed += 1,
        }
    }
    assert!((needed..=transaction.encoded_len() / 96).contains(&checks.len()));
}

fn transaction(transaction: Transaction) {
    signatures(&transaction);
    entries(&transaction);
    let lookup = |outpoint: &OutPoint| Ok(network().utxos.get(outpoint).copied());
    let valid = check_transfer(&transaction, &network().state, &network().genesis.params, lookup);
    if let Ok(transfer) = valid.expect("memory does not fail") {
        assert_eq!(transfer.spent.len(), transaction.body.inputs.len());
    }
}

/// Checks that each vote of a batch can be extracted as a proof (F-5).
fn vote_batch(batch: VoteBatch) {
    signatures(&batch);
    if let Some((phase, txid)) = batch.votes.last() {
        let vote = batch.cut_out(*phase, txid).expect("a vote of the batch");
        let (genesis, mut checks) = (&network().hash, Vec::new());
        batch.signature_checks(genesis, &mut checks);
        let digest = digest_from_vote(genesis, batch.epoch, (*phase, *txid), &vote.path);
        assert_eq!(digest, checks.first().map(|check| check.digest));
    }
}

/// Checks that a path with extra siblings is invalid (H-3).
fn merkle_path(path: MerklePath) {
    let leads = path.root(&Txid([1; 32])).is_some();
    assert!(!leads || (path.index < path.leaves && path.siblings.len() <= 32));
}

fn certificate(certificate: Certificate) {
    let holds = certificate.verify(&network().state.validators, &network().hash).is_ok();
    assert!(!holds, "no certificate was signed for this network");
}

/// Checks that a receipt has one text (T-7) and cannot be forged (T-8).
fn receipt(mut receipt: Receipt) {
    assert_eq!(Receipt::parse(&receipt.text()).as_ref(), Ok(&receipt));
    receipt.network = ReceiptNetwork::Hash(network().hash);
    assert!(receipt.check(&network().genesis, &[], 0).is_err());
}

/// Checks that a snapshot cannot be forged (D-20).
fn snapshot_piece(piece: SnapshotPiece) {
    if let SnapshotPiece::Handover(handover) = &piece {
        let network = network();
        let first = TrustedSet::after(&network.state);
        assert!(handover.follow_path(&first, &network.genesis, None).is_err());
        assert!(handover.check(&network.hash).is_err());
    }
    signatures(&Response::Snapshot(piece));
}

/// Checks that evidence cannot be forged, and that well-formed evidence is within its size
/// limit.
fn evidence(evidence: Evidence) {
    signatures(&evidence);
    assert!(evidence.check().is_err() || evidence.bytes() <= EVIDENCE_BYTES_MAX);
    assert!(evidence.verify(&network().hash).is_err(), "no validator has contradicted itself in this network");
}

fn commit(commit: Commit) {
    let network = network();
    let holds = commit.verify(network.state.epoch, &network.state.validators, &network.hash).is_ok();
    assert!(!holds, "no commit was signed for this network");
}

/// Checks that any decoded set is well formed (V-1, V-2).
fn validators(set: ValidatorSet) {
    let members = set.members();
    assert!(members.is_sorted_by(|left, right| left.key < right.key) && members.len() <= VALIDATORS_MAX);
    let total: u128 = members.iter().map(|member| u128::from(member.weight.0)).sum();
    assert!(members.iter().all(|member| member.weight.0 > 0));
    assert_eq!(total, u128::from(set.total().0));
    let quorum = u128::from(set.quorum().0);
    assert!(quorum * 3 > total * 2 && (quorum - 1) * 3 <= total * 2, "a quorum is just above two thirds");
    assert_eq!(
        set.proposer(ProposerSchedule { seed: BlockHash([7; 32]), height: Height(7) }, Round(3)).is_some(),
        !set.is_empty()
    );
}

/// Checks that no fuzzed block is valid after genesis, which would take a correct coinbase and
/// hashes.
fn block(block: Block) {
    let network = network();
    let judged = apply_block(&network.state, &network.genesis.params, &network.utxos, &block);
    if let Ok(delta) = judged.expect("memory does not fail") {
        assert_eq!(delta.state.hash, block.header.hash());
    }
}

/// Checks that only the committed content matches a header (B-2).
fn compact_block(mut block: CompactBlock) {
    let matches = block.matches_header();
    block.coinbase.memo.push(0);
    assert!(!(matches && block.matches_header()), "two coinbases match one header");
}

fn announcement(announcement: Announcement) {
    if announcement.has_valid_size() {
        signatures(&announcement);
    }
}

fn genesis(genesis: Genesis) {
    let checked = genesis.check();
    assert_eq!(genesis_state(&genesis).map(|state| state.supply), checked);
}
