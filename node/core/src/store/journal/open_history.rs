//! The file of a vote history that is in use. It outlasts `mv`, `rm` and `cp` (`FORMATS.md` D-32).
//!
//! A sync into a deleted or overwritten file succeeds, but makes nothing durable. So the writer checks the file after
//! each sync, before the votes leave. It keeps the log in memory, and *rescues* a lost one on the spot.
//!
//! A rescued history gets a new name, `NAME.rescued-TIME`, and keeps it over restarts. A restore may still be under
//! way, or be repeated, but no backup has a file of that name. All commands find it with [`current_history`].

use super::history::HistoryHead;
use super::log_file::LogFile;
use super::{JournalHead, StoredJournal, history_files::peek};
use crate::platform::{anchored, create_link, create_private_file, link_target, with_suffix};
use crate::store::directory::{create_durably, failed, is_missing};
use crate::store::open_file::{OpenFile, Place, id_at};
use crate::store::rename::rename_durably;
use crate::store::{StoreError, StoreFile};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use timecoin_common::files::{directory_of, replace_private};
use timecoin_common::platform::sync_directory;
use timecoin_common::text::quoted;

const MARK: &str = ".rescued-";

/// Returns the number and the name of the last rescue of the history at `path`.
fn last_rescue(path: &Path) -> Option<(u64, PathBuf)> {
    // Look for `NAME.rescued-N` files both beside `path` and beside its link target. The node writes such a file when
    // its vote history is deleted while it runs. If the operator then puts a link at `path` (`rm`, then `ln -s`), that
    // file lies beside the link.
    let target = link_target(path);
    let beside_link = last_rescue_beside(path).filter(|(_, name)| name.file_name() != target.file_name());
    last_rescue_beside(&target).max(beside_link)
}

fn last_rescue_beside(path: &Path) -> Option<(u64, PathBuf)> {
    let stem = with_suffix(path, MARK);
    let start = stem.file_name()?.to_str()?;
    let files = directory_of(&stem).read_dir().ok()?.flatten();
    let rescues =
        files.filter_map(|file| Some((file.file_name().to_str()?.strip_prefix(start)?.parse().ok()?, file.path())));
    // Skip dangling links. When the operator renames a vote history that is in use, the node may create
    // `NAME.rescued-N` as a symbolic link to it. That link dangles once the file is moved back.
    rescues.filter(|(_, name)| !is_missing(name)).max()
}

/// Returns the file of the vote history that is configured as `path`: its last rescue, unless that is outdated.
pub fn current_history(path: &Path) -> PathBuf {
    let Some((_, rescued)) = last_rescue(path) else { return path.to_owned() };
    let is_outdated = match (peek(path), peek(&rescued)) {
        (Ok(Some(configured)), Ok(Some(rescued))) => configured.supersedes(&rescued),
        (Err(StoreError::HistoryInUse { .. } | StoreError::OtherVersion { .. }), _) => true,
        // If the files cannot be compared, choose the replacement that the node wrote, even if it is unreadable. The
        // configured file may be a restored backup, and a validator that used it could sign twice.
        _ => false,
    };
    if is_outdated { path.to_owned() } else { rescued }
}

/// Removes the file at the `configured` path before `history` goes on in its rescued file `name`. That copy is stale
/// from then on, and would come to life if the rescue were removed.
pub(in crate::store) fn discard_copy(configured: &Path, name: &Path, history: &StoredJournal) {
    if name != configured && id_at(name).is_none_or(|own| id_at(configured) != Some(own)) && history.is_complete() {
        let _ = std::fs::remove_file(link_target(configured));
    }
}

/// The file of an open vote history.
#[derive(Debug)]
pub(in crate::store) struct OpenHistory {
    open: OpenFile,
    rescued: Option<PathBuf>,
    /// The mishap whose rescue has failed so far.
    unsaved: Option<&'static str>,
}

impl OpenHistory {
    /// Watches the history that is configured as `path`, and was opened as `name`.
    pub(in crate::store) fn new(file: File, path: &Path, name: &Path) -> Self {
        Self { open: OpenFile::new(file, path, name), rescued: (name != path).then(|| anchored(name)), unsaved: None }
    }

    /// Makes sure that the next start finds all of `log`. Returns a warning while it is not at the configured path.
    pub(super) fn secure(&mut self, log: &mut LogFile) -> Result<Option<String>, StoreError> {
        let is_rescued = self.rescued.as_ref().is_some_and(|name| self.open.has_name(name));
        let mishap = match self.open.place() {
            _ if self.unsaved.is_some() => self.unsaved.take().unwrap_or_default(),
            _ if log.is_overwritten() => {
                // The file may now hold an old backup, with which the next start could sign twice. Empty it, since an
                // empty history disables signing (D-16).
                let _ = self.open.file.set_len(0);
                "overwritten"
            }
            Place::AtPath if self.rescued.is_none() || self.open.has_name(&self.open.path) => {
                self.set_rescued(None);
                return Ok(None);
            }
            Place::Elsewhere(name) if !is_rescued => {
                // The file was renamed, so the next start would miss it. Link to it as `NAME.rescued-N`, where a start
                // looks too. The file itself stays where it is, so that the operator can move it back.
                let link = self.new_name();
                if std::fs::hard_link(&name, &link).or_else(|_| create_link(&name, &link)).is_err() {
                    return Ok(Some(self.open.moved_to(&name)));
                }
                let _ = sync_directory(directory_of(&link));
                self.set_rescued(Some(link));
                return Ok(self.warning());
            }
            Place::Nowhere if !is_rescued => "deleted, replaced or moved to another disk",
            _ => return Ok(self.warning()),
        };
        if let Err(error) = self.rescue(log) {
            self.unsaved = Some(mishap);
            let source = io::Error::other(format!("it was {mishap}, and cannot be written again ({error})"));
            return Err(failed("save the vote history", &self.open.path)(source));
        }
        tracing::error!("the vote history {} was {mishap}; the node has written it again", self.open.path.display());
        Ok(self.warning())
    }

    /// Takes the file out of the way of a restore that has not reached it yet. A rename also works on a full disk.
    pub(in crate::store) fn set_aside(&mut self) {
        let present = self.rescued.clone().unwrap_or_else(|| link_target(&self.open.path));
        let name = self.new_name();
        if self.open.has_name(&present) && rename_durably(&present, &name).is_ok() {
            self.rescued = Some(name);
        }
    }

    /// Puts a copy at the configured path once nothing is written any more, for those who do not know the rescued name:
    /// earlier releases, and a restore that spares only the history. The next start [removes it](discard_copy).
    pub(in crate::store) fn leave_copy(&self) {
        if self.unsaved.is_none()
            && let Some(Ok(content)) = self.rescued.as_ref().map(std::fs::read)
        {
            let _ = replace_private(&self.open.path, &content);
        }
    }

    /// Continues `log` in a new file. That has its name before its content, so that a kill or a full disk leaves an
    /// empty history, which disables signing.
    fn rescue(&mut self, log: &mut LogFile) -> io::Result<()> {
        let name = self.new_name();
        let file = match create_durably(directory_of(&name)).and_then(|()| create_private_file(&name)) {
            // If no new file can be created, rewrite the old one in place, provided that it is still at its path. This
            // happens when the vote history is a single file mounted into a read-only directory.
            Err(_) if self.open.has_name(&self.open.path) => return log.move_to(&self.open.file),
            created => created.inspect_err(|_| _ = std::fs::remove_file(&self.open.path))?,
        };
        file.try_lock()?;
        sync_directory(directory_of(&name))?;
        self.set_rescued(Some(name.clone()));
        // If the write fails, the disk may be full, so empty the old file to make room and try again.
        log.move_to(&file).or_else(|_| self.open.file.set_len(0).and_then(|()| log.move_to(&file)))?;
        let new = OpenFile::new(file, &self.open.path, &name);
        // Mark the old file as unusable (D-19). It may survive under another name, such as a hard link. A node started
        // on it would lack our later votes, and could sign conflicting ones.
        let _ = retire(std::mem::replace(&mut self.open, new).file);
        Ok(())
    }

    fn new_name(&self) -> PathBuf {
        let next = last_rescue(&self.open.path).map_or(0, |(last, _)| last.saturating_add(1));
        with_suffix(
            &link_target(&self.open.path),
            &format!("{MARK}{}", next.max(crate::clock::date().millis() / 1_000)),
        )
    }

    /// Removes the former name, unless it was chosen again, or the configured path is now a link to it.
    fn set_rescued(&mut self, name: Option<PathBuf>) {
        let former = std::mem::replace(&mut self.rescued, name);
        let is_in_use = |former: &PathBuf| {
            self.rescued.as_ref() == Some(former) || former.file_name() == link_target(&self.open.path).file_name()
        };
        if let Some(former) = former.filter(|former| !is_in_use(former)) {
            let _ = std::fs::remove_file(former);
        }
    }

    fn warning(&self) -> Option<String> {
        let [name, path] =
            [self.rescued.as_ref()?, &link_target(&self.open.path)].map(|path| quoted(&path.to_string_lossy()));
        Some(format!(
            "files were moved, deleted or overwritten, so the vote history is now {name}. Every start uses that file, so \
             no restore may delete it. Once nothing restores or deletes files any more, run `mv {name} {path}`"
        ))
    }
}

fn retire(file: File) -> Result<(), StoreError> {
    let mut history = StoredJournal::read_file(StoreFile::History, file)?;
    let head = history.head.as_ref().and_then(JournalHead::history).cloned();
    head.map_or(Ok(()), |head| history.update(HistoryHead { is_retired: true, ..head }))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    /// Regression test: the start took the stale copy behind the link, which disabled signing.
    #[test]
    fn a_rescue_is_found_after_the_history_has_become_a_link_d_32() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        File::create(path("far")).unwrap();
        std::os::unix::fs::symlink(path("far"), path("history")).unwrap();
        for (number, name) in [(7, "history.rescued-7"), (8, "far.rescued-8")] {
            File::create(path(name)).unwrap();
            let (found, file) = last_rescue(&path("history")).unwrap();
            assert_eq!((found, file.file_name().unwrap()), (number, name.as_ref()));
        }
    }
}
