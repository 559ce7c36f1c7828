//! A wallet's record of its payments, shared by all processes that use the wallet.
//!
//! `open/` has one file per payment without a proven outcome, with one signed attempt per line.
//! The paying process claims the file, which reserves the coins. The claim ends with the process.
//! `done/` has one small file per final payment and per paid request.

use crate::Error;
use crate::chain::from_hex;
use crate::platform::{claim, create_private_directory, open_lock_file, try_lock};
use crate::wallet::{read_private_text, replace_private, sync_directory};
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_protocol::codec::encode;
use timecoin_protocol::hash::Txid;
use timecoin_protocol::transaction::{Transaction, TransactionBody};

/// Interval between tries to take the journal's lock.
const LOCK_INTERVAL: Duration = Duration::from_millis(3);

/// The journal of one wallet on one network.
#[derive(Debug)]
pub(crate) struct Journal(pub(crate) PathBuf);

/// A payment without a proven outcome.
#[derive(Debug)]
pub(crate) struct Open {
    path: PathBuf,
    /// The claimed file, or `None` if another task or process has claimed it.
    file: Option<File>,
    /// Signed transactions that all spend the same first coin, so at most one becomes final.
    pub(crate) attempts: Vec<Transaction>,
}

/// Creates a directory that only its owner can enter, with its parents.
pub(crate) fn create_directory(path: &Path) -> Result<(), Error> {
    create_private_directory(path).map_err(Error::io("create", path))
}

/// Returns the files in a directory.
pub(crate) fn files_in(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    let files = directory.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    files.map_err(Error::io("read", directory))
}

/// Locks a directory until the returned file is dropped. Returns `None` if it is locked already.
pub(crate) fn try_lock_directory(directory: &Path) -> Result<Option<File>, Error> {
    open_lock_file(&directory.join("lock")).and_then(try_lock).map_err(Error::io("lock", directory))
}

/// Returns whether a final transaction has spent a coin of each attempt, so that none can win.
pub(crate) fn defeats(winner: &TransactionBody, attempts: &[Transaction]) -> bool {
    let shares_coin =
        |body: &TransactionBody| body.outpoints().any(|coin| winner.outpoints().any(|spent| spent == coin));
    attempts.iter().all(|attempt| attempt.body != *winner && shares_coin(&attempt.body))
}

impl Journal {
    /// Waits for the lock. Returns the open payments, and the lock, which must outlive their list.
    pub(crate) async fn lock(&self) -> Result<(File, Vec<Open>), Error> {
        // Each time, because systems remove temporary directories that are idle.
        ["open", "done"].iter().try_for_each(|name| create_directory(&self.0.join(name)))?;
        let lock = loop {
            match try_lock_directory(&self.0)? {
                Some(lock) => break lock,
                None => tokio::time::sleep(LOCK_INTERVAL).await,
            }
        };
        let mut open = Vec::new();
        for path in files_in(&self.0.join("open"))? {
            match Open::read(&path) {
                // Its owner has just finished it.
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                read => open.push(read.map_err(Error::io("read", path))?),
            }
        }
        Ok((lock, open))
    }

    /// Begins a payment for the order with this key. The caller holds the lock.
    pub(crate) fn begin(&self, key: &str) -> Result<Open, Error> {
        let path = self.0.join("open").join(format!("{key}-{:016x}", rand::random::<u64>()));
        File::create_new(&path).map(drop).and_then(|()| Open::read(&path)).map_err(Error::io("create", &path))
    }

    /// Returns the transaction that paid the order with this key.
    pub(crate) fn payment_of(&self, key: &str) -> Result<Option<Txid>, Error> {
        let path = self.0.join("done").join(key);
        Ok(if path.exists() { read_private_text(&path)?.parse().ok() } else { None })
    }

    pub(crate) fn mark_paid(&self, key: &str, txid: Txid) -> Result<(), Error> {
        Ok(replace_private(&self.0.join("done").join(key), txid.to_string().as_bytes())?)
    }

    /// Returns whether a transaction was reported as final before.
    pub(crate) fn is_final(&self, txid: Txid) -> bool {
        self.0.join("done").join(txid.to_string()).exists()
    }

    pub(crate) fn mark_final(&self, txid: Txid) -> Result<(), Error> {
        let path = self.0.join("done").join(txid.to_string());
        File::create(&path).map(drop).map_err(Error::io("create", &path))
    }
}

impl Open {
    fn read(path: &Path) -> io::Result<Self> {
        let file = claim(path)?;
        // Read by name after the claim, to notice a removal. A torn line was never sent.
        let attempts = String::from_utf8_lossy(&std::fs::read(path)?).lines().filter_map(from_hex).collect();
        Ok(Self { path: path.to_owned(), file, attempts })
    }

    /// Returns whether another task or process is working on the payment.
    pub(crate) const fn is_running(&self) -> bool {
        self.file.is_none()
    }

    pub(crate) fn is_for(&self, key: &str) -> bool {
        self.path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(key.as_bytes()))
    }

    /// Returns the time since the last attempt was signed.
    pub(crate) fn age(&self) -> Duration {
        let modified = self.path.metadata().and_then(|metadata| metadata.modified());
        modified.ok().and_then(|time| time.elapsed().ok()).unwrap_or_default()
    }

    /// Records an attempt durably. Only then may it be sent.
    pub(crate) fn add(&mut self, attempt: Transaction) -> Result<(), Error> {
        if self.attempts.last() == Some(&attempt) {
            return Ok(());
        }
        let file = self.file.as_mut().ok_or(Error::Busy)?;
        let line = format!("\n{}", hex::encode(encode(&attempt)));
        self.attempts.push(attempt);
        let written = file.write_all(line.as_bytes()).and_then(|()| file.sync_data());
        written.and_then(|()| self.sync_directory()).map_err(Error::io("write", &self.path))
    }

    pub(crate) fn remove(self) -> Result<(), Error> {
        std::fs::remove_file(&self.path).and_then(|()| self.sync_directory()).map_err(Error::io("remove", &self.path))
    }

    fn sync_directory(&self) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), sync_directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Order;
    use crate::wallet::{create_private, parse_amount, read_address};

    /// A version that no longer recognized these files would pay their orders again.
    #[tokio::test]
    async fn a_stored_journal_still_names_its_order() {
        let (stored, copy) = (Path::new("tests/data"), tempfile::tempdir().unwrap());
        for file in ["open", "done"].iter().flat_map(|name| files_in(&stored.join(name)).unwrap()) {
            create_private(&copy.path().join(file.strip_prefix(stored).unwrap()), &std::fs::read(file).unwrap())
                .unwrap();
        }
        let (to, _) = read_address("dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3").unwrap();
        let order = Order::new(to, parse_amount("2").unwrap()).with_memo("order-17");
        let journal = Journal(copy.path().to_owned());
        let (_lock, open) = journal.lock().await.unwrap();
        let attempt = &open[0].attempts[0];
        assert!(open[0].is_for(&order.key()) && order.is_paid_by(&attempt.body) && journal.is_final(attempt.txid()));
        assert_eq!(journal.payment_of(&order.key()).unwrap(), Some(attempt.txid()));
    }
}
