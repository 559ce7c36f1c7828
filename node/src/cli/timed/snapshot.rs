//! `timed snapshot`: the ledger after one block as a file (`SPEC.md` D-20).

use crate::cli::failure::Failure;
use crate::cli::output::{GOOD, Output, styled};
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::role;
use clap::{Args, Subcommand};
use serde_json::json;
use std::path::PathBuf;
use timecoin_common::exit::Exit;
use timecoin_core::clock::Clock;
use timecoin_core::config::GenesisFile;
use timecoin_core::store::{Candidate, SnapshotSummary, Trust, export_snapshot, import_snapshot};
use timecoin_protocol::hash::BlockHash;

/// Snapshot commands. Stop the node first, since it locks its directory.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "Examples:\n  \
    timed snapshot export --config my-node/config.toml chain.snapshot\n  \
    timed snapshot import --config new-node/config.toml --block HASH chain.snapshot\n\n\
    A running node writes one with `time-cli exportsnapshot`. Its source need not be trusted: it is checked against \
    its block. In a young network the first validators prove that block; later, give --block or a checkpoint. A node \
    started from a snapshot has no older blocks or transactions.")]
pub enum SnapshotCommand {
    /// Write all unspent outputs, as of the last block, into a file.
    Export(Export),
    /// Create the data directory of a new node from a snapshot file.
    Import(Import),
}

/// Arguments of `export`.
#[derive(Clone, Debug, Args)]
pub struct Export {
    #[command(flatten)]
    files: FileFlags,
    /// The file to write; it must not exist.
    #[arg(value_name = "SNAPSHOT")]
    file: PathBuf,
}

/// Arguments of `import`.
#[derive(Clone, Debug, Args)]
pub struct Import {
    #[command(flatten)]
    files: FileFlags,
    /// Hash of the snapshot's block, from a node that you trust; not needed if network.checkpoints
    /// has it.
    #[arg(long, value_name = "HASH")]
    block: Option<BlockHash>,
    /// The snapshot.
    #[arg(value_name = "SNAPSHOT")]
    file: PathBuf,
}

impl SnapshotCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        let (event, summary, text) = match self {
            Self::Export(Export { files, file }) => {
                let config = files.read()?;
                let network = GenesisFile::read(&config.genesis)?;
                let summary = export_snapshot(&config.data_dir, &network.genesis, file)?;
                role::warn_if_stale(&config, output);
                (
                    "exported",
                    summary,
                    format!("the ledger after block {} is in {}", summary.block.height, file.display()),
                )
            }
            Self::Import(Import { files, block, file }) => {
                let config = files.read()?;
                let network = GenesisFile::read(&config.genesis)?;
                role::require_real(&config, Candidate::Present)?;
                role::warn_if_stale(&config, output);
                let now_ms = Clock::start().now().millis();
                let checkpoints = [config.checkpoints, network.checkpoints].concat();
                let trust = Trust { block: *block, checkpoints: &checkpoints, known: None, now_ms };
                let summary = import_snapshot(&config.data_dir, &network.genesis, file, trust)?;
                ("imported", summary, format!("the node continues after block {} when it starts", summary.block.height))
            }
        };
        let SnapshotSummary { block, outputs } = summary;
        let value = json!({
            "event": event, "height": block.height, "block": block.hash, "checkpoint": block.to_string(), "outputs": outputs,
        });
        output.result(&value, || styled(GOOD, &format!("{text}: {outputs} outputs, block {}", block.hash)));
        Ok(Exit::Ok)
    }
}
