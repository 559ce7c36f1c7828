//! `peers.json`: the last known nodes of validators, and other peers that have worked. A node rejoins the network
//! through them when no bootstrap peer answers. The file is only a hint: a wrong entry costs one dial.

use libp2p::{Multiaddr, PeerId};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

const FILE: &str = "peers.json";
const NEW_FILE: &str = "peers.json.new";
/// Maximum number of entries in the known peers file.
const KNOWN_NODES_MAX: usize = 512;

/// A peer and its addresses.
pub type KnownPeer = (PeerId, Vec<Multiaddr>);

#[derive(Debug, serde::Serialize, serde::Deserialize)]
struct Entry {
    peer_id: String,
    addresses: Vec<String>,
    /// Whether it was a path to the validators, instead of the node of one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    path: bool,
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Saved {
    pub(super) validators: Vec<KnownPeer>,
    pub(super) paths: Vec<KnownPeer>,
}

/// The known peers file of a data directory.
#[derive(Clone, Debug)]
pub struct KnownPeers {
    dir: PathBuf,
}

impl KnownPeers {
    /// Returns the file in `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned() }
    }

    /// Reads the nodes of validators. On error, logs it and returns no peers. Blocks the thread.
    #[must_use]
    pub fn read(&self) -> Vec<KnownPeer> {
        self.load().validators
    }

    pub(super) fn load(&self) -> Saved {
        let path = self.dir.join(FILE);
        // Entries and addresses are parsed one by one, so that a wrong one does not hide the others.
        let entries: Vec<serde_json::Value> = match fs::read(&path).map(|bytes| serde_json::from_slice(&bytes)) {
            Ok(Ok(entries)) => entries,
            Ok(Err(error)) => {
                tracing::warn!(path = %path.display(), %error, "the file of known peers is ignored");
                return Saved::default();
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Saved::default(),
            Err(error) => {
                tracing::warn!(path = %path.display(), %error, "the file of known peers cannot be read");
                return Saved::default();
            }
        };
        let mut saved = Saved::default();
        for Entry { peer_id, addresses, path } in entries.into_iter().flat_map(serde_json::from_value) {
            let list = if path { &mut saved.paths } else { &mut saved.validators };
            if let Ok(peer) = peer_id.parse()
                && list.len() < KNOWN_NODES_MAX
            {
                list.push((peer, addresses.iter().filter_map(|text| text.parse().ok()).collect()));
            }
        }
        saved
    }

    /// Replaces the file in one step: a crash leaves the old one or the new one. Blocks the thread.
    ///
    /// # Errors
    /// The disk failed.
    pub fn write(&self, peers: &[KnownPeer]) -> io::Result<()> {
        self.store(&Saved { validators: peers.to_vec(), paths: Vec::new() })
    }

    pub(super) fn store(&self, saved: &Saved) -> io::Result<()> {
        let mut entries = Vec::new();
        for (peers, path) in [(&saved.validators, false), (&saved.paths, true)] {
            for (peer, addresses) in peers.iter().take(KNOWN_NODES_MAX) {
                let addresses = addresses.iter().map(ToString::to_string).collect();
                entries.push(Entry { peer_id: peer.to_string(), addresses, path });
            }
        }
        let new = self.dir.join(NEW_FILE);
        let mut file = File::create(&new)?;
        file.write_all((serde_json::to_string_pretty(&entries)? + "\n").as_bytes())?;
        file.sync_data()?;
        fs::rename(&new, self.dir.join(FILE))
    }

    /// Removes the file, for networks whose addresses change on every start. A QUIC dial to a stale
    /// address takes seconds to fail and delays dials to the new one.
    pub fn forget(&self) {
        let path = self.dir.join(FILE);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(path = %path.display(), %error, "the file of known peers cannot be removed");
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let file = KnownPeers::new(dir.path());
        assert!(file.read().is_empty(), "no file yet");
        let peers: Vec<KnownPeer> =
            vec![(PeerId::random(), vec!["/ip4/10.0.0.1/tcp/7".parse().unwrap()]), (PeerId::random(), Vec::new())];
        file.write(&peers).unwrap();
        assert_eq!(file.read(), peers);
        let saved = Saved { validators: peers.clone(), paths: vec![(PeerId::random(), peers[0].1.clone())] };
        file.store(&saved).unwrap();
        assert_eq!((file.load(), file.read()), (saved, peers));
        file.forget();
        assert!(file.read().is_empty());
    }

    #[test]
    fn a_wrong_entry_or_address_does_not_hide_the_others() {
        let (dir, peer) = (tempfile::tempdir().unwrap(), PeerId::random());
        let good = format!(r#"{{"peer_id": "{peer}", "addresses": ["/later/1", "/ip4/10.0.0.1/tcp/7"]}}"#);
        fs::write(dir.path().join(FILE), format!(r#"[7, {{"peer_id": "x", "addresses": []}}, {good}]"#)).unwrap();
        assert_eq!(KnownPeers::new(dir.path()).read(), [(peer, vec!["/ip4/10.0.0.1/tcp/7".parse().unwrap()])]);
    }

    #[test]
    fn a_damaged_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(FILE), "[{").unwrap();
        assert!(KnownPeers::new(dir.path()).read().is_empty());
    }
}
