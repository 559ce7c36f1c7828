//! The file format of an export.
//!
//! It is [`MAGIC`], canonical pieces that each follow their length (4 bytes, little-endian), the
//! digest of all bytes so far, and the validator's signature of the digest, or 64 zero bytes.

use super::error::Defect;
use super::export::{Export, LockedBlock};
use crate::store::StoreError;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::path::Path;
use timecoin_protocol::bounds::{RESPONSE_BYTES_MAX, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::codec::{Decode, Encode, decode_file, encode};
use timecoin_protocol::finality::VoteBatch;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::{PublicKey, SecretKey, Signature, SignatureCheck, verify};
use timecoin_protocol::ledger::{CarriedState, UtxoSetHash};
use timecoin_protocol::transaction::{OutPoint, TransactionBody, Utxo};
use timecoin_protocol::trust::SignedHeader;

/// First bytes of an export.
pub const MAGIC: &[u8] = b"timecoin relaunch export 1\n";
/// BLAKE3 context of the digest, which keeps its signature from counting for anything else.
const CONTEXT: &str = "timecoin 1 relaunch export";
/// Length of the digest and the signature.
const TRAILER_BYTES: usize = 32 + 64;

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
    /// A body that spends an id coin. A build that lacks L-14 must fail at this, or it would drop a final payment.
    BodyWithId(TransactionBody),
}

impl Export {
    /// Writes the file `path` up to its signature, which it returns. With a `key`, the export stands for that
    /// validator's weight.
    pub fn write(
        &self,
        mut outputs: impl Iterator<Item = Result<(OutPoint, Utxo), StoreError>>,
        key: Option<&SecretKey>,
        file: &mut impl Write,
        path: &Path,
    ) -> Result<Signature, StoreError> {
        let head = Piece::Head(Box::new((self.genesis.clone(), self.state.clone(), key.map(SecretKey::public))));
        let before = std::iter::once(head).chain(self.headers.iter().cloned().map(Box::new).map(Piece::Header));
        let ledger =
            std::iter::repeat_with(|| outputs.by_ref().take(SNAPSHOT_PIECE_OUTPUTS).collect::<Result<Vec<_>, _>>())
                .take_while(|outputs| !outputs.as_ref().is_ok_and(Vec::is_empty))
                .map(|outputs| outputs.map(Piece::Outputs));
        let piece_of = |body: &TransactionBody| match body.outpoints().any(OutPoint::is_id) {
            true => Piece::BodyWithId(body.clone()),
            false => Piece::Body(body.clone()),
        };
        let after = (self.bodies.values().map(piece_of))
            .chain(self.votes.iter().cloned().map(Piece::Votes))
            .chain(self.locked.clone().map(Box::new).map(Piece::Locked));
        let mut hasher = blake3::Hasher::new_derive_key(CONTEXT);
        let mut append = |bytes: &[u8]| {
            hasher.update(bytes);
            file.write_all(bytes).map_err(failed("write", path))
        };
        append(MAGIC)?;
        for piece in before.map(Ok).chain(ledger).chain(after.map(Ok)) {
            let encoded = encode(&piece?);
            append(&u32::try_from(encoded.len()).unwrap_or(u32::MAX).to_le_bytes())?;
            append(&encoded)?;
        }
        let digest: [u8; 32] = hasher.finalize().into();
        file.write_all(&digest).map_err(failed("write", path))?;
        Ok(key.map_or(Signature([0; 64]), |key| key.sign(&digest)))
    }

    /// Reads the file `path` once, and checks its signature and its content. `keep` gets each output, which counts only
    /// if the result has no defect.
    pub fn read(
        file: impl Read,
        path: &Path,
        mut keep: impl FnMut((OutPoint, Utxo)) -> Result<(), StoreError>,
    ) -> Result<Result<Self, Defect>, StoreError> {
        let mut content = Content { file, ahead: Vec::new(), hasher: blake3::Hasher::new_derive_key(CONTEXT) };
        let has_magic = content.take(MAGIC.len()).map_err(failed("read", path))?.is_some_and(|magic| magic == MAGIC);
        if !has_magic {
            return Ok(Err(Defect::Damaged));
        }
        let Some(Piece::Head(head)) = content.piece().map_err(failed("read", path))? else {
            return Ok(Err(Defect::Damaged));
        };
        let (genesis, state, validator) = *head;
        let mut export = Self {
            genesis,
            headers: Vec::new(),
            state,
            bodies: BTreeMap::new(),
            votes: Vec::new(),
            locked: None,
            validator,
        };
        let mut hash = Some(UtxoSetHash::default());
        let mut last = None;
        while content.has(1).map_err(failed("read", path))? {
            match content.piece().map_err(failed("read", path))? {
                None | Some(Piece::Head(_)) => return Ok(Err(Defect::Damaged)),
                Some(Piece::Header(header)) => export.headers.push(*header),
                Some(Piece::Outputs(outputs)) => {
                    // Enough copies of one output would cancel out in the hash (H-4).
                    let is_in_order = outputs.iter().all(|(outpoint, _)| last.replace(*outpoint) < Some(*outpoint));
                    hash = if is_in_order { hash.map(|hash| hash.after(&outputs, &[])) } else { None };
                    outputs.into_iter().try_for_each(&mut keep)?;
                }
                Some(Piece::Body(body) | Piece::BodyWithId(body)) => _ = export.bodies.insert(body.txid(), body),
                Some(Piece::Votes(batch)) => export.votes.push(batch),
                Some(Piece::Locked(locked)) => export.locked = Some(*locked),
            }
        }
        Ok(if content.is_signed_by(validator) {
            export.check(hash.as_ref()).map(|()| export)
        } else {
            Err(Defect::Damaged)
        })
    }
}

fn failed(what: &'static str, path: &Path) -> impl Fn(io::Error) -> StoreError {
    move |source| StoreError::Io { what, path: path.to_owned(), source }
}

/// The bytes of a file before its trailer. It may be a pipe, so only reading ahead shows where they end.
struct Content<R> {
    file: R,
    ahead: Vec<u8>,
    /// The digest of the bytes that were taken.
    hasher: blake3::Hasher,
}

impl<R: Read> Content<R> {
    /// Returns whether `length` bytes are left.
    fn has(&mut self, length: usize) -> io::Result<bool> {
        let missing = (length + TRAILER_BYTES).saturating_sub(self.ahead.len());
        Ok(self.file.by_ref().take(missing as u64).read_to_end(&mut self.ahead)? == missing)
    }

    fn take(&mut self, length: usize) -> io::Result<Option<Vec<u8>>> {
        if length > RESPONSE_BYTES_MAX || !self.has(length)? {
            return Ok(None);
        }
        let rest = self.ahead.split_off(length);
        self.hasher.update(&self.ahead);
        Ok(Some(std::mem::replace(&mut self.ahead, rest)))
    }

    /// Returns the next piece, unless it is malformed.
    fn piece(&mut self) -> io::Result<Option<Piece>> {
        let Some(length) = self.take(4)?.and_then(|bytes| bytes.try_into().ok()) else { return Ok(None) };
        Ok(self
            .take(u32::from_le_bytes(length) as usize)?
            .and_then(|bytes| decode_file(&bytes, RESPONSE_BYTES_MAX).ok()))
    }

    /// Checks the trailer, once all pieces are taken.
    fn is_signed_by(&self, validator: Option<PublicKey>) -> bool {
        let digest: [u8; 32] = self.hasher.finalize().into();
        let signature = self.ahead.strip_prefix(&digest).and_then(|bytes| bytes.try_into().ok()).map(Signature);
        signature
            .is_some_and(|signature| validator.is_none_or(|key| verify(&SignatureCheck { key, digest, signature })))
    }
}
