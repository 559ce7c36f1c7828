//! The file format of an export.
//!
//! It is [`MAGIC`], canonical pieces that each follow their length (4 bytes, little-endian), the
//! digest of all bytes so far, and the validator's signature of the digest, or 64 zero bytes.

use super::error::Defect;
use super::export::{Export, LockedBlock};
use std::collections::BTreeMap;
use timecoin_protocol::bounds::{RESPONSE_BYTES_MAX, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::codec::{Decode, Encode, decode_file, encode};
use timecoin_protocol::finality::VoteBatch;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature, SignatureCheck, verify};
use timecoin_protocol::ledger::CarriedState;
use timecoin_protocol::transaction::{OutPoint, TransactionBody, Utxo};
use timecoin_protocol::trust::SignedHeader;

/// First bytes of an export.
pub(crate) const MAGIC: &[u8] = b"timecoin relaunch export 1\n";
/// BLAKE3 context of the digest, which keeps its signature from counting for anything else.
const CONTEXT: &str = "timecoin 1 relaunch export";

/// A part of an export that is small enough to decode with bounded memory (W-3).
#[derive(Debug, Encode, Decode)]
enum Piece {
    /// The first piece of every export.
    Head(Box<(Genesis, CarriedState, Option<PublicKey>)>),
    Header(Box<SignedHeader>),
    Outputs(Vec<(OutPoint, Utxo)>),
    Body(TransactionBody),
    Votes(VoteBatch),
    Locked(Box<LockedBlock>),
}

impl Export {
    /// Returns the content of the file. With a `key`, the export stands for that validator's weight.
    pub(crate) fn to_bytes(&self, key: Option<&SecretKey>) -> Vec<u8> {
        let head = Piece::Head(Box::new((self.genesis.clone(), self.state.clone(), key.map(SecretKey::public))));
        let pieces = std::iter::once(head)
            .chain(self.headers.iter().cloned().map(Box::new).map(Piece::Header))
            .chain(self.outputs.chunks(SNAPSHOT_PIECE_OUTPUTS).map(<[_]>::to_vec).map(Piece::Outputs))
            .chain(self.bodies.values().cloned().map(Piece::Body))
            .chain(self.votes.iter().cloned().map(Piece::Votes))
            .chain(self.locked.clone().map(Box::new).map(Piece::Locked));
        let mut bytes = MAGIC.to_vec();
        for piece in pieces {
            let encoded = encode(&piece);
            bytes.extend(u32::try_from(encoded.len()).unwrap_or(u32::MAX).to_le_bytes());
            bytes.extend(encoded);
        }
        let digest = blake3::derive_key(CONTEXT, &bytes);
        bytes.extend(digest);
        bytes.extend(key.map_or([0; 64], |key| key.sign(&digest).0));
        bytes
    }

    /// Parses a file, and checks its signature and its content.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, Defect> {
        let export = parse(bytes).ok_or(Defect::Damaged)?;
        export.check().map(|()| export)
    }
}

fn parse(bytes: &[u8]) -> Option<Export> {
    let (bytes, signature) = bytes.split_last_chunk()?;
    let (content, digest) = bytes.split_last_chunk()?;
    let mut rest = content.strip_prefix(MAGIC).filter(|_| blake3::derive_key(CONTEXT, content) == *digest)?;
    let Piece::Head(head) = take_piece(&mut rest)? else { return None };
    let (genesis, state, validator) = *head;
    if validator.is_some_and(|key| !verify(&SignatureCheck { key, digest: *digest, signature: Signature(*signature) }))
    {
        return None;
    }
    let mut export = Export {
        genesis,
        headers: Vec::new(),
        state,
        outputs: Vec::new(),
        bodies: BTreeMap::new(),
        votes: Vec::new(),
        locked: None,
        validator,
    };
    while !rest.is_empty() {
        match take_piece(&mut rest)? {
            Piece::Head(_) => return None,
            Piece::Header(header) => export.headers.push(*header),
            Piece::Outputs(outputs) => export.outputs.extend(outputs),
            Piece::Body(body) => _ = export.bodies.insert(body.txid(), body),
            Piece::Votes(batch) => export.votes.push(batch),
            Piece::Locked(locked) => export.locked = Some(*locked),
        }
    }
    Some(export)
}

fn take_piece(bytes: &mut &[u8]) -> Option<Piece> {
    let (length, rest) = bytes.split_first_chunk()?;
    let (piece, rest) = rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
    *bytes = rest;
    decode_file(piece, RESPONSE_BYTES_MAX).ok()
}
