//! The content of a directory after a kill or a power loss, from the records of `interrupt.c`.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

const PAGE_BYTES: usize = 4_096;

/// The paths in a directory, each with the content of a file, or `None` for a directory.
#[derive(Default)]
pub struct Image(BTreeMap<PathBuf, Option<Vec<u8>>>);

/// An entry of a directory.
struct Entry {
    inode: u64,
    is_directory: bool,
    name: String,
}

impl Image {
    /// Returns the files as they are.
    pub fn of(root: &Path) -> Self {
        Self::with_names_of(root, |file| fs::read(file).unwrap())
    }

    /// Returns three states that a power loss can leave, each with its description.
    pub fn after_power_loss(root: &Path, records: &Path, seed: u64) -> [(&'static str, Self); 3] {
        let synced = |inode: u64| fs::read(records.join(inode.to_string())).unwrap_or_default();
        let old = |file: &Path| synced(file.metadata().unwrap().ino());
        let mut random = StdRng::seed_from_u64(seed);
        let mixed = Self::with_names_of(root, |file| mix(old(file), fs::read(file).unwrap(), &mut random));

        let names = synced_names(records);
        let mut least = Self::default();
        let mut open = vec![(PathBuf::new(), root.metadata().unwrap().ino())];
        while let Some((directory, inode)) = open.pop() {
            for entry in names.get(&inode).into_iter().flatten() {
                let path = directory.join(&entry.name);
                open.extend(entry.is_directory.then(|| (path.clone(), entry.inode)));
                least.0.insert(path, (!entry.is_directory).then(|| synced(entry.inode)));
            }
        }
        [
            ("a power loss that keeps only what was synced", least),
            ("a power loss that keeps all names", Self::with_names_of(root, old)),
            ("a power loss that keeps random pages", mixed),
        ]
    }

    fn with_names_of(root: &Path, mut content: impl FnMut(&Path) -> Vec<u8>) -> Self {
        let mut image = Self::default();
        let mut open = vec![root.to_owned()];
        while let Some(directory) = open.pop() {
            let mut paths: Vec<_> = directory.read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
            paths.sort();
            for path in paths {
                image.0.insert(path.strip_prefix(root).unwrap().to_owned(), path.is_file().then(|| content(&path)));
                open.extend(path.is_dir().then_some(path));
            }
        }
        image
    }

    /// Replaces the directory `root` with this content.
    pub fn write(&self, root: &Path) {
        let _ = fs::remove_dir_all(root);
        fs::create_dir(root).unwrap();
        for (path, content) in &self.0 {
            let create = || File::options().write(true).create_new(true).mode(0o600).open(root.join(path));
            content
                .as_ref()
                .map_or_else(|| fs::create_dir(root.join(path)), |bytes| create()?.write_all(bytes))
                .unwrap();
        }
    }

    /// Returns a hash of all that a start reads. The cookie differs in each run.
    pub fn hash(&self) -> blake3::Hash {
        let mut hasher = blake3::Hasher::new();
        for (path, content) in self.0.iter().filter(|(path, _)| !path.ends_with("rpc.cookie")) {
            hasher.update(path.as_os_str().as_encoded_bytes()).update(content.as_deref().unwrap_or_default());
        }
        hasher.finalize()
    }
}

/// Returns the entries of each directory at its last sync. A rename is atomic, so an entry that
/// appears in one directory leaves the others.
fn synced_names(records: &Path) -> BTreeMap<u64, Vec<Entry>> {
    let mut names = BTreeMap::<u64, Vec<Entry>>::new();
    let mut directory = 0;
    for line in fs::read_to_string(records.join("names")).unwrap().lines() {
        let words: Vec<_> = line.splitn(3, ' ').collect();
        let inode = words[0].parse().unwrap();
        if let [_, kind, name] = words[..] {
            let others = names.iter_mut().filter(|(other, _)| **other != directory);
            others.for_each(|(_, entries)| entries.retain(|entry| entry.inode != inode));
            names.entry(directory).or_default().push(Entry { inode, is_directory: kind == "d", name: name.to_owned() });
        } else {
            directory = inode;
            names.remove(&directory);
        }
    }
    names
}

/// Returns a file whose length and pages are each old or new.
fn mix(mut old: Vec<u8>, new: Vec<u8>, random: &mut StdRng) -> Vec<u8> {
    if random.random() {
        old.resize(new.len(), 0);
    }
    for (old, new) in old.chunks_mut(PAGE_BYTES).zip(new.chunks(PAGE_BYTES)).filter(|_| random.random()) {
        let length = old.len().min(new.len());
        old[..length].copy_from_slice(&new[..length]);
    }
    old
}
