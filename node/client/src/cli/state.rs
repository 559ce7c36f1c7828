//! Finds a wallet's state directory, and the other ones that it may have used.

use crate::Error;
use crate::chain::TRUST_FILE;
use crate::chain::used_addresses::Counter;
use crate::platform::{create_private_directory, open_lock_file, temporary_directory};
use std::path::{Path, PathBuf};
use timecoin_protocol::address::Owner;

/// The name that marks a directory of the JavaScript package.
const JAVASCRIPT_LOCKS: &str = "js-locks";

/// The places of a wallet's state.
#[derive(Clone, Debug)]
pub struct State {
    /// The directory for new state.
    pub path: PathBuf,
    /// Directories that an earlier command may have chosen. Their payments count too.
    pub others: Vec<PathBuf>,
    /// Whether the system may remove `path`.
    pub is_temporary: bool,
}

/// Returns `~/.timecoin`.
pub fn home() -> Option<PathBuf> {
    std::env::home_dir().map(|home| home.join(".timecoin"))
}

/// Creates a directory, and fails unless files can be written in it.
pub fn make_writable(directory: &Path) -> Result<(), Error> {
    let created = create_private_directory(directory).and_then(|()| open_lock_file(&directory.join("lock")));
    created.map(drop).map_err(Error::io("write to", directory))
}

fn is_same(one: &Path, other: &Path) -> bool {
    one.canonicalize().is_ok_and(|one| other.canonicalize().is_ok_and(|other| one == other))
}

impl State {
    /// Returns the state of the wallet with this first address, unless no directory is writable.
    /// `beside` is the directory beside its keystore.
    pub fn find(given: Option<&Path>, beside: Option<PathBuf>, address: &str) -> Result<Option<Self>, Error> {
        let lasting =
            |path: PathBuf, others| make_writable(&path).map(|()| Some(Self { path, others, is_temporary: false }));
        if let Some(given) = given {
            // Its locks are of another kind, so the two could pay one order at once.
            if given.ancestors().take(2).any(|directory| directory.join(JAVASCRIPT_LOCKS).exists()) {
                let place = given.display();
                return Err(Error::input(format!(
                    "{place} belongs to the JavaScript package; name another --state-dir"
                )));
            }
            create_private_directory(given).map_err(Error::io("create", given))?;
            if !beside.as_ref().is_some_and(|beside| is_same(given, beside)) {
                // One directory serves many wallets, unless it is a keystore's that was moved.
                let own = given.join(address);
                let is_moved = given.join(TRUST_FILE).exists() && !own.exists();
                return if is_moved {
                    lasting(given.to_owned(), Vec::new())
                } else {
                    lasting(own, vec![given.to_owned()])
                };
            }
            make_writable(given)?;
        }
        let mut places = Vec::from_iter(beside.clone());
        places.extend(home().map(|home| home.join("state").join(address)));
        let writable = places.iter().find(|place| make_writable(place).is_ok()).cloned();
        let temporary = temporary_directory(writable.is_none()).map(|directory| directory.join(address));
        let is_temporary = writable.is_none();
        let Some(path) = writable.or(temporary.clone().filter(|place| make_writable(place).is_ok())) else {
            return Ok(None);
        };
        // Version 0.2.0 added the address to `--state-dir KEYSTORE.state`.
        places.extend(beside.map(|beside| beside.join(address)).into_iter().chain(temporary));
        places.retain(|place| place.is_dir() && !is_same(place, &path));
        Ok(Some(Self { path, others: places, is_temporary }))
    }

    /// Returns the file that remembers the network.
    pub fn trust_file(&self) -> PathBuf {
        let inner = self.others.iter().filter(|other| other.starts_with(&self.path));
        let mut files = std::iter::once(&self.path).chain(inner).map(|place| place.join(TRUST_FILE));
        files.find(|file| file.exists()).unwrap_or_else(|| self.path.join(TRUST_FILE))
    }
}

/// Returns the counter in a state directory.
pub fn counter(state: Option<&State>, home: Owner) -> Counter {
    Counter::new(state.map(|state| state.path.as_path()), home)
}
