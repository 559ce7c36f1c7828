//! `timed keys`: shows a node's public keys, and optionally generates them.

use super::flags::FileFlags;
use crate::cli::devnet::{create_validator_key, hide_from_git};
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{Output, table};
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_common::exit::Exit;
use timecoin_common::files::{PrivateFileError, create_key, directory_of, read_key};
use timecoin_core::config::history_beside;
use timecoin_core::node::{keypair, random_key};
use timecoin_core::store::current_history;
use timecoin_protocol::keys::SecretKey;

/// Arguments of `keys`.
#[derive(Clone, Debug, Args)]
pub struct KeysArgs {
    /// Configuration file that names the key files [default: the variable TIMED_CONFIG, unless a flag names a key].
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Validator key file, instead of the configured one.
    #[arg(long, value_name = "FILE")]
    validator_key: Option<PathBuf>,
    /// Node key file, instead of the configured one.
    #[arg(long, value_name = "FILE")]
    node_key: Option<PathBuf>,
    /// Create keys that do not exist yet. Existing ones are never touched.
    #[arg(long)]
    generate: bool,
}

/// Paths of the key files.
struct KeyFiles {
    node: Option<PathBuf>,
    validator: Option<PathBuf>,
    /// The history of the validator key, if it is not beside it.
    history: Option<PathBuf>,
}

impl KeysArgs {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        let KeyFiles { node: node_file, validator: validator_file, history: history_file } = self.files()?;
        let node = node_file.as_deref().map(|file| self.key(file, create_node_key)).transpose()?;
        let create = |file: &Path, key: &SecretKey| create_with_history(file, history_file.as_deref(), key);
        let validator = validator_file.as_deref().map(|file| self.key(file, create)).transpose()?;
        let peer_id = node.as_ref().map(keypair).transpose()?.map(|pair| pair.public().to_peer_id().to_string());
        let validator_key = validator.as_ref().map(|key| key.public().to_string());
        let value = json!({
            "peer_id": peer_id, "node_key_file": node_file,
            "validator_key": validator_key, "validator_key_file": validator_file,
        });
        output.result(&value, || {
            let row = |what: &str, shown: &Option<String>, file: &Option<PathBuf>| {
                let file = file.as_ref().map_or_else(String::new, |file| file.display().to_string());
                vec![what.to_owned(), shown.clone().unwrap_or_else(|| "none".to_owned()), file]
            };
            let rows = [row("peer id", &peer_id, &node_file), row("validator key", &validator_key, &validator_file)];
            table(&["", "PUBLIC PART", "FILE"], rows)
        });
        Ok(Exit::Ok)
    }

    /// Returns the paths from the flags, falling back to the configuration.
    fn files(&self) -> Result<KeyFiles, Failure> {
        let node = self.node_key.clone();
        let validator = self.validator_key.clone();
        if self.config.is_none() && (node.is_some() || validator.is_some()) {
            return Ok(KeyFiles { node, validator, history: None });
        }
        let config = FileFlags::of_file(self.config.clone()).read()?;
        let node = Some(node.unwrap_or(config.node_key_file));
        Ok(match validator {
            Some(validator) => KeyFiles { node, validator: Some(validator), history: None },
            None => KeyFiles { node, validator: config.validator_key_file, history: config.history_file },
        })
    }

    fn key(
        &self,
        file: &Path,
        create: impl FnOnce(&Path, &SecretKey) -> Result<(), Failure>,
    ) -> Result<SecretKey, Failure> {
        match read_key(file) {
            Err(PrivateFileError::Missing(_)) if self.generate => {
                let key = random_key();
                create(file, &key)?;
                // The pattern also covers the vote history.
                let pattern = format!("/{}*", file.file_name().unwrap_or_default().display());
                hide_from_git(directory_of(file), &[&pattern]);
                Ok(key)
            }
            Err(PrivateFileError::Missing(file)) => Err(Misuse::NoKey(file).into()),
            result => Ok(result?),
        }
    }
}

fn create_node_key(file: &Path, key: &SecretKey) -> Result<(), Failure> {
    Ok(create_key(file, key)?)
}

/// Creates a validator key, unless the vote history of an earlier key is in the way. A new key
/// beside that history could not start, and would be mistaken for the earlier one.
fn create_with_history(file: &Path, history: Option<&Path>, key: &SecretKey) -> Result<(), Failure> {
    let history = current_history(&history.map_or_else(|| history_beside(file), Path::to_owned));
    if history.exists() {
        return Err(Failure::input(format!(
            "{} is the vote history of an earlier key, so no key was created; restore {} from its backup, or move the \
             history away if that key is lost",
            history.display(),
            file.display()
        )));
    }
    create_validator_key(file, Some(&history), key)
}
