//! Returns unused database space to the file system.

use super::Upkeep;
use crate::store::database::DatabaseFile;
use crate::store::{StoreError, StoreFile};

impl Upkeep {
    /// Compacts a database. Returns its size in bytes before and after, or `None` if there is no
    /// file. An interruption loses nothing, but slows the next start.
    ///
    /// # Errors
    /// The file is damaged, or the disk failed.
    pub fn compact(&self, file: StoreFile) -> Result<Option<(u64, u64)>, StoreError> {
        let path = self.path(file);
        if !path.exists() {
            return Ok(None);
        }
        let size = || path.metadata().map(|metadata| metadata.len()).map_err(|error| file.failed(error));
        let before = size()?;
        let mut database = DatabaseFile::open(file, &path)?;
        file.tried(|| database.compact())?;
        drop(database);
        Ok(Some((before, size()?)))
    }
}
