//! Checks every page that redb reads from a disk (`FORMATS.md` D-25).
//!
//! redb stores a checksum for each page, but checks none on reads. It reaches a page only through a
//! pointer that it has read before, or after writing the page itself. Both pass through this
//! backend, which therefore knows the right checksum without a change to the file's format.

use super::guard::{fail_read, is_reading, unreadable};
use super::header::Header;
use super::page::{self, PAGE_BYTES, Page, Pointer, Shape};
use crate::mutex::lock;
use crate::store::StoreFile;
use hashbrown::HashMap;
use redb::StorageBackend;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

/// Number of pages whose checksums are allocated together. Few, since a branch names scattered pages.
const CHUNK_PAGES: usize = 32;
/// Kind of a page about which nothing is known.
const UNKNOWN: u8 = 0;
/// Kind of a page that this process has written. Its checksum covers all bytes.
const WRITTEN: u8 = 1;
/// Kind of a page with the first of [`Expected::shapes`].
const FIRST_SHAPE: u8 = 2;

/// A disk that returns only intact pages.
#[derive(Debug)]
pub struct Checked<B> {
    file: StoreFile,
    disk: B,
    expected: Mutex<Expected>,
    /// The first damage that was found.
    damage: Arc<OnceLock<String>>,
    /// Whether changes are refused.
    pub is_abandoned: Arc<AtomicBool>,
}

/// The expected content of pages, in 8 bytes each: the kind, and 7 bytes of the checksum.
#[derive(Debug, Default)]
struct Expected {
    chunks: HashMap<u64, Box<[[u8; 8]; CHUNK_PAGES]>>,
    shapes: Vec<Shape>,
}

fn entry(kind: u8, checksum: u128) -> [u8; 8] {
    let [a, b, c, d, e, f, g, ..] = checksum.to_le_bytes();
    [kind, a, b, c, d, e, f, g]
}

impl Expected {
    fn at(&mut self, offset: u64) -> &mut [u8; 8] {
        let page = offset / PAGE_BYTES;
        let pages = CHUNK_PAGES as u64;
        let chunk = self.chunks.entry(page / pages).or_insert_with(|| Box::new([[UNKNOWN; 8]; CHUNK_PAGES]));
        match chunk.get_mut((page % pages) as usize) {
            Some(entry) => entry,
            None => unreachable!("a remainder is below its divisor"),
        }
    }

    /// Notes a pointer, unless the page is known already.
    fn learn(&mut self, pointer: Pointer) {
        let number = self.shapes.iter().position(|shape| *shape == pointer.shape).unwrap_or_else(|| {
            self.shapes.push(pointer.shape);
            self.shapes.len() - 1
        });
        let kind = u8::try_from(number + usize::from(FIRST_SHAPE)).unwrap_or(UNKNOWN);
        if let known @ [UNKNOWN, ..] = self.at(pointer.offset) {
            *known = entry(kind, pointer.checksum);
        }
    }

    fn shape(&self, kind: u8) -> Option<Shape> {
        self.shapes.get(usize::from(kind.checked_sub(FIRST_SHAPE)?)).copied()
    }
}

impl<B: StorageBackend> Checked<B> {
    /// Wraps a disk. The first damage that a read finds is described in `damage`.
    pub fn new(file: StoreFile, disk: B, damage: Arc<OnceLock<String>>) -> Self {
        Self { file, disk, expected: Mutex::default(), damage, is_abandoned: Arc::default() }
    }

    fn writable(&self) -> io::Result<&B> {
        if self.is_abandoned.load(Ordering::Relaxed) {
            Err(io::Error::other("it was overwritten"))
        } else {
            Ok(&self.disk)
        }
    }

    fn read_checked(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.disk.read(offset, out).map_err(|error| unreadable(offset, error))?;
        if offset < PAGE_BYTES {
            // The first page is the file header, which redb checks itself. It has the checksums of the root pages.
            Header::of(out).iter().flat_map(Header::roots).flatten().for_each(|root| lock(&self.expected).learn(root));
            return Ok(());
        }
        let mut expected = lock(&self.expected);
        let known @ [kind, ..] = *expected.at(offset);
        let page = expected.shape(kind).map(|shape| Page { bytes: out, shape });
        drop(expected);
        let found = if kind == WRITTEN { Some(page::checksum(out)) } else { page.and_then(Page::checksum) };
        if found.is_none_or(|found| entry(kind, found) != known) {
            return Err(io::Error::new(io::ErrorKind::InvalidData, format!("wrong checksum at byte {offset}")));
        }
        let mut expected = lock(&self.expected);
        page.into_iter().flat_map(Page::pointers).for_each(|pointer| expected.learn(pointer));
        Ok(())
    }
}

impl<B: StorageBackend> StorageBackend for Checked<B> {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.read_checked(offset, out).map_err(|error| {
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) {
                self.damage.get_or_init(|| {
                    // Log the damage only if a read of the ledger found it, since nothing else reports that case.
                    // Damaged blocks are logged by `BlockStore`, and damage found by a write stops the node.
                    if self.file == StoreFile::Ledger && is_reading() {
                        tracing::error!("{}", self.file.corrupt(error.to_string()));
                    }
                    error.to_string()
                });
            }
            fail_read(error)
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.writable()?.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let written = entry(WRITTEN, page::checksum(data));
        *lock(&self.expected).at(offset) = written;
        self.writable()?.write(offset, data)
    }

    fn close(&self) -> io::Result<()> {
        self.disk.close()
    }
}

#[cfg(test)]
mod tests;
