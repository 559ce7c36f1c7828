//! Shifts the date of single processes with a preloaded library. The machine's date is untouched.

use crate::failure::Failure;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use tokio::process::Command;

/// A shift of the date, shared by all processes that it is applied to.
#[derive(Debug)]
pub(super) struct DateShift {
    directory: tempfile::TempDir,
}

impl DateShift {
    /// Compiles the library with `cc`.
    pub(super) async fn build() -> Result<Self, Failure> {
        let directory = tempfile::tempdir().map_err(Failure::Runtime)?;
        let source = directory.path().join("shift.c");
        std::fs::write(&source, include_str!("shift_date.c")).map_err(Failure::io("write", &source))?;
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut cc = Command::new("cc");
        cc.args(["-shared", "-fPIC", "-o", "shift.so", "shift.c", "-ldl"]).current_dir(&directory);
        let built = cc.output().await.and_then(|output| match output.status.success() {
            true => Ok(Self { directory }),
            false => Err(io::Error::other(String::from_utf8_lossy(&output.stderr))),
        });
        built.map_err(Failure::io("compile the library that shifts dates with", Path::new("cc")))
    }

    /// Sets the shift, also for running processes.
    pub(super) fn set(&self, seconds: i64) -> Result<(), Failure> {
        // The processes have mapped the file: it must not be truncated.
        let file = File::options().write(true).create(true).truncate(false).open(self.file());
        file.and_then(|mut file| file.write_all(&seconds.to_ne_bytes())).map_err(Failure::io("write", &self.file()))
    }

    /// Makes a command run with the shifted date. Call [`set`](Self::set) first.
    pub(super) fn apply(&self, command: &mut Command) {
        command.env("LD_PRELOAD", self.directory.path().join("shift.so")).env("SHIFT_DATE_FILE", self.file());
    }

    fn file(&self) -> PathBuf {
        self.directory.path().join("seconds")
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_sees_the_shifted_date() {
        let now = || std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
        let shift = DateShift::build().await.unwrap();
        let mut date = Command::from(timecoin_harness::command("date"));
        let before = now();
        shift.set(-7_200).unwrap();
        shift.apply(date.arg("+%s"));
        let seen = String::from_utf8(date.output().await.unwrap().stdout).unwrap();
        assert!((before..=now()).contains(&(seen.trim().parse::<u64>().unwrap() + 7_200)), "{seen}");
    }
}
