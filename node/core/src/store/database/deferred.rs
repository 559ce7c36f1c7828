//! Keeps the readers of a database from waiting for its writes.
//!
//! After a commit without durability, redb's readers look for pages in its write buffer, under the locks that its writer
//! holds while it writes the file. They even write pages themselves, to make room in the cache. The driver is such a
//! reader, so a slow disk would hold up votes.
//!
//! So during a [stepped write](super::steps), this backend only queues the pages that redb writes, like a write-behind
//! cache. The writer empties the queue between its steps and before each sync, where it holds none of those locks. The
//! disk sees the same writes in the same order.

use crate::mutex::lock;
use hashbrown::HashMap;
use redb::StorageBackend;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex};

/// A disk whose writes can be put off. All clones share one queue.
#[derive(Clone, Debug)]
pub struct Deferred {
    disk: Arc<dyn StorageBackend>,
    /// Never locked while the disk is used.
    queue: Arc<Mutex<Queue>>,
}

#[derive(Debug, Default)]
struct Queue {
    is_deferring: bool,
    /// The writes that have not reached the disk, oldest first, with their offsets.
    writes: VecDeque<(u64, Arc<[u8]>)>,
    /// The latest of those writes at each offset. redb reads a page exactly as it has written it.
    latest: HashMap<u64, Arc<[u8]>>,
}

impl Deferred {
    pub fn new(disk: impl StorageBackend) -> Self {
        Self { disk: Arc::new(disk), queue: Arc::default() }
    }

    /// Queues all writes from now on, or none.
    pub(crate) fn defer(&self, is_deferring: bool) {
        lock(&self.queue).is_deferring = is_deferring;
    }

    /// Makes the queued writes. Only the thread of the write transaction calls this.
    pub fn drain(&self) -> io::Result<()> {
        let mut next = lock(&self.queue).writes.front().cloned();
        while let Some((offset, page)) = next {
            // Readers take queued pages from the queue, so remove a page only after the disk has accepted it.
            self.disk.write(offset, &page)?;
            let mut queue = lock(&self.queue);
            queue.writes.pop_front();
            if queue.latest.get(&offset).is_some_and(|latest| Arc::ptr_eq(latest, &page)) {
                queue.latest.remove(&offset);
            }
            next = queue.writes.front().cloned();
        }
        Ok(())
    }
}

impl StorageBackend for Deferred {
    fn len(&self) -> io::Result<u64> {
        self.disk.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let queued = lock(&self.queue).latest.get(&offset).cloned();
        let Some(page) = queued else { return self.disk.read(offset, out) };
        let bytes = page.get(..out.len()).ok_or_else(|| io::Error::other("a read goes beyond a queued page"))?;
        out.copy_from_slice(bytes);
        Ok(())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        // Flush the queue first. A queued write beyond the new end would otherwise extend the file again.
        self.drain()?;
        self.disk.set_len(len)
    }

    fn sync_data(&self) -> io::Result<()> {
        self.drain()?;
        self.disk.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut queue = lock(&self.queue);
        // Write directly only if the queue is empty, or this write would reach the disk before earlier ones.
        if !queue.is_deferring && queue.writes.is_empty() {
            drop(queue);
            return self.disk.write(offset, data);
        }
        let page: Arc<[u8]> = data.into();
        queue.latest.insert(offset, Arc::clone(&page));
        queue.writes.push_back((offset, page));
        Ok(())
    }

    fn close(&self) -> io::Result<()> {
        self.disk.close()
    }
}
