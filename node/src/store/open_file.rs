//! Tells whether a path still leads to a file that is open, and if not, where the file is.

use crate::platform::{descriptor_path, file_id};
use crate::wallet::directory_of;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use timecoin_client::cli::program::quoted;

/// Beginnings of the names under which NFS and FUSE keep a deleted file until it is closed.
const DOOMED_NAMES: [&str; 2] = [".nfs", ".fuse_hidden"];

/// The reason why a path no longer leads to its open file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Displacement {
    /// The file, or a directory above it, was renamed.
    Moved { from: PathBuf, to: PathBuf },
    /// The file is still at `target`, but a link on the way from `path` has changed.
    LinkChanged { path: PathBuf, target: PathBuf },
    /// The file has no known name, and ends when it is closed. `mv` to another disk has this effect too.
    Deleted { path: PathBuf, descriptor: Option<PathBuf> },
}

impl Displacement {
    /// Returns a command that puts the file back. It renames whatever is in the way, and so loses nothing.
    pub(super) fn remedy(&self) -> Option<String> {
        let word = |path: &Path| quoted(&path.to_string_lossy());
        let (program, source, path) = match self {
            Self::Moved { from, to } => ("mv", to, from),
            Self::LinkChanged { path, target } => ("ln -s", target, path),
            Self::Deleted { path, descriptor } => ("cp -p", descriptor.as_ref()?, path),
        };
        let command = format!("{program} -T --backup=numbered {} {}", word(source), word(path));
        Some(match directory_of(path) {
            directory if directory.exists() => command,
            directory => format!("mkdir -p -m 700 {} && {command}", word(directory)),
        })
    }
}

impl std::fmt::Display for Displacement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Moved { from, to } => write!(f, "{} was moved to {}", from.display(), to.display()),
            Self::LinkChanged { path, target } => {
                write!(f, "{} no longer leads to {}", path.display(), target.display())
            }
            Self::Deleted { path, .. } => {
                write!(f, "{} was deleted, replaced or moved to another disk", path.display())
            }
        }
    }
}

/// An open file, with the path at which the next start will look for it.
#[derive(Debug)]
pub(super) struct OpenFile {
    file: File,
    path: PathBuf,
    /// The path without links, as it was when the file was opened.
    target: PathBuf,
    /// The last link in `path` at that time.
    link: Option<PathBuf>,
    /// The name under which the file was opened or created.
    name: PathBuf,
    /// `None` on file systems that do not identify their files. Such a file is never reported.
    id: Option<(u64, u64)>,
    /// The directories above `target`, nearest first. They tell a moved directory from a file that has left it.
    directories: Vec<Option<(u64, u64)>>,
}

fn id_at(path: &Path) -> Option<(u64, u64)> {
    file_id(&path.metadata().ok()?)
}

impl OpenFile {
    pub(super) fn new(file: File, path: &Path) -> io::Result<Self> {
        let target = path.canonicalize()?;
        let path = std::path::absolute(path)?;
        Ok(Self {
            id: file_id(&file.metadata()?).filter(|id| id_at(&path) == Some(*id)),
            file,
            link: path.ancestors().find(|part| part.is_symlink()).map(Path::to_owned),
            path,
            directories: target.ancestors().skip(1).map(id_at).collect(),
            name: target.clone(),
            target,
        })
    }

    pub(super) const fn file(&self) -> &File {
        &self.file
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the present path of the file, if it has one.
    pub(super) fn name_after(&self, displacement: &Displacement) -> Option<PathBuf> {
        match displacement {
            Displacement::Moved { from, to } => Some(to.iter().chain(self.target.strip_prefix(from).ok()?).collect()),
            Displacement::LinkChanged { .. } => Some(self.target.clone()),
            Displacement::Deleted { .. } => None,
        }
    }

    /// Continues with another file, which was created as `name`. Returns the former one.
    pub(super) fn replace(&mut self, file: File, name: PathBuf) -> File {
        self.id = file.metadata().ok().as_ref().and_then(file_id);
        self.name = name;
        std::mem::replace(&mut self.file, file)
    }

    /// Returns what has happened to the file, if anything. Usually this costs one system call.
    pub(super) fn displacement(&self) -> Option<Displacement> {
        let opened_id = self.id?;
        match self.path.metadata() {
            Ok(found) if file_id(&found) == Some(opened_id) => return None,
            // A failing disk proves nothing about names, and the next write reports it.
            Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return None,
            _ => {}
        }
        // Some file systems renumber a file while it is open.
        let id = self.file.metadata().ok().as_ref().and_then(file_id);
        let leads_here = |path: &PathBuf| id.is_some() && id_at(path) == id && !is_doomed(path);
        let descriptor = descriptor_path(&self.file);
        let linked = descriptor.as_ref().and_then(|link| link.read_link().ok());
        match [&self.path, &self.target, &self.name].into_iter().cloned().chain(linked).find(leads_here) {
            Some(name) if name == self.path => None,
            Some(name) if name == self.target => {
                let (path, target) = common_ancestors(&self.path, &name)
                    .find(|(path, _)| self.link.as_deref() == Some(path))
                    .unwrap_or((&self.path, &name));
                Some(Displacement::LinkChanged { path: path.to_owned(), target: target.to_owned() })
            }
            Some(name) => {
                let directories = common_ancestors(&self.target, &name).skip(1).zip(&self.directories);
                let moved = directories.take_while(|((_, to), id)| id_at(to) == **id).last();
                let (from, to) = moved.map_or((&*self.target, &*name), |(pair, _)| pair);
                Some(Displacement::Moved { from: from.to_owned(), to: to.to_owned() })
            }
            None => Some(Displacement::Deleted { path: self.target.clone(), descriptor }),
        }
    }
}

/// Returns two paths, and then their parents for as long as the names below them agree.
fn common_ancestors<'a>(one: &'a Path, other: &'a Path) -> impl Iterator<Item = (&'a Path, &'a Path)> {
    std::iter::successors(Some((one, other)), |(one, other)| {
        one.parent().zip(other.parent()).filter(|_| one.file_name() == other.file_name())
    })
}

fn is_doomed(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    DOOMED_NAMES.iter().any(|start| name.starts_with(start))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use timecoin_harness::{command, run};

    #[test]
    fn the_remedy_names_what_was_moved_and_brings_the_content_back_d_32() {
        let cases = [
            ("a/b/file", "mv a/b/file .", "/a/b/file was moved to /file"),
            ("a/b/file", "mv a/b 'it is here'; mkdir a/b", "/a/b was moved to /it is here"),
            ("a/b/file", "mv a c", "/a was moved to /c"),
            ("a/b/file", "mv a/b .", "/a/b was moved to /b"),
            ("a/b/file", "rm -r a", "/a/b/file was deleted"),
            ("a/b/file", "echo other >new; mv new a/b/file", "/a/b/file was deleted, replaced"),
            ("a/b/file", "mv a/b/file a/b/.nfs01", "/a/b/file was deleted"),
            ("link/file", "rm link", "/link no longer leads to /a/b"),
            ("link/file", "mkdir c; ln -sfT c link", "/link no longer leads to /a/b"),
        ];
        for (path, mishap, expected) in cases {
            let dir = tempfile::tempdir().unwrap();
            let home = dir.path().canonicalize().unwrap();
            let shell = |script: &str| run(command("sh").args(["-ec", script]).current_dir(&home)).ok();
            shell("mkdir -p a/b; echo votes >a/b/file; ln -s a/b link");
            let path = home.join(path);
            let open = OpenFile::new(File::open(&path).unwrap(), &path).unwrap();
            assert_eq!(open.displacement(), None);
            shell(mishap);
            let found = open.displacement().unwrap();
            assert!(found.to_string().replace(home.to_str().unwrap(), "").starts_with(expected), "{mishap}: {found}");
            shell(&found.remedy().unwrap());
            assert_eq!(std::fs::read_to_string(&path).unwrap(), "votes\n", "{mishap}");
        }
    }
}
