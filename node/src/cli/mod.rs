//! The command line of `timed`. That of `time-cli` is in [`timecoin_client::cli`].
//!
//! Each command is a file. Commands return [`Failure`]; only [`run_to_exit`]
//! prints it and turns it into an exit code.
//!
//! Each module depends only on those before it:
//!
//! | layer | modules |
//! |---|---|
//! | messages | `version`, `installation`, `remedy`, `failure`, `json_log`, `console`, `logging` |
//! | commands | `devnet`, `faucet`, `dev`, `timed` |

mod console;
mod dev;
mod devnet;
mod failure;
mod faucet;
mod installation;
mod json_log;
mod logging;
mod remedy;
mod timed;
mod version;

pub use timed::main;

use failure::Failure;
use output::Output;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::ExitCode;
use std::time::Duration;
use timecoin_client::cli::{completions, output, program};
use timecoin_common::exit::Exit;
use timecoin_common::threads;
use timecoin_core::store::is_panic_caught;
use tokio::runtime::{Builder, Runtime};

/// Maximum number of threads of a server's main runtime. A node's busy tasks have runtimes of their own.
const WORKER_THREADS_MAX: usize = 4;
/// Maximum number of threads for blocking calls. Each scrape takes one, and tokio's 512 exceed what containers allow.
const BLOCKING_THREADS_MAX: usize = 64;
/// Number of threads for the output and the first blocking calls.
const SIDE_THREADS: usize = 4;
/// Time allowed for a node to stop. The systemd unit, Compose and Kubernetes kill it after 30 s.
const STOP_GRACE: Duration = Duration::from_secs(25);

/// The kind of a command, which decides its threads.
#[derive(Clone, Copy, Debug)]
enum Workload {
    /// A short command that runs on the main thread alone.
    Short,
    /// A short command that needs threads for DNS lookups or RPC calls.
    Asking,
    /// A server that runs until it is stopped, with the number of threads that it starts itself.
    Server(usize),
}

impl Workload {
    fn runtime(self) -> std::io::Result<Runtime> {
        let mut builder = match self {
            Self::Short => Builder::new_current_thread(),
            Self::Asking => threads::check(2).map(|()| Builder::new_current_thread())?,
            Self::Server(own_threads) => {
                let workers = std::thread::available_parallelism().map_or(1, usize::from).min(WORKER_THREADS_MAX);
                threads::check(workers + SIDE_THREADS + own_threads)?;
                let mut builder = Builder::new_multi_thread();
                builder.worker_threads(workers);
                builder
            }
        };
        builder.max_blocking_threads(BLOCKING_THREADS_MAX).enable_all().build()
    }
}

/// Runs a command on a new runtime, prints any error, and returns the exit code.
fn run_to_exit(output: Output, workload: Workload, command: impl Future<Output = Result<Exit, Failure>>) -> ExitCode {
    hide_caught_panics();
    let runtime = match workload.runtime() {
        Ok(runtime) => runtime,
        Err(source) => return console::print_failure(output, &Failure::Runtime(source)),
    };
    let result = runtime.block_on(command);
    // Leftover tasks, such as a blocking read, must not keep the process alive.
    runtime.shutdown_background();
    match result {
        Ok(exit) => output::checked(exit).into(),
        Err(failure) => console::print_failure(output, &failure),
    }
}

/// Returns the local address of a service that listens on `listen`: loopback, if it listens on all
/// interfaces.
fn own_address(listen: SocketAddr) -> SocketAddr {
    let ip = match listen.ip() {
        ip if !ip.is_unspecified() => ip,
        IpAddr::V4(_) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::LOCALHOST.into(),
    };
    SocketAddr::new(ip, listen.port())
}

/// Silences database panics about damaged pages. They are caught and reported as errors instead.
fn hide_caught_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if is_panic_caught() {
            tracing::debug!(%panic, "the database found a corrupt page");
        } else {
            print(panic);
        }
    }));
}
