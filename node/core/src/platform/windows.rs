//! Windows. New files inherit the access list of their directory.

use super::signals::Requests;
use super::{Ownership, ProcessorWaits, ServiceState};
use std::fs::{File, Metadata};
use std::io;
use std::os::windows::fs::{symlink_dir, symlink_file};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpSocket;
use tokio::signal::windows::{ctrl_break, ctrl_c, ctrl_close, ctrl_shutdown};

/// Creates a file. Fails if the path exists, even as a link.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::create_new(path)
}

/// Creates a symbolic link to an existing file or directory.
pub fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    if target.is_dir() { symlink_dir(target, link) } else { symlink_file(target, link) }
}

/// Does nothing, since the directory decides who can read a file.
pub fn make_public(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// Returns `None`, since files have no Unix owner.
pub fn ownership(_file: &Metadata) -> Option<Ownership> {
    None
}

/// Returns 0, since sockets do not run out here.
pub(super) const fn next_descriptor() -> Option<usize> {
    Some(0)
}

/// Returns whether two existing paths are on the same drive.
pub fn is_same_disk(a: &Path, b: &Path) -> bool {
    let drive = |path: &Path| Some(path.canonicalize().ok()?.components().next()?.as_os_str().to_owned());
    drive(a) == drive(b)
}

/// Returns `None`, since the standard library does not tell the identity of a file here.
pub(crate) const fn file_id(_file: &Metadata) -> Option<(u64, u64)> {
    None
}

/// Returns `None`, since open files have no path of their own here.
pub(crate) const fn present_name(_file: &File) -> Option<PathBuf> {
    None
}

/// Returns the limit on open files, which sockets do not have here.
pub(crate) fn open_files_max() -> usize {
    usize::MAX
}

/// Does nothing. Ports are free right after a restart, and `SO_REUSEADDR` would let two processes
/// share one.
pub(crate) fn reuse_address(_socket: &TcpSocket) -> io::Result<()> {
    Ok(())
}

pub(super) fn lower_thread_priority(_niceness: i32) -> io::Result<()> {
    Ok(())
}

/// Does nothing, since Windows uses large pages only on request.
pub fn disable_huge_pages() {}

/// Does nothing, since `timed` is a console program.
pub fn notify_service(_state: ServiceState<'_>) {}

/// Returns `false`, since there is no systemd.
pub const fn logs_to_journal() -> bool {
    false
}

/// Returns `false`, since the container image is for Linux.
pub const fn lacks_shell() -> bool {
    false
}

/// Notifies `requests` of Ctrl-C, Ctrl-Break, a closed console and a shutdown.
pub(super) fn forward_stop_signals(requests: &Arc<Requests>) -> io::Result<()> {
    let mut interrupt = ctrl_c()?;
    let mut pause = ctrl_break()?;
    let mut close = ctrl_close()?;
    let mut shutdown = ctrl_shutdown()?;
    let requests = Arc::clone(requests);
    tokio::spawn(async move {
        loop {
            requests.add(tokio::select! {
                Some(()) = interrupt.recv() => "Ctrl-C",
                Some(()) = pause.recv() => "Ctrl-Break",
                Some(()) = close.recv() => "a closed console",
                Some(()) = shutdown.recv() => "a shutdown",
                else => return,
            });
        }
    });
    Ok(())
}

/// Does nothing, since Windows has no such signals.
pub(super) fn ignore_user_signals() -> io::Result<()> {
    Ok(())
}

/// Returns `None`: Windows does not report the waits of a thread for a processor.
pub(crate) const fn processor_waits() -> Option<ProcessorWaits> {
    None
}

/// Returns `None`: Windows derives the time of its boot from the date.
pub(crate) const fn boot_id() -> Option<String> {
    None
}

/// Returns `None`: Windows counts the CPU time of a thread too coarsely.
pub(crate) const fn thread_cpu_time() -> Option<std::time::Duration> {
    None
}
