//! `timed history`: the vote history of a validator (`SPEC.md` D-14, D-19).

use crate::cli::failure::{Failure, Misuse};
use crate::cli::output::{GOOD, Output, WARN, styled, table};
use crate::cli::timed::flags::FileFlags;
use crate::cli::timed::role;
use clap::{Args, Subcommand};
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_client::cli::confirm;
use timecoin_common::exit::Exit;
use timecoin_common::files::read_key;
use timecoin_core::clock::{date, date_text};
use timecoin_core::config::{NodeConfig, read_genesis};
use timecoin_core::status::quorum::is_own_quorum;
use timecoin_core::status::signing;
use timecoin_core::store::{
    Candidate, HistoryAt, HistoryHead, HistorySummary, Remains, StoreError, adopt_waiting, export_history,
    import_history, show_history, vouch,
};
use timecoin_protocol::engine::Cause;
use timecoin_protocol::keys::PublicKey;
use timecoin_protocol::ledger::genesis_state;
use timecoin_protocol::validator::Height;

/// Vote history commands. Stop the node first, since it locks the file.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "Examples:\n  \
    timed history show --config my-node/config.toml\n  \
    timed history export --config old/config.toml moved.history     on the old machine\n  \
    timed history import --config new/config.toml moved.history     on the new one\n\n\
    Back up the key only. Never copy the history, and never restore it from a backup: a validator that forgot votes \
    could contradict them and be punished. A lost history means waiting for a new epoch. If a third of the voting \
    weight loses it at once, follow RECOVERY.md.")]
pub enum HistoryCommand {
    /// Show the history's key, its last votes, and whether signing is enabled.
    Show(FileFlags),
    /// Export the history for another machine, and retire this copy permanently.
    Export(Portable),
    /// Import an exported history and delete the file. Never replaces a newer history.
    Import(Portable),
    /// Create a new history for an existing key; requires --never-signed.
    Create(Create),
}

/// Arguments of `export` and `import`.
#[derive(Clone, Debug, Args)]
pub struct Portable {
    #[command(flatten)]
    files: FileFlags,
    /// The exported history.
    #[arg(value_name = "FILE")]
    file: PathBuf,
}

/// Arguments of `create`.
#[derive(Clone, Debug, Args)]
pub struct Create {
    #[command(flatten)]
    files: FileFlags,
    /// Confirm that this key never signed anything on this network, or that nothing it signed still
    /// counts. If that is wrong, the validator may contradict itself and be punished.
    #[arg(long)]
    never_signed: bool,
    /// For a key that is a quorum by itself, confirm that no node or backup has a block that this node lacks
    /// [default: ask at the terminal].
    #[arg(long)]
    has_all_blocks: bool,
}

/// Returns the configuration and the vote history of a validator.
fn find(files: &FileFlags) -> Result<(NodeConfig, HistoryAt), Failure> {
    let config = files.read()?;
    let (Some(key_file), Some(path)) = (&config.validator_key_file, &config.history_file) else {
        return Err(Misuse::NoValidator.into());
    };
    let at = HistoryAt { path: path.clone(), key: read_key(key_file)?.public() };
    Ok((config, at))
}

/// Refuses the `candidate` in `file` if the next start would find it stale. Like a start, it first puts back saved data,
/// whose blocks may be the proof.
fn check(config: &NodeConfig, candidate: Candidate<'_>, file: &Path, output: Output) -> Result<(), StoreError> {
    match role::network_of(config).map_or(Ok(false), |network| adopt_waiting(&config.data_dir, network)) {
        Ok(true) => output.note("an earlier run has lost files; the data that it saved is put back"),
        Ok(false) => {}
        // A validator must be able to leave a broken disk.
        Err(error) => output.warn(&format!("the data that the node has saved cannot be put back: {error}")),
    }
    role::staleness(config, candidate).map_or(Ok(()), |stale| Err(stale.refusal(file)))
}

impl HistoryCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Show(files) => show(files, output),
            Self::Export(Portable { files, file }) => {
                let (config, at) = find(files)?;
                // Away from its data directory, nothing would expose a stale copy.
                check(&config, Candidate::Present, &at.current().path, output)?;
                let head = export_history(&at, file)?;
                let text = format!(
                    "the vote history is in {}; the one at {} has ended. Import it on the new machine, and do not copy it",
                    file.display(),
                    at.current().path.display()
                );
                tell(&at, &head, "exported", &text, output);
                Ok(Exit::Ok)
            }
            Self::Import(Portable { files, file }) => {
                let (config, at) = find(files)?;
                check(&config, Candidate::Imported(file), file, output)?;
                let head = import_history(&at, read_genesis(&config.genesis)?.hash(), file)?;
                let text =
                    format!("the vote history is at {}; {} is removed", at.current().path.display(), file.display());
                tell(&at, &head, "imported", &text, output);
                Ok(Exit::Ok)
            }
            Self::Create(Create { files, never_signed, has_all_blocks }) => {
                let (config, at) = find(files)?;
                if !never_signed {
                    return Err(Misuse::NotVouched.into());
                }
                check(&config, Candidate::Vouched(at.key), &at.current().path, output)?;
                // The refusal of a history with votes needs no question.
                let has_votes = show_history(&at)?.is_some_and(|it| it.head.voted.is_some() || it.head.is_retired);
                if !has_votes && !has_all_blocks {
                    confirm_blocks(&config, at.key)?;
                }
                vouch(&at)?;
                let text = format!("a new vote history is at {}", at.current().path.display());
                output.result(&json!({"event": "created", "key": at.key, "file": at.current().path}), || {
                    styled(GOOD, &text)
                });
                Ok(Exit::Ok)
            }
        }
    }
}

/// Asks whether the node has all blocks, if its key could replace those that it lacks.
fn confirm_blocks(config: &NodeConfig, key: PublicKey) -> Result<(), Failure> {
    match fork_danger(config, key) {
        Some(danger) if !confirm(&format!("Note that {danger}.\nIs it certain that there are no further blocks?")) => {
            Err(Failure::input(format!(
                "no history was created, since {danger}. If there are none, run `timed history create --never-signed \
                 --has-all-blocks`"
            )))
        }
        _ => Ok(()),
    }
}

/// Describes the danger if `key` is a quorum by itself. It then needs no peer before it signs (D-18), so it could
/// replace the blocks that this node lacks. Without readable data, the weights are those of genesis.
fn fork_danger(config: &NodeConfig, key: PublicKey) -> Option<String> {
    let genesis = read_genesis(&config.genesis).ok()?;
    let (state, absence) = match Remains::read(&config.data_dir, &genesis) {
        Ok(remains) => (remains.state, "this node has no blocks"),
        Err(StoreError::NoData { .. }) => (genesis_state(&genesis).ok()?, "this node has no blocks"),
        Err(_) => (genesis_state(&genesis).ok()?, "this node's blocks are in use or unreadable"),
    };
    let blocks = match state.height {
        Height(0) if state.time_ms > date().millis() => return None, // the network has not started
        Height(0) => absence.to_owned(),
        last => format!("this node's chain ends with block {last} of {}", date_text(state.time_ms)),
    };
    is_own_quorum(&state.validators, Some(key)).then(|| {
        format!(
            "this key is a quorum by itself, and {blocks}. If another node or a backup has further blocks, restore or \
             fetch them before this node signs: otherwise it signs another history, without their payments"
        )
    })
}

fn tell(at: &HistoryAt, head: &HistoryHead, event: &str, text: &str, output: Output) {
    let mut value = described(at, head);
    if let Some(fields) = value.as_object_mut() {
        fields.insert("event".into(), event.into());
    }
    output.result(&value, || styled(GOOD, text));
}

fn described(at: &HistoryAt, head: &HistoryHead) -> serde_json::Value {
    json!({
        "key": head.key,
        "file": at.current().path,
        "genesis": head.genesis,
        "voted_epoch": head.voted.map(|voted| voted.epoch),
        "voted_height": head.voted.map(|voted| voted.height),
    })
}

/// Returns whether a node that starts with this history signs, and if not, why.
fn signing_after_start(summary: &HistorySummary) -> (&'static str, Option<String>) {
    let HistorySummary { head, suspension } = summary;
    match (head.is_retired, head.doubt, suspension) {
        (true, ..) if head.is_relaunched() => {
            ("disabled", Some("a relaunch has ended it: continue with `timed relaunch switch`".to_owned()))
        }
        (true, ..) => ("disabled", Some("it was exported: the validator continues where it was imported".to_owned())),
        (_, Some(doubt), _) => {
            let wait = match doubt {
                Cause::NewerThanBlocks => "signing is disabled to the end of the last epoch that the key voted in",
                _ => "signing is disabled until an epoch begins in which the key cannot have voted",
            };
            ("disabled", Some(format!("{}; {wait}", signing::why(doubt))))
        }
        (_, None, Some(suspension)) => {
            ("disabled", Some(format!("{}; {}", signing::why(suspension.cause), signing::needs(suspension))))
        }
        (_, None, None) => ("enabled", None),
    }
}

fn show(files: &FileFlags, output: Output) -> Result<Exit, Failure> {
    let (config, at) = find(files)?;
    let Some(mut summary) = show_history(&at)? else {
        return Err(StoreError::NoHistory { path: at.path }.into());
    };
    let (word, reason) = match role::staleness(&config, Candidate::Present) {
        Some(stale) => ("disabled", Some(stale.to_string())),
        None => signing_after_start(&summary),
    };
    if summary.head.is_relaunched() {
        summary.head.voted = None; // it holds a mark in place of votes
    }
    let mut value = described(&at, &summary.head);
    if let Some(fields) = value.as_object_mut() {
        fields.insert("signing".into(), word.into());
        fields.insert("reason".into(), reason.clone().into());
    }
    output.result(&value, || {
        let none = || "none".to_owned();
        let head = &summary.head;
        let row = |what: &str, shown: String| vec![what.to_owned(), shown];
        let rows = [
            row("validator key", head.key.to_string()),
            row("file", at.current().path.display().to_string()),
            row(
                "genesis",
                head.genesis.map_or_else(|| "any, until the first start".to_owned(), |hash| hash.to_string()),
            ),
            row("last epoch voted in", head.voted.map_or_else(none, |voted| voted.epoch.to_string())),
            row("last height voted at", head.voted.map_or_else(none, |voted| voted.height.to_string())),
            row("signing", if word == "enabled" { styled(GOOD, word) } else { styled(WARN, word) }),
        ];
        table(&["", ""], rows.into_iter().chain(reason.clone().map(|reason| row("why", reason))))
    });
    Ok(Exit::Ok)
}
