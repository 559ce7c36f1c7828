//! `timed relaunch export`: a survivor leaves the old network, and writes down all that it knows.

use super::{ARCHIVE, failed, open_history, refused, validator_of};
use crate::cli::devnet::genesis_file;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::genesis::short;
use crate::cli::timed::role;
use clap::Args;
use serde_json::json;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;
use timecoin_client::cli::confirm;
use timecoin_common::exit::Exit;
use timecoin_common::files::{PrivateFileError, directory_of};
use timecoin_common::platform::sync_directory;
use timecoin_common::text::quoted;
use timecoin_core::clock::date_text;
use timecoin_core::config::read_genesis;
use timecoin_core::platform::{link_target, make_public, with_suffix};
use timecoin_core::relaunch::{Export, RelaunchError};
use timecoin_core::status::signing;
use timecoin_core::store::{Candidate, LongWork, OldHistory, Remains, StoreError};
use timecoin_protocol::keys::{SecretKey, Signature};
use timecoin_protocol::ledger::ChainState;
use timecoin_protocol::validator::Height;

/// Arguments of `relaunch export`.
#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    files: FileFlags,
    /// The file to write [default: KEY.export, with the first digits of the validator key].
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Confirm that the chain has stopped for good, so that the validator may end [default: ask at the terminal].
    #[arg(long)]
    chain_has_stopped: bool,
}

impl ExportArgs {
    pub(super) fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = self.files.read()?;
        let genesis = read_genesis(&config.genesis)?;
        let validator = validator_of(&config)?;
        let is_stale = role::require_real(&config, Candidate::Relaunched)?;
        let archive = Some(config.data_dir.join(ARCHIVE)).filter(|archive| archive.exists());
        let is_archived = |archive: &&PathBuf| read_genesis(&genesis_file(archive)).is_ok_and(|old| old == genesis);
        if let Some(archive) = archive.as_ref().filter(is_archived) {
            return Err(refused(RelaunchError::Switched(archive.clone())));
        }
        let chain = match Remains::read(&config.data_dir, &genesis) {
            Err(error @ StoreError::NoData { .. }) => {
                // A history with votes shows that the directory is the right one, and has lost its blocks.
                if let Some((_, at)) = validator.as_ref().filter(|(_, at)| at.current().path.exists()) {
                    check_caught_up(Height(0), &open_history(at, genesis.hash())?)?;
                }
                return Err(archive.map_or_else(|| error.into(), |archive| refused(RelaunchError::Switched(archive))));
            }
            chain => chain?,
        };
        let mut history = validator.as_ref().map(|(_, at)| open_history(at, genesis.hash())).transpose()?;
        if let Some(history) = &mut history {
            check_caught_up(chain.state.height, history)?;
            if !history.is_retired() && !self.chain_has_stopped {
                self.confirm_end(&genesis.name, &chain.state)?;
            }
            if is_stale {
                history.mark_stale();
            }
        }
        let doubt = history.as_ref().and_then(OldHistory::doubt);
        let key = validator.as_ref().map(|(key, _)| key);
        let export = Export::collect(&genesis, &chain, history.iter().flat_map(OldHistory::records))?;
        let tip = export.tip();
        let signer = if doubt.is_none() { key } else { None };
        let name = key.map_or_else(|| format!("follower-{}", tip.height), |key| short(&key.public()));
        let path = self.output.clone().unwrap_or_else(|| format!("{name}.export").into());
        let draft = Draft::write(&export, &chain, signer, &path)?;
        // The signature promises that no vote follows, so the history ends before any file has it.
        history.as_mut().map(OldHistory::retire).transpose()?;
        draft.publish(&path).map_err(unwritable(&path))?;

        if let Some(archive) = archive {
            let name = &genesis.name;
            let archive = archive.display();
            output.note(&format!("this is an export of {name}; the chain from before the last switch is in {archive}"));
        }
        if let Some(doubt) = doubt {
            output.note(&format!("this export stands for no weight, since it may lack votes: {}", signing::why(doubt)));
        }
        let value = json!({
            "export": path, "height": tip.height, "block": tip.hash, "outputs": chain.state.utxo_count,
            "payments": export.bodies.len(), "validator_key": signer.map(SecretKey::public), "retired": key.is_some(),
        });
        output.result(&value, || {
            let retired = if key.is_some() { "This validator signs nothing more on the old network.\n" } else { "" };
            format!(
                "{} has the ledger after block {}, and {} payments that are in no block.\n{retired}The file holds no \
                 secret. Send it to the other operators.",
                path.display(),
                tip.height,
                export.bodies.len()
            )
        });
        Ok(Exit::Ok)
    }

    /// Asks before a validator ends. Its files cannot show whether the chain has stopped, or only this node.
    fn confirm_end(&self, network: &str, state: &ChainState) -> Result<(), Failure> {
        let danger = format!(
            "export ends this validator on {network} for good, and is only for a chain that has stopped. This node's \
             last block is {} of {}",
            state.height,
            date_text(state.time_ms)
        );
        if confirm(&format!("An {danger}.\nHas the chain stopped for good, on all nodes?")) {
            return Ok(());
        }
        let file = self.output.as_ref().map(|file| format!(" --output {}", quoted(&file.to_string_lossy())));
        Err(Failure::input(format!(
            "nothing was exported: an {danger}. To move a validator, see MOVING.md. If the operators have agreed to \
             relaunch, run `timed relaunch export --chain-has-stopped{}`",
            file.unwrap_or_default()
        )))
    }
}

/// A checked export in a temporary file, which lacks only its signature.
struct Draft {
    file: NamedTempFile,
    signature: Signature,
}

impl Draft {
    /// Writes the export beside `path`, and reads it back. Refuses to replace a file with other content.
    fn write(export: &Export, chain: &Remains, key: Option<&SecretKey>, path: &Path) -> Result<Self, Failure> {
        let work = LongWork::counted("writing and checking the export", chain.state.utxo_count.saturating_mul(2));
        let mut file = create_draft(&link_target(path)).map_err(unwritable(path))?;
        let written = export.write(chain.outputs()?.inspect(|_| work.advance(1)), key, file.as_file_mut(), path);
        let signature = written.map_err(|error| match error {
            StoreError::Io { source, .. } => unwritable(path)(source),
            error => error.into(),
        })?;
        let draft = Self { file, signature };
        let count = |_| {
            work.advance(1);
            Ok(())
        };
        Export::read(draft.content().map_err(failed("read", path))?, path, count)?
            .map_err(|defect| refused(RelaunchError::OwnFiles(defect)))?;
        if path.exists() && !draft.equals(path).map_err(failed("read", path))? {
            return Err(Misuse::OtherContent(path.to_owned()).into());
        }
        Ok(draft)
    }

    /// Returns the bytes of the finished file.
    fn content(&self) -> io::Result<impl Read> {
        self.file.as_file().rewind()?;
        Ok(self.file.as_file().chain(self.signature.0.as_slice()))
    }

    fn equals(&self, path: &Path) -> io::Result<bool> {
        let (mut own, mut other) = (self.content()?, File::open(path)?);
        loop {
            let chunk = next_chunk(&mut own)?;
            if chunk != next_chunk(&mut other)? {
                return Ok(false);
            }
            if chunk.is_empty() {
                return Ok(true);
            }
        }
    }

    /// Adds the signature, and gives the file its name.
    fn publish(self, path: &Path) -> io::Result<()> {
        let target = link_target(path);
        let mut file = self.file.as_file();
        file.seek(io::SeekFrom::End(0))?;
        file.write_all(&self.signature.0)?;
        file.sync_all()?;
        self.file.persist(&target)?;
        sync_directory(directory_of(&target))?;
        make_public(path)
    }
}

/// Creates `TARGET.part`. The name is fixed, so that the next try replaces the draft of an interrupted one.
fn create_draft(target: &Path) -> io::Result<NamedTempFile> {
    let dir = directory_of(target);
    std::fs::create_dir_all(dir)?;
    let _ = std::fs::remove_file(with_suffix(target, ".part"));
    tempfile::Builder::new()
        .prefix(target.file_name().unwrap_or_default())
        .rand_bytes(0)
        .suffix(".part")
        .tempfile_in(dir)
}

fn next_chunk(file: impl Read) -> io::Result<Vec<u8>> {
    let mut chunk = Vec::new();
    file.take(1 << 20).read_to_end(&mut chunk).map(|_| chunk)
}

/// Blames the place of the export, since the advice for a storage error would be about the node's data.
fn unwritable(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    |source| PrivateFileError::Io { action: "write", path: path.to_owned(), source }.into()
}

/// Refuses a history whose last votes are about blocks that the node lacks.
fn check_caught_up(blocks: Height, history: &OldHistory) -> Result<(), Failure> {
    let history = history.tip();
    if history > blocks { Err(refused(RelaunchError::Behind { blocks, history })) } else { Ok(()) }
}
