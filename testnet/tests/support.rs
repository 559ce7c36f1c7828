//! The programs under test, and the processes that they start.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::OnceLock;
use sysinfo::{Pid, ProcessesToUpdate, System};
use timecoin_harness::{build, command, output};
use timecoin_testnet::cluster::ClusterOptions;

pub const TESTNET: &str = env!("CARGO_BIN_EXE_testnet");

/// Builds the node executable and returns its path. Cargo does not build other packages' binaries
/// for a test, so an existing one may be stale.
pub fn timed() -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    // Building a test of the node gives all crates the features that they have in this run, so nothing is built twice.
    PROGRAM.get_or_init(|| build(&["test", "--no-run", "--test", "stopwatch"], "timed"))
}

/// Returns the options of a cluster on free ports, with blocks of 300 ms.
pub fn options(nodes: usize, directory: &Path, epoch_blocks: u64, setting: Option<&str>) -> ClusterOptions {
    ClusterOptions {
        nodes,
        directory: directory.to_owned(),
        base_port: None,
        program: timed().to_owned(),
        block_time_ms: 300,
        epoch_blocks,
        rules: None,
        log_level: "info".into(),
        settings: Vec::from_iter(setting.map(str::to_owned)),
    }
}

/// Runs `testnet` to completion.
pub fn testnet(arguments: &[&str]) -> Output {
    output(command(TESTNET).args(arguments))
}

/// Returns whether the process is running.
pub fn is_running(pid: u32) -> bool {
    let mut system = System::new();
    system.refresh_processes(ProcessesToUpdate::Some(&[Pid::from_u32(pid)]), true);
    system.process(Pid::from_u32(pid)).is_some()
}

/// Returns the processes whose command line names something in `directory`.
#[cfg(unix)]
pub fn processes_in(directory: &Path) -> Vec<u32> {
    let directory = directory.to_str().unwrap();
    let mut system = System::new();
    let with_arguments = sysinfo::ProcessRefreshKind::nothing().with_cmd(sysinfo::UpdateKind::Always);
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, with_arguments);
    let names_it = |process: &sysinfo::Process| {
        process.cmd().iter().any(|argument| argument.to_string_lossy().contains(directory))
    };
    let own = std::process::id();
    system
        .processes()
        .iter()
        // Threads have the command line of their process.
        .filter(|(_, process)| process.thread_kind().is_none() && names_it(process))
        .map(|(pid, _)| pid.as_u32())
        .filter(|pid| *pid != own)
        .collect()
}

/// Waits until no process's command line mentions `directory`.
#[cfg(unix)]
pub fn all_gone(directory: &Path) {
    timecoin_harness::poll(|| match &processes_in(directory)[..] {
        [] => Ok(()),
        left => Err(format!("processes outlive the program that started them: {left:?}")),
    });
}
