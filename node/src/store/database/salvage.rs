//! Reads the intact rows of a database that redb refuses to open.

use super::page::{HEADER_BYTES, Page, Pointer};
use redb::StorageBackend;

/// Size of the largest page that is read, in bytes. A damaged header can name any size.
const PAGE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// A function that receives a key and its value.
pub type Visit<'a, E> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), E>;

/// Visits the rows of a table in order, and skips those in or below damaged pages.
pub fn rows<E>(disk: &dyn StorageBackend, table: &str, visit: Visit<'_, E>) -> Result<(), E> {
    let mut header = [0; HEADER_BYTES];
    if disk.read(0, &mut header).is_err() {
        return Ok(());
    }
    let [Some(tables), _] = Pointer::of_header(&header) else { return Ok(()) };
    walk(disk, tables, &mut |name, row| match Pointer::of_table(row) {
        Some(root) if name == table.as_bytes() => walk(disk, root, visit),
        _ => Ok(()),
    })
}

fn walk<E>(disk: &dyn StorageBackend, pointer: Pointer, visit: Visit<'_, E>) -> Result<(), E> {
    let mut bytes = vec![0; pointer.bytes.min(PAGE_BYTES_MAX) as usize];
    let is_read = disk.read(pointer.offset, &mut bytes).is_ok();
    let page = Page { bytes: &bytes, shape: pointer.shape };
    if !is_read || page.checksum() != Some(pointer.checksum) {
        return Ok(());
    }
    page.rows().try_for_each(|(key, value)| visit(key, value))?;
    page.children().try_for_each(|child| walk(disk, child, visit))
}
