//! Command-line access to the local container engine.

use std::path::Path;
use std::process::Command;
use timecoin_harness::output;

/// Packs the programs in `programs` into an image, with the builder that needs no plugin.
pub fn build(programs: &Path, tag: &str) {
    let context = tempfile::tempdir().unwrap();
    run(Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker/rootfs")).arg(programs).arg(context.path()));
    run(Command::new("docker").env("DOCKER_BUILDKIT", "0").args(["build", "--tag", tag]).arg(context.path()));
}

/// Returns a directory with a copy of the repository's `docker/`, without its user's variables.
pub fn copy_files() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    run(Command::new("cp").arg("-r").arg(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docker")).arg(home.path()));
    std::fs::write(home.path().join("docker/.env"), "").unwrap();
    home
}

/// Replaces text in a file, which must contain it. Containers that have mounted the file see the change.
pub fn edit(file: &Path, old: &str, new: &str) {
    let text = std::fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{} lacks {old}", file.display());
    std::fs::write(file, text.replace(old, new)).unwrap();
}

/// Returns a name for images and projects, and a loopback address, which no other test uses.
pub fn unique_name_and_address() -> (String, String) {
    let id: [u8; 4] = rand::random();
    (format!("timecoin-test-{}", hex::encode(id)), format!("127.{}.{}.{}", id[0], id[1], id[2].clamp(2, 250)))
}

/// Runs a command to its end, and returns its standard output. It must succeed.
pub fn run(command: &mut Command) -> String {
    let output = output(command);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {error}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
