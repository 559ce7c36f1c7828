//! Keeps a validator from running without its key by accident. The network would miss its votes, while
//! the node looks healthy.
//!
//! The file that records the last start also names the vote history. Backups and runs without the key
//! look there to learn whether the validator has recorded its last block (`STORE.md` D-3).

use crate::cli::failure::{Failure, Misuse};
use crate::cli::program::quoted;
use crate::config::{Effective, NodeConfig, Origin, read_genesis};
use crate::platform::anchored;
use crate::store::{
    HistoryHead, StoreFile, confirm_last_block, current_history, is_older_copy, is_stale, peek_history,
};
use crate::wallet::replace_private;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::transaction::Lock;

/// File in the data directory that describes the last start.
const FILE: &str = "role.json";

/// The role of a node at its last start.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Role {
    /// The data directory. A copy in another place has no role yet.
    dir: PathBuf,
    /// The vote history, if the node had a validator key.
    history: Option<PathBuf>,
}

impl Role {
    fn of(dir: &Path) -> Option<Self> {
        let role: Self = serde_json::from_slice(&std::fs::read(dir.join(FILE)).ok()?).ok()?;
        let was_moved = !role.dir.exists() && role.history.as_ref().is_some_and(|history| history.exists());
        (was_moved || role.dir == dir.canonicalize().ok()?).then_some(role)
    }
}

/// Returns the vote history that a configuration uses. Without a key, it uses none.
pub(super) fn configured_history(config: &NodeConfig) -> Option<PathBuf> {
    config.validator_key_file.as_ref().and(config.history_file.clone())
}

/// Returns the vote history with which the node in `dir` was last started.
pub(super) fn last_history(dir: &Path) -> Option<PathBuf> {
    Role::of(dir)?.history
}

/// Refuses a validator's data directory if the configuration says nothing about a validator.
pub(super) fn check(effective: &Effective, config: &NodeConfig, genesis: &Genesis) -> Result<(), Misuse> {
    if config.validator_key_file.is_some() {
        return Ok(());
    }
    let dir = &config.data_dir;
    let is_validator = match Role::of(dir) {
        Some(role) => role.history.is_some_and(|path| peek_history(&path).is_none_or(|head| counts(&head, genesis))),
        // Before the first start, and after earlier releases, the layout of `timed init` decides.
        None => {
            dir.ends_with("data")
                && !dir.join(StoreFile::Journal.name()).exists()
                && peek_history(&dir.with_file_name("validator.key.history")).is_some_and(|head| counts(&head, genesis))
        }
    };
    let is_on_purpose =
        ["validator.key_file", "validator.history_file"].iter().any(|key| effective.origin(key) != Origin::Default);
    if is_validator && is_on_purpose {
        tracing::warn!("validator.key_file is empty, so this validator only follows until it is started with its key");
    } else if is_validator {
        return Err(Misuse::Other(
            "this data directory belongs to a validator, but no validator key is configured. Name its configuration \
             with --config, or its key with validator.key_file or --validator-key. To follow without voting, pass \
             --validator-key= instead",
        ));
    }
    Ok(())
}

/// Refuses an old copy of the vote history while the last run's is at hand (D-32). The start would disable signing,
/// and so halt a small network.
pub(super) fn check_history(config: &NodeConfig) -> Result<(), Failure> {
    let files = [configured_history(config), last_history(&config.data_dir)];
    let [Some(path), Some(newer)] = files.map(|path| current_history(&path?).canonicalize().ok()) else {
        return Ok(());
    };
    if path == newer || !is_older_copy(&path, &newer) {
        return Ok(());
    }
    let [path, newer] = [path, newer].map(|path| quoted(&path.to_string_lossy()));
    Err(Failure::input(format!(
        "the vote history {path} is an old copy: the validator has voted on with {newer}. Make sure that no node runs \
         with that file, run `mv {newer} {path}`, and start again"
    )))
}

/// Returns the reason for which a start would take the vote history for an old copy, if it would. Other commands must
/// not trust that history either: away from its data directory, nothing would expose it.
pub(super) fn staleness(config: &NodeConfig) -> Option<String> {
    if let Err(failure) = check_history(config) {
        return Some(failure.to_string());
    }
    let path = current_history(&configured_history(config)?);
    let network = peek_history(&path)?.genesis.or_else(|| Some(read_genesis(&config.genesis).ok()?.hash()))?;
    is_stale(&path, &config.data_dir, network).then(|| {
        format!(
            "the vote history {} is an old copy: its data directory has later signatures or blocks. Put the real history in \
             its place. If that is lost, start the validator without a history, and see \"Signing is disabled\" in RECOVERY.md",
            path.display()
        )
    })
}

/// Returns the [`staleness`] as a warning, except for a new key beside data that was restored from a backup. That key
/// has no other history to look for.
pub(super) fn staleness_warning(config: &NodeConfig, genesis: &Genesis) -> Option<String> {
    let head = peek_history(&current_history(&configured_history(config)?));
    let is_new = Role::of(&config.data_dir).is_none() && head.is_some_and(|head| !counts(&head, genesis));
    if is_new { None } else { staleness(config) }
}

/// Lets a start without a key offer all blocks that the directory's validator has recorded (D-3).
pub(super) fn prepare_following(config: &NodeConfig, genesis: &Genesis) {
    if let Some(history) = last_history(&config.data_dir).filter(|_| config.validator_key_file.is_none())
        && let Err(error) = confirm_last_block(&config.data_dir, &history, genesis.hash())
    {
        // The start reports a directory that is in use or damaged, with its remedy.
        tracing::debug!(%error, "the last block stays unconfirmed");
    }
}

/// Returns whether the network may count on the key of a vote history.
fn counts(head: &HistoryHead, genesis: &Genesis) -> bool {
    let is_its_bond = |lock: &Lock| matches!(lock, Lock::Bond { validator, .. } if *validator == head.key);
    !head.is_retired && (head.voted.is_some() || genesis.outputs.iter().any(|output| is_its_bond(&output.lock)))
}

/// Records the role of a node that has started.
pub(super) fn record(config: &NodeConfig) -> Result<(), Box<dyn std::error::Error>> {
    let history = configured_history(config);
    let role = Role { dir: config.data_dir.canonicalize()?, history: history.as_deref().map(anchored) };
    if Role::of(&role.dir).as_ref() != Some(&role) {
        replace_private(&role.dir.join(FILE), &serde_json::to_vec(&role)?)?;
    }
    Ok(())
}
