//! Command-line access to the local container engine.

use std::path::Path;
use std::process::Command;
use timecoin_harness::output;

/// Returns a command in the repository's root, whose new files other users cannot read.
fn strictly(program: &str) -> Command {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", "umask 027; exec \"$0\" \"$@\"", program])
        .current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    shell
}

/// Packs the programs in `programs` into an image, with the builder that needs no plugin.
pub fn build(programs: &Path, tag: &str) {
    let context = tempfile::tempdir().unwrap();
    run(strictly("docker/rootfs").arg(programs).arg(context.path()));
    run(Command::new("docker").env("DOCKER_BUILDKIT", "0").args(["build", "--tag", tag]).arg(context.path()));
}

/// Returns a directory with a copy of the Compose files and of the notices for an image, as an ordinary user has cloned them.
pub fn copy_files() -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    let notices = ["LICENSE-APACHE", "LICENSE-MIT", "node/packaging/NOTICES.txt"];
    run(strictly("cp").args(["-r", "--parents", ".env", "docker"]).args(notices).arg(home.path()));
    std::fs::write(home.path().join("docker/.env"), "").unwrap();
    run(Command::new("chown").args(["-R", "1000:1000"]).arg(home.path()));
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
