//! `time-cli watch`.

use super::deliver::Receiver;
use super::node_args::NodeArgs;
use super::output::Output;
use super::search::{LiveAddresses, NEEDS_PASSPHRASE};
use super::source::{Connected, Keys, WalletSource};
use super::state::counter;
use super::wallet_file::{WalletFile, look_ahead, owners_of, recognize_created};
use crate::Error;
use crate::chain::balance_cache::Recheck;
use crate::chain::watch::signature::new_secret;
use crate::chain::watch::{Incoming, Watcher};
use crate::exit::Exit;
use crate::keys::{ADDRESSES_MAX, PrivateFileError, create_private, directory_of, read_address};
use crate::text::clean_text;
use clap::Args;
use serde_json::json;
use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::sync::Arc;

/// Arguments of `watch`.
#[derive(Clone, Debug, Args)]
pub struct WatchArgs {
    /// The address whose payments are reported [default: all of the wallet, also later ones].
    address: Option<String>,
    /// File that records the progress; created at the first start. Refused payments wait in
    /// FILE.state/refused.
    #[arg(long, value_name = "FILE")]
    progress: PathBuf,
    /// First block height to report, if the progress file is new or its blocks are missing [default: the oldest that a node has].
    #[arg(long, value_name = "HEIGHT")]
    from: Option<u64>,
    /// Send each payment to a URL as a webhook (standardwebhooks.com); any status of 200 to 299
    /// accepts it.
    #[arg(long, value_name = "URL", required_unless_present = "exec")]
    webhook: Option<String>,
    /// File with the secret that signs webhooks [default: webhook.secret beside the progress file, made if need be].
    #[arg(long, value_name = "FILE", requires = "webhook")]
    secret_file: Option<PathBuf>,
    /// Run a program for each payment, passing one line of JSON on standard input; exit code 0
    /// accepts the payment.
    #[arg(long, value_name = "PROGRAM [ARGUMENT]…", num_args = 1.., allow_hyphen_values = true, conflicts_with = "webhook")]
    exec: Option<Vec<String>>,
    /// Begin receipts at the checkpoint of this height instead of genesis.
    #[arg(long, value_name = "HEIGHT")]
    checkpoint: Option<u64>,
    /// Also report payments from the watched address or wallet to itself. Change is never reported.
    #[arg(long)]
    internal: bool,
}

/// Returns the name of the long option that a word is.
fn option_name(word: &OsStr) -> Option<&str> {
    word.to_str()?.strip_prefix("--")?.split('=').next()
}

/// A function that returns the command `time-cli`, with its global options.
type Root = fn() -> clap::Command;

fn is_own_option(word: &OsStr, root: Root) -> bool {
    let command = WatchArgs::augment_args(root());
    option_name(word).is_some_and(|name| command.get_arguments().any(|own| own.get_long() == Some(name)))
}

/// Moves `--exec PROGRAM…` to the end of a command line if it would swallow `--progress`.
pub fn exec_last(words: &mut [OsString], root: Root) {
    let position = |name| words.iter().position(|word| option_name(word) == Some(name));
    if let (Some(exec), Some(progress)) = (position("exec"), position("progress"))
        && exec < progress
        && let Some(rest) = words.get_mut(exec..)
        && let Some(length) = rest.iter().skip(1).position(|word| is_own_option(word, root))
    {
        rest.rotate_left(length + 1);
    }
}

impl WatchArgs {
    /// Returns the watcher, and the addresses of a wallet's file if it follows one.
    async fn watcher(
        &self,
        node: &NodeArgs,
        source: &WalletSource,
        output: Output,
    ) -> Result<(Watcher, Option<LiveAddresses>), Error> {
        let client = node.client(output)?;
        if let Some(address) = &self.address {
            return Ok((Watcher::new(client, read_address(address)?, &self.progress), None));
        }
        if !source.is_keystore() {
            let Connected { chain, keys: Keys::Given(keys), .. } = source.connect(node, output).await? else {
                return Err(Error::internal("the options name no keys"));
            };
            return Ok((
                Watcher::of_wallet(client, Arc::new(owners_of(&keys)), chain.network().kind, &self.progress),
                None,
            ));
        }
        let file = source.read()?;
        let home = file.home()?;
        let kind = file.network();
        let state = source.state(home, kind)?;
        let counter = counter(state.as_ref(), home);
        recognize_created(client.host(), &file, state.as_ref()).await?;
        let extent = counter.notes(client.host()).await?.extent(file.count(), ADDRESSES_MAX).min(ADDRESSES_MAX);
        let is_first = !self.progress.exists() && counter.notes(client.host()).await?.count().is_none();
        if let WalletFile::Keystore(keystore) = &file
            && file.known_owners(state.as_ref())?.len() < extent
        {
            output.detail(NEEDS_PASSPHRASE);
            look_ahead(&source.unlock(keystore)?.0, extent, state.as_ref());
        }
        if is_first {
            source.find(None, Recheck::Active, node, output).await?;
        } else if extent == ADDRESSES_MAX && matches!(file, WalletFile::Keystore(_)) {
            // A complete search lets the watcher follow fewer addresses. It works without one too, so a failure is
            // ignored, and --genesis must not move the wallet.
            let mut node = node.clone();
            node.genesis = None;
            let _ = source.find(None, Recheck::Active, &node, output).await;
        }
        let addresses = LiveAddresses::new(client.clone(), source.file()?, state, home);
        Ok((Watcher::of_wallet(client, Arc::new(addresses.clone()), kind, &self.progress), Some(addresses)))
    }

    /// Returns the file with the webhook's secret. Without a signature, anybody who reaches the shop could report payments.
    fn secret_file(&self, output: Output) -> Result<PathBuf, Error> {
        if let Some(given) = &self.secret_file {
            return Ok(given.clone());
        }
        // It outlasts the progress file, which a relaunch replaces.
        let file = directory_of(&self.progress).join("webhook.secret");
        match create_private(&file, new_secret().as_bytes()) {
            Ok(()) | Err(PrivateFileError::Exists(_)) => {}
            Err(error) => return Err(error.into()),
        }
        output.detail(&format!("webhooks are signed with the secret in {}", file.display()));
        Ok(file)
    }

    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, root: Root, output: Output) -> Result<Exit, Error> {
        let command = self.exec.as_deref().unwrap_or_default();
        if let Some(word) = command.iter().find(|word| is_own_option(word.as_ref(), root)) {
            output.note(&format!("{word} is passed to the program; put it before --exec if it is meant for time-cli"));
        }
        let receiver = &match &self.webhook {
            Some(url) => Receiver::webhook(clean_text(url), &self.secret_file(output)?)?,
            None => Receiver::program(command)?,
        };
        let (mut watcher, addresses) = self.watcher(node, source, output).await?;
        (watcher.trust, watcher.from, watcher.checkpoint) = (node.trust()?, self.from, self.checkpoint);
        watcher.internal = self.internal;
        let addresses = addresses.as_ref();
        let receive = |payment: Incoming| async move {
            if let Some(addresses) = addresses {
                addresses.note_used(&payment.address).await;
            }
            let message = json!(payment);
            receiver.deliver(&payment.id, &message).await?;
            output.result(&message, || format!("{} reported", payment.txid));
            Ok(())
        };
        match Box::pin(watcher.run(receive, |text| output.announce(&json!({"note": text}), text))).await? {}
    }
}
