//! Child processes for tests. No child outlives its test, and every wait has a timeout that reports
//! what it was waiting for.
#![allow(dead_code, reason = "each test binary uses its own part")]

pub mod skipping;

use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// Timeout for every wait, generous enough for a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(120);
/// Interval between checks whether a process has exited.
const PERIOD: Duration = Duration::from_millis(2);

/// Runs Cargo on the workspace, in the profile and directory of the program `known`. Returns the path
/// of the program `name` in that directory.
pub fn build_beside(known: &Path, arguments: &[&str], name: &str) -> PathBuf {
    let directory = known.parent().unwrap();
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(arguments).args(["--quiet", "--workspace"]);
    // Clear the package variables that cargo sets for tests. Build scripts such as ring's watch
    // them, and would trigger a rebuild.
    for (name, _) in std::env::vars_os() {
        if ["CARGO_PKG_", "CARGO_MANIFEST_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
            cargo.env_remove(name);
        }
    }
    cargo.arg("--target-dir").arg(directory.parent().unwrap()).current_dir(env!("CARGO_MANIFEST_DIR"));
    match directory.file_name().unwrap().to_str().unwrap() {
        "debug" => {}
        profile => drop(cargo.args(["--profile", profile])),
    }
    // No timeout, since build times vary widely.
    assert!(cargo.status().unwrap().success(), "{name} is not built");
    directory.join(format!("{name}{}", std::env::consts::EXE_SUFFIX))
}

/// A running child, killed when this is dropped.
pub struct Process {
    child: Child,
    lines: Receiver<String>,
    what: String,
}

impl Process {
    /// Starts a command; its standard output is read line by line.
    pub fn start(command: &mut Command) -> Self {
        let what = format!("{command:?}");
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap_or_else(|error| panic!("{what}: {error}"));
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = channel();
        std::thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        Self { child, lines, what }
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the next line of standard output, or `None` once it is closed.
    pub fn line(&mut self) -> Option<String> {
        match self.lines.recv_timeout(PATIENCE) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no line within {PATIENCE:?} from {}", self.what),
        }
    }

    /// Sends a signal, named as `kill` names it.
    pub fn signal(&self, signal: &str) {
        // The shell has `kill` built in; minimal systems lack the program.
        assert!(Command::new("sh").args(["-c", &format!("kill {signal} {}", self.id())]).status().unwrap().success());
    }

    /// Waits for the process to exit.
    pub fn wait(&mut self) -> ExitStatus {
        let what = &self.what;
        wait(&mut self.child).unwrap_or_else(|| panic!("not ended within {PATIENCE:?}: {what}"))
    }

    /// Kills the process and reaps it.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
        self.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Lets later children receive SIGHUP, even if the tests run under `nohup`. A child inherits an
/// ignored signal, but gets the default action for one that its parent handles.
#[cfg(unix)]
pub fn let_children_hang_up() {
    use tokio::signal::unix::{SignalKind, signal};
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
    // The handler outlives the runtime.
    drop(runtime.block_on(async { signal(SignalKind::hangup()) }).unwrap());
}

/// Waits for a child, killing it on timeout.
fn wait(child: &mut Child) -> Option<ExitStatus> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(status) = child.try_wait().unwrap() {
            return Some(status);
        }
        if Instant::now() > deadline {
            child.kill().unwrap();
            child.wait().unwrap();
            return None;
        }
        std::thread::sleep(PERIOD);
    }
}

/// Runs a command to completion and returns its output.
pub fn output(command: &mut Command) -> Output {
    let what = format!("{command:?}");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (stdout, stderr) = (read(child.stdout.take().unwrap()), read(child.stderr.take().unwrap()));
    let status = wait(&mut child);
    let said = |pipe: Receiver<Vec<u8>>| pipe.recv_timeout(PATIENCE).expect("its output is closed");
    let (stdout, stderr) = (said(stdout), said(stderr));
    let status = status.unwrap_or_else(|| panic!("not ended within {PATIENCE:?}: {what}"));
    Output { status, stdout, stderr }
}

/// Drains a pipe on its own thread, so that neither pipe blocks the other.
fn read(mut pipe: impl Read + Send + 'static) -> Receiver<Vec<u8>> {
    let (sender, receiver) = channel();
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        // On error, keep what was read so far.
        let _ = pipe.read_to_end(&mut bytes);
        let _ = sender.send(bytes);
    });
    receiver
}
