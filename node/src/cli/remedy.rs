//! Completes the commands that messages recommend, so that they can be pasted.
//!
//! A library's message says `timed db repair`. That command finds the node only with the flags of
//! the command that failed, such as `--config`, and must run as the user of the [`Installation`].

use super::installation::Installation;
use super::program::quoted;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Beginnings of the commands that act on the same node as the one that failed.
const SAME_NODE: [&str; 7] = [
    "timed db ",
    "timed history show",
    "timed history import",
    "timed history create",
    "timed relaunch export --chain-has-stopped",
    "timed relaunch switch --accept-loss",
    "timed validator status",
];
/// The health check, which also acts on the same node, but accepts only `--config`.
const HEALTHCHECK: &str = "timed healthcheck";
/// Beginnings of the commands that name the node's files themselves.
const WITH_PATHS: [&str; 2] = ["timed keys ", "timed relaunch export --config"];
/// Beginnings of the system's commands that change the node's files.
const ON_FILES: [&str; 4] = ["chmod ", "chown ", "cp ", "mv "];

/// The node that the command line of this process names.
#[derive(Debug)]
pub(super) struct NamedNode {
    /// The flags that locate its files, each with its value.
    pub flags: Vec<(&'static str, String)>,
    /// Its validator key file.
    pub validator_key: Option<PathBuf>,
}

static NODE: OnceLock<NamedNode> = OnceLock::new();

impl NamedNode {
    /// Makes this the node that later messages are about. A process names only one.
    pub(super) fn remember(self) {
        NODE.get_or_init(|| self);
        installation(); // now, since the disk may hang when a message needs it
    }
}

fn flags() -> &'static [(&'static str, String)] {
    NODE.get().map(|node| node.flags.as_slice()).unwrap_or_default()
}

/// Returns the way in which the node is installed.
pub(super) fn installation() -> Installation {
    static FOUND: OnceLock<Installation> = OnceLock::new();
    let config = flags().iter().find(|(flag, _)| *flag == "--config");
    *FOUND.get_or_init(|| Installation::of(config.map(|(_, file)| Path::new(file))))
}

/// Returns a message whose commands have the flags that locate the node's files, and fit its installation.
pub(super) fn completed(message: &dyn std::fmt::Display) -> String {
    complete(&message.to_string(), flags(), installation())
}

fn complete(mut message: &str, flags: &[(&str, String)], installation: Installation) -> String {
    let mut done = String::new();
    while let Some((before, rest)) = message.split_once('`')
        && let Some((command, after)) = rest.split_once('`')
    {
        done.push_str(before);
        done.push_str(&complete_command(command, flags, installation));
        message = after;
    }
    done + message
}

/// Returns a command as it must be typed, in backquotes.
fn complete_command(command: &str, flags: &[(&str, String)], installation: Installation) -> String {
    let is_among = |starts: &[&str]| starts.iter().any(|start| command.starts_with(start));
    if is_among(&ON_FILES) {
        return installation.on_files(command);
    }
    if !is_among(&SAME_NODE) && !is_among(&[HEALTHCHECK]) && !is_among(&WITH_PATHS) {
        return format!("`{command}`");
    }
    let takes = |flag: &str| is_among(&SAME_NODE) || is_among(&[HEALTHCHECK]) && flag == "--config";
    let flags = flags.iter().filter(|(flag, _)| takes(flag));
    let command =
        flags.fold(command.to_owned(), |command, (flag, value)| format!("{command} {flag} {}", quoted(value)));
    format!("`{}`", installation.as_node(&command))
}

/// Returns whether `path` is the validator key file of the node.
pub(super) fn is_validator_key(path: &Path) -> bool {
    NODE.get().is_some_and(|node| node.validator_key.as_deref() == Some(path))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_commands_for_the_same_node_get_its_flags() {
        let flags = [("--config", "my node/config.toml".to_owned())];
        let message = "run `timed db repair`, or `timed history export` on the old machine";
        assert_eq!(
            complete(message, &flags, Installation::Plain),
            "run `timed db repair --config 'my node/config.toml'`, or `timed history export` on the old machine"
        );
    }

    #[test]
    fn the_health_check_gets_only_the_flag_that_it_takes() {
        let flags = [("--config", "a.toml".to_owned()), ("--data-dir", "b".to_owned())];
        let completed = complete("`timed healthcheck --verbose` says why", &flags, Installation::Plain);
        assert_eq!(completed, "`timed healthcheck --verbose --config a.toml` says why");
    }

    #[test]
    fn commands_for_the_service_are_those_of_an_administrator_and_are_completed_once() {
        let message = "`timed db verify`, `mv a b`, `cp -Rp a/*.rescued b`, `timed dev`, a stray `";
        let completed = complete(message, &[], Installation::Service);
        assert_eq!(
            completed,
            "`sudo -u timecoin timed db verify`, `sudo mv a b`, `sudo sh -c 'cp -Rp a/*.rescued b'`, `timed dev`, a stray `"
        );
        assert_eq!(complete(&completed, &[], Installation::Service), completed);
    }
}
