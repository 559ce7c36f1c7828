//! `timed db`: maintenance of a node's files (`SPEC.md` D-22).

use crate::cli::failure::file_advice::link_note;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{BAD, GOOD, Output, styled, table};
use crate::cli::remedy::completed;
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::role;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use timecoin_common::exit::Exit;
use timecoin_core::bounds::{DISK_FREE_BYTES_MIN, EPOCHS_KEPT_MIN};
use timecoin_core::config::{NodeConfig, Retention, read_genesis};
use timecoin_core::store::{
    Backup, BackupError, FileUse, Heights, Maintenance, MaintenanceReport, Remedy, SEGMENT_FOLDER, Statistics,
    StoreError, StoreFile, back_up, fullest_disk,
};
use timecoin_protocol::hash::GenesisHash;

/// Last line of a check or repair that has found no other fault.
const STALE: &str = "the data is in order, but the validator cannot sign with its vote history";

/// Database commands. Stop the node first, except for `backup`.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "Examples:\n  \
    timed db stats --config my-node/config.toml\n  \
    timed db verify --config my-node/config.toml\n  \
    timed db repair --config my-node/config.toml\n  \
    timed db backup /mnt/backup --config my-node/config.toml\n  \
    timed db prune --keep-epochs 12 --config my-node/config.toml\n\n\
    None of these commands changes the vote history of a validator.")]
pub enum DbCommand {
    /// Show what is stored, and the size of each table.
    Stats(FileFlags),
    /// Check all files without changing them: exit code 0 if they are intact, 4 if one is damaged.
    Verify(Verify),
    /// Check all files, rebuild damaged ones, and list damaged blocks for the node to fetch.
    Repair(Repair),
    /// Copy new blocks into a backup directory, and check it. The node may be running.
    Backup(BackupArgs),
    /// Return unused disk space to the system.
    Compact(FileFlags),
    /// Remove old blocks, also on a full disk. They are gone for good, so an archive refuses.
    Prune(Prune),
}

/// Arguments of `backup`.
#[derive(Clone, Debug, Args)]
pub struct BackupArgs {
    #[command(flatten)]
    files: FileFlags,
    /// A new or empty directory, or an earlier backup. It gets no keys and no vote history.
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

/// Arguments of `prune`.
#[derive(Clone, Debug, Args)]
pub struct Prune {
    #[command(flatten)]
    files: FileFlags,
    /// Number of epochs whose blocks stay, at least 12 [default: as node.keep_epochs or node.prune says]
    #[arg(long, value_name = "EPOCHS", value_parser = clap::value_parser!(u64).range(EPOCHS_KEPT_MIN..))]
    keep_epochs: Option<u64>,
}

/// Arguments of `verify`.
#[derive(Clone, Debug, Args)]
pub struct Verify {
    #[command(flatten)]
    files: FileFlags,
    /// Check the signatures of all payments and blocks as well, not only those of the last block.
    /// Takes much longer.
    #[arg(long)]
    signatures: bool,
}

/// Arguments of `repair`.
#[derive(Clone, Debug, Args)]
pub struct Repair {
    #[command(flatten)]
    files: FileFlags,
    /// If blocks are damaged, or a damaged ledger cannot be rebuilt, delete all blocks and the ledger.
    /// The node syncs again, so other nodes must have the chain.
    #[arg(long)]
    delete_blocks: bool,
}

fn open(files: &FileFlags) -> Result<(NodeConfig, Maintenance), Failure> {
    let config = files.read()?;
    let maintenance = Maintenance::of(&config.data_dir, role::configured_history(&config))?;
    Ok((config, maintenance))
}

impl DbCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Stats(flags) => stats(flags, output),
            Self::Verify(arguments) => verify(arguments, output),
            Self::Repair(arguments) => repair(arguments, output),
            Self::Backup(arguments) => backup(arguments, output),
            Self::Compact(flags) => compact(flags, output),
            Self::Prune(arguments) => prune(arguments, output),
        }
    }
}

fn stats(flags: &FileFlags, output: Output) -> Result<Exit, Failure> {
    let (config, maintenance) = open(flags)?;
    let Statistics { genesis, blocks, checkpoint, files } = maintenance.statistics()?;
    let earlier = if checkpoint.is_some() { maintenance.earlier_blocks()? } else { Heights::default() };
    let warning = genesis.and_then(|found| network_warning(found, &config.genesis));
    warning.iter().for_each(|warning| output.note(warning));
    let described = |file: &FileUse| {
        let tables = file.tables.iter().map(|table| {
            let value = json!({"rows": table.rows, "bytes": table.bytes});
            (table.name.clone(), value)
        });
        json!({
            "file": file.path, "bytes": file.bytes, "version": file.version, "tables": Value::Object(tables.collect()),
        })
    };
    let value = json!({
        "genesis": genesis,
        "warning": warning,
        "first_block": blocks.map(|(first, _)| first),
        "last_block": blocks.map(|(_, last)| last),
        "earlier_blocks": earlier,
        "checkpoint": checkpoint,
        "files": files.iter().map(described).collect::<Vec<_>>(),
    });
    output.result(&value, || {
        let heights = match blocks {
            Some((first, last)) if earlier.is_empty() => format!("blocks {first} to {last}"),
            Some((first, last)) => format!("{earlier}, and after a gap {first} to {last}"),
            None => "no blocks".to_owned(),
        };
        let checkpoint = checkpoint.map(|height| format!("; the ledger is at block {height}"));
        let rows = files.iter().flat_map(|file| {
            let version = file.version.map(|version| format!(", layout {version}")).unwrap_or_default();
            let whole = vec![format!("{}{version}", file.path.display()), String::new(), size(file.bytes)];
            let tables = file.tables.iter();
            let tables =
                tables.map(|table| vec![format!("  {}", table.name), table.rows.to_string(), size(table.bytes)]);
            std::iter::once(whole).chain(tables).collect::<Vec<_>>()
        });
        let network = genesis.map(|hash| format!("\ngenesis {hash}")).unwrap_or_default();
        format!("{heights}{}{network}\n\n{}", checkpoint.unwrap_or_default(), table(&["FILE", "ROWS", "SIZE"], rows))
    });
    Ok(Exit::Ok)
}

/// Returns a warning unless `file` describes the network `found`. Sizes need no genesis file, so
/// this is no error.
fn network_warning(found: GenesisHash, file: &Path) -> Option<String> {
    match read_genesis(file).map(|genesis| genesis.hash()) {
        Ok(expected) if expected == found => None,
        Ok(expected) => Some(StoreError::OtherGenesis { file: StoreFile::Blocks, found, expected }.to_string()),
        Err(error) => Some(format!("the network of these files was not checked: {error}")),
    }
}

fn verify(arguments: &Verify, output: Output) -> Result<Exit, Failure> {
    let (config, maintenance) = open(&arguments.files)?;
    let genesis = read_genesis(&config.genesis)?;
    let MaintenanceReport { sound, faults } =
        maintenance.verify(&genesis, arguments.signatures, &|text| output.detail(text));
    let is_stale = role::warn_if_stale(&config, output);
    let parts = [SEGMENT_FOLDER, StoreFile::Blocks.name()].map(|name| config.data_dir.join(name));
    parts.iter().filter_map(|part| link_note(part)).for_each(|note| output.note(&note));
    let exit = faults.first().map_or(Exit::Ok, StoreError::exit);
    let texts = texts(&faults);
    let (of_blocks, others) = faults.into_iter().partition::<Vec<_>, _>(StoreError::is_of_blocks);
    let can_repair_blocks =
        of_blocks.iter().any(StoreError::needs_repair) && !others.iter().any(StoreError::forbids_repair);
    let (remedies, _) = maintenance.remedies(others);
    let value = json!({"event": if texts.is_empty() { "sound" } else { "damaged" }, "sound": sound, "faults": texts});
    output.result(&value, || {
        let sound = sound.iter().map(|text| format!("{} {text}", styled(GOOD, "ok:")));
        let end = match remedies.as_slice() {
            [] if texts.is_empty() && is_stale => STALE.to_owned(),
            [] if texts.is_empty() => styled(GOOD, "all files are in order"),
            [] if !can_repair_blocks => "nothing was changed".to_owned(),
            all if all.contains(&Remedy::DeleteBlocks) => {
                completed(&"nothing was changed; bring back missing files or restore a backup if you can. Otherwise, to delete all \
                 blocks and sync again, run `timed db repair --delete-blocks`")
            }
            _ => completed(&"nothing was changed; run `timed db repair`"),
        };
        sound.chain(fault_lines(&texts)).chain([end]).collect::<Vec<_>>().join("\n")
    });
    Ok(exit)
}

fn repair(arguments: &Repair, output: Output) -> Result<Exit, Failure> {
    let (config, maintenance) = open(&arguments.files)?;
    let genesis = read_genesis(&config.genesis)?;
    let progress = |text: &str| output.detail(text);
    let mut done = Vec::new();
    let mut to_fetch = Heights::default();
    done.extend(
        maintenance.adopt_rescued(&genesis)?.then(|| "the data that the node had saved was put back".to_owned()),
    );
    let faults = if arguments.delete_blocks {
        // The blocks may be the only proof that the history is stale.
        role::stale_history(&config).map_or(Ok(()), Err)?;
        maintenance.verify(&genesis, false, &progress).faults
    } else {
        let repair = maintenance.repair_blocks(&genesis, &progress)?;
        if repair.is_salvaged {
            done.push("blocks.redb was rebuilt from its intact blocks".to_owned());
        }
        to_fetch = repair.to_fetch;
        repair.faults
    };
    let (remedies, left) = maintenance.remedies(faults);
    if remedies.contains(&Remedy::DeleteBlocks) && !arguments.delete_blocks {
        done.iter().chain(&saved_text(&maintenance)).for_each(|text| output.note(text));
        return Err(Misuse::BlocksDamaged.into());
    }
    if !to_fetch.is_empty() {
        done.push(format!("lost on this disk: {to_fetch}; after its start, the node asks its peers for a copy"));
    }
    for remedy in remedies {
        let (doing, text) = described(remedy);
        output.detail(&doing);
        maintenance
            .apply(remedy, &genesis)
            .inspect_err(|_| saved_text(&maintenance).iter().for_each(|text| output.note(text)))?;
        done.push(text);
    }
    let is_stale = role::warn_if_stale(&config, output);
    let saved: Vec<_> = maintenance.saved_files().iter().map(|file| file.display().to_string()).collect();
    let value =
        json!({"event": "repaired", "done": done, "to_fetch": to_fetch, "saved": saved, "faults": texts(&left)});
    output.result(&value, || {
        let end = match (done.is_empty(), left.is_empty()) {
            (_, true) if is_stale => STALE.to_owned(),
            (true, true) => styled(GOOD, "all files are in order; nothing was changed"),
            (false, true) => styled(GOOD, "the node can start"),
            (_, false) => "manual action is needed".to_owned(),
        };
        let done = done.iter().cloned().chain(saved_text(&maintenance));
        done.chain(fault_lines(&texts(&left))).chain([end]).collect::<Vec<_>>().join("\n")
    });
    Ok(left.first().map_or(Exit::Ok, StoreError::exit))
}

/// Returns the message about the files that repairs have replaced, if there are any.
fn saved_text(maintenance: &Maintenance) -> Option<String> {
    let files: Vec<_> = maintenance.saved_files().iter().map(|file| file.display().to_string()).collect();
    (!files.is_empty()).then(|| {
        format!(
            "old files are kept as {}; the node does not use them, and deleting them frees their space",
            files.join(", ")
        )
    })
}

/// Returns the messages to print before and after a repair.
fn described(remedy: Remedy) -> (String, String) {
    let [doing, done] = match remedy {
        Remedy::FindFreePages(file) => {
            return (format!("{file}: looking for free pages"), format!("{file}: its list of free pages was rebuilt"));
        }
        Remedy::DeleteJournal => {
            ["setting journal.log aside", "journal.log was set aside; the next start begins a new one"]
        }
        Remedy::RebuildLedger => ["rebuilding ledger.redb", "ledger.redb was rebuilt from the blocks"],
        Remedy::DeleteBlocks => [
            "deleting the ledger and all blocks",
            "the ledger and all blocks were deleted; at the next start the node syncs again from its peers",
        ],
    };
    (doing.to_owned(), done.to_owned())
}

fn backup(arguments: &BackupArgs, output: Output) -> Result<Exit, Failure> {
    let config = arguments.files.read()?;
    let genesis = read_genesis(&config.genesis)?;
    let history = role::configured_history(&config).or_else(|| role::last_history(&config.data_dir));
    let progress = |text: &str| output.detail(text);
    let result = back_up(&config.data_dir, history.as_deref(), &arguments.directory, &genesis, &progress);
    let Backup { blocks, copied, missing, last } = result.map_err(|error| match error {
        BackupError::Refused(text) => Failure::from(Misuse::Other(text)),
        BackupError::Store(error) => error.into(),
    })?;
    let event = if missing.is_empty() { "backed_up" } else { "incomplete" };
    output.result(&json!({"event": event, "blocks": blocks, "copied": copied, "missing": missing}), || {
        let named = |heights: &Heights| if heights.is_empty() { "no blocks".to_owned() } else { heights.to_string() };
        let has = format!("copied {}; {} has {}", named(&copied), arguments.directory.display(), named(&blocks));
        if missing.is_empty() {
            return styled(GOOD, &format!("{has}, and is checked"));
        }
        if missing.ranges().all(|range| *range.start() > last) {
            let cause = format!("the backup lists {missing} without an intact copy, and the node's chain ends at {last}");
            return format!("{has}\n{} {cause}. Check its disk, and back up to a new directory", styled(BAD, "error:"));
        }
        let advice = completed(
            &"If the node still keeps that height, stop it, run `timed db repair`, start it, and back up again once it has \
              fetched a copy. Otherwise back up to a new directory",
        );
        format!("{has}\n{} the backup lacks {missing}: the node has no intact copy. {advice}", styled(BAD, "error:"))
    });
    Ok(if missing.is_empty() { Exit::Ok } else { Exit::Database })
}

fn compact(flags: &FileFlags, output: Output) -> Result<Exit, Failure> {
    let (_, maintenance) = open(flags)?;
    let mut sizes = Vec::new();
    for file in [StoreFile::Blocks, StoreFile::Ledger] {
        output.detail(&format!("{file}: compacting"));
        sizes.extend(maintenance.compact(file)?.map(|(before, after)| (file, before, after)));
    }
    let value =
        sizes.iter().map(|(file, before, after)| json!({"file": file.name(), "before": before, "after": after}));
    output.result(&json!({"event": "compacted", "files": value.collect::<Vec<_>>()}), || {
        let rows = sizes.iter().map(|(file, before, after)| vec![file.to_string(), size(*before), size(*after)]);
        table(&["FILE", "BEFORE", "AFTER"], rows)
    });
    Ok(Exit::Ok)
}

fn prune(arguments: &Prune, output: Output) -> Result<Exit, Failure> {
    let (config, maintenance) = open(&arguments.files)?;
    if config.archive {
        return Err(Failure::input(format!(
            "this node is an archive, whose old blocks no other node may have, so nothing was changed. To give the \
             archive up, remove node.archive from its settings, and run `timed db prune --keep-epochs {}`",
            arguments.keep_epochs.unwrap_or(EPOCHS_KEPT_MIN)
        )));
    }
    let retention = arguments.keep_epochs.map(Retention::Epochs).or(config.retention).ok_or(Misuse::Other(
        "this node keeps all blocks, and nothing was changed. To remove old blocks for good, run `timed db prune \
         --keep-epochs 12`, or give a larger number; node.keep_epochs lets the running node do it",
    ))?;
    let genesis = read_genesis(&config.genesis)?;
    let kept = match retention {
        Retention::Epochs(epochs) => format!("the last {epochs} epochs"),
        Retention::Bytes(bytes) => {
            format!("the last {EPOCHS_KEPT_MIN} epochs and further blocks that fit into {}", size(bytes))
        }
    };
    output.detail(&format!("removing the blocks from before {kept}"));
    let removed = maintenance.prune(&genesis, retention).inspect_err(|error| {
        let is_full = fullest_disk(&config.data_dir).is_some_and(|(free_bytes, _)| free_bytes < DISK_FREE_BYTES_MIN);
        if is_full && matches!(error, StoreError::Database { .. }) {
            output.note("the disk is full, and pruning needs a little room: free a few MB, and repeat the command");
        }
    })?;
    let free = fullest_disk(&config.data_dir).map(|(free_bytes, _)| free_bytes);
    output.result(&json!({"event": "pruned", "removed": removed, "free_bytes": free}), || {
        let free = free.map(|free| format!("; {} are free on the disk", size(free))).unwrap_or_default();
        match removed.is_empty() {
            true => format!(
                "no further block can be removed: {kept} stay, and so do all blocks that a crash has \
                 left after the ledger's checkpoint{free}"
            ),
            false => format!("removed {removed}{free}"),
        }
    });
    Ok(Exit::Ok)
}

fn texts(faults: &[StoreError]) -> Vec<String> {
    faults.iter().map(|fault| completed(fault)).collect()
}

fn fault_lines(faults: &[String]) -> impl Iterator<Item = String> {
    faults.iter().map(|fault| format!("{} {fault}", styled(BAD, "error:")))
}

/// Formats a human-readable size.
pub(super) fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{} kB", bytes / 1_000),
        10_000_000..10_000_000_000 => format!("{} MB", bytes / 1_000_000),
        _ => format!("{} GB", bytes / 1_000_000_000),
    }
}
