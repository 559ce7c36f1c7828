//! `timed relaunch export`: a survivor leaves the old network, and writes down all that it knows.

use super::{ARCHIVE, check_vacant, open_history, publish, refused, validator_of};
use crate::cli::devnet::genesis_file;
use crate::cli::failure::Failure;
use crate::cli::output::Output;
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::genesis::short;
use crate::config::read_genesis;
use crate::exit::Exit;
use crate::relaunch::{Export, RelaunchError};
use crate::status::signing;
use crate::store::{OldHistory, Remains, StoreError};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;
use timecoin_protocol::validator::Height;

/// Arguments of `relaunch export`.
#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    #[command(flatten)]
    files: FileFlags,
    /// The file to write [default: KEY.export, with the first digits of the validator key].
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

impl ExportArgs {
    pub(super) fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = self.files.read()?;
        let genesis = read_genesis(&config.genesis)?;
        let validator = validator_of(&config)?;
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
            history.compare_with(&chain, &config.data_dir);
        }
        let doubt = history.as_ref().and_then(OldHistory::doubt);
        let key = validator.as_ref().map(|(key, _)| key);
        let export = Export::collect(&genesis, &chain, history.iter().flat_map(OldHistory::records))?;
        let tip = export.tip();
        let signer = key.filter(|_| doubt.is_none());
        let bytes = export.to_bytes(signer);
        drop(export);
        let export = Export::from_bytes(&bytes).map_err(|defect| refused(RelaunchError::OwnFiles(defect)))?;
        let name = key.map_or_else(|| format!("follower-{}", tip.height), |key| short(&key.public()));
        let path = self.output.clone().unwrap_or_else(|| format!("{name}.export").into());
        check_vacant(&path, &bytes)?;
        // The signature promises that no vote follows, so the history ends before the file exists.
        history.as_mut().map(OldHistory::retire).transpose()?;
        publish(&path, &bytes)?;

        if let Some(archive) = archive {
            let (name, archive) = (&genesis.name, archive.display());
            output.note(&format!("this is an export of {name}; the chain from before the last switch is in {archive}"));
        }
        if let Some(doubt) = doubt {
            output.note(&format!("this export stands for no weight, since it may lack votes: {}", signing::why(doubt)));
        }
        let value = json!({
            "export": path, "height": tip.height, "block": tip.hash, "outputs": export.outputs.len(),
            "payments": export.bodies.len(), "validator_key": export.validator, "retired": key.is_some(),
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
}

/// Refuses a history whose last votes are about blocks that the node lacks.
fn check_caught_up(blocks: Height, history: &OldHistory) -> Result<(), Failure> {
    let history = history.tip();
    if history > blocks { Err(refused(RelaunchError::Behind { blocks, history })) } else { Ok(()) }
}
