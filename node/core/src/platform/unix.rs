//! Linux and macOS.

use super::signals::Requests;
use super::{Ownership, ProcessorWaits, ServiceState, User};
use rustix::process::{Resource, geteuid, getrlimit};
use std::ffi::OsStr;
use std::fs::{File, Metadata, Permissions};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpSocket;
use tokio::signal::unix::{SignalKind, signal};

/// Maximum length of a status line. Systemd drops a message of more than 4,096 bytes.
const STATUS_CHARS_MAX: usize = 1_000;

/// Creates a file that only its owner can read. Fails if the path exists, even as a link.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).create_new(true).mode(0o600).open(path)
}

/// Creates a symbolic link to an existing file or directory.
pub fn create_link(target: &Path, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// Lets every user read a file.
pub fn make_public(path: &Path) -> io::Result<()> {
    std::fs::set_permissions(path, Permissions::from_mode(0o644))
}

/// Returns the owner and permissions of a file.
pub fn ownership(file: &Metadata) -> Option<Ownership> {
    Some(Ownership { owner: user(file.uid()), mode: file.mode() & 0o777, process: user(geteuid().as_raw()) })
}

fn user(uid: u32) -> User {
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let line = users.lines().find(|line| line.split(':').nth(2) == Some(&uid.to_string()));
    User { uid, name: line.and_then(|line| line.split(':').next()).map(str::to_owned) }
}

/// Returns whether two existing paths are on the same file system.
pub fn is_same_disk(a: &Path, b: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|file| file.dev());
    device(a) == device(b)
}

/// Returns the device and inode of a file, or `None` if the file is deleted.
pub(crate) fn file_id(file: &Metadata) -> Option<(u64, u64)> {
    (file.nlink() > 0).then(|| (file.dev(), file.ino()))
}

/// Returns the name of an open file after any renames. Only Linux tells it.
pub(crate) fn present_name(file: &File) -> Option<PathBuf> {
    std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()
}

/// Returns the limit on open files.
pub(crate) fn open_files_max() -> usize {
    getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}

/// Returns the lowest free descriptor, if there is one.
pub(super) fn next_descriptor() -> Option<usize> {
    File::open("/dev/null").ok()?.as_raw_fd().try_into().ok()
}

/// Lets a listener bind its port again right after a restart.
pub(crate) fn reuse_address(socket: &TcpSocket) -> io::Result<()> {
    socket.set_reuseaddr(true)
}

pub(super) fn lower_thread_priority(niceness: i32) -> io::Result<()> {
    if cfg!(target_os = "linux") {
        rustix::process::setpriority_process(None, niceness)?;
    }
    Ok(())
}

/// Turns off transparent huge pages, which double a node's memory. The allocator does not ask for
/// them, but hosts set to `always` use them anyway.
pub fn disable_huge_pages() {
    // An emulator or a sandbox may refuse, which costs only memory.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// Tells systemd the state of this service, if it waits for it (`Type=notify`).
pub fn notify_service(state: ServiceState<'_>) {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty()) else { return };
    let message = match state {
        ServiceState::Ready => "READY=1\n".to_owned(),
        ServiceState::Stopping => "STOPPING=1\n".to_owned(),
        // A line end would begin another message.
        ServiceState::Status(text) => {
            let line: String = text.replace(char::is_control, " ").chars().take(STATUS_CHARS_MAX).collect();
            format!("STATUS={line}\n")
        }
        ServiceState::Delayed(time) => format!("EXTEND_TIMEOUT_USEC={}\n", time.as_micros()),
    };
    // The other messages are repeated, so they must neither wait for a busy systemd nor fill the log.
    let is_awaited = matches!(state, ServiceState::Ready | ServiceState::Stopping);
    let send = || {
        let sender = UnixDatagram::unbound()?;
        sender.set_nonblocking(!is_awaited)?;
        sender.send_to_addr(message.as_bytes(), &socket_address(&socket)?)
    };
    if let Err(error) = send()
        && is_awaited
    {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

/// Returns whether standard error goes to systemd's journal. The variable alone does not tell, since a program whose
/// output is redirected inherits it too.
pub fn logs_to_journal() -> bool {
    let Ok(journal) = std::env::var("JOURNAL_STREAM") else { return false };
    let stream = io::stderr().as_fd().try_clone_to_owned().and_then(|stream| File::from(stream).metadata());
    stream.is_ok_and(|stream| journal == format!("{}:{}", stream.dev(), stream.ino()))
}

/// Returns whether the system has no shell, as in the container image.
pub fn lacks_shell() -> bool {
    !Path::new("/bin/sh").exists()
}

/// Returns the address of a path, or of a name after `@` in Linux's abstract namespace.
fn socket_address(socket: &OsStr) -> io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = socket.as_encoded_bytes().strip_prefix(b"@") {
        use std::os::linux::net::SocketAddrExt;
        return SocketAddr::from_abstract_name(name);
    }
    SocketAddr::from_pathname(socket)
}

/// Notifies `requests` of SIGINT, SIGTERM and SIGHUP. Under `nohup`, SIGHUP stays ignored.
pub(super) fn forward_stop_signals(requests: &Arc<Requests>) -> io::Result<()> {
    for (kind, name) in [(SignalKind::interrupt(), "SIGINT"), (SignalKind::terminate(), "SIGTERM")] {
        let mut signal = signal(kind)?;
        let requests = Arc::clone(requests);
        tokio::spawn(async move {
            while signal.recv().await.is_some() {
                requests.add(name);
            }
        });
    }
    if !is_hangup_ignored() {
        let mut hangup = signal(SignalKind::hangup())?;
        let requests = Arc::clone(requests);
        // Counted once: shell and kernel both send it, and a second request aborts the stop.
        tokio::spawn(async move { hangup.recv().await.map(|()| requests.add("SIGHUP")) });
    }
    Ok(())
}

/// Logs SIGUSR1 and SIGUSR2 in place of their default action.
pub(super) fn ignore_user_signals() -> io::Result<()> {
    for (kind, name) in [(SignalKind::user_defined1(), "SIGUSR1"), (SignalKind::user_defined2(), "SIGUSR2")] {
        let mut signal = signal(kind)?;
        tokio::spawn(async move {
            while signal.recv().await.is_some() {
                tracing::info!("{name} is ignored; the log goes to standard error, so rotate it with copytruncate");
            }
        });
    }
    Ok(())
}

/// Returns whether this process ignores SIGHUP. Asking `sigaction` would need `unsafe`.
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    match mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()) {
        Some(mask) => mask & 1 == 1,
        None => {
            // Without procfs: a child inherits ignored signals, and then survives its own.
            #[expect(clippy::disallowed_methods, reason = "not a test")]
            let child = std::process::Command::new("/bin/sh").args(["-c", "kill -HUP $$"]).status();
            child.is_ok_and(|status| status.success())
        }
    }
}

/// Returns the waits of the current thread for a processor, or `None` on other systems than Linux.
pub(crate) fn processor_waits() -> Option<ProcessorWaits> {
    // The fields are nanoseconds of running, nanoseconds of waiting, and the number of time slices.
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    let mut numbers = text.split_whitespace().skip(1).map(|field| field.parse().ok());
    Some(ProcessorWaits { total: std::time::Duration::from_nanos(numbers.next()??), count: numbers.next()?? })
}

/// Returns a text that differs after each boot of the machine.
pub(crate) fn boot_id() -> Option<String> {
    if cfg!(target_os = "linux") {
        std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()
    } else {
        Some(sysinfo::System::boot_time().to_string())
    }
}

/// Returns the CPU time that the current thread has used.
pub(crate) fn thread_cpu_time() -> Option<std::time::Duration> {
    rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).try_into().ok()
}
