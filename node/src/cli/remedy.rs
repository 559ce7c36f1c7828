//! Completes the commands that messages recommend, so that they can be pasted.
//!
//! A library's message says `timed db repair`. That command finds the node only with the flags of
//! the command that failed, such as `--config`.

use super::program::quoted;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// Beginnings of the commands that act on the same node as the one that failed.
const SAME_NODE: [&str; 4] = ["timed db ", "timed history show", "timed history import", "timed validator status"];
/// The health check, which also acts on the same node, but accepts only `--config`.
const HEALTHCHECK: &str = "timed healthcheck";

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
    }

    fn complete(&self, message: &str) -> String {
        let parts = message.split('`').map(|part| {
            let is_same_node = SAME_NODE.iter().any(|command| part.starts_with(command));
            let takes = |flag: &str| is_same_node || part.starts_with(HEALTHCHECK) && flag == "--config";
            let flags = self.flags.iter().filter(|(flag, _)| takes(flag));
            flags.fold(part.to_owned(), |command, (flag, value)| format!("{command} {flag} {}", quoted(value)))
        });
        parts.collect::<Vec<_>>().join("`")
    }
}

/// Returns a message whose commands have the flags that locate the node's files.
pub(super) fn completed(message: &dyn std::fmt::Display) -> String {
    let message = message.to_string();
    NODE.get().map(|node| node.complete(&message)).unwrap_or(message)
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
        let node = NamedNode { flags: vec![("--config", "my node/config.toml".to_owned())], validator_key: None };
        assert_eq!(
            node.complete("run `timed db repair`, or `timed history export` on the old machine"),
            "run `timed db repair --config 'my node/config.toml'`, or `timed history export` on the old machine"
        );
    }

    #[test]
    fn the_health_check_gets_only_the_flag_that_it_takes() {
        let flags = vec![("--config", "a.toml".to_owned()), ("--data-dir", "b".to_owned())];
        let completed = NamedNode { flags, validator_key: None }.complete("`timed healthcheck --verbose` says why");
        assert_eq!(completed, "`timed healthcheck --verbose --config a.toml` says why");
    }
}
