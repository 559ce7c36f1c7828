//! `timed db`: maintenance of a stopped node's files (`SPEC.md` D-22).

use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{BAD, GOOD, Output, styled, table};
use crate::cli::remedy::completed;
use crate::cli::timed::flags::FileFlags;
use crate::config::{NodeConfig, read_genesis};
use crate::exit::Exit;
use crate::store::{FileUse, Remedy, Statistics, StoreError, StoreFile, Upkeep, UpkeepReport};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::path::Path;
use timecoin_protocol::hash::GenesisHash;

/// Database commands. Stop the node first, since it locks its directory.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "Examples:\n  \
    timed db stats --config my-node/config.toml\n  \
    timed db verify --config my-node/config.toml\n  \
    timed db repair --config my-node/config.toml\n\n\
    None of these commands changes the vote history of a validator.")]
pub enum DbCommand {
    /// Show what is stored, and the size of each table.
    Stats(FileFlags),
    /// Check all files without changing them: exit code 0 if they are intact, 4 if one is damaged.
    Verify(Verify),
    /// Check all files, and rebuild damaged ones.
    Repair(Repair),
    /// Return unused disk space to the system.
    Compact(FileFlags),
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
    /// If the blocks are damaged, delete them: the node fetches them again, so other nodes must
    /// have them.
    #[arg(long)]
    delete_blocks: bool,
}

fn open(files: &FileFlags) -> Result<(NodeConfig, Upkeep), Failure> {
    let config = files.read()?;
    let history = config.validator_key_file.as_ref().and(config.history_file.clone());
    let upkeep = Upkeep::of(&config.data_dir, history)?;
    Ok((config, upkeep))
}

impl DbCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Stats(flags) => stats(flags, output),
            Self::Verify(arguments) => verify(arguments, output),
            Self::Repair(arguments) => repair(arguments, output),
            Self::Compact(flags) => compact(flags, output),
        }
    }
}

fn stats(flags: &FileFlags, output: Output) -> Result<Exit, Failure> {
    let (config, upkeep) = open(flags)?;
    let Statistics { genesis, blocks, checkpoint, files } = upkeep.statistics()?;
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
        "checkpoint": checkpoint,
        "files": files.iter().map(described).collect::<Vec<_>>(),
    });
    output.result(&value, || {
        let heights = match blocks {
            Some((first, last)) => format!("blocks {first} to {last}"),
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
    let (config, upkeep) = open(&arguments.files)?;
    let genesis = read_genesis(&config.genesis)?;
    let UpkeepReport { sound, faults } = upkeep.verify(&genesis, arguments.signatures, &|text| output.detail(text));
    let exit = faults.first().map_or(Exit::Ok, StoreError::exit);
    let texts = texts(&faults);
    let (remedies, _) = upkeep.remedies(faults);
    let value = json!({"event": if texts.is_empty() { "sound" } else { "damaged" }, "sound": sound, "faults": texts});
    output.result(&value, || {
        let sound = sound.iter().map(|text| format!("{} {text}", styled(GOOD, "ok:")));
        let end = match remedies.as_slice() {
            [] if texts.is_empty() => styled(GOOD, "all files are in order"),
            [] => "nothing was changed".to_owned(),
            all if all.contains(&Remedy::DeleteBlocks) => {
                completed(&"nothing was changed; run `timed db repair --delete-blocks`")
            }
            _ => completed(&"nothing was changed; run `timed db repair`"),
        };
        sound.chain(fault_lines(&texts)).chain([end]).collect::<Vec<_>>().join("\n")
    });
    Ok(exit)
}

fn repair(arguments: &Repair, output: Output) -> Result<Exit, Failure> {
    let (config, upkeep) = open(&arguments.files)?;
    let genesis = read_genesis(&config.genesis)?;
    let report = upkeep.verify(&genesis, false, &|text| output.detail(text));
    let (remedies, left) = upkeep.remedies(report.faults);
    if remedies.contains(&Remedy::DeleteBlocks) && !arguments.delete_blocks {
        return Err(Misuse::BlocksDamaged.into());
    }
    let mut done = Vec::new();
    for remedy in remedies {
        let (doing, text) = described(remedy);
        output.detail(&doing);
        upkeep.apply(remedy, &genesis)?;
        done.push(text);
    }
    output.result(&json!({"event": "repaired", "done": done, "faults": texts(&left)}), || {
        let end = match (done.is_empty(), left.is_empty()) {
            (true, true) => styled(GOOD, "all files are in order; nothing was changed"),
            (false, true) => styled(GOOD, "the node can start"),
            (_, false) => "manual action is needed".to_owned(),
        };
        done.iter().cloned().chain(fault_lines(&texts(&left))).chain([end]).collect::<Vec<_>>().join("\n")
    });
    Ok(left.first().map_or(Exit::Ok, StoreError::exit))
}

/// Returns the messages to print before and after a repair.
fn described(remedy: Remedy) -> (String, String) {
    let [doing, done] = match remedy {
        Remedy::FindFreePages(file) => {
            return (format!("{file}: looking for free pages"), format!("{file}: its list of free pages was rebuilt"));
        }
        Remedy::DeleteJournal => ["deleting journal.log", "journal.log was deleted; the next start begins a new one"],
        Remedy::RebuildLedger => ["rebuilding ledger.redb", "ledger.redb was rebuilt from the blocks"],
        Remedy::DeleteBlocks => [
            "deleting ledger.redb and blocks.redb",
            "ledger.redb and blocks.redb were deleted; at the next start the node syncs again from its peers",
        ],
    };
    (doing.to_owned(), done.to_owned())
}

fn compact(flags: &FileFlags, output: Output) -> Result<Exit, Failure> {
    let (_, upkeep) = open(flags)?;
    let mut sizes = Vec::new();
    for file in [StoreFile::Blocks, StoreFile::Ledger] {
        output.detail(&format!("{file}: compacting"));
        sizes.extend(upkeep.compact(file)?.map(|(before, after)| (file, before, after)));
    }
    let value =
        sizes.iter().map(|(file, before, after)| json!({"file": file.name(), "before": before, "after": after}));
    output.result(&json!({"event": "compacted", "files": value.collect::<Vec<_>>()}), || {
        let rows = sizes.iter().map(|(file, before, after)| vec![file.to_string(), size(*before), size(*after)]);
        table(&["FILE", "BEFORE", "AFTER"], rows)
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
fn size(bytes: u64) -> String {
    match bytes {
        0..10_000 => format!("{bytes} B"),
        10_000..10_000_000 => format!("{} kB", bytes / 1_000),
        10_000_000..10_000_000_000 => format!("{} MB", bytes / 1_000_000),
        _ => format!("{} GB", bytes / 1_000_000_000),
    }
}
