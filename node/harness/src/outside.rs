//! The needs of a test beyond Rust and a C compiler: outside programs, and the right to mount.
//!
//! The tests must pass on a machine that has only its base system, but are written on machines that
//! have much more. A forgotten guard would go unnoticed there. So the children of a test do not
//! inherit the user's `PATH`. They get a directory with links to the [`BASE`] programs, to which
//! [`has_programs`] adds others. A test that starts `curl` without asking, even deep in a script,
//! therefore fails on every machine.

use crate::process::output;
use crate::programs::{command, profile_directory};
use std::cell::RefCell;
use std::io::Write as _;
use std::path::{Path, PathBuf};

/// Programs that a test may start without asking. Debian's essential packages have them all.
const BASE: &str = "awk base64 basename bash cat chgrp chmod chown cksum cmp cp cut date dd diff dirname du echo env \
    expr fallocate false find fold grep gzip head id install ln ls mkdir mkfifo mktemp mount mv nohup printf \
    readlink realpath rm rmdir sed seq sh sleep sort stat stty sync tail tar tee test timeout touch tr true truncate \
    uname uniq unshare wc xargs";
/// Programs that have built the tests, and so exist.
const TOOLCHAIN: [&str; 2] = ["cargo", "cc"];

thread_local! {
    /// The programs of a test, since each test has a thread of its own.
    static PROGRAMS: Programs = Programs::new();
}

struct Programs {
    links: tempfile::TempDir,
    /// The outside programs that the test has asked for.
    asked: RefCell<Vec<String>>,
}

impl Programs {
    fn new() -> Self {
        let programs = Self { links: tempfile::tempdir().unwrap(), asked: RefCell::default() };
        BASE.split(' ').for_each(|name| programs.link(name));
        programs
    }

    /// Puts a program on the test's path, if the machine has it.
    fn link(&self, name: &str) {
        let link = self.links.path().join(name);
        if let Some(program) = find(name).filter(|_| !link.exists()) {
            #[cfg(unix)]
            std::os::unix::fs::symlink(program, link).unwrap();
            #[cfg(not(unix))]
            std::fs::copy(program, link).unwrap();
        }
    }
}

/// Searches the user's path, and the place where Debian hides servers such as nginx from ordinary users.
fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let directories = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    let file = directories.map(|directory| directory.join(name)).find(|file| file.is_file())?;
    std::path::absolute(file).ok()
}

/// Returns the file of a program, and the `PATH` that it runs with. `None` leaves it the user's.
#[track_caller]
pub(crate) fn resolve(program: &Path) -> (PathBuf, Option<PathBuf>) {
    let links = PROGRAMS.with(|programs| programs.links.path().to_owned());
    let Some(name) = program.to_str().filter(|_| program.components().count() == 1) else {
        return (program.to_owned(), Some(links));
    };
    let is_base = BASE.split(' ').any(|base| base == name);
    let is_asked = PROGRAMS.with(|programs| programs.asked.borrow().iter().any(|asked| asked == name));
    assert!(
        is_base || is_asked || TOOLCHAIN.contains(&name),
        "not every machine has {name}; begin the test with `if !has_programs(&[{name:?}]) {{ return; }}`"
    );
    // Cargo names itself, since the user's path may lead to another version.
    let cargo = std::env::var_os("CARGO").filter(|_| name == "cargo").map(PathBuf::from);
    // With a bare name and a changed PATH, `Command` would fork, which is slow in a large process.
    let file = cargo.or_else(|| find(name)).unwrap_or_else(|| program.to_owned());
    // Only base programs, such as shells, start others for the test. The rest have helpers of their
    // own, such as the assembler of `cc`.
    (file, is_base.then_some(links))
}

/// Returns the `PATH` of a script that finds `timed` and `time-cli`, as after their installation.
pub fn installed_path() -> String {
    let links = PROGRAMS.with(|programs| programs.links.path().to_owned());
    std::env::join_paths([profile_directory(), links]).unwrap().into_string().unwrap()
}

/// Lets this test start outside programs, directly or from scripts. If one is missing, the test is
/// reported as [skipped](skip), and must return.
#[must_use]
pub fn has_programs(names: &[&str]) -> bool {
    PROGRAMS.with(|programs| {
        names.iter().for_each(|name| programs.link(name));
        programs.asked.borrow_mut().extend(names.iter().map(|name| (*name).to_owned()));
    });
    let missing: Vec<&str> = names.iter().copied().filter(|name| find(name).is_none()).collect();
    let problem = if missing.is_empty() {
        names.iter().find_map(|name| why_broken(name))
    } else {
        let mut packages: Vec<&str> = missing.iter().copied().map(debian_package).collect();
        packages.dedup();
        Some(format!("needs {} (on Debian: apt install {})", missing.join(", "), packages.join(" ")))
    };
    problem.inspect(|problem| skip(problem)).is_none()
}

/// Returns the reason for which a script cannot start a program that exists. Version managers such as
/// pyenv leave stubs, which exit with the shell's codes for a command that cannot be run or found.
fn why_broken(name: &str) -> Option<String> {
    let file = find(name)?;
    let ran = output(command("sh").args(["-c", "\"$0\" --version", name]));
    let said = String::from_utf8_lossy(&ran.stderr);
    let error = said.lines().next().unwrap_or_default();
    matches!(ran.status.code(), Some(126 | 127))
        .then(|| format!("needs {name}, but {} does not start: {error}", file.display()))
}

fn debian_package(program: &str) -> &str {
    match program {
        "ip" => "iproute2",
        "node" => "nodejs",
        "promtool" => "prometheus",
        "script" => "bsdutils",
        "nsenter" | "setpriv" => "util-linux",
        "sha256sum" => "coreutils",
        "pkcs11-tool" => "opensc",
        "softhsm2-util" => "softhsm2",
        "ssh-add" | "ssh-agent" | "ssh-keygen" => "openssh-client",
        "zbarimg" => "zbar-tools",
        same => same,
    }
}

/// Returns whether scripts can mount, under `unshare --mount`. If not, the test is reported as
/// [skipped](skip), and must return.
#[must_use]
pub fn can_mount() -> bool {
    let place = tempfile::tempdir().unwrap();
    let mount = "unshare --mount mount -t tmpfs disk \"$0\"";
    let can_mount = output(command("sh").args(["-c", mount]).arg(place.path())).status.success();
    if !can_mount {
        skip("needs root, with the right to mount");
    }
    can_mount
}

/// Reports that this test, or a part of it, does not run. Fails it instead if `TIMECOIN_NO_SKIP` is set.
pub fn skip(reason: &str) {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or("a test");
    let may_skip = std::env::var_os("TIMECOIN_NO_SKIP").is_none_or(|value| value.is_empty() || value == "0");
    assert!(may_skip, "TIMECOIN_NO_SKIP is set, and {test} {reason}");
    // The test runner counts the test as passed, and so would hide the output of `eprintln!`. A single
    // write keeps the line whole among those of other tests.
    let line = format!("SKIPPED {test}: {reason}\n");
    std::io::stderr().write_all(line.as_bytes()).unwrap();
    // nextest hides even that, so `testnet/full-test` names a file for the line.
    if let Some(list) = std::env::var_os("TIMECOIN_SKIPPED") {
        std::fs::File::options().append(true).open(list).unwrap().write_all(line.as_bytes()).unwrap();
    }
}
