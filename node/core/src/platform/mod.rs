//! Processes, threads and files, where they differ between operating systems.
//!
//! `unix.rs` and `windows.rs` have the same functions. No other module asks which system it runs on.

mod descriptors;
mod disk_space;
mod signals;
#[cfg_attr(unix, path = "unix.rs")]
#[cfg_attr(windows, path = "windows.rs")]
mod system;

pub(crate) use descriptors::Visitor;
pub(crate) use disk_space::DiskSpace;
pub use disk_space::free_bytes;
pub use signals::StopSignals;
pub(crate) use system::{
    boot_id, create_private_file, file_id, open_files_max, present_name, processor_waits, reuse_address,
    thread_cpu_time,
};
pub use system::{
    create_link, disable_huge_pages, is_same_disk, lacks_shell, logs_to_journal, make_public, notify_service, ownership,
};

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Niceness of the threads that serve clients, execute blocks or write checkpoints.
pub(crate) const BEHIND_CONSENSUS: i32 = 5;
/// Niceness of threads that should run only when the CPU is otherwise idle.
pub const BEHIND_EVERYBODY: i32 = 19;

/// A message to the service manager.
#[derive(Clone, Copy, Debug)]
pub enum ServiceState<'a> {
    /// The node serves its ports.
    Ready,
    /// The stop has begun.
    Stopping,
    /// A line for people.
    Status(&'a str),
    /// The start may take this long from now on.
    Delayed(Duration),
}

/// The waits of a thread that was ready to run, but had no processor.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProcessorWaits {
    pub(crate) total: Duration,
    /// Number of times that the thread got a processor.
    pub(crate) count: u64,
}

impl ProcessorWaits {
    /// Returns the mean of the waits since an earlier measurement, if there were any.
    pub(crate) fn mean_since(self, before: Self) -> Option<Duration> {
        let count = u32::try_from(self.count.checked_sub(before.count)?).ok()?;
        self.total.checked_sub(before.total)?.checked_div(count)
    }
}

/// A Unix user.
#[derive(Clone, Debug)]
pub struct User {
    /// The numeric id.
    pub uid: u32,
    /// The login name, if the system has one for the id.
    pub name: Option<String>,
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(f, "{name} (uid {})", self.uid),
            None => write!(f, "uid {}", self.uid),
        }
    }
}

/// The owner and permissions of a file, and the user of this process.
#[derive(Clone, Debug)]
pub struct Ownership {
    /// The owner of the file.
    pub owner: User,
    /// Its permission bits.
    pub mode: u32,
    /// The effective user of this process.
    pub process: User,
}

/// Returns `path` with `suffix` appended to its name. `Path::with_extension` would replace an extension.
pub fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    [path.as_os_str(), suffix.as_ref()].into_iter().collect::<std::ffi::OsString>().into()
}

/// Returns `path` as an absolute one without `..`, which would break with the directory that it leaves. Later links stay.
pub fn anchored(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    let resolve =
        |start: &Path| Some(start.canonicalize().ok()?.iter().chain(path.strip_prefix(start).ok()?).collect());
    path.ancestors().find(|start| start.ends_with("..")).and_then(resolve).unwrap_or(path)
}

/// Returns the name to which `path` is a link, or `path`. That name need not exist. Renaming onto a link would
/// replace the link.
pub fn link_target(path: &Path) -> PathBuf {
    /// The limit of Linux, which ends a loop.
    const LINKS_MAX: usize = 40;
    let next = |link: &PathBuf| Some(anchored(&link.parent()?.join(link.read_link().ok()?)));
    std::iter::successors(Some(path.to_owned()), next).take(LINKS_MAX).last().unwrap_or_default()
}

/// Lowers the current thread's priority to `niceness` (0 to 19). Does nothing outside Linux, where
/// it would affect the whole process.
pub fn lower_priority(niceness: i32) {
    if let Err(error) = system::lower_thread_priority(niceness) {
        tracing::warn!(%error, "cannot lower the priority of a thread");
    }
}

/// Raises the limit on open files and sockets as far as the system allows. The usual 1,024 is too
/// low for a network with many validators (N-19).
pub fn allow_many_files() {
    match rlimit::increase_nofile_limit(u64::MAX) {
        Ok(limit) => tracing::debug!(limit, "raised the limit on open files"),
        // The current limit may still be enough.
        Err(error) => tracing::warn!(%error, "cannot raise the limit on open files"),
    }
}
