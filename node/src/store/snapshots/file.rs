//! The snapshot file format (`SPEC.md` D-20). Its values are stored as ready-made responses to
//! snapshot requests (D-21).

use crate::mutex::lock;
use crate::store::database::checksum;
use crate::store::{StoreError, StoreFile};
use redb::Error as DatabaseError;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use timecoin_protocol::bounds::{RESPONSE_BYTES_MAX, SNAPSHOT_PIECE_OUTPUTS};
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::snapshot::{Handover, HandoverError};
use timecoin_protocol::transaction::{OutPoint, Utxo};
use timecoin_protocol::trust::{Checkpoint, TrustError};
use timecoin_protocol::validator::Height;
use timecoin_protocol::wire::{SnapshotPiece, SnapshotRequest};

/// Magic bytes at the start of a snapshot.
const MAGIC: &[u8] = b"timecoin snapshot 2\n";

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
    let mut file = BufWriter::new(File::create_new(path).map_err(&writing)?);
    file.write_all(MAGIC).map_err(&writing)?;
    write_value(&mut file, &SnapshotPiece::Handover(Box::new(handover))).map_err(&writing)?;
    let mut outputs = outputs.peekable();
    for part in 0..=u8::MAX {
        loop {
            if stopped.load(Ordering::Relaxed) {
                return Err(SnapshotError::Stopped);
            }
            let piece = StoreFile::Ledger.read(|| next_piece(&mut outputs, part))?;
            let is_last = piece.len() < SNAPSHOT_PIECE_OUTPUTS;
            write_value(&mut file, &SnapshotPiece::Outputs(piece)).map_err(&writing)?;
            if is_last {
                break;
            }
        }
        file.write_all(&[0; 4]).map_err(&writing)?;
    }
    let written = file.into_inner().map_err(io::IntoInnerError::into_error).and_then(|file| file.sync_all());
    written.map_err(&writing)
}

type Output = (OutPoint, Utxo);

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

fn write_value(file: &mut impl Write, piece: &SnapshotPiece) -> io::Result<()> {
    let bytes = encode(piece);
    file.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_le_bytes())?;
    file.write_all(&bytes)
}

/// The location of a value in the file.
#[derive(Clone, Copy, Debug)]
struct Extent {
    at: u64,
    length: usize,
    /// Checksum of the value when the file was opened, which reveals later damage.
    checksum: u128,
}

/// A snapshot file with random access.
#[derive(Debug)]
pub struct SnapshotFile {
    path: PathBuf,
    file: Mutex<File>,
    height: Height,
    handover: Extent,
    /// The pieces of each of the 256 parts.
    parts: Vec<Vec<Extent>>,
}

impl SnapshotFile {
    /// Opens a snapshot and checks its framing.
    ///
    /// # Errors
    /// [`SnapshotError::File`], [`SnapshotError::Malformed`]
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        let malformed = || SnapshotError::Malformed(path.to_owned());
        let mut file = File::open(path).map_err(SnapshotError::of_file("read", path))?;
        let mut magic = [0; MAGIC.len()];
        file.read_exact(&mut magic).ok().filter(|()| magic == MAGIC).ok_or_else(malformed)?;
        let (handover, parts) = index(&mut file).ok().flatten().ok_or_else(malformed)?;
        let mut snapshot = Self { path: path.to_owned(), file: Mutex::new(file), height: Height(0), handover, parts };
        snapshot.height = snapshot.handover()?.block.block.header.height;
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
    /// [`SnapshotError::Malformed`]
    pub fn handover(&self) -> Result<Handover, SnapshotError> {
        match self.read(self.handover) {
            Some(SnapshotPiece::Handover(handover)) => Ok(*handover),
            _ => Err(SnapshotError::Malformed(self.path.clone())),
        }
    }

    /// Returns the outputs of a part.
    ///
    /// # Errors
    /// [`SnapshotError::Malformed`]
    pub fn part(&self, part: u8) -> Result<Vec<Output>, SnapshotError> {
        let mut outputs = Vec::new();
        for extent in self.parts.get(usize::from(part)).into_iter().flatten() {
            match self.read(*extent) {
                Some(SnapshotPiece::Outputs(piece)) => outputs.extend(piece),
                _ => return Err(SnapshotError::Malformed(self.path.clone())),
            }
        }
        Ok(outputs)
    }

    /// Returns the answer to a request, if it is in this file.
    ///
    /// # Errors
    /// The file was damaged since it was opened.
    pub fn answer(&self, request: SnapshotRequest) -> io::Result<Option<Vec<u8>>> {
        let extent = match request {
            SnapshotRequest::Latest => Some(&self.handover),
            SnapshotRequest::Outputs { height, part, piece } if height == self.height => {
                self.parts.get(usize::from(part)).and_then(|pieces| pieces.get(usize::try_from(piece).ok()?))
            }
            SnapshotRequest::Outputs { .. } => None,
        };
        extent.map(|extent| self.bytes(*extent)).transpose()
    }

    fn read(&self, extent: Extent) -> Option<SnapshotPiece> {
        decode(&self.bytes(extent).ok()?, RESPONSE_BYTES_MAX).ok()
    }

    fn bytes(&self, extent: Extent) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; extent.length];
        // Poisoning is harmless, since every read starts with a seek.
        let mut file = lock(&self.file);
        file.seek(SeekFrom::Start(extent.at))?;
        file.read_exact(&mut bytes)?;
        if checksum(&bytes) == extent.checksum { Ok(bytes) } else { Err(io::Error::other("wrong checksum")) }
    }
}

/// Indexes the remaining values. Returns `None` unless they form a complete snapshot.
fn index(file: &mut File) -> io::Result<Option<(Extent, Vec<Vec<Extent>>)>> {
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
        let mut bytes = vec![0; length];
        file.read_exact(&mut bytes)?;
        Ok((length > 0).then(|| Extent { at: start, length, checksum: checksum(&bytes) }))
    };
    let Some(handover) = next()? else { return Ok(None) };
    let mut parts = Vec::new();
    for _ in 0..=u8::MAX {
        let mut pieces = Vec::new();
        while let Some(extent) = next()? {
            pieces.push(extent);
        }
        parts.push(pieces);
    }
    Ok((at == end).then_some((handover, parts)))
}
