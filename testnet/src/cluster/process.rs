//! Starts, monitors and stops one node process.

use crate::failure::Failure;
use serde::Deserialize;
use std::ffi::OsString;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use sysinfo::{Pid, ProcessesToUpdate, Signal, System};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStdin, Command};

/// Time allowed for a node to report its addresses.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of log lines shown when a node fails.
const TAIL_LINES: usize = 12;
/// Number of bytes read from the end of a log to find its last lines.
const TAIL_BYTES: u64 = 8 * 1024;

/// The startup line that `timed run --json` prints.
#[derive(Clone, Debug, Deserialize)]
pub struct Announcement {
    /// Name of the network.
    pub network: String,
    /// Its genesis hash.
    pub genesis_hash: timecoin_protocol::hash::GenesisHash,
    /// Peer id, in base58.
    pub peer_id: String,
    /// Listening addresses for peers.
    pub peers: Vec<String>,
    /// JSON-RPC over HTTP.
    pub rpc: Option<String>,
    /// The public endpoint.
    pub public_rpc: Option<String>,
    /// The key that votes.
    pub validator: Option<timecoin_protocol::keys::PublicKey>,
    /// Prometheus metrics.
    pub metrics: Option<String>,
    /// The block explorer.
    pub web: Option<String>,
}

/// A running node. Dropping it kills the process.
#[derive(Debug)]
pub struct NodeProcess {
    /// Node number, starting at 1.
    pub number: usize,
    /// Its directory.
    pub directory: PathBuf,
    /// Its process id.
    pub pid: u32,
    log: PathBuf,
    child: Child,
    /// The node's standard input. It closes when this process dies, which stops the node. Held
    /// separately because [`Child::wait`] would close it.
    _lifeline: Option<ChildStdin>,
}

impl NodeProcess {
    /// Starts `program` in the node's directory, logging to `node.log`, and waits until it reports
    /// its addresses.
    ///
    /// # Errors
    /// It cannot be started, exits, or stays silent.
    pub async fn start(
        number: usize,
        directory: &Path,
        program: &Path,
        arguments: &[OsString],
    ) -> Result<(Self, Announcement), Failure> {
        let mut node = Self::spawn(number, directory, program, arguments)?;
        let announcement = node.announced().await?;
        Ok((node, announcement))
    }

    /// Like [`NodeProcess::start`], but does not wait.
    ///
    /// # Errors
    /// It cannot be started.
    pub fn spawn(number: usize, directory: &Path, program: &Path, arguments: &[OsString]) -> Result<Self, Failure> {
        Self::spawn_with(number, directory, program, arguments, |_| {})
    }

    /// Like [`NodeProcess::spawn`], but lets `adjust` change the command first.
    pub(crate) fn spawn_with(
        number: usize,
        directory: &Path,
        program: &Path,
        arguments: &[OsString],
        adjust: impl FnOnce(&mut Command),
    ) -> Result<Self, Failure> {
        let log = directory.join("node.log");
        let mut options = std::fs::OpenOptions::new();
        let file = options.create(true).append(true).open(&log).map_err(Failure::io("write", &log))?;
        #[expect(clippy::disallowed_methods, reason = "not a test")]
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(file).kill_on_drop(true);
        // Use a separate process group, so that Ctrl-C reaches only this process, which stops the
        // nodes in order.
        #[cfg(unix)]
        command.process_group(0);
        // Do not inherit the user's node configuration.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("TIMED_")) {
            command.env_remove(name);
        }
        adjust(&mut command);
        let mut child = command.spawn().map_err(Failure::io("start", program))?;
        let pid = child.id().unwrap_or_default();
        let lifeline = child.stdin.take();
        Ok(Self { number, directory: directory.to_owned(), pid, log, child, _lifeline: lifeline })
    }

    /// Waits until the node reports its addresses.
    ///
    /// # Errors
    /// It exits or stays silent.
    pub(crate) async fn announced(&mut self) -> Result<Announcement, Failure> {
        let Some(stdout) = self.child.stdout.take() else {
            return Err(self.not_ready("has no output", Duration::ZERO));
        };
        let mut output = BufReader::new(stdout);
        let mut line = String::new();
        match tokio::time::timeout(ANNOUNCE_TIMEOUT, output.read_line(&mut line)).await {
            Err(_) => return Err(self.not_ready("has not printed its addresses", ANNOUNCE_TIMEOUT)),
            Ok(Err(source)) => return Err(Failure::io("read the output of", &self.directory)(source)),
            Ok(Ok(0)) => return Err(self.ended().await),
            Ok(Ok(_)) => {}
        }
        let announcement = serde_json::from_str(&line)
            .map_err(|error| Failure::io("understand the output of", &self.directory)(error.into()))?;
        // Keep draining the pipe until the process exits, so that the node never blocks on it.
        tokio::spawn(async move { tokio::io::copy(&mut output, &mut tokio::io::sink()).await });
        Ok(announcement)
    }

    /// Checks that the process is running.
    ///
    /// # Errors
    /// It has exited. The error includes the end of its log.
    pub(crate) fn check_running(&mut self) -> Result<(), Failure> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(self.exited(status.to_string())),
            Err(error) => Err(self.exited(error.to_string())),
        }
    }

    /// Resolves when the process ends.
    pub async fn ended(&mut self) -> Failure {
        let status = self.child.wait().await;
        self.exited(status.map_or_else(|error| error.to_string(), |status| status.to_string()))
    }

    /// Sends SIGTERM and waits, killing the process after `grace`. Returns whether it stopped
    /// cleanly.
    pub async fn stop(&mut self, grace: Duration) -> bool {
        // A reaped process has no id, and its old one may have been reused.
        let Some(pid) = self.child.id() else { return true };
        if send(pid, Signal::Term)
            && let Ok(Ok(status)) = tokio::time::timeout(grace, self.child.wait()).await
        {
            return status.success();
        }
        // Nothing more can be done if the kill fails.
        let _ = self.child.kill().await;
        false
    }

    /// Kills the process (SIGKILL) and reaps it.
    ///
    /// # Errors
    /// An I/O error occurred.
    pub async fn kill(&mut self) -> Result<(), Failure> {
        self.child.kill().await.map_err(Failure::io("kill the process of", &self.directory))
    }

    /// Pauses the process (SIGSTOP) until [`NodeProcess::resume`]. Returns whether that succeeded.
    pub fn pause(&self) -> bool {
        self.child.id().is_some_and(|pid| send(pid, Signal::Stop))
    }

    /// Resumes a paused process (SIGCONT). Returns whether that succeeded.
    pub fn resume(&self) -> bool {
        self.child.id().is_some_and(|pid| send(pid, Signal::Continue))
    }

    /// Returns the path of the node's log.
    #[must_use]
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Returns the failure of a node that runs but is not ready.
    #[must_use]
    pub(crate) fn not_ready(&self, what: &'static str, waited: Duration) -> Failure {
        let number = self.number;
        let log = self.log.clone();
        let tail = tail(&self.log);
        Failure::NodeNotReady { number, what, seconds: waited.as_secs(), log, tail }
    }

    fn exited(&self, status: String) -> Failure {
        Failure::NodeExited { number: self.number, status, log: self.log.clone(), tail: tail(&self.log) }
    }
}

/// Sends a signal to a child process that has not been reaped.
fn send(pid: u32, signal: Signal) -> bool {
    let pid = Pid::from_u32(pid);
    let mut system = System::new();
    system.refresh_processes(ProcessesToUpdate::Some(&[pid]), true);
    system.process(pid).and_then(|process| process.kill_with(signal)).unwrap_or(false)
}

/// Returns the last lines of a log.
fn tail(log: &Path) -> String {
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut bytes = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut bytes)?;
        Ok(bytes)
    };
    match read() {
        Ok(bytes) => {
            let text = String::from_utf8_lossy(&bytes).into_owned();
            let lines: Vec<&str> = text.lines().collect();
            lines.get(lines.len().saturating_sub(TAIL_LINES)..).unwrap_or_default().join("\n")
        }
        Err(error) => format!("(the log cannot be read: {error})"),
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    const HELLO: &str = r#"{"network":"n","genesis_hash":"abababababababababababababababababababababababababababababababab","peer_id":"p","peers":["/ip4/127.0.0.1/tcp/1"],"rpc":null,"metrics":null}"#;

    async fn start(script: &str) -> (tempfile::TempDir, Result<(NodeProcess, Announcement), Failure>) {
        let directory = tempfile::tempdir().unwrap();
        let arguments = ["-c", script].map(OsString::from);
        let started = NodeProcess::start(3, directory.path(), Path::new("/bin/sh"), &arguments).await;
        (directory, started)
    }

    #[tokio::test]
    async fn a_node_that_ends_early_is_reported_with_the_last_lines_of_its_log() {
        let (_directory, started) = start("seq 1 40 >&2; echo no port is free >&2; exit 3").await;
        let message = started.unwrap_err().to_string();
        assert!(
            message.contains("node 3") && message.contains("no port is free") && message.contains('3'),
            "{message}"
        );
        assert!(!message.lines().any(|line| line == "7"), "only the last lines are shown: {message}");
    }

    #[tokio::test]
    async fn a_node_stops_when_it_is_asked_to() {
        let script = format!("trap 'exit 0' TERM; echo '{HELLO}'; while :; do sleep 0.01; done");
        let (_directory, started) = start(&script).await;
        let (mut node, announcement) = started.unwrap();
        assert_eq!(announcement.peers, ["/ip4/127.0.0.1/tcp/1"]);
        assert!(node.check_running().is_ok());
        assert!(node.stop(Duration::from_secs(5)).await);
        assert!(node.check_running().is_err());
    }

    #[tokio::test]
    async fn a_node_that_does_not_listen_is_killed() {
        let script = format!("trap '' TERM; echo '{HELLO}'; while :; do sleep 0.01; done");
        let (_directory, started) = start(&script).await;
        let (mut node, _) = started.unwrap();
        assert!(!node.stop(Duration::from_millis(100)).await);
        assert!(node.child.id().is_none(), "the process is gone");
    }

    #[tokio::test]
    async fn a_paused_node_does_nothing_until_it_goes_on() {
        let script = format!("echo '{HELLO}'; while sleep 0.01; do echo x >> beats; done");
        let directory = tempfile::tempdir().unwrap();
        let script = format!("cd {}; {script}", directory.path().display());
        let arguments = ["-c", &script].map(OsString::from);
        let (mut node, _) = NodeProcess::start(1, directory.path(), Path::new("/bin/sh"), &arguments).await.unwrap();
        let beats = || std::fs::read(directory.path().join("beats")).map_or(0, |bytes| bytes.len());
        let beats_on = async |from: usize| {
            let on = async {
                while beats() <= from {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
            };
            tokio::time::timeout(Duration::from_secs(120), on).await.expect("the process goes on");
        };
        beats_on(0).await;
        assert!(node.pause());
        // A write in progress may still complete after the signal.
        tokio::time::sleep(Duration::from_millis(50)).await;
        let paused = beats();
        tokio::time::sleep(Duration::from_millis(200)).await;
        assert_eq!(beats(), paused);
        assert!(node.resume());
        beats_on(paused).await;
        node.kill().await.unwrap();
        assert!(node.check_running().is_err() && !node.pause());
    }

    #[tokio::test]
    async fn a_node_that_is_watched_keeps_its_standard_input() {
        // `Child::wait` closes the child's standard input, which would stop the node.
        let (_directory, started) = start(&format!("echo '{HELLO}'; read line; exit 7")).await;
        let (mut node, _) = started.unwrap();
        let ended = tokio::time::timeout(Duration::from_millis(300), node.ended()).await;
        assert!(ended.is_err(), "{ended:?}");
        node.kill().await.unwrap();
    }

    #[tokio::test]
    async fn output_that_is_no_announcement_is_an_error() {
        let (_directory, started) = start("echo hello; sleep 5").await;
        assert!(matches!(started, Err(Failure::Io { .. })));
    }
}
