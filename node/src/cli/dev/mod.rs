//! `timed dev`: a whole network in one process, with funded test accounts.
//!
//! Every validator has a swarm, a database and keys of its own, and talks to the others over
//! loopback TCP and QUIC, exactly as separate processes would.

mod banner;
mod demo;
mod endpoints;
mod network;
mod servers;
mod status;

use super::STOP_GRACE;
use super::console::{self, end_line};
use super::devnet::{Devnet, SECRET_FILES, dev_phrase, hide_from_git, known_rules};
use super::failure::{Failure, Misuse};
use super::logging;
use super::output::Output;
use clap::Args;
use network::RunningNetwork;
use std::path::{Path, PathBuf};
use std::time::Duration;
use timecoin_client::Client;
use timecoin_client::cli::endpoints::Endpoints;
use timecoin_client::wallet::Phrase;
use timecoin_common::exit::Exit;
use timecoin_core::config::LogConfig;
use timecoin_core::platform::StopSignals;
use timecoin_protocol::bounds::EPOCH_BLOCKS_MIN;
use timecoin_protocol::rules::RuleSet;
use tokio_util::sync::CancellationToken;

/// Maximum time that the banner waits for the demonstration payment to become final.
const DEMO_HEAD_START: Duration = Duration::from_secs(3);
/// Default block interval, in milliseconds.
const BLOCK_TIME_MS: u64 = 1_000;
/// Default length of an epoch. It is short, so that rewards and new validators show within minutes.
const EPOCH_BLOCKS: u64 = 15;
/// Default number of validators.
const VALIDATORS: u8 = 4;
/// Time for which a temporary directory must stay away after its removal.
const REMOVAL_PAUSE: Duration = Duration::from_millis(20);
/// Maximum number of removals, so that a directory that cannot be removed delays the exit by only a second.
const REMOVALS_MAX: usize = 50;

/// Arguments of `dev`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "Examples:\n  \
    timed dev                                   everything in a temporary directory\n  \
    timed dev --data-dir devnet --rpc-port 8545 keeps its chain; the same command continues it\n  \
    timed dev --validators 7 --block-time 200")]
pub struct DevArgs {
    /// Number of validators [default: 4].
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=32))]
    validators: Option<u8>,
    /// Minimum time between blocks, in milliseconds [default: 1000].
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(50..=600_000))]
    block_time: Option<u64>,
    /// Blocks per epoch; a new validator has its full vote nine epochs after it bonds [default: 15].
    #[arg(long, value_name = "BLOCKS", value_parser = clap::value_parser!(u64).range(EPOCH_BLOCKS_MIN..=1_000_000))]
    epoch_blocks: Option<u64>,
    /// Rule set of the first epoch, for tests and for nodes of an earlier release [default: the newest].
    #[arg(long, value_name = "SET", value_parser = known_rules)]
    rules: Option<RuleSet>,
    /// Keep keys and chain in this directory, and resume an existing chain; without it, everything
    /// is deleted on exit.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Recovery phrase of the funded addresses, in place of the well-known one.
    #[arg(long, value_name = "WORDS")]
    mnemonic: Option<String>,
    #[command(flatten)]
    servers: servers::Servers,
    /// JSON file to write endpoints and accounts to; in the data directory by default.
    #[arg(long, value_name = "FILE")]
    endpoints: Option<PathBuf>,
    /// Log level (error, warn, info, debug, trace) or filter; logs go to standard error.
    #[arg(long, value_name = "LEVEL", default_value = "error")]
    log_level: String,
}

/// The network's directory. A temporary one is removed on drop.
enum Home {
    Kept(PathBuf),
    Temporary(tempfile::TempDir),
}

impl Home {
    fn path(&self) -> &Path {
        match self {
            Self::Kept(path) => path,
            Self::Temporary(directory) => directory.path(),
        }
    }
}

impl Drop for Home {
    /// Repeats the removal until it lasts. After a forced stop, threads of the nodes still create files, and even
    /// the directory.
    fn drop(&mut self) {
        let Self::Temporary(directory) = self else { return };
        for _ in 0..REMOVALS_MAX {
            let _ = std::fs::remove_dir_all(directory.path());
            std::thread::sleep(REMOVAL_PAUSE);
            if !directory.path().exists() {
                return;
            }
        }
    }
}

impl DevArgs {
    /// Runs the command.
    pub async fn run(&self, output: Output) -> Result<Exit, Failure> {
        logging::start(&LogConfig::new(&self.log_level, output.json).map_err(Misuse::LogLevel)?)?;
        timecoin_core::platform::allow_many_files();
        let mut signals = StopSignals::for_server().map_err(Failure::Runtime)?;
        self.endpoints.as_deref().map(Endpoints::check_replaceable).transpose()?;
        let home = self.home()?;
        // On another thread, so that signals are heard while the disk hangs.
        let args = self.clone();
        let path = home.path().to_owned();
        let mut prepared = tokio::task::spawn_blocking(move || args.devnet(&path));
        let devnet = tokio::select! {
            devnet = &mut prepared => devnet.map_err(|panic| Failure::Runtime(panic.into()))??,
            () = signals.requested() => return stop_after(prepared, &mut signals, output).await,
        };
        let cancel = CancellationToken::new();
        let mut starting = Box::pin(RunningNetwork::start(home.path(), &devnet, &self.servers, &cancel, output));
        let network = tokio::select! {
            network = &mut starting => network?,
            () = signals.requested() => {
                // Nodes that were merely dropped would report the removal of their files as damage.
                cancel.cancel();
                let stopped = async { Some(starting.await.ok()?.stop(output).await) };
                return stop_after(Box::pin(stopped), &mut signals, output).await;
            }
        };
        let outcome = tokio::select! {
            outcome = self.serve(&home, &devnet, &network, output) => outcome,
            failure = logging::thread_died() => Err(failure),
            () = signals.requested() => Ok(()),
        };
        end_line();
        tokio::select! {
            clean = network.stop(output) => match outcome {
                Err(failure) => Err(failure),
                Ok(()) if clean => Ok(Exit::Ok),
                Ok(()) => Err(Failure::Unclean { seconds: STOP_GRACE.as_secs() }),
            },
            () = signals.requested() => Ok(Exit::Runtime),
        }
    }

    /// Runs the network until something fails or a node is stopped over RPC.
    async fn serve(
        &self,
        home: &Home,
        devnet: &Devnet,
        network: &RunningNetwork,
        output: Output,
    ) -> Result<(), Failure> {
        network.ready().await?;
        let endpoints = endpoints::collect(home.path(), devnet, network);
        let file = self.endpoints.clone().unwrap_or_else(|| home.path().join("endpoints.json"));
        let watch = status::Watch::new(network).ok_or(Misuse::Other("a network needs a node"))?;
        let client = Client::waiting(&endpoints::first_rpc(&endpoints)?, None, demo::WAIT)?;
        let mut payment = std::pin::pin!(futures::future::maybe_done(demo::pay(&client, devnet)));
        // Scripts pay as soon as the network is announced, and would compete with this payment for coins.
        // Writing the file and the banner would also count as its time, since they share its task.
        let _ = tokio::time::timeout(DEMO_HEAD_START, &mut payment).await;
        endpoints.write(&file)?;
        banner::print(&endpoints, devnet, &file, output)?;
        status::warn_of_disabled(network, output);
        let show = async {
            payment.as_mut().await;
            if let Some(paid) = payment.take_output() {
                demo::report(&client, paid, output).await;
            }
            watch.show(output).await
        };
        tokio::select! {
            outcome = network.ended() => outcome,
            never = show => match never {},
        }
    }

    fn home(&self) -> Result<Home, Failure> {
        let failed = |path: PathBuf| move |source| Failure::Io { action: "create", path, source };
        match &self.data_dir {
            Some(path) => {
                std::fs::create_dir_all(path).map_err(failed(path.clone()))?;
                Ok(Home::Kept(path.clone()))
            }
            None => tempfile::Builder::new()
                .prefix("timecoin-dev-")
                .tempdir()
                .map(Home::Temporary)
                .map_err(failed(std::env::temp_dir())),
        }
    }

    fn devnet(&self, home: &Path) -> Result<Devnet, Failure> {
        let phrase = self.mnemonic.as_deref().map(Phrase::parse).transpose()?;
        if let Some(devnet) = Devnet::read(home)? {
            self.check_unchanged(home, &devnet, phrase.as_ref())?;
            return Ok(devnet);
        }
        refuse_foreign(home)?;
        let phrase = phrase.map_or_else(dev_phrase, Ok)?;
        let validators = self.validators.unwrap_or(VALIDATORS);
        let block_time = self.block_time.unwrap_or(BLOCK_TIME_MS);
        let epoch_blocks = self.epoch_blocks.unwrap_or(EPOCH_BLOCKS);
        let mut devnet =
            Devnet::found(timecoin_client::networks::DEV_NAME, phrase, validators.into(), block_time, epoch_blocks);
        devnet.genesis.begin_with(self.rules.unwrap_or(RuleSet::NEWEST));
        devnet.create(home)?;
        hide_from_git(home, &SECRET_FILES);
        Ok(devnet)
    }

    /// Refuses flags that contradict the existing genesis.
    fn check_unchanged(&self, home: &Path, devnet: &Devnet, phrase: Option<&Phrase>) -> Result<(), Misuse> {
        devnet.check_flags(home, self.validators, self.block_time, self.epoch_blocks, self.rules)?;
        match phrase {
            Some(phrase) if phrase.words() != devnet.phrase.words() => Err(Misuse::OtherPhrase(home.to_owned())),
            _ => Ok(()),
        }
    }
}

/// Ends the command once the network's files are `prepared`. A later start would refuse half of them.
async fn stop_after(prepared: impl Future, signals: &mut StopSignals, output: Output) -> Result<Exit, Failure> {
    let what = "the disk, to prepare the network";
    let value = serde_json::json!({"event": "stopping", "waits_for": what});
    console::event(output, &value, || format!("the stop waits for {what}"));
    tokio::select! {
        _ = prepared => Ok(Exit::Ok),
        () = tokio::time::sleep(STOP_GRACE) => Err(Failure::Unclean { seconds: STOP_GRACE.as_secs() }),
        () = signals.requested() => Ok(Exit::Runtime),
    }
}

/// Refuses a directory that contains unrelated files.
fn refuse_foreign(home: &Path) -> Result<(), Failure> {
    let failed = |source| Failure::Io { action: "read", path: home.to_owned(), source };
    let visible = |name: std::ffi::OsString| !name.to_string_lossy().starts_with('.');
    for entry in std::fs::read_dir(home).map_err(failed)? {
        if visible(entry.map_err(failed)?.file_name()) {
            return Err(Misuse::Foreign(home.to_owned()).into());
        }
    }
    Ok(())
}
