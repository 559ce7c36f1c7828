//! `timed config`: check, show, default.

use super::flags::NodeFlags;
use super::role;
use crate::cli::failure::Failure;
use crate::cli::output::{DIM, GOOD, Output, print, styled, table};
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use std::path::PathBuf;
use timecoin_common::exit::Exit;
use timecoin_common::files::{PrivateFileError, read_key};
use timecoin_core::config::{
    ConfigError, DEFAULT_FILE, Effective, GenesisFile, NodeConfig, Origin, Sources, load, parse, read_genesis,
};
use timecoin_core::node::{StartError, check_files, credentials_warning, read_credentials};
use timecoin_core::store::HistoryAt;
use timecoin_protocol::ledger::genesis_state;

/// Configuration subcommands.
#[derive(Debug, Subcommand)]
pub enum ConfigCommand {
    /// Report all errors in a configuration file.
    ///
    /// The environment is ignored. Files named in the configuration are checked too; missing ones
    /// are errors only with --files.
    Check(CheckArgs),
    /// Show the effective values and the source of each: default, file, environment or flag.
    Show(Box<NodeFlags>),
    /// Print the commented default file.
    Default,
}

/// Arguments of `config check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// The configuration file.
    file: PathBuf,
    /// Check the keys, the vote history and the genesis file as a start does, also while the node runs. A missing
    /// file is then an error. The databases are not opened.
    #[arg(long)]
    files: bool,
}

impl ConfigCommand {
    /// Runs the command.
    pub fn run(&self, output: Output) -> Result<Exit, Failure> {
        match self {
            Self::Check(args) => args.run(output),
            Self::Show(flags) => show(flags, output),
            Self::Default => {
                print(DEFAULT_FILE.trim_end());
                Ok(Exit::Ok)
            }
        }
    }
}

impl CheckArgs {
    fn run(&self, output: Output) -> Result<Exit, Failure> {
        let sources = Sources { file: Some(self.file.clone()), ..Sources::default() };
        let effective = load(&sources)?;
        let config = parse(&effective)?;
        let missing: Vec<Failure> =
            [check_genesis(&config), check_validator_key(&config)].into_iter().filter_map(Result::err).collect();
        let mut notes = Vec::new();
        for failure in missing {
            if self.files || !is_missing(&failure) {
                return Err(failure);
            }
            notes.push(failure.to_string());
        }
        if let Some(file) = config.rpc.as_ref().and_then(|rpc| rpc.credentials_file.as_deref()) {
            match read_credentials(&effective, file) {
                Err(error) if !self.files && !file.exists() => notes.push(error.to_string()),
                result => drop(result?),
            }
            notes.extend(credentials_warning(file));
        }
        if self.files {
            check_node_key(&config)?;
            notes.extend(check_start(&effective, &config)?);
        }
        notes.iter().for_each(|note| output.note(note));
        let value = json!({"file": self.file, "valid": true, "notes": notes});
        output.result(&value, || format!("{} {} is valid", styled(GOOD, "ok:"), self.file.display()));
        Ok(Exit::Ok)
    }
}

fn check_genesis(config: &NodeConfig) -> Result<(), Failure> {
    let genesis = read_genesis(&config.genesis)?;
    genesis_state(&genesis).map_err(StartError::Genesis)?;
    Ok(())
}

fn check_validator_key(config: &NodeConfig) -> Result<(), Failure> {
    if let Some(file) = &config.validator_key_file {
        read_key(file)?;
    }
    Ok(())
}

fn check_node_key(config: &NodeConfig) -> Result<(), Failure> {
    match read_key(&config.node_key_file) {
        // The start creates this key, but does not replace a link.
        Err(PrivateFileError::Missing(path)) if !path.is_symlink() => Ok(()),
        read => Ok(read.map(drop)?),
    }
}

/// Fails if a start would find that the files do not belong together. Returns a note if the start needs a validator
/// key that the file lacks, which is no error, since a flag or a variable may name it.
fn check_start(effective: &Effective, config: &NodeConfig) -> Result<Option<String>, Failure> {
    let network = GenesisFile::read(&config.genesis)?;
    let note = role::check(effective, config, &network.genesis).err().map(|_| {
        "the data directory belongs to a validator, but this file names no key; the start fails unless a flag or a \
         variable names one"
            .to_owned()
    });
    let key = config.validator_key_file.as_deref().map(read_key).transpose()?;
    let history = key.zip(config.history_file.clone()).map(|(key, path)| HistoryAt { path, key: key.public() });
    let checkpoints = [config.checkpoints.clone(), network.checkpoints].concat();
    let now_ms = timecoin_core::clock::date().millis();
    check_files(&config.data_dir, history.as_ref(), &network.genesis, &checkpoints, now_ms)?;
    Ok(note)
}

const fn is_missing(failure: &Failure) -> bool {
    matches!(failure, Failure::Config(ConfigError::NoGenesis(_)) | Failure::File(PrivateFileError::Missing(_)))
}

fn show(flags: &NodeFlags, output: Output) -> Result<Exit, Failure> {
    let effective = flags.load()?;
    parse(&effective)?;
    let values = effective.values();
    let object = values.iter().map(|(key, value, origin)| {
        (key.name.to_owned(), json!({"value": value, "origin": origin, "variable": key.variable()}))
    });
    output.result(&Value::Object(object.collect()), || {
        table(
            &["KEY", "VALUE", "FROM"],
            values.iter().map(|(key, value, origin)| {
                let from = origin.to_string();
                let from = if *origin == Origin::Default { styled(DIM, &from) } else { from };
                vec![key.name.to_owned(), value.to_string(), from]
            }),
        )
    });
    Ok(Exit::Ok)
}
