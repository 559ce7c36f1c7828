//! `timed relaunch switch`: moves a node to the new network, and sets the old chain aside.
//!
//! The old genesis file is saved before the new one replaces it. From then on the node refuses to
//! start with any file of the old network, so an interrupted switch is safe, and can be repeated.

use super::{ARCHIVE, failed, open_history, publish, refused, validator_of};
use crate::cli::devnet::genesis_file;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::Output;
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::role;
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_common::exit::Exit;
use timecoin_common::platform::{create_private_directory, sync_directory};
use timecoin_common::text::{quoted, read_text};
use timecoin_core::config::{GenesisFile, NodeConfig, is_json};
use timecoin_core::platform::{create_link, is_same_disk};
use timecoin_core::relaunch::{Carried, RelaunchError};
use timecoin_core::store::{
    Candidate, DAMAGE_FILE, DirectoryLock, HistoryAt, OldHistory, RESCUED_BLOCKS, SEGMENT_FOLDER, StoreError,
    last_block, segment_files, show_history,
};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::trust::Checkpoint;
use timecoin_protocol::validator::Height;

/// Name of [`ARCHIVE`] until it is complete.
const UNFINISHED: &str = "old-chain.part";
/// Files of the old network in a data directory. Without the last two, the node can start again.
const CHAIN_FILES: [&str; 14] = [
    ARCHIVE,
    "held.block",
    "journal.log",
    "local.payments",
    "next",
    "next.part",
    "peers.json",
    "profiles.json",
    RESCUED_BLOCKS,
    "snapshots",
    DAMAGE_FILE,
    SEGMENT_FOLDER,
    "ledger.redb",
    "blocks.redb",
];

/// Arguments of `relaunch switch`.
#[derive(Clone, Debug, Args)]
pub struct SwitchArgs {
    #[command(flatten)]
    files: FileFlags,
    /// The directory that `timed relaunch build` wrote.
    #[arg(value_name = "DIR", default_value = "relaunch")]
    relaunch: PathBuf,
    /// Switch although this node has later blocks than the relaunch. Their payments may be lost.
    #[arg(long)]
    accept_loss: bool,
}

impl SwitchArgs {
    pub(super) fn run(&self, output: Output) -> Result<Exit, Failure> {
        let config = self.files.read()?;
        if !config.checkpoints.is_empty() {
            return Err(refused(RelaunchError::Checkpoints));
        }
        if is_json(&config.genesis) {
            return Err(Misuse::Other("node.genesis names a JSON file, but a relaunch writes TOML").into());
        }
        let (new, carried) = self.read()?;
        let network = new.genesis.hash();
        let present = GenesisFile::read(&config.genesis)?;
        let found = present.genesis.hash();
        if ![carried.old_genesis, network].contains(&found) {
            return Err(refused(RelaunchError::NotOnOld { found, expected: carried.old_genesis }));
        }
        let lock = DirectoryLock::acquire(&config.data_dir)?;
        role::require_real(&config, Candidate::Present)?;
        let history = validator_of(&config)?.map(|(_, at)| at);
        let unfinished = lock.dir().join(UNFINISHED);
        if found != network {
            let last = last_block(&lock, &present.genesis)?;
            self.check_nothing_later(last.map_or(Height(0), |last| last.height), carried.old_height)?;
            old_history(history.as_ref(), &carried, network)?.as_mut().map(OldHistory::retire).transpose()?;
            begin_archive(&unfinished, &config, present, last)?;
            publish(&config.genesis.with_file_name(Carried::FILE), carried.to_json().as_bytes())?;
            let source = genesis_file(&self.relaunch);
            publish(&config.genesis, read_text(&source).map_err(failed("read", &source))?.as_bytes())?;
        }
        let archive = lock.dir().join(ARCHIVE);
        if unfinished.exists() {
            old_history(history.as_ref(), &carried, network)?.map(|old| old.renew(network)).transpose()?;
            move_chain(lock.dir(), &unfinished.join("data"), carried.old_genesis)?;
            rename(&unfinished, &archive)?;
        } else if has_old_files(&lock, &new, history.as_ref(), &carried)? {
            return Err(Misuse::Other(
                "the new genesis file was copied by hand, and the node still has files of the old network; put the old \
                 genesis file back, then switch again",
            )
            .into());
        }
        if history.is_some_and(|at| !at.current().path.exists()) {
            output.note("this validator has no vote history, so it will not sign at once");
        }
        let archive = Some(archive).filter(|archive| archive.exists());
        let value = json!({"network": new.genesis.name, "genesis_hash": network, "old_chain": archive});
        output.result(&value, || {
            let old = archive.iter().map(|archive| format!("\nThe old chain is in {}.", archive.display()));
            format!("This node is on the network {} ({network}).{}", new.genesis.name, old.collect::<String>())
        });
        Ok(Exit::Ok)
    }

    /// Refuses a relaunch that ends below the node's last block. It lacks payments, or the old chain still runs.
    fn check_nothing_later(&self, own: Height, carried: Height) -> Result<(), Failure> {
        if own <= carried || self.accept_loss {
            return Ok(());
        }
        Err(Failure::input(format!(
            "nothing was switched: this node has block {own}, but the relaunch knows only {carried}, so it may lack \
             final payments. If the old chain has stopped, all operators should build again with this node's export. To \
             give those payments up, and end any validator of this node on the old chain, run `timed relaunch switch \
             --accept-loss {}`",
            quoted(&self.relaunch.to_string_lossy())
        )))
    }

    /// Reads the result of `relaunch build`.
    fn read(&self) -> Result<(GenesisFile, Carried), Failure> {
        let file = GenesisFile::read(&genesis_file(&self.relaunch))?;
        file.genesis.check().map_err(StoreError::Genesis)?;
        let path = self.relaunch.join(Carried::FILE);
        let carried = serde_json::from_str(&read_text(&path).map_err(failed("read", &path))?).ok();
        let carried = carried.filter(|carried: &Carried| carried.is_of(&file.genesis));
        Ok((file, carried.ok_or_else(|| refused(RelaunchError::Carried(path)))?))
    }
}

/// Opens the vote history, unless it is missing or belongs to the `new` network already.
fn old_history(at: Option<&HistoryAt>, carried: &Carried, new: GenesisHash) -> Result<Option<OldHistory>, Failure> {
    let Some(at) = at else { return Ok(None) };
    let is_old = show_history(at)?.is_some_and(|summary| summary.head.genesis != Some(new));
    is_old.then(|| open_history(at, carried.old_genesis)).transpose()
}

/// Returns whether blocks or vote history still belong to the old network.
fn has_old_files(
    lock: &DirectoryLock,
    new: &GenesisFile,
    history: Option<&HistoryAt>,
    carried: &Carried,
) -> Result<bool, Failure> {
    let summary = history.map(show_history).transpose()?.flatten();
    match last_block(lock, &new.genesis) {
        Err(StoreError::OtherGenesis { .. }) => Ok(true),
        Err(error) => Err(error.into()),
        Ok(_) => Ok(summary.is_some_and(|summary| summary.head.genesis == Some(carried.old_genesis))),
    }
}

/// Writes the files of a node that only serves the old chain, which ends with `last`.
fn begin_archive(archive: &Path, node: &NodeConfig, old: GenesisFile, last: Option<Checkpoint>) -> Result<(), Failure> {
    drop(DirectoryLock::acquire(&archive.join("data"))?);
    // The chain never grows, so its last block stays trusted (T-3). Its peers have moved on.
    let last = last.unwrap_or(Checkpoint { height: Height(0), hash: old.genesis.hash().as_block(), time_ms: 0 });
    let checkpoints = vec![Checkpoint { time_ms: u64::MAX, ..last }];
    let old = GenesisFile { checkpoints, ..GenesisFile::new(old.genesis) };
    publish(&genesis_file(archive), old.to_toml()?.as_bytes())?;
    // A network that was itself relaunched keeps its list, which the new one is about to replace.
    let earlier = read_text(&node.genesis.with_file_name(Carried::FILE)).ok();
    let is_its_own = |text: &String| serde_json::from_str::<Carried>(text).is_ok_and(|it| it.is_of(&old.genesis));
    if let Some(text) = earlier.filter(is_its_own) {
        publish(&archive.join(Carried::FILE), text.as_bytes())?;
    }
    publish(&archive.join("config.toml"), include_bytes!("old-chain.toml"))?;
    sync_directory(&node.data_dir).map_err(failed("sync", &node.data_dir))
}

/// Moves the files of the old network. A file that is in both places is one of the new network.
fn move_chain(from: &Path, to: &Path, old: GenesisHash) -> Result<(), Failure> {
    for name in CHAIN_FILES.into_iter().filter(|name| from.join(name).exists() && !to.join(name).exists()) {
        let path = from.join(name);
        let moved = to.join(name);
        if name == SEGMENT_FOLDER && (path.is_symlink() || !is_same_disk(from, &path)) {
            // Both chains keep their blocks on that disk.
            let folder = path.join(format!("{ARCHIVE}-{old}"));
            create_private_directory(&folder)
                .and_then(|()| sync_directory(&path))
                .map_err(failed("create", &folder))?;
            for file in segment_files(from)? {
                rename(&file, &folder.join(file.file_name().unwrap_or_default()))?;
            }
            link(&folder, &moved)?;
            continue;
        }
        if path.is_symlink() {
            link(&path, &path)?; // a relative link would dangle in its new place
        }
        rename(&path, &moved)?;
    }
    Ok(())
}

/// Atomically makes `path` an absolute link to `target`.
fn link(target: &Path, path: &Path) -> Result<(), Failure> {
    let part = path.with_extension("link");
    let _ = std::fs::remove_file(&part); // left by an interrupted switch
    target.canonicalize().and_then(|target| create_link(&target, &part)).map_err(failed("link to", target))?;
    rename(&part, path)
}

fn rename(from: &Path, to: &Path) -> Result<(), Failure> {
    std::fs::rename(from, to).map_err(failed("move", from))?;
    let mut directories = [to, from].into_iter().filter_map(Path::parent);
    directories.try_for_each(|directory| sync_directory(directory).map_err(failed("sync", directory)))
}
