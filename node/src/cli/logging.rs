//! The log on standard error, and panics.

use super::console::{self, Log};
use super::json_log::{self, JsonLines};
use crate::cli::failure::Failure;
use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::IsTerminal;
use std::sync::LazyLock;
use timecoin_core::config::LogConfig;
use timecoin_core::failure::panic_text;
use timecoin_core::store::{LongWork, is_panic_caught};
use tracing::Level;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, reload};

/// Library messages that peers and clients can cause at will, or that the node replaces with its
/// own. Targets match by prefix. A filter that names one of them shows it again.
const MUTED: &str = "libp2p_swarm=warn,libp2p_kad=error,libp2p_gossipsub=off,libp2p_identify=off,\
                     libp2p_relay=off,libp2p_request_response=off,libp2p_yamux=off,yamux=off,quinn=off,soketto=off";

/// The first panic that ended a thread.
static DEAD_THREAD: LazyLock<timecoin_core::failure::Failure> = LazyLock::new(Default::default);

/// Starts logging to standard error.
pub fn start(log: &LogConfig) -> Result<(), Failure> {
    let format = tracing_subscriber::fmt().with_env_filter(filter(&log.filter)).with_writer(Log(Level::INFO));
    let started = if log.json {
        let format = format.json().event_format(JsonLines).with_filter_reloading();
        let handle = format.reload_handle();
        format.finish().try_init().map(|()| allow_changes(log, handle))
    } else {
        let color = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        let format = format.with_ansi(color).with_filter_reloading();
        let handle = format.reload_handle();
        format.finish().try_init().map(|()| allow_changes(log, handle))
    };
    log_panics();
    started.map_err(|error| Failure::Runtime(std::io::Error::other(error)))
}

/// Prints the progress of long work on standard error, for a command without a log.
pub(crate) fn show_progress() {
    let format = tracing_subscriber::fmt().without_time().with_level(false).with_target(false).with_ansi(false);
    let format = format.log_internal_errors(false).with_writer(std::io::stderr);
    // A program that embeds the commands may have a log of its own.
    let _ = format.with_env_filter(format!("{}=info", LongWork::LOG_TARGET)).finish().try_init();
}

/// Lets the operator replace the filter of the running logger.
fn allow_changes<S: 'static>(log: &LogConfig, handle: reload::Handle<EnvFilter, S>) {
    let reload = move |directives: &str| handle.reload(filter(directives)).map_err(|error| error.to_string());
    timecoin_core::config::log_filter::register(&log.filter, Box::new(reload));
}

/// Resolves when a thread of this process has died.
pub async fn thread_died() -> Failure {
    Failure::Stopped(DEAD_THREAD.reported().await)
}

fn filter(directives: &str) -> EnvFilter {
    EnvFilter::builder().parse_lossy(format!("{MUTED},{directives}"))
}

/// Sends panics to the log, since the default hook blocks when standard error does.
///
/// A panic in a task leaves its thread alive. The node watches the tasks that it needs; one that
/// serves a connection must not let a stranger stop the process.
fn log_panics() {
    let previous = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let thread = std::thread::current();
        let name = thread.name().unwrap_or("unnamed");
        let is_plain = !console::is_json_log() && console::priority(Level::ERROR).is_empty();
        if is_panic_caught() || (name == "main" && is_plain) {
            return previous(panic);
        }
        let place = panic.location().map(ToString::to_string).unwrap_or_default();
        let text = format!("thread '{name}' panicked at {place}: {}", panic_text(panic.payload()));
        let trace = Some(Backtrace::capture()).filter(|trace| trace.status() == BacktraceStatus::Captured);
        if name == "main" {
            // The process ends, so the line must not wait in a queue.
            let trace = trace.as_ref().map(ToString::to_string);
            let line = if console::is_json_log() {
                json_log::line(Level::ERROR, &text, &[("backtrace", trace)])
            } else {
                format!("{text}\n{}", trace.unwrap_or_default())
            };
            return console::last_words(&line);
        }
        let backtrace = trace.map(tracing::field::display);
        tracing::error!(backtrace, "{text}");
        if tokio::task::try_id().is_none() {
            DEAD_THREAD.report(text);
        }
    }));
}

#[cfg(test)]
mod tests {
    use super::*;
    use tracing::enabled;

    #[test]
    fn lines_that_peers_can_cause_are_muted_unless_the_filter_names_them() {
        let shown = |directives| {
            let _log = tracing_subscriber::fmt().with_env_filter(filter(directives)).finish().set_default();
            [
                enabled!(target: "timecoin_node::node", Level::INFO),
                enabled!(target: "quinn_proto::connection", Level::WARN),
                enabled!(target: "libp2p_identify::handler", Level::WARN),
                enabled!(target: "libp2p_request_response::handler", Level::WARN),
                enabled!(target: "yamux::connection", Level::ERROR),
            ]
        };
        assert_eq!(shown("info"), [true, false, false, false, false]);
        assert_eq!(shown("info,quinn=warn"), [true, true, false, false, false]);
    }

    /// The panic hook is global, so the test runs itself in a child process.
    #[tokio::test]
    async fn a_dead_thread_is_fatal_and_a_dead_task_is_not() {
        const CHILD: &str = "TIMECOIN_TEST_CHILD";
        if std::env::var_os(CHILD).is_none() {
            let mut child = timecoin_harness::command(std::env::current_exe().unwrap());
            let ran = child.env(CHILD, "1").arg("a_dead_thread_is_fatal").output().unwrap();
            return assert!(String::from_utf8_lossy(&ran.stdout).contains("ok. 1 passed"), "{ran:?}");
        }
        log_panics();
        assert!(tokio::spawn(async { panic!("in a connection") }).await.is_err());
        assert_eq!(DEAD_THREAD.reason(), None);
        let thread = std::thread::Builder::new().name("snapshot".into()).spawn(|| panic!("broken"));
        assert!(thread.unwrap().join().is_err());
        let text = DEAD_THREAD.reason().unwrap().text;
        assert!(text.starts_with("thread 'snapshot' panicked at") && text.ends_with(": broken"));
    }

    #[test]
    fn panics_are_lines_of_a_json_log() {
        const CHILD: &str = "TIMECOIN_TEST_CHILD";
        if std::env::var_os(CHILD).is_some() {
            console::use_json_log();
            start(&LogConfig { filter: "info".to_owned(), json: true }).unwrap();
            for name in ["snapshot", "main"] {
                let thread = std::thread::Builder::new().name(name.into()).spawn(|| panic!("broken"));
                assert!(thread.unwrap().join().is_err());
            }
            return;
        }
        let mut child = timecoin_harness::command(std::env::current_exe().unwrap());
        let ran = child.env(CHILD, "1").env("RUST_BACKTRACE", "1").arg("panics_are_lines").output().unwrap();
        let log = String::from_utf8(ran.stderr).unwrap();
        let lines = log.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        let panics: Vec<_> = lines.filter(|line| line["backtrace"].is_string()).collect();
        assert_eq!(panics.len(), 2, "{log}");
        for (line, name) in panics.iter().zip(["snapshot", "main"]) {
            assert!(line["message"].as_str().unwrap().starts_with(&format!("thread '{name}' panicked")), "{line}");
        }
    }
}
