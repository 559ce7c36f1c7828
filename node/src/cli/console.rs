//! Output of a running node, which never blocks and never fails.
//!
//! A terminal can be paused or closed, and a disk can be full. Each standard stream therefore has a
//! bounded queue and a thread that writes it. Lines that do not fit or cannot be written are
//! dropped and counted.
//!
//! Systemd's journal takes every line as information, unless it begins with a priority such as `<3>`.

use super::json_log;
use crate::cli::failure::Failure;
use crate::cli::output::Output;
use crate::cli::remedy::completed;
use serde_json::Value;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use timecoin_common::exit::Exit;
use timecoin_core::metrics::LOG_LINES_DROPPED;
use timecoin_core::platform::{ServiceState, logs_to_journal, notify_service};
use tracing::{Level, Metadata};
use tracing_subscriber::fmt::MakeWriter;

/// Maximum number of bytes that wait for one stream.
const QUEUE_BYTES_MAX: usize = 1024 * 1024;
/// Time limit for writing the queues, and again for the last error, when the process ends.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Carriage return and "erase line" (ECMA-48).
const ERASE: &str = "\r\x1b[2K";

static STDOUT: LazyLock<Queue> = LazyLock::new(|| Queue::start(io::stdout()));
static STDERR: LazyLock<Queue> = LazyLock::new(|| {
    // One queue keeps the log and the status line of a terminal in order.
    let one_terminal = io::stdout().is_terminal() && io::stderr().is_terminal();
    if one_terminal { STDOUT.clone() } else { Queue::start(io::stderr()) }
});
/// Whether the cursor is at the end of a status line.
static IS_LINE_OPEN: AtomicBool = AtomicBool::new(false);
/// Whether all output is JSON, because the log is.
static IS_JSON_LOG: AtomicBool = AtomicBool::new(false);

#[derive(Clone)]
struct Queue {
    lines: Sender<Vec<u8>>,
    bytes: Arc<AtomicUsize>,
}

impl Queue {
    fn start(mut stream: impl Write + Send + 'static) -> Self {
        let (lines, queued) = channel::<Vec<u8>>();
        let bytes = Arc::new(AtomicUsize::new(0));
        let queue = Self { lines, bytes: Arc::clone(&bytes) };
        // Without a thread the channel is closed, and all lines count as dropped.
        let _ = std::thread::Builder::new().name("output".into()).spawn(move || {
            for line in queued {
                if stream.write_all(&line).and_then(|()| stream.flush()).is_err() {
                    LOG_LINES_DROPPED.fetch_add(1, Ordering::Relaxed);
                }
                bytes.fetch_sub(line.len(), Ordering::Relaxed);
            }
        });
        queue
    }

    fn push(&self, line: impl Into<Vec<u8>>) {
        let line = line.into();
        let length = line.len();
        let is_full = self.bytes.fetch_add(length, Ordering::Relaxed) >= QUEUE_BYTES_MAX;
        if is_full || self.lines.send(line).is_err() {
            self.bytes.fetch_sub(length, Ordering::Relaxed);
            LOG_LINES_DROPPED.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn is_empty(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) == 0
    }
}

/// Returns the start of a line of this level on standard error: its priority in the journal, or nothing.
pub fn priority(level: Level) -> &'static str {
    static IS_JOURNAL: LazyLock<bool> = LazyLock::new(logs_to_journal);
    match level {
        Level::ERROR if *IS_JOURNAL => "<3>",
        Level::WARN if *IS_JOURNAL => "<4>",
        _ => "",
    }
}

/// Returns `text` with the [`priority`] before each of its lines.
fn with_priority(level: Level, text: &[u8]) -> Vec<u8> {
    let lines: Vec<&[u8]> =
        text.split_inclusive(|byte| *byte == b'\n').flat_map(|line| [priority(level).as_bytes(), line]).collect();
    lines.concat()
}

/// Standard error for the log's events of one level. Each call of `write` takes one whole event.
pub struct Log(pub Level);

impl MakeWriter<'_> for Log {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        Self(self.0)
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        Self(*event.level())
    }
}

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        close_line(ERASE);
        STDERR.push(with_priority(self.0, line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Makes the last error and a panic of the main thread lines of the JSON log.
pub fn use_json_log() {
    IS_JSON_LOG.store(true, Ordering::Relaxed);
}

/// Returns whether [`use_json_log`] was called.
pub fn is_json_log() -> bool {
    IS_JSON_LOG.load(Ordering::Relaxed)
}

/// Prints a line, which includes its end, on standard output.
pub fn print(line: String) {
    STDOUT.push(line);
}

/// Prints an event on standard output: `value` for programs, `text` for people.
pub fn event(output: Output, value: &Value, text: impl FnOnce() -> String) {
    static IS_PLAIN: LazyLock<bool> =
        LazyLock::new(|| anstream::AutoStream::choice(&io::stdout()) == anstream::ColorChoice::Never);
    close_line(ERASE);
    STDOUT.push(match (output.json, *IS_PLAIN) {
        (true, _) => format!("{value}\n"),
        (false, true) => format!("{}\n", anstream::adapter::strip_str(&text())),
        (false, false) => format!("{}\n", text()),
    });
}

/// Replaces the status line on the terminal.
pub fn redraw(text: &str) {
    STDOUT.push(format!("{ERASE}{text}"));
    IS_LINE_OPEN.store(true, Ordering::Relaxed);
}

/// Ends the status line, if there is one.
pub fn end_line() {
    close_line("\n");
}

fn close_line(with: &str) {
    if IS_LINE_OPEN.swap(false, Ordering::Relaxed) {
        STDOUT.push(with);
    }
}

/// Writes the queues and the error, if any, within a time limit. Returns the exit code.
pub fn finish(output: Output, result: Result<Exit, Failure>) -> Exit {
    flush();
    result.unwrap_or_else(|failure| {
        let exit = failure.exit();
        notify_service(ServiceState::Status(&completed(&failure)));
        if is_json_log() && !output.json {
            let fields =
                [("exit", Some(exit.code().to_string())), ("hint", failure.hint().map(|hint| completed(&hint)))];
            last_words(&json_log::line(Level::ERROR, &completed(&failure), &fields));
            return exit;
        }
        let failure = Arc::new(failure);
        let print = move || _ = print_failure(output, &failure);
        match std::thread::Builder::new().spawn(print.clone()) {
            Ok(printing) => wait_until(|| printing.is_finished()),
            Err(_) => print(),
        }
        exit
    })
}

/// Prints the error with which a command ends, and returns its exit code. It blocks if standard error does.
pub fn print_failure(output: Output, failure: &Failure) -> ExitCode {
    let priority = priority(Level::ERROR);
    let mut message = completed(failure);
    if !output.json {
        message = message.replace('\n', &format!("\n{priority}"));
    }
    let _ = io::stderr().write_all(priority.as_bytes());
    output.failure(&message, failure.exit(), failure.hint().map(|hint| completed(&hint)))
}

/// Writes the queues and then an error on standard error, within a time limit.
pub fn last_words(line: &str) {
    STDERR.push(with_priority(Level::ERROR, line.as_bytes()));
    flush();
}

fn flush() {
    wait_until(|| STDOUT.is_empty() && STDERR.is_empty());
}

fn wait_until(is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + FLUSH_TIMEOUT;
    while !is_done() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_stream_gets_whole_lines_in_order_and_the_rest_is_counted() {
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(writer);
        (0..5_000).for_each(|number| queue.push(format!("{number:01023}\n")));
        assert!(queue.bytes.load(Ordering::Relaxed) <= QUEUE_BYTES_MAX);
        drop(queue);
        let text = io::read_to_string(reader).unwrap();
        let numbers: Vec<u64> = text.lines().map(|line| line.parse().unwrap()).collect();
        assert!(numbers.is_sorted() && (1_024..5_000).contains(&numbers.len()));
        assert_eq!(numbers.len() as u64 + LOG_LINES_DROPPED.load(Ordering::Relaxed), 5_000);
    }
}
