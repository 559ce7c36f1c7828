//! Messages between nodes (`SPEC.md` N-1…N-8): gossip topics, requests and responses.

use crate::bitmap::Bitmap;
use crate::block::{BlockVote, CommittedBlock, Evidence, Proposal};
use crate::bounds::{
    ANNOUNCED_ADDRESS_BYTES_MAX, ANNOUNCED_ADDRESSES_MAX, ANSWER_BYTES_MAX, PEER_ID_BYTES_MAX, QUERY_TXIDS_MAX,
    REQUEST_BLOCKS_MAX, REQUEST_BYTES_MAX, REQUEST_CERTIFICATES_MAX, REQUEST_TRANSACTIONS_MAX, RESPONSE_BYTES_MAX,
    SNAPSHOT_PIECE_OUTPUTS, STATUS_BATCHES_MAX, STATUS_PROPOSALS_MAX, TRANSACTION_BYTES_MAX,
};
use crate::codec::{Decode, DecodeError, Encode, decode};
use crate::finality::{Seal, VoteBatch};
use crate::hash::{BlockHash, Domain, GenesisHash, Txid, signing_digest};
use crate::keys::{PublicKey, SecretKey, Signature, SignatureCheck, Signed};
use crate::snapshot::Handover;
use crate::transaction::{OutPoint, Transaction, Utxo};
use crate::validator::{Epoch, Height, Round};
use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use bincode::enc::Encoder;
use bincode::error::EncodeError;

/// Version in all protocol names and topics.
pub const PROTOCOL_VERSION: u32 = 3;

/// A gossip topic. Its full name is `/timecoin/<version>/<genesis hash>/<name>` (N-1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Topic {
    /// [`TransactionBatch`].
    Transactions,
    /// [`VoteBundle`].
    Votes,
    /// [`Proposal`]s.
    Blocks,
    /// [`Announcement`]s.
    Masternodes,
}

impl Topic {
    /// All topics.
    pub const ALL: [Self; 4] = [Self::Transactions, Self::Votes, Self::Blocks, Self::Masternodes];

    /// Returns the last part of the topic's name.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Transactions => "transactions",
            Self::Votes => "votes",
            Self::Blocks => "blocks",
            Self::Masternodes => "masternodes",
        }
    }
}

/// On [`Topic::Transactions`]: 1 to `GOSSIP_TRANSACTIONS_MAX` transactions (N-3).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TransactionBatch {
    /// The transactions; parents before children.
    pub transactions: Vec<Transaction>,
    /// Zero when first sent, and a new number on each rebroadcast. Otherwise gossip would drop the
    /// rebroadcast as a duplicate (N-12).
    pub repeat: u64,
}

/// On [`Topic::Votes`]: at least one vote (N-36).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct VoteBundle {
    /// Votes of any validators, each once.
    pub votes: Vec<Vote>,
}

/// One vote of a [`VoteBundle`] (N-2).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Vote {
    /// Prepare or Commit votes for transactions.
    Finality(Arc<VoteBatch>),
    /// A prevote or precommit.
    Block(BlockVote),
    /// The end of a validator's votes in an epoch (E-4).
    Seal(Seal),
    /// Proof that a validator contradicted itself.
    Evidence(Arc<Evidence>),
}

impl Signed for Vote {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        match self {
            Self::Finality(batch) => batch.signature_checks(genesis, checks),
            Self::Block(vote) => vote.signature_checks(genesis, checks),
            Self::Seal(seal) => seal.signature_checks(genesis, checks),
            Self::Evidence(evidence) => evidence.signature_checks(genesis, checks),
        }
    }
}

/// On [`Topic::Masternodes`]: where a validator can be reached, signed with its validator
/// key (N-4).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Announcement {
    /// The validator.
    pub validator: PublicKey,
    /// The peer id of its node, as the bytes of libp2p's multihash.
    pub peer_id: Vec<u8>,
    /// Its listening addresses, as the bytes of multiaddrs.
    pub addresses: Vec<Vec<u8>>,
    /// Time of signing, in milliseconds since 1970 UTC. The latest announcement wins.
    pub time_ms: u64,
    /// Signature of `validator`.
    pub signature: Signature,
}

impl Announcement {
    /// Signs an announcement.
    #[must_use]
    pub fn sign(
        peer_id: Vec<u8>,
        addresses: Vec<Vec<u8>>,
        time_ms: u64,
        key: &SecretKey,
        genesis: &GenesisHash,
    ) -> Self {
        let mut announcement =
            Self { validator: key.public(), peer_id, addresses, time_ms, signature: Signature([0; 64]) };
        announcement.signature = key.sign(&announcement.digest(genesis));
        announcement
    }

    fn digest(&self, genesis: &GenesisHash) -> [u8; 32] {
        signing_digest(Domain::Announcement, genesis, &(&self.peer_id, &self.addresses, self.time_ms))
    }

    /// Returns whether the numbers and lengths are within bounds (N-4).
    #[must_use]
    pub fn has_valid_size(&self) -> bool {
        self.peer_id.len() <= PEER_ID_BYTES_MAX
            && self.addresses.len() <= ANNOUNCED_ADDRESSES_MAX
            && self.addresses.iter().all(|address| address.len() <= ANNOUNCED_ADDRESS_BYTES_MAX)
    }
}

impl Signed for Announcement {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        checks.push(SignatureCheck { key: self.validator, digest: self.digest(genesis), signature: self.signature });
    }
}

/// The kind of a request. Its zero-based variant number is the request's first byte (N-5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum RequestKind {
    /// Sampling queries.
    Query,
    /// Transaction bodies.
    Transactions,
    /// Votes for transactions.
    Certificates,
    /// Committed blocks.
    Blocks,
    /// The current height and round, with their messages.
    Status,
    /// The ledger after an earlier block.
    Snapshot,
}

impl RequestKind {
    /// All kinds.
    pub const ALL: [Self; 6] =
        [Self::Query, Self::Transactions, Self::Certificates, Self::Blocks, Self::Status, Self::Snapshot];
}

/// A request to a peer (N-5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Opinions on transactions.
    Query(Arc<Query>),
    /// The transactions with these txids, up to `REQUEST_TRANSACTIONS_MAX`.
    Transactions(Vec<Txid>),
    /// Votes that the peer holds for these transactions of the current epoch, up to
    /// `REQUEST_CERTIFICATES_MAX`.
    Certificates(Vec<Txid>),
    /// Committed blocks.
    Blocks(BlocksRequest),
    /// The peer's height and round, with their messages.
    Status(StatusRequest),
    /// A piece of a snapshot.
    Snapshot(SnapshotRequest),
}

impl Request {
    /// Returns what kind of request this is.
    #[must_use]
    pub const fn kind(&self) -> RequestKind {
        match self {
            Self::Query(_) => RequestKind::Query,
            Self::Transactions(_) => RequestKind::Transactions,
            Self::Certificates(_) => RequestKind::Certificates,
            Self::Blocks(_) => RequestKind::Blocks,
            Self::Status(_) => RequestKind::Status,
            Self::Snapshot(_) => RequestKind::Snapshot,
        }
    }

    /// Decodes the body of a request.
    ///
    /// # Errors
    /// [`DecodeError`] if it is malformed, or exceeds a limit.
    pub fn decode(kind: RequestKind, body: &[u8]) -> Result<Self, DecodeError> {
        let request = match kind {
            RequestKind::Query => Self::Query(decode(body, REQUEST_BYTES_MAX)?),
            RequestKind::Transactions => Self::Transactions(decode(body, REQUEST_BYTES_MAX)?),
            RequestKind::Certificates => Self::Certificates(decode(body, REQUEST_BYTES_MAX)?),
            RequestKind::Blocks => Self::Blocks(decode(body, REQUEST_BYTES_MAX)?),
            RequestKind::Status => Self::Status(decode(body, REQUEST_BYTES_MAX)?),
            RequestKind::Snapshot => Self::Snapshot(decode(body, REQUEST_BYTES_MAX)?),
        };
        let fits = match &request {
            Self::Query(query) => query.txids.len() <= QUERY_TXIDS_MAX,
            Self::Transactions(txids) => txids.len() <= REQUEST_TRANSACTIONS_MAX,
            Self::Certificates(txids) => txids.len() <= REQUEST_CERTIFICATES_MAX,
            Self::Blocks(_) | Self::Status(_) | Self::Snapshot(_) => true,
        };
        if fits { Ok(request) } else { Err(DecodeError::Malformed) }
    }
}

/// Encodes the body, without the kind.
impl Encode for Request {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        match self {
            Self::Query(query) => query.encode(encoder),
            Self::Transactions(txids) | Self::Certificates(txids) => txids.encode(encoder),
            Self::Blocks(request) => request.encode(encoder),
            Self::Status(request) => request.encode(encoder),
            Self::Snapshot(request) => request.encode(encoder),
        }
    }
}

/// The answer to a [`Request`] (N-5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// Opinions on transactions.
    Query(Answer),
    /// The transactions that the peer has, in the order asked, as many as fit.
    Transactions(Vec<Arc<Transaction>>),
    /// Vote batches that cover the transactions, each once, as many as fit.
    Certificates(Vec<Arc<VoteBatch>>),
    /// Consecutive blocks from the height asked for, as many as fit; empty if the peer has none.
    Blocks(Vec<Arc<CommittedBlock>>),
    /// The peer's height and round, with their messages.
    Status(StatusResponse),
    /// A piece of a snapshot.
    Snapshot(SnapshotPiece),
}

impl Response {
    /// Decodes the body of a response. Its signatures are still unchecked.
    ///
    /// # Errors
    /// [`DecodeError`] if it is malformed, or exceeds a limit.
    pub fn decode(kind: RequestKind, body: &[u8]) -> Result<Self, DecodeError> {
        let response = match kind {
            RequestKind::Query => Self::Query(decode(body, ANSWER_BYTES_MAX)?),
            RequestKind::Transactions => Self::Transactions(decode(body, RESPONSE_BYTES_MAX)?),
            RequestKind::Certificates => Self::Certificates(decode(body, RESPONSE_BYTES_MAX)?),
            RequestKind::Blocks => Self::Blocks(decode(body, RESPONSE_BYTES_MAX)?),
            RequestKind::Status => Self::Status(decode(body, RESPONSE_BYTES_MAX)?),
            RequestKind::Snapshot => Self::Snapshot(decode(body, RESPONSE_BYTES_MAX)?),
        };
        if response.is_within_bounds() { Ok(response) } else { Err(DecodeError::Malformed) }
    }

    fn is_within_bounds(&self) -> bool {
        match self {
            Self::Query(answer) => answer.opinions.len() <= QUERY_TXIDS_MAX,
            Self::Transactions(transactions) => {
                transactions.len() <= REQUEST_TRANSACTIONS_MAX
                    && transactions.iter().all(|transaction| transaction.encoded_len() <= TRANSACTION_BYTES_MAX)
            }
            Self::Certificates(batches) => batches.iter().all(|batch| batch.has_valid_form()),
            Self::Blocks(blocks) => blocks.len() <= REQUEST_BLOCKS_MAX,
            Self::Status(status) => {
                status.proposals.len() <= STATUS_PROPOSALS_MAX
                    && status.batches.len() <= STATUS_BATCHES_MAX
                    && status.proposals.iter().all(Proposal::is_well_formed)
                    && status.batches.iter().all(|batch| batch.has_valid_form())
                    && status.seals.iter().all(Seal::has_valid_form)
                    && status.evidence.iter().all(|evidence| evidence.check().is_ok())
            }
            Self::Snapshot(SnapshotPiece::Outputs(outputs)) => outputs.len() <= SNAPSHOT_PIECE_OUTPUTS,
            Self::Snapshot(SnapshotPiece::Handover(_)) => true,
        }
    }
}

/// Encodes the body, without the kind.
impl Encode for Response {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        match self {
            Self::Query(answer) => answer.encode(encoder),
            Self::Transactions(transactions) => transactions.encode(encoder),
            Self::Certificates(batches) => batches.encode(encoder),
            Self::Blocks(blocks) => blocks.encode(encoder),
            Self::Status(status) => status.encode(encoder),
            Self::Snapshot(piece) => piece.encode(encoder),
        }
    }
}

/// One bad signature invalidates the whole response (N-7).
impl Signed for Response {
    fn signature_checks(&self, genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
        match self {
            Self::Query(_) | Self::Snapshot(SnapshotPiece::Outputs(_)) => {}
            Self::Transactions(transactions) => all_checks(transactions, genesis, checks),
            Self::Certificates(batches) => all_checks(batches, genesis, checks),
            Self::Blocks(blocks) => all_checks(blocks, genesis, checks),
            Self::Status(status) => {
                all_checks(&status.proposals, genesis, checks);
                all_checks(&status.votes, genesis, checks);
                all_checks(&status.seals, genesis, checks);
                all_checks(&status.evidence, genesis, checks);
                all_checks(&status.batches, genesis, checks);
            }
            Self::Snapshot(SnapshotPiece::Handover(handover)) => handover.signature_checks(genesis, checks),
        }
    }
}

fn all_checks<T: Signed>(items: &[T], genesis: &GenesisHash, checks: &mut Vec<SignatureCheck>) {
    items.iter().for_each(|item| item.signature_checks(genesis, checks));
}

/// [`Request::Query`]: asks a validator for its preferences (S-1).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Query {
    /// The requester's epoch.
    pub epoch: Epoch,
    /// Up to `QUERY_TXIDS_MAX` transactions.
    pub txids: Vec<Txid>,
}

/// The opinion of a validator on one transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Opinion {
    /// Never heard of it, or not yet able to validate it.
    Unknown,
    /// Would vote for it, or already did.
    Preferred,
    /// Prefers this conflicting transaction.
    Other(Txid),
    /// Breaks a rule that does not depend on other transactions in flight.
    Invalid,
}

/// Answer to a [`Query`]: one opinion for each txid, in order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Answer {
    /// The opinions.
    pub opinions: Vec<Opinion>,
}

/// [`Request::Blocks`]: committed blocks from a height upwards (N-5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct BlocksRequest {
    /// First height wanted.
    pub from: Height,
    /// Number of blocks, up to `REQUEST_BLOCKS_MAX`.
    pub count: u32,
}

/// [`Request::Snapshot`]: the ledger after an earlier block, in pieces (D-21).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SnapshotRequest {
    /// The latest snapshot that the peer has, without the UTXO set.
    Latest,
    /// Outputs of one part of the UTXO set.
    Outputs {
        /// Height of the snapshot's block.
        height: Height,
        /// First byte of the txids.
        part: u8,
        /// Index of the piece within the part.
        piece: u32,
    },
}

/// A piece of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum SnapshotPiece {
    /// The answer to [`SnapshotRequest::Latest`].
    Handover(Box<Handover>),
    /// The next `SNAPSHOT_PIECE_OUTPUTS` outputs of a part, in order of outpoint. The last piece
    /// has fewer, or none.
    Outputs(Vec<(OutPoint, Utxo)>),
}

/// [`Request::Status`]: asks for a peer's tip and its messages for the requester's current
/// height (N-6).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StatusRequest {
    /// The requester's last committed height.
    pub tip: Height,
    /// The requester's round at `tip + 1`.
    pub round: Round,
    /// Indices of the validators whose seals the requester already has for this epoch.
    pub seals: Bitmap,
    /// Keys that the requester has evidence against, by position among all accusable keys.
    pub evidence: Bitmap,
    /// If set, asks instead for this validator's signatures that the peer holds (D-18).
    pub voter: Option<PublicKey>,
}

/// Answer to a [`StatusRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct StatusResponse {
    /// The peer's last committed height.
    pub tip: Height,
    /// Hash of the block at `tip`.
    pub hash: BlockHash,
    /// The peer's epoch.
    pub epoch: Epoch,
    /// Proposals from the requester's round on. Empty unless both are at the same height.
    pub proposals: Vec<Proposal>,
    /// Block votes from the requester's previous round on, and the latest known prevote
    /// quorum. Empty unless both are at the same height.
    pub votes: Vec<BlockVote>,
    /// Seals that the requester lacks, up to `STATUS_SEALS_BYTES_MAX`. Empty unless both are at the
    /// same height.
    pub seals: Vec<Seal>,
    /// Evidence that the requester lacks, up to `STATUS_EVIDENCE_BYTES_MAX`. Empty unless both are
    /// at the same height.
    pub evidence: Vec<Evidence>,
    /// The requested voter's newest vote batches of the epoch, up to `STATUS_BATCHES_BYTES_MAX`.
    pub batches: Vec<Arc<VoteBatch>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    fn announcement(peer_id: usize, addresses: Vec<usize>) -> Announcement {
        let addresses = addresses.into_iter().map(|len| vec![4; len]).collect();
        let key = SecretKey::from_seed(&[1; 32]);
        Announcement::sign(vec![0; peer_id], addresses, 5, &key, &GenesisHash([7; 32]))
    }

    #[test]
    fn an_announcement_has_bounds_n_4() {
        assert!(announcement(64, vec![128; 8]).has_valid_size());
        assert!(announcement(0, vec![]).has_valid_size());
        assert!(!announcement(65, vec![]).has_valid_size());
        assert!(!announcement(38, vec![1; 9]).has_valid_size());
        assert!(!announcement(38, vec![10, 129]).has_valid_size());
    }

    #[test]
    fn topics_have_names_of_their_own_n_1() {
        assert_eq!(Topic::ALL.map(Topic::name), ["transactions", "votes", "blocks", "masternodes"]);
    }
}
