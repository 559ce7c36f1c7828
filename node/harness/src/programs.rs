//! Finds and runs the programs under test.

use crate::outside::resolve;
use crate::process::{output, wait};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// Time after which a build counts as a hang.
const BUILD_MAX: Duration = Duration::from_secs(3_600);

thread_local! {
    /// A directory that ends with the test, since each test has a thread of its own.
    pub(crate) static SCRATCH: tempfile::TempDir = tempfile::tempdir().unwrap();
}

/// Returns the directory of Cargo's profile, such as `target/debug`. Tests are in its `deps`.
pub(crate) fn profile_directory() -> PathBuf {
    std::env::current_exe().unwrap().ancestors().nth(2).unwrap().to_owned()
}

fn program(name: &str) -> PathBuf {
    profile_directory().join(format!("{name}{}", std::env::consts::EXE_SUFFIX))
}

/// Returns the path of `timed`, which Cargo builds for the tests of its package.
pub(crate) fn timed() -> PathBuf {
    std::env::var_os("CARGO_BIN_EXE_timed").map_or_else(|| program("timed"), PathBuf::from)
}

/// Runs Cargo on the workspace, in the profile of this test. Returns the path of the program `name`.
pub fn build(arguments: &[&str], name: &str) -> PathBuf {
    let directory = profile_directory();
    let mut cargo = command("cargo");
    cargo.args(arguments).args(["--quiet", "--workspace", "--target-dir"]).arg(directory.parent().unwrap());
    // Build scripts such as ring's watch the variables that Cargo sets for tests, and would run again.
    remove_variables(&mut cargo, &["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"]);
    if !directory.ends_with("debug") {
        cargo.arg("--profile").arg(directory.file_name().unwrap());
    }
    let status = wait(&mut cargo.spawn().unwrap(), BUILD_MAX);
    assert!(status.is_some_and(|status| status.success()), "{name} is not built");
    program(name)
}

fn remove_variables(command: &mut Command, prefixes: &[&str]) {
    for (name, _) in std::env::vars_os() {
        if prefixes.iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            command.env_remove(name);
        }
    }
}

/// The result of running a program.
pub struct Ran {
    /// Exit code.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

impl Ran {
    /// Expects exit code 0.
    #[track_caller]
    pub fn ok(self) -> Self {
        assert_eq!(self.code, 0, "{}", self.err);
        self
    }

    /// Expects a failure whose message contains `reason`.
    #[track_caller]
    pub fn fails_with(self, reason: &str) {
        assert!(self.code != 0 && self.err.contains(reason), "exit {}: {}{}", self.code, self.out, self.err);
    }

    /// Expects exit code 0, and returns the first line of standard output.
    #[track_caller]
    pub fn first_line(self) -> String {
        self.ok().out.lines().next().unwrap().to_owned()
    }

    /// Returns standard output as JSON.
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("{error}: {} {}", self.out, self.err))
    }
}

/// Returns a command with no terminal and no configuration in its environment. Tests of the node name
/// its programs as `env!("CARGO_BIN_EXE_time-cli")`.
///
/// A program beyond the base system and the compilers must have passed
/// [`has_programs`](crate::has_programs) in this test. That also holds for the programs of a script.
#[track_caller]
pub fn command(program: impl AsRef<Path>) -> Command {
    let (file, path) = resolve(program.as_ref());
    #[expect(clippy::disallowed_methods, reason = "the one place where tests name a program")]
    let mut command = Command::new(file);
    command.envs(path.map(|path| ("PATH", path)));
    remove_variables(&mut command, &["TIMED_", "TIME_CLI_"]);
    SCRATCH.with(|scratch| command.stdin(Stdio::null()).env("TIME_CLI_STATE_DIR", scratch.path()));
    command
}

/// Runs a command to completion.
pub fn run(command: &mut Command) -> Ran {
    let Output { status, stdout, stderr } = output(command);
    let err = String::from_utf8(stderr).unwrap();
    // In a pipeline or a substitution, the shell would go on without the program.
    assert!(
        !err.contains(": command not found"),
        "a script lacks a program; an outside one needs `has_programs`: {err}"
    );
    Ran { code: status.code().unwrap(), out: String::from_utf8(stdout).unwrap(), err }
}

/// Compiles C source into a `library` for `LD_PRELOAD`, with which a test fakes a date or a disk.
#[track_caller]
pub fn compile_library(source: &str, library: &Path) {
    let file = library.with_extension("c");
    std::fs::write(&file, source).unwrap();
    run(command("cc").args(["-shared", "-fPIC", "-o"]).arg(library).arg(file).arg("-ldl")).ok();
}

/// Returns a path as an argument.
pub fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
