//! Keeps the unfinished payments of this node's users across a clean stop (`SPEC.md` P-7).
//!
//! The file holds canonical transactions, parents first, each after its length (4 bytes, little
//! endian). They are validated again at the start, so a damaged or foreign file only costs its own
//! payments. It stays until the next clean stop, in case this run ends in a crash.

use super::consensus::{Consensus, TurnError};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::path::Path;
use std::sync::Arc;
use timecoin_common::platform::sync_directory;
use timecoin_protocol::bounds::TRANSACTION_BYTES_MAX;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{NoCache, verify_all};
use timecoin_protocol::transaction::Transaction;

const FILE: &str = "local.payments";
const NEW_FILE: &str = "local.payments.new";

/// Returns the payments of the last run to the pool. Call it before the first turn.
///
/// # Errors
/// The ledger failed.
pub(super) fn restore(dir: Option<&Path>, genesis: &GenesisHash, consensus: &mut Consensus) -> Result<(), TurnError> {
    let Some(path) = dir.map(|dir| dir.join(FILE)).filter(|path| path.is_file()) else { return Ok(()) };
    let mut saved = Vec::new();
    if let Err(error) = read(&path, &mut saved) {
        let path = path.display();
        let kept = saved.len();
        tracing::warn!(%path, kept, %error, "ignoring the rest of the saved payments; their wallets can send them again");
    }
    let groups = saved.into_iter().map(|payment| vec![payment]).collect();
    let checked = verify_all(groups, genesis, &NoCache, &mut rand::rng());
    let ignored = checked.iter().filter(|group| group.is_none()).count();
    if ignored > 0 {
        tracing::warn!(path = %path.display(), ignored, "ignoring saved payments that are damaged or of another network");
    }
    checked.into_iter().flatten().flatten().try_for_each(|payment| consensus.restore_local_payment(payment))
}

/// Saves the payments for the next run. A failure is logged, and does not spoil the stop.
pub(super) fn save(dir: Option<&Path>, payments: &[Arc<Transaction>]) {
    if let Some(Err(error)) = dir.map(|dir| write(dir, payments)) {
        tracing::warn!(file = FILE, %error, "cannot save the unfinished payments; their wallets can send them again");
    }
}

/// Appends the payments of a file to `payments`, up to the first unreadable one.
fn read(path: &Path, payments: &mut Vec<Transaction>) -> io::Result<()> {
    let mut file = BufReader::new(File::open(path)?);
    while !file.fill_buf()?.is_empty() {
        let mut length = [0; 4];
        file.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_le_bytes(length)).ok().filter(|length| *length <= TRANSACTION_BYTES_MAX);
        let mut bytes = vec![0; length.ok_or(io::ErrorKind::InvalidData)?];
        file.read_exact(&mut bytes)?;
        payments.push(decode(&bytes, TRANSACTION_BYTES_MAX).map_err(io::Error::other)?);
    }
    Ok(())
}

/// Replaces the file in one step, or removes it if there are no payments.
fn write(dir: &Path, payments: &[Arc<Transaction>]) -> io::Result<()> {
    if payments.is_empty() {
        return match fs::remove_file(dir.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
    }
    let mut file = BufWriter::new(File::create(dir.join(NEW_FILE))?);
    for bytes in payments.iter().map(encode) {
        file.write_all(&u32::try_from(bytes.len()).map_err(io::Error::other)?.to_le_bytes())?;
        file.write_all(&bytes)?;
    }
    file.into_inner()?.sync_data()?;
    fs::rename(dir.join(NEW_FILE), dir.join(FILE))?;
    sync_directory(dir)
}
