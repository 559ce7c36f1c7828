//! The scripts in `.ci` that choose checks and report their results.
#![cfg(target_os = "linux")]

mod affected;
mod long;
mod summary;

use std::path::Path;
use timecoin_harness::{Ran, command, has_programs, run};

/// A repository with some of those scripts, and one commit.
struct Repository(tempfile::TempDir);

impl Repository {
    fn with(scripts: &[&str], files: &[(&str, &str)]) -> Option<Self> {
        if !has_programs(&["git"]) {
            return None;
        }
        let repository = Self(tempfile::tempdir().unwrap());
        repository.write(".ci/.keep", "");
        let ours = Path::new(env!("CARGO_MANIFEST_DIR")).join("../.ci");
        for script in scripts {
            std::fs::copy(ours.join(script), repository.0.path().join(".ci").join(script)).unwrap();
        }
        files.iter().for_each(|(path, text)| repository.write(path, text));
        repository.shell("git init -q").ok();
        repository.commit();
        Some(repository)
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.0.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn commit(&self) {
        self.shell("git add . && git -c user.name=t -c user.email=t@example.org commit -q --allow-empty -m t").ok();
    }

    fn shell(&self, script: &str) -> Ran {
        run(command("bash").args(["-euc", script]).current_dir(&self.0))
    }
}
