//! The snapshot file format (`SPEC.md` D-20). Its values are stored as ready-made responses to
//! snapshot requests (D-21).

use super::part::PartCheck;
use crate::bounds::DISK_FREE_BYTES_MIN;
use crate::mutex::lock;
use crate::platform::free_bytes;
use crate::store::database::checksum;
use crate::store::{LongWork, StoreError, StoreFile};
use redb::Error as DatabaseError;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, OnceLock};
use timecoin_protocol::bounds::{RESPONSE_BYTES_MAX, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::codec::{decode, encode, encoded_len};
use timecoin_protocol::hash::{GenesisHash, Hash};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::snapshot::{Handover, HandoverError, PartialUtxoSet};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::{Checkpoint, TrustError};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{SnapshotPiece, SnapshotRequest};

/// Magic bytes at the start of a snapshot.
const MAGIC: &[u8] = b"timecoin snapshot 2\n";
/// The length of zero that follows the pieces of each part.
pub(super) const END_OF_PART: [u8; 4] = [0; 4];

/// An error from writing, fetching or importing a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Storage failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An I/O error on the snapshot file.
    #[error("cannot {what} {}: {source}", path.display())]
    File {
        /// The operation that failed, such as "read".
        what: &'static str,
        /// The file.
        path: PathBuf,
        /// The OS error.
        source: io::Error,
    },
    /// The file is damaged or is not a snapshot.
    #[error("{} is not a complete snapshot of this version; fetch it again, or install a newer program if one wrote it", .0.display())]
    Malformed(PathBuf),
    /// There is no such block, or its ledger state is no longer available.
    #[error("no block is available for a snapshot")]
    NoBlock,
    /// The data directory already holds a chain.
    #[error("the data directory {} has a chain already; choose a new one, or delete it (never the vote history)", .0.display())]
    NotNew(PathBuf),
    /// Nothing proves that the block is on the chain.
    #[error(
        "the snapshot is of block {0}, which is not known to be on the chain. Ask a node that you trust (`time-cli getblockhash {height}`); \
         if it is the same, pass --block {hash}, or add {0} to network.checkpoints",
        height = .0.height, hash = .0.hash
    )]
    Unknown(Checkpoint),
    /// Another block is known to be on the chain.
    #[error("the snapshot is of another chain: the block at height {} is {}, according to a checkpoint", .0.height, .0.hash)]
    OtherHistory(Checkpoint),
    /// The content does not match the block, or the block cannot have a snapshot.
    #[error("{}", forged_text(*.0))]
    Forged(#[from] HandoverError),
    /// The headers do not lead to its block.
    #[error("the snapshot is forged or damaged, or of another network: its headers do not lead to its block: {0}")]
    Path(TrustError),
    /// A signature in its block is invalid.
    #[error("the snapshot is forged or damaged, or of another network: a signature in its block is invalid")]
    Signature,
    /// The block is on the chain, after a change of the rules (N-25).
    #[error("the snapshot of block {0} follows rules that this program does not know; install a newer program")]
    LaterRules(Height),
    /// The node stopped before the snapshot was complete.
    #[error("the node stops")]
    Stopped,
    /// No peer has the remaining parts.
    #[error("the peers do not have all parts of the snapshot, or the line takes over a minute for one")]
    Incomplete,
    /// The node has received blocks in the meantime.
    #[error("continuing with block sync")]
    Unneeded,
}

fn forged_text(error: HandoverError) -> String {
    match error {
        HandoverError::Closing => "no snapshot is possible: the block closes an epoch; export again once the node has \
                                   the next block. If none will come, `timed relaunch export` needs no snapshot"
            .to_owned(),
        _ => format!("the snapshot is forged or damaged: {error}"),
    }
}

impl SnapshotError {
    /// Returns a function that adds the operation and path to an I/O error.
    pub(in crate::store) fn of_file<'a>(what: &'static str, path: &'a Path) -> impl Fn(io::Error) -> Self + 'a {
        move |source| Self::File { what, path: path.to_owned(), source }
    }
}

/// Fails once the node stops.
pub(super) fn check_running(stopped: &AtomicBool) -> Result<(), SnapshotError> {
    if stopped.load(Ordering::Relaxed) { Err(SnapshotError::Stopped) } else { Ok(()) }
}

/// Fails if writing `bytes` to the disk of `path` would stop the node (D-23).
pub(super) fn check_room(path: &Path, bytes: u64) -> Result<(), SnapshotError> {
    check_free(path, bytes.saturating_add(DISK_FREE_BYTES_MIN))
}

/// Fails unless the disk of `path` has `needed` free bytes.
pub(super) fn check_free(path: &Path, needed: u64) -> Result<(), SnapshotError> {
    let Some(free) = free_bytes(path).filter(|free| *free < needed) else { return Ok(()) };
    let text =
        format!("no storage space: {} MB are free, and {} MB are needed", free / 1_000_000, needed.div_ceil(1_000_000));
    Err(SnapshotError::of_file("write into", path)(io::Error::new(io::ErrorKind::StorageFull, text)))
}

/// The block and size of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The block.
    pub block: Checkpoint,
    /// Number of unspent outputs.
    pub outputs: u64,
}

/// Writes a handover and its outputs, in order of outpoint, to a new file. Aborts if `stopped` becomes true.
pub(in crate::store) fn write_snapshot(
    outputs: impl Iterator<Item = Result<Output, DatabaseError>>,
    handover: Handover,
    path: &Path,
    stopped: &AtomicBool,
) -> Result<(), SnapshotError> {
    let writing = SnapshotError::of_file("write", path);
    if encoded_len(&handover) >= RESPONSE_BYTES_MAX {
        return Err(writing(io::Error::other(
            "its block and headers exceed 16 MiB, so no node could read it (SYNC.md)",
        )));
    }
    let mut file = BufWriter::new(File::create_new(path).map_err(&writing)?);
    write_head(&mut file, handover).map_err(&writing)?;
    let mut outputs = outputs.peekable();
    for part in 0..=u8::MAX {
        loop {
            check_running(stopped)?;
            let piece = StoreFile::Ledger.read(|| next_piece(&mut outputs, part))?;
            let is_last = piece.len() < SNAPSHOT_PIECE_OUTPUTS;
            write_value(&mut file, &SnapshotPiece::Outputs(piece)).map_err(&writing)?;
            if is_last {
                break;
            }
        }
        file.write_all(&END_OF_PART).map_err(&writing)?;
    }
    let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
    written.map_err(&writing)
}

pub(super) type Output = (OutPoint, Utxo);

/// Returns the next piece of outputs whose txids begin with `part`.
fn next_piece(
    outputs: &mut Peekable<impl Iterator<Item = Result<Output, DatabaseError>>>,
    part: u8,
) -> Result<Vec<Output>, DatabaseError> {
    let is_here = |output: &Result<Output, DatabaseError>| {
        output.as_ref().map_or(true, |(outpoint, _)| outpoint.txid.0.first() == Some(&part))
    };
    std::iter::from_fn(|| outputs.next_if(is_here)).take(SNAPSHOT_PIECE_OUTPUTS).collect()
}

/// Writes everything before the outputs.
pub(super) fn write_head(file: &mut impl Write, handover: Handover) -> io::Result<()> {
    file.write_all(MAGIC)?;
    write_value(file, &SnapshotPiece::Handover(Box::new(handover)))
}

pub(super) fn write_value(file: &mut impl Write, piece: &SnapshotPiece) -> io::Result<()> {
    let bytes = encode(piece);
    file.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_le_bytes())?;
    file.write_all(&bytes)
}

/// The location of a value in the file.
#[derive(Debug)]
struct Extent {
    at: u64,
    length: usize,
    /// Checksum of the value when it was first read, which reveals later damage.
    checksum: OnceLock<u128>,
}

/// One of the 256 parts.
#[derive(Debug)]
struct Part {
    pieces: Vec<Extent>,
    /// Whether the pieces are known to be right. The format has no checksums, so that takes hashing all their outputs.
    is_checked: Mutex<bool>,
}

/// A snapshot file with random access.
#[derive(Debug)]
pub struct SnapshotFile {
    path: PathBuf,
    file: Mutex<File>,
    height: Height,
    /// The hash of each part.
    hashes: Box<[Hash; 256]>,
    handover: Extent,
    parts: Vec<Part>,
}

impl SnapshotFile {
    /// Opens a snapshot and checks its framing. Reads no outputs.
    ///
    /// # Errors
    /// [`SnapshotError::File`], [`SnapshotError::Malformed`]
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        let malformed = || SnapshotError::Malformed(path.to_owned());
        let mut file = File::open(path).map_err(SnapshotError::of_file("read", path))?;
        let mut magic = [0; MAGIC.len()];
        file.read_exact(&mut magic).ok().filter(|()| magic == MAGIC).ok_or_else(malformed)?;
        let (handover, parts) = index(&mut file).ok().flatten().ok_or_else(malformed)?;
        let hashes = Box::new([Hash([0; 32]); 256]);
        let framed = Self { path: path.to_owned(), file: Mutex::new(file), height: Height(0), hashes, handover, parts };
        let handover = framed.handover()?;
        Ok(Self { height: handover.block.block.header.height, hashes: handover.parts, ..framed })
    }

    /// Opens a snapshot that this node has just written, and takes its outputs for right.
    pub(super) fn open_written(path: &Path) -> Result<Self, SnapshotError> {
        let snapshot = Self::open(path)?;
        for part in &snapshot.parts {
            part.pieces.iter().try_for_each(|extent| snapshot.bytes(extent).map(drop))?;
            *lock(&part.is_checked) = true;
        }
        Ok(snapshot)
    }

    /// Returns the height of the block.
    #[must_use]
    pub const fn height(&self) -> Height {
        self.height
    }

    /// Returns the file's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns everything except the outputs.
    ///
    /// # Errors
    /// [`SnapshotError::File`], [`SnapshotError::Malformed`]
    pub fn handover(&self) -> Result<Handover, SnapshotError> {
        match decode(&self.bytes(&self.handover)?, RESPONSE_BYTES_MAX) {
            Ok(SnapshotPiece::Handover(handover)) => Ok(*handover),
            _ => Err(SnapshotError::Malformed(self.path.clone())),
        }
    }

    /// Returns all outputs, piece by piece. After [`state`](Self::state), they are those that it has checked.
    pub(super) fn pieces(&self) -> impl Iterator<Item = Result<Vec<Output>, SnapshotError>> {
        self.parts.iter().flat_map(|part| &part.pieces).map(|extent| self.outputs(extent))
    }

    /// Checks all outputs against the block, and returns the chain state after it.
    pub(super) fn state(&self, network: GenesisHash, stopped: &AtomicBool) -> Result<ChainState, SnapshotError> {
        let work =
            LongWork::counted("checking the snapshot", self.parts.iter().map(|part| part.pieces.len() as u64).sum());
        let mut set = PartialUtxoSet::default();
        for (number, part) in (0..=u8::MAX).zip(&self.parts) {
            let mut order = PartCheck::new(number);
            for extent in &part.pieces {
                check_running(stopped)?;
                let piece = self.outputs(extent)?;
                order.follow(&piece)?;
                set.add_outputs(&piece);
                work.advance(1);
            }
        }
        // On a mismatch, check again part by part, so that the error says which part is corrupt.
        self.handover()?.state_with(set, &network).or_else(|error| self.check(stopped).and(Err(error.into())))
    }

    /// Checks all parts against their hashes.
    pub(super) fn check(&self, stopped: &AtomicBool) -> Result<(), SnapshotError> {
        (0..=u8::MAX).try_for_each(|number| self.checked_pieces(number, stopped).map(drop))
    }

    /// Returns the pieces of a part, which the first call checks.
    fn checked_pieces(&self, number: u8, stopped: &AtomicBool) -> Result<&[Extent], SnapshotError> {
        let Some(part) = self.parts.get(usize::from(number)) else { return Ok(&[]) };
        let mut is_checked = lock(&part.is_checked);
        if !*is_checked {
            let mut check = PartCheck::new(number);
            for extent in &part.pieces {
                check_running(stopped)?;
                check.add(&self.outputs(extent)?)?;
            }
            check.finish(&self.hashes)?;
            *is_checked = true;
        }
        Ok(&part.pieces)
    }

    /// Returns the answer to a request, if it is in this file. Fails if the file is damaged, or the node stops.
    pub(super) fn answer(
        &self,
        request: SnapshotRequest,
        stopped: &AtomicBool,
    ) -> Result<Option<Vec<u8>>, SnapshotError> {
        let extent = match request {
            SnapshotRequest::Latest => Some(&self.handover),
            SnapshotRequest::Outputs { height, part, piece } if height == self.height => {
                self.checked_pieces(part, stopped)?.get(piece as usize)
            }
            SnapshotRequest::Outputs { .. } => None,
        };
        extent.map(|extent| self.bytes(extent)).transpose()
    }

    fn outputs(&self, extent: &Extent) -> Result<Vec<Output>, SnapshotError> {
        match decode(&self.bytes(extent)?, RESPONSE_BYTES_MAX) {
            Ok(SnapshotPiece::Outputs(piece)) => Ok(piece),
            _ => Err(SnapshotError::Malformed(self.path.clone())),
        }
    }

    fn bytes(&self, extent: &Extent) -> Result<Vec<u8>, SnapshotError> {
        let reading = SnapshotError::of_file("read", &self.path);
        let mut bytes = vec![0; extent.length];
        // Poisoning is harmless, since every read starts with a seek.
        let mut file = lock(&self.file);
        file.seek(SeekFrom::Start(extent.at)).and_then(|_| file.read_exact(&mut bytes)).map_err(&reading)?;
        let found = checksum(&bytes);
        if *extent.checksum.get_or_init(|| found) == found {
            Ok(bytes)
        } else {
            Err(reading(io::Error::other("wrong checksum")))
        }
    }
}

/// Indexes the remaining values. Returns `None` unless they form a complete snapshot.
fn index(file: &mut File) -> io::Result<Option<(Extent, Vec<Part>)>> {
    let end = file.metadata()?.len();
    let mut at = file.stream_position()?;
    // Locates the next value, or returns `None` at the end of a part.
    let mut next = || -> io::Result<Option<Extent>> {
        file.seek(SeekFrom::Start(at))?;
        let mut length = [0; 4];
        file.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length);
        let start = at.saturating_add(4);
        at = start.saturating_add(u64::from(length));
        let length = usize::try_from(length).unwrap_or(usize::MAX);
        if length > RESPONSE_BYTES_MAX || at > end {
            return Err(io::ErrorKind::InvalidData.into());
        }
        Ok((length > 0).then(|| Extent { at: start, length, checksum: OnceLock::new() }))
    };
    let Some(handover) = next()? else { return Ok(None) };
    let mut parts = Vec::new();
    for _ in 0..=u8::MAX {
        let mut pieces = Vec::new();
        while let Some(extent) = next()? {
            pieces.push(extent);
        }
        parts.push(Part { pieces, is_checked: Mutex::new(false) });
    }
    Ok((at == end).then_some((handover, parts)))
}
