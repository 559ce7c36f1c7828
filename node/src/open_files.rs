//! The process's limit on open files and sockets.

/// The limit is divided by this to get the descriptors reserved for outgoing connections and files.
#[cfg(unix)]
const OWN_PART: u64 = 4;

/// Raises the limit as far as the OS allows. The usual 1,024 is too low for a network with many
/// validators (N-19).
pub fn allow_many() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        if current == maximum {
            return;
        }
        match setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
            Ok(()) => tracing::debug!(?current, ?maximum, "more files may be open"),
            // The current limit may still be enough.
            Err(error) => tracing::warn!(%error, ?current, "no more files may be open than before"),
        }
    }
}

/// Returns whether enough descriptors are left for another incoming connection. Always true if
/// there is no limit.
#[must_use]
pub fn has_room() -> bool {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, getrlimit};
        use std::fs::File;
        use std::os::fd::AsRawFd as _;
        let Some(limit) = getrlimit(Resource::Nofile).current else { return true };
        // The OS assigns the lowest free descriptor.
        let Ok(next) = File::open("/dev/null") else { return false };
        u64::try_from(next.as_raw_fd()).is_ok_and(|number| number < limit - limit / OWN_PART)
    }
    #[cfg(not(unix))]
    true
}
