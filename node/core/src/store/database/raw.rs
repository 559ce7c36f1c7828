//! Walks the pages of a database without redb, which would refuse the file (`STORE.md` D-22, D-30).

use super::header::Header;
use super::page::Pointer;
use redb::StorageBackend;
use std::convert::Infallible;
use std::io;

/// A function that receives a key and its value.
pub type Visit<'a, E> = &'a mut dyn FnMut(&[u8], &[u8]) -> Result<(), E>;

/// Returns a file to its last complete commit, if a compaction was interrupted. redb would do so too,
/// but checked reads must know the commit beforehand. A file without a complete commit stays as it is.
pub fn recover(disk: &dyn StorageBackend) -> io::Result<()> {
    let Some(header) = Header::read(disk).filter(|header| !header.is_two_phase()) else { return Ok(()) };
    let is_complete = |header: &Header| header.roots().into_iter().flatten().all(|root| is_intact(disk, root));
    header.candidates().into_iter().find(is_complete).map_or(Ok(()), |header| header.commit(disk))
}

fn is_intact(disk: &dyn StorageBackend, tree: Pointer) -> bool {
    tree.read(disk, &mut Vec::new()).is_some_and(|page| page.pointers().all(|child| is_intact(disk, child)))
}

/// Visits the intact rows of a table in order. Reads the commit that has more of them.
pub(crate) fn salvage<E>(disk: &dyn StorageBackend, table: &str, visit: Visit<'_, E>) -> Result<(), E> {
    let Some(header) = Header::read(disk) else { return Ok(()) };
    let count = |header| {
        let mut count = 0_u64;
        let Ok(_) = rows::<Infallible>(disk, header, table, &mut |_, _| {
            count += 1;
            Ok(())
        });
        count
    };
    let best = if count(header.swapped()) > count(header) { header.swapped() } else { header };
    rows(disk, best, table, visit).map(drop)
}

/// Visits the intact rows of a table in order. Returns whether there are no others.
pub fn rows<E>(disk: &dyn StorageBackend, header: Header, table: &str, visit: Visit<'_, E>) -> Result<bool, E> {
    match root_of(disk, header, table) {
        Ok(Some(root)) => walk(disk, root, visit),
        root => Ok(root.is_ok()),
    }
}

/// A page that is unreadable or has other content than its pointer names.
#[derive(Clone, Copy, Debug)]
pub struct WrongPage;

/// Returns the root of a table, unless the table is missing or empty.
pub(crate) fn root_of(disk: &dyn StorageBackend, header: Header, table: &str) -> Result<Option<Pointer>, WrongPage> {
    let [Some(tables), _] = header.roots() else { return Ok(None) };
    let mut root = None;
    let Ok(is_intact) = walk::<Infallible>(disk, tables, &mut |name, row| {
        if name == table.as_bytes() {
            root = Pointer::of_table(row);
        }
        Ok(())
    });
    if is_intact || root.is_some() { Ok(root) } else { Err(WrongPage) }
}

fn walk<E>(disk: &dyn StorageBackend, tree: Pointer, visit: Visit<'_, E>) -> Result<bool, E> {
    let mut buffer = Vec::new();
    let Some(page) = tree.read(disk, &mut buffer) else { return Ok(false) };
    page.rows().try_for_each(|(key, value)| visit(key, value))?;
    page.children().try_fold(true, |is_intact, child| Ok(walk(disk, child, visit)? && is_intact))
}
