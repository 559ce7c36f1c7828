//! Child processes, which are killed when their test passes or fails.

use crate::programs::command;
use crate::wait::{WAIT_TIMEOUT, pause, poll};
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use sysinfo::{Pid, ProcessRefreshKind, ProcessesToUpdate, System};

/// Number of lines that a failed test prints from the end of each log.
const LOG_LINES: usize = 15;

/// Prints the last lines of a log, each after the name of its `source`.
pub(crate) fn print_log_end(source: &str, log: &str) {
    for line in log.lines().skip(log.lines().count().saturating_sub(LOG_LINES)) {
        eprintln!("{source}: {line}");
    }
}

/// A running child. It is killed with its descendants when this is dropped.
pub struct Process {
    child: Child,
    lines: Receiver<String>,
    /// All of standard error once that is closed, if the command pipes it.
    log: Option<Receiver<Vec<u8>>>,
    what: String,
}

impl Process {
    /// Starts a command; its standard output is read line by line. If its standard error is piped, a test that fails
    /// prints the end of that.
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
        let log = child.stderr.take().map(read);
        Self { child, lines, log, what }
    }

    /// Returns the process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Returns the next line of standard output, or `None` once it is closed.
    pub fn line(&mut self) -> Option<String> {
        match self.lines.recv_timeout(WAIT_TIMEOUT) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no line within {WAIT_TIMEOUT:?} from {}", self.what),
        }
    }

    /// Sends a signal, named as `kill` names it.
    pub fn signal(&self, signal: &str) {
        // The shell has `kill` built in; minimal systems lack the program.
        assert!(command("sh").args(["-c", &format!("kill {signal} {}", self.id())]).status().unwrap().success());
    }

    /// Returns whether the process has exited.
    pub fn has_ended(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Waits for the process to exit.
    pub fn wait(&mut self) -> ExitStatus {
        let what = &self.what;
        wait(&mut self.child, WAIT_TIMEOUT).unwrap_or_else(|| panic!("not ended within {WAIT_TIMEOUT:?}: {what}"))
    }

    /// Sends a signal, and expects exit code 0.
    #[track_caller]
    pub fn stop(&mut self, signal: &str) {
        self.signal(signal);
        assert_eq!(self.wait().code(), Some(0), "{signal}");
    }

    /// Repeats a signal until the process exits, since signals in quick succession count as one.
    pub fn insist(&mut self, signal: &str) -> ExitStatus {
        poll(|| {
            self.signal(signal);
            self.child.try_wait().unwrap().ok_or_else(|| format!("the end of {}", self.what))
        })
    }

    /// Kills the process and reaps it.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
        self.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        kill_with_descendants(&mut self.child);
        if std::thread::panicking()
            && let Some(Ok(log)) = self.log.as_ref().map(|log| log.recv_timeout(Duration::from_secs(1)))
        {
            print_log_end(&format!("process {}", self.id()), &String::from_utf8_lossy(&log));
        }
    }
}

/// Kills a child that still runs, and the programs that it has started, such as the node of a script that hangs.
///
/// A process group would be simpler, but Ctrl-C would no longer reach its members.
fn kill_with_descendants(child: &mut Child) {
    // The id of a child that was reaped may belong to another process by now.
    if !matches!(child.try_wait(), Ok(None)) {
        return;
    }
    let mut system = System::new();
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, ProcessRefreshKind::nothing().without_tasks());
    let _ = child.kill();
    let mut parents = vec![Pid::from_u32(child.id())];
    while let Some(parent) = parents.pop() {
        for process in system.processes().values().filter(|process| process.parent() == Some(parent)) {
            process.kill();
            parents.push(process.pid());
        }
    }
    let _ = child.wait();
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
pub(crate) fn wait(child: &mut Child, limit: Duration) -> Option<ExitStatus> {
    let begin = Instant::now();
    loop {
        if let Some(status) = child.try_wait().unwrap() {
            return Some(status);
        }
        if begin.elapsed() > limit {
            kill_with_descendants(child);
            return None;
        }
        std::thread::sleep(pause(begin));
    }
}

/// Runs a command to completion and returns its output.
pub fn output(command: &mut Command) -> Output {
    let what = format!("{command:?}");
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect(&what);
    let (stdout, stderr) = (read(child.stdout.take().unwrap()), read(child.stderr.take().unwrap()));
    let status = wait(&mut child, WAIT_TIMEOUT);
    let said = |pipe: Receiver<Vec<u8>>| pipe.recv_timeout(WAIT_TIMEOUT).expect("its output is closed");
    let (stdout, stderr) = (said(stdout), said(stderr));
    let status = status.unwrap_or_else(|| panic!("not ended within {WAIT_TIMEOUT:?}: {what}"));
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
