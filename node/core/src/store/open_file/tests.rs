use super::*;
use crate::store::blocks::folder::InDirectory;
use crate::store::{DirectoryLock, SegmentFolder, segment_files};
use timecoin_harness::{command, run};

#[test]
fn an_open_file_is_followed_to_its_new_name_d_32() {
    let cases = [
        ("a/b/file", "mv a/b/file .", "/a/b/file was moved to /file;"),
        ("a/b/file", "mv a/b 'it is here'; mkdir a/b", "/a/b/file was moved to /it is here/file;"),
        ("a/b/file", "mv a c", "/a was moved to /c;"),
        ("a/b/file", "mv a/b .", "/a/b was moved to /b;"),
        ("a/b/file", "rm -r a", "Nowhere"),
        ("a/b/file", "echo other >new; mv new a/b/file", "Nowhere"),
        ("a/b/file", "mv a/b/file a/b/.nfs01", "Nowhere"),
        ("a/b/file", "mv a c; ln -s c a", "AtPath"),
        ("link/file", "rm link", "/link was moved to /a/b;"),
        ("link/file", "mkdir c; ln -sfT c link", "/link/file was moved to /a/b/file;"),
        ("link/../b/file", "rm link", "AtPath"),
    ];
    for (path, mishap, expected) in cases {
        let dir = tempfile::tempdir().unwrap();
        let home = dir.path().canonicalize().unwrap();
        let shell = |script: &str| run(command("sh").args(["-ec", script]).current_dir(&home)).ok();
        shell("mkdir -p a/b; echo votes >a/b/file; ln -s a/b link");
        let path = home.join(path);
        let open = OpenFile::new(File::open(&path).unwrap(), &path, &path);
        assert_eq!(open.place(), Place::AtPath);
        shell(mishap);
        let found = match open.place() {
            Place::Elsewhere(name) => open.moved_to(&name).replace(home.to_str().unwrap(), ""),
            place => format!("{place:?}"),
        };
        assert!(found.starts_with(expected), "{mishap}: {found}");
    }
}

#[test]
fn segments_are_read_and_created_in_their_renamed_directory_d_32() {
    let home = tempfile::tempdir().unwrap();
    let [dir, away] = ["data", "away"].map(|name| home.path().join(name));
    let folder = InDirectory::locked(&DirectoryLock::acquire(&dir).unwrap().into());
    folder.create(0).unwrap();
    std::fs::rename(&dir, &away).unwrap();
    (1..4).for_each(|number| drop(folder.create(number).unwrap()));
    assert!(folder.open(0).unwrap().is_some() && !dir.exists());
    assert_eq!(segment_files(&away).unwrap().len(), 4);
}
