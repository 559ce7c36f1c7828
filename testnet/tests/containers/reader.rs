//! A user who types the commands of a page, in a copy of the repository.
//!
//! The word `timecoin` and the address 127.0.0.1 are replaced by unique ones, so that a test leaves
//! this machine's own containers alone. The image exists beforehand; `.ci/long image` builds it from
//! source.

use crate::containers::engine::{build, copy_files, edit, unique_name_and_address};
use crate::containers::stand_ins::StandIns;
use crate::containers::terminal::{at_terminal, attend};
use crate::support::timed;
use std::path::Path;
use std::process::Command;
use timecoin_harness::output;

/// Removes the node that runs without Compose.
pub const REMOVE_SINGLE: &str =
    "docker rm --force --volumes timecoin-single; docker volume rm timecoin-single timecoin-single-keys";
/// Removes the development network that runs in the background.
const REMOVE_DEV: &str = "docker rm --force --volumes timecoin-dev";

/// A copy of the repository's `docker/`. Its containers and images are removed when it is dropped.
pub struct Reader {
    home: tempfile::TempDir,
    name: String,
    address: String,
    _monitoring: StandIns,
}

impl Reader {
    pub fn new() -> Self {
        let (name, address) = unique_name_and_address();
        let home = copy_files();
        let programs = timed().parent().unwrap();
        build(programs, &name);
        let monitoring = StandIns::import(home.path(), &name);
        for file in [".env", "docker/node.yaml", "docker/compose"] {
            edit(&home.path().join(file), "timecoin", &name);
        }
        std::fs::create_dir(home.path().join("target")).unwrap();
        std::os::unix::fs::symlink(programs, home.path().join("target/release")).unwrap();
        Self { home, name, address, _monitoring: monitoring }
    }

    fn command(&self, script: &str) -> Command {
        let old_project = format!("{}-old", self.name);
        let script = script.replace("timecoin", &self.name).replace("127.0.0.1", &self.address);
        let mut command = at_terminal(&script);
        let path = format!("{}:{}", timed().parent().unwrap().display(), std::env::var("PATH").unwrap());
        command.current_dir(&self.home).env("PATH", path).env("TIMECOIN_OLD_PROJECT", old_project);
        command.env("TIMECOIN_ADDRESS", &self.address).env("TIMECOIN_PEER_ADDRESS", &self.address);
        command.env("TIMECOIN_IMAGE", &self.name);
        command
    }

    /// Gives the reader the image of `programs`, and these files of `docker/` as `read` returns them.
    pub fn install(&self, programs: &Path, files: &[&str], read: impl Fn(&str) -> Vec<u8>) {
        build(programs, &self.name);
        for file in files {
            // As git does, replace the file. A running container keeps the old one.
            let path = self.home.path().join("docker").join(file);
            std::fs::remove_file(&path).unwrap();
            std::fs::write(path, read(&format!("docker/{file}"))).unwrap();
        }
    }

    pub fn run(&self, script: &str) -> String {
        attend(&mut self.command(script))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        output(&mut self.command(REMOVE_SINGLE));
        output(&mut self.command(REMOVE_DEV));
        let remove = "for file in node seven cluster; do TIMED_NETWORK__BOOTSTRAP=none docker/compose $file down --volumes --timeout 1 || true; done
                      COMPOSE_PROJECT_NAME=timecoin-old docker/compose cluster down --volumes --timeout 1 || true
                      docker image rm timecoin timecoin:packed";
        output(&mut self.command(remove));
    }
}

/// Returns the scripts of a page.
pub fn blocks(page: &str) -> impl Iterator<Item = &str> {
    page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0)
}
