//! Keeps a validator from running without its key by accident. The network would miss its votes, while
//! the node looks healthy.
//!
//! The file that records the last start also names the vote history. Backups and runs without the key
//! look there to learn whether the validator has recorded its last block (`FORMATS.md` D-3). Commands also ask here
//! whether the configured history is stale.

use crate::cli::failure::Misuse;
use crate::cli::output::Output;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use timecoin_common::files::{read_key, replace_private};
use timecoin_core::config::{Effective, NodeConfig, Origin, read_genesis};
use timecoin_core::platform::anchored;
use timecoin_core::store::{
    self, Candidate, HistoryHead, LOCK_FILE, Notes, Stale, StoreError, StoreFile, confirm_last_block, current_history,
    peek_history,
};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::transaction::Lock;

/// File in the data directory that describes the last start of `timed`.
const ROLE_FILE: &str = "role.json";

/// The paths of a node at its last start.
#[derive(PartialEq, Serialize, Deserialize)]
struct Role {
    dir: PathBuf,
    /// The vote history, if the node had a validator key.
    history: Option<PathBuf>,
}

/// Returns the role of the node in `dir` at its last start. A copy in another place has no role yet.
fn own_role(dir: &Path) -> Option<Role> {
    let role: Role = serde_json::from_slice(&std::fs::read(dir.join(ROLE_FILE)).ok()?).ok()?;
    // A node that is moved while it runs creates its old directory again, but only for the data that it saves.
    let was_moved = !role.dir.join(LOCK_FILE).exists() && role.history.as_ref().is_some_and(|history| history.exists());
    (was_moved || role.dir == dir.canonicalize().ok()?).then_some(role)
}

/// Returns the vote history that a configuration uses. Without a key, it uses none.
pub(super) fn configured_history(config: &NodeConfig) -> Option<PathBuf> {
    config.validator_key_file.as_ref().and(config.history_file.clone())
}

/// Returns the vote history with which the node in `dir` was last started.
pub(super) fn last_history(dir: &Path) -> Option<PathBuf> {
    own_role(dir)?.history
}

/// Refuses a validator's data directory if the configuration says nothing about a validator.
pub(super) fn check(effective: &Effective, config: &NodeConfig, genesis: &Genesis) -> Result<(), Misuse> {
    if config.validator_key_file.is_some() {
        return Ok(());
    }
    let dir = &config.data_dir;
    let is_validator = match own_role(dir) {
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

/// Returns the proof that a start would find `candidate` stale, if it would (D-33).
pub(super) fn staleness(config: &NodeConfig, candidate: Candidate<'_>) -> Option<Stale> {
    let key = read_key(config.validator_key_file.as_ref()?).ok()?.public();
    let genesis = read_genesis(&config.genesis).ok();
    // Without a readable genesis file, the network may be of any kind.
    let directories = Notes::directories(genesis.as_ref().map_or(NetworkKind::Mainnet, |it| it.network));
    let notes = Notes::of(key, network_of(config)?, &config.data_dir, &directories);
    store::staleness(candidate, &configured_history(config)?, &notes, genesis.map(|it| it.params))
}

/// Returns the network of a validator. Its history may be all that is left of a broken disk.
pub(super) fn network_of(config: &NodeConfig) -> Option<GenesisHash> {
    let bound = peek_history(&configured_history(config)?).and_then(|head| head.genesis);
    bound.or_else(|| Some(read_genesis(&config.genesis).ok()?.hash()))
}

/// Returns the refusal of the configured history if that is stale.
pub(super) fn stale_history(config: &NodeConfig) -> Option<StoreError> {
    Some(staleness(config, Candidate::Present)?.refusal(&current_history(&configured_history(config)?)))
}

/// Warns of a [`stale_history`], and returns whether there is one.
pub(super) fn warn_if_stale(config: &NodeConfig, output: Output) -> bool {
    stale_history(config).inspect(|refusal| output.warn(&refusal.to_string())).is_some()
}

/// Fails if the real vote history is known and is not `candidate`. Otherwise returns whether that is stale.
pub(super) fn require_real(config: &NodeConfig, candidate: Candidate<'_>) -> Result<bool, StoreError> {
    match staleness(config, candidate).zip(configured_history(config)) {
        Some((stale, path)) if stale.names_real() => Err(stale.refusal(&current_history(&path))),
        stale => Ok(stale.is_some()),
    }
}

/// Lets a start without a key offer all blocks that the directory's validator has recorded (D-3).
pub(super) fn prepare_following(config: &NodeConfig, genesis: &Genesis) {
    if config.validator_key_file.is_none()
        && let Some(history) = last_history(&config.data_dir)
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
    if own_role(&role.dir).as_ref() != Some(&role) {
        replace_private(&role.dir.join(ROLE_FILE), &serde_json::to_vec(&role)?)?;
    }
    Ok(())
}
