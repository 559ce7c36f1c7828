//! `time-cli address`.

use super::keystore::SPARE_KEYS;
use super::node_args::NodeArgs;
use super::output::Output;
use super::source::WalletSource;
use super::state::counter;
use super::wallet_file::{WalletFile, exported, look_ahead, recognize_created};
use crate::Error;
use crate::chain::balance_cache::Recheck;
use crate::exit::Exit;
use crate::keys::{ADDRESSES_MAX, GAP, Keystore, UnlockedWallet, directory_of, link_target, replace_private};
use crate::platform::lock_directory;
use crate::system::System;
use clap::{Args, Subcommand};
use serde_json::json;

const EXPORT_AGAIN: &str = "bring its file to the keystore, and extend it with `time-cli wallet export FILE`";

/// Arguments of `address`.
#[derive(Clone, Debug, Args)]
pub struct AddressArgs {
    #[command(subcommand)]
    command: Option<AddressCommand>,
}

#[derive(Clone, Debug, Subcommand)]
enum AddressCommand {
    /// Make a new address. The wallet first asks a node which ones its copies have used.
    New {
        /// Number of addresses to make.
        #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..10_000))]
        count: u16,
        /// Continue after the first N addresses. It needs no node. A restored wallet needs it once if no node has all
        /// blocks.
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(0..10_000))]
        after: Option<u16>,
    },
}

impl AddressArgs {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let addresses = match self.command {
            None => Vec::from_iter(source.read()?.addresses().pop()),
            Some(AddressCommand::New { count, after }) => {
                make(count.into(), after.map(usize::from), node, source, output).await?
            }
        };
        output.result(&json!({"address": addresses.last(), "addresses": addresses}), || addresses.join("\n"));
        Ok(Exit::Ok)
    }
}

/// Searches for the addresses in use, and returns their number. `known` is the count of a wallet with a counter.
async fn search(
    node: &NodeArgs,
    source: &WalletSource,
    unlocked: Option<&UnlockedWallet>,
    known: Option<usize>,
    output: Output,
) -> Result<usize, Error> {
    let connected = source.connect(node, output).await?;
    if known.is_none() {
        // Without a count, a search that finds no use leaves no record.
        counter(connected.state.as_ref(), connected.home).raise(connected.chain.host(), 1, 0).await?;
    }
    let recheck = if known.is_some() { Recheck::Active } else { Recheck::All };
    let mut found = source.search(connected, unlocked, recheck, output).await?;
    if known.is_some_and(|known| found.owners.len() > known) {
        output.warn("a copy of this wallet has handed out addresses; those that were not paid yet may be repeated");
        found = source.search(source.connect(node, output).await?, unlocked, Recheck::All, output).await?;
    }
    found.chain.ensure_recent(&found.survey.view).map(|()| found.owners.len())
}

/// Adds addresses to the wallet's file, after all that are known to be used, and returns them.
async fn make(
    count: usize,
    after: Option<usize>,
    node: &NodeArgs,
    source: &WalletSource,
    output: Output,
) -> Result<Vec<String>, Error> {
    let path = source.file()?;
    let file = source.read()?;
    let state = source.state(file.home()?, file.network()).ok().flatten();
    let host = &System::without_nodes();
    let counter = counter(state.as_ref(), file.home()?);
    // Every child is hardened, so a new address needs the secret.
    let unlocked = if let WalletFile::Keystore(keystore) = &file { Some(source.unlock(keystore)?) } else { None };
    let capacity = if let WalletFile::WatchOnly(wallet) = &file { wallet.keys.len() } else { ADDRESSES_MAX };
    recognize_created(host, &file, state.as_ref()).await?;
    let noted = counter.notes(host).await?.count().map(|noted| noted.max(file.count()));
    let found = search(node, source, unlocked.as_ref().map(|(wallet, _)| wallet), noted, output).await;
    // A wallet without a further key is refused below, with that reason.
    if after.is_none() && file.count() < capacity {
        let counted = counter.notes(host).await?.ensure_counted(capacity);
        // A new wallet that has never reached a node, such as a cold one, needs none.
        let is_cold = counted.is_ok() && state.as_ref().is_some_and(|state| !state.trust_file().exists());
        if found.is_err() && !is_cold {
            output.note(
                "only a node shows which addresses a copy of this wallet has used; `--after N` states it instead",
            );
            return found.map(|_| Vec::new());
        }
        counted?;
    }
    let used = found.ok().max(noted).max(after);
    // Without the lock, concurrent commands would derive the same address. Some network file
    // systems cannot lock a directory.
    let _lock = lock_directory(directory_of(&link_target(&path))).ok();
    let file = source.read()?;
    let first = file.count().max(used.unwrap_or_default());
    let end = first + count;
    let known = file.known_owners(state.as_ref())?.len();
    let addresses = match (file, unlocked) {
        (WalletFile::Keystore(_), Some((_, passphrase))) => {
            // The export of one key is for a group, and watches nothing.
            if let Some(keys) = exported(state.as_ref()).filter(|keys| (2..end).contains(keys) && end <= ADDRESSES_MAX)
            {
                let wanted = (end + SPARE_KEYS).min(ADDRESSES_MAX);
                return Err(Error::input(format!(
                    "the watch-only wallet has only {keys} keys, and would miss payments to further addresses; bring \
                     its file here, and extend it with `time-cli wallet export FILE --keys {wanted}`"
                )));
            }
            let mut wallet = Keystore::read(&path)?.unlock(&passphrase)?;
            wallet.extend_to(end)?;
            if known < (end + GAP).min(ADDRESSES_MAX) {
                look_ahead(&wallet, end, state.as_ref());
            }
            wallet.seal(&Keystore::spelling(&passphrase))?.replace(&path)?;
            wallet.addresses()
        }
        (WalletFile::WatchOnly(mut wallet), _) if end <= wallet.keys.len() => {
            wallet.addresses = end;
            replace_private(&path, format!("{wallet}\n").as_bytes())?;
            WalletFile::WatchOnly(wallet).addresses()
        }
        (WalletFile::WatchOnly(wallet), _) if wallet.group().is_some() => {
            return Err(Error::input("a group has only one address, which `time-cli address` shows"));
        }
        _ if known == 1 => {
            return Err(Error::input(format!(
                "the watch-only wallet has only one key, and so one address. If it is an export, {EXPORT_AGAIN}"
            )));
        }
        _ => {
            return Err(Error::input(format!("the watch-only wallet has only {known} keys; {EXPORT_AGAIN}")));
        }
    };
    if after.is_some() {
        counter.state(host, first).await?;
    }
    counter.raise(host, end, 0).await?;
    Ok(addresses.into_iter().skip(first).collect())
}
