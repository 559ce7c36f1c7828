//! `timed relaunch`: survivors carry the money of a halted network into a new one.

mod build;
mod export;
mod switch;

use crate::cli::failure::Failure;
use crate::cli::failure::launch::{Problem, Problems};
use crate::cli::output::Output;
use clap::Subcommand;
use std::path::Path;
use timecoin_common::exit::Exit;
use timecoin_common::files::{read_key, replace_private};
use timecoin_core::config::NodeConfig;
use timecoin_core::platform::make_public;
use timecoin_core::relaunch::RelaunchError;
use timecoin_core::store::{HistoryAt, OldHistory, StoreError};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::SecretKey;

/// Node directory for the old chain, inside the data directory: only that is sure to be writable,
/// and on the same disk.
const ARCHIVE: &str = "old-chain";

/// Commands that relaunch a network.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "Use this only if the chain has stopped for good. RELAUNCH.md has the whole procedure:\n  \
    1. Each survivor stops its node, exports, and sends the file to the others.\n  \
    2. Each validator of the new network declares itself with `timed genesis join`, under a new name.\n  \
    3. Each builds from all files, and compares the hash with the others.\n  \
    4. Each switches its node, and starts it.")]
pub enum RelaunchCommand {
    /// Write a stopped node's ledger and last votes into a file. Its validator never signs on the
    /// old network again.
    Export(export::ExportArgs),
    /// Make the genesis file of the new network from exports, declarations and receipts.
    Build(build::BuildArgs),
    /// Move a stopped node to the new network. Its keys stay, and so does the old chain.
    Switch(switch::SwitchArgs),
}

impl RelaunchCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Export(args) => args.run(output),
            Self::Build(args) => args.run(output),
            Self::Switch(args) => args.run(output),
        }
    }
}

/// Wraps an error for the user.
fn refused(error: RelaunchError) -> Failure {
    Problems(vec![Problem::Relaunch(error)]).into()
}

/// Returns the key and the vote history of a node, unless it only follows.
fn validator_of(config: &NodeConfig) -> Result<Option<(SecretKey, HistoryAt)>, Failure> {
    let (Some(key_file), Some(path)) = (&config.validator_key_file, &config.history_file) else { return Ok(None) };
    let key = read_key(key_file)?;
    let at = HistoryAt { path: path.clone(), key: key.public() };
    Ok(Some((key, at)))
}

/// Opens the vote history of a validator that leaves `network`.
fn open_history(at: &HistoryAt, network: GenesisHash) -> Result<OldHistory, Failure> {
    OldHistory::open(at, network).map_err(|error| match error {
        // The store's advice is for a node that is to start.
        StoreError::Retired { path } => refused(RelaunchError::Moved(path)),
        error => error.into(),
    })
}

/// Atomically writes or replaces a world-readable file.
fn publish(path: &Path, content: &[u8]) -> Result<(), Failure> {
    replace_private(path, content)?;
    make_public(path).map_err(failed("share", path))
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    let path = path.to_owned();
    move |source| Failure::Io { action, path, source }
}

/// Refuses to replace a file that has other content.
fn check_vacant(path: &Path, content: &[u8]) -> Result<(), Failure> {
    if path.exists() && std::fs::read(path).map_err(failed("read", path))? != content {
        return Err(crate::cli::failure::Misuse::OtherContent(path.to_owned()).into());
    }
    Ok(())
}
