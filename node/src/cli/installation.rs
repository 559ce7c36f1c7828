//! The way in which a node is installed, which decides how its operator types a command.

use super::program::{program, quoted};
use std::path::Path;
use timecoin_core::platform::{Ownership, User, lacks_shell, ownership};

/// The user of the Debian package's service.
pub(super) const SERVICE_USER: &str = "timecoin";
/// The directories in which that service can write. The first is its home.
pub(super) const SERVICE_DIRECTORIES: [&str; 2] = ["/var/lib/timecoin", "/srv/timecoin"];

/// A kind of installation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Installation {
    /// The Debian package. Its user cannot log in, so an administrator types the commands.
    Service,
    /// The container image, which has no programs but ours.
    Image,
    /// A node that belongs to the user who types the commands.
    Plain,
}

/// Returns the owner of a file, and the user of this process.
pub(super) fn ownership_of(path: &Path) -> Option<Ownership> {
    ownership(&path.metadata().ok()?)
}

/// Returns the owner of the service's home, and the user of this process, if this machine has the service.
fn service_home() -> Option<Ownership> {
    ownership_of(Path::new(SERVICE_DIRECTORIES[0])).filter(|home| home.owner.name.as_deref() == Some(SERVICE_USER))
}

/// Returns whether the service runs as `user`.
pub(super) fn is_service_user(user: &User) -> bool {
    service_home().is_some_and(|home| home.owner.uid == user.uid)
}

impl Installation {
    /// Returns the installation of the node that this process works on. Root can work on the service's `config`.
    pub(super) fn of(config: Option<&Path>) -> Self {
        let owner = config.and_then(ownership_of).map(|file| file.owner);
        let process = service_home().map(|home| home.process);
        if [owner, process].iter().flatten().any(is_service_user) {
            Self::Service
        } else if lacks_shell() {
            Self::Image
        } else {
            Self::Plain
        }
    }

    /// Returns a command of `timed` for the node's user. As root, it would leave files that the service cannot open.
    pub(super) fn as_node(self, command: &str) -> String {
        match self {
            Self::Service => format!("sudo -u {SERVICE_USER} {command}"),
            Self::Image | Self::Plain => command.to_owned(),
        }
    }

    /// Returns the command that runs `time-cli` as the user of this process, in whose home it looks for a wallet.
    pub(super) fn time_cli(self) -> String {
        match service_home().and_then(|home| home.process.name) {
            Some(user) if self == Self::Service => format!("sudo -u {} {}", quoted(&user), program("time-cli")),
            _ => program("time-cli"),
        }
    }

    /// Returns a command of the system that changes the node's files, such as `mv`, in backquotes.
    pub(super) fn on_files(self, command: &str) -> String {
        match self {
            // The administrator's own shell cannot list the service's directories.
            Self::Service if command.contains('*') => format!("`sudo sh -c {}`", quoted(command)),
            Self::Service => format!("`sudo {command}`"),
            Self::Image => {
                format!("`{command}` (as root in another container with these volumes; this one has no shell)")
            }
            Self::Plain => format!("`{command}`"),
        }
    }
}

/// Returns the start of a command of `timed` for the node of `config`.
pub(super) fn timed_for(config: &Path) -> String {
    Installation::of(Some(config)).as_node(&program("timed"))
}
