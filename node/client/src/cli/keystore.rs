//! `time-cli wallet`: the wallet's file.

use super::group::GroupArgs;
use super::node_args::NodeArgs;
use super::publish::PublishArgs;
use super::source::WalletSource;
use super::state::counter;
use super::succession::InheritArgs;
use super::unfinished::move_wallet;
use super::wallet_file::{NetworkName, WalletFile, exported, look_ahead, note_export, refuse_existing};
use crate::Error;
use crate::cli::output::{BOLD, GOOD, Output, WARN, styled};
use crate::cli::terminal::{chosen_passphrase, new_passphrase, read_phrase, typed_phrase};
use crate::exit::Exit;
use crate::keys::{
    ACCOUNT, ADDRESSES_MAX, IdKey, Phrase, UnlockedWallet, WatchOnly, create_private, directory_of, link_target,
    parse_public_key, path_text, replace_private,
};
use crate::networks::refuse_dev_wallet;
use crate::platform::lock_directory;
use crate::system::System;
use crate::text::read_bytes;
use clap::{Args, Subcommand};
use serde_json::json;
use std::fs::File;
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::keys::SecretKey;

/// Default number of keys in a watch-only wallet beyond those in use.
pub(super) const SPARE_KEYS: usize = 1_000;

/// Wallet subcommands.
#[derive(Debug, Subcommand)]
pub enum WalletCommand {
    /// Create a wallet and show its recovery phrase once.
    Create(NewArgs),
    /// Make a wallet from a recovery phrase, or a watch-only one from a public key.
    Import(ImportArgs),
    /// Make the watch-only wallet of a group, whose payments need the signatures of some of its members.
    Group(GroupArgs),
    /// Show the wallet's details, or its recovery phrase with --phrase.
    Show(ShowArgs),
    /// List all addresses.
    Addresses,
    /// Write a watch-only wallet: public keys that can show, watch and prepare payments.
    Export(ExportArgs),
    /// Change the passphrase.
    Passphrase(PassphraseArgs),
    /// Move the wallet to the relaunched network that --genesis names. Its payments are not repeated there.
    Move,
    /// Take over the paid ids and requests of a wallet that this one replaces.
    Inherit(InheritArgs),
    /// Write the ids that only this state directory knows to the chain, so that no copy pays them again.
    Publish(PublishArgs),
}

/// Arguments of `wallet export`.
#[derive(Clone, Debug, Args)]
pub struct ExportArgs {
    /// The new file, or an earlier export to extend. Use it with --keystore.
    file: PathBuf,
    /// Number of keys, which limits its addresses. With 1, as for a group, the file cannot pay ids
    /// [default: 1,000 more than are in use].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    keys: Option<u16>,
}

/// Arguments of `wallet passphrase`.
#[derive(Clone, Debug, Args)]
pub struct PassphraseArgs {
    /// File whose first line is the new passphrase [default: ask at the terminal].
    #[arg(long, value_name = "FILE")]
    new_passphrase_file: Option<PathBuf>,
}

/// Arguments of `wallet create`.
#[derive(Clone, Debug, Args)]
pub struct NewArgs {
    /// The network that the addresses are for.
    #[arg(long, value_enum)]
    network: NetworkName,
}

/// Arguments of `wallet import`.
#[derive(Clone, Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    new: NewArgs,
    /// File with the phrase [default: ask at the terminal].
    #[arg(long, value_name = "FILE")]
    phrase_file: Option<PathBuf>,
    /// Initial number of addresses.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    addresses: u16,
    /// File with an Ed25519 public key, as PEM, an OpenSSH line or public:HEX, instead of a phrase. With --signer,
    /// the command checks that the signer holds the key.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["phrase_file", "addresses"])]
    public_key: Option<PathBuf>,
}

/// Arguments of `wallet show`.
#[derive(Clone, Debug, Args)]
pub struct ShowArgs {
    /// Show the recovery phrase. Anyone who sees it can take all the money.
    #[arg(long)]
    phrase: bool,
}

impl WalletCommand {
    pub async fn run(&self, node: &NodeArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        match self {
            Self::Create(args) => create(args, source, output).await,
            Self::Import(ImportArgs { new, public_key: Some(file), .. }) => {
                import_public_key(file, new.network.into(), source, output).await
            }
            Self::Import(args) => import(args, source, output),
            Self::Group(args) => args.run(output),
            Self::Show(args) => show(args, source, output),
            Self::Addresses => addresses(source, output),
            Self::Export(args) => export(args, source, output).await,
            Self::Passphrase(args) => change_passphrase(args, source, output),
            Self::Move => move_wallet(node, source, output).await,
            Self::Publish(args) => Box::pin(args.run(node, source, output)).await,
            Self::Inherit(args) => args.run(node, source, output).await,
        }
    }
}

async fn create(args: &NewArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let file = source.file()?;
    refuse_existing(&file)?;
    let passphrase = new_passphrase(source.passphrase_file.as_deref())?;
    let wallet = UnlockedWallet::new(Phrase::generate()?, args.network.into());
    wallet.seal(&passphrase)?.create(&file)?;
    let home = wallet.home();
    let state = source.state(home, wallet.network).ok().flatten();
    look_ahead(&wallet, 1, state.as_ref());
    let _ = counter(state.as_ref(), home).note_birth(&System::without_nodes()).await;
    let words = wallet.phrase.words();
    let value =
        json!({"keystore": file, "network": wallet.network, "mnemonic": *words, "addresses": wallet.addresses()});
    output.result(&value, || {
        let mut lines = vec![
            styled(BOLD, "Recovery phrase: write it down and keep it offline."),
            styled(WARN, "Anyone who has it can spend the money. If you lose it and the keystore, the money is gone."),
            String::new(),
        ];
        lines.extend([format!("  {}", *words), String::new()]);
        lines.extend(made(&wallet, &file));
        lines.join("\n")
    });
    Ok(Exit::Ok)
}

fn made(wallet: &UnlockedWallet, file: &Path) -> Vec<String> {
    let mut lines = vec![format!("{} {}", styled(GOOD, "wallet:"), file.display())];
    lines.extend(wallet.addresses().iter().map(|address| format!("address: {address}")));
    lines
}

fn import(args: &ImportArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let file = source.file()?;
    refuse_existing(&file)?;
    let phrase = match &args.phrase_file {
        Some(file) => read_phrase(file)?,
        None => typed_phrase()?,
    };
    let mut wallet = UnlockedWallet::new(phrase, args.new.network.into());
    refuse_dev_wallet(wallet.home(), wallet.network)?;
    wallet.extend_to(args.addresses.into())?;
    wallet.seal(&new_passphrase(source.passphrase_file.as_deref())?)?.create(&file)?;
    // Its first search covers all addresses.
    look_ahead(&wallet, ADDRESSES_MAX, source.state(wallet.home(), wallet.network).ok().flatten().as_ref());
    let value = json!({"keystore": file, "network": wallet.network, "addresses": wallet.addresses()});
    output.result(&value, || made(&wallet, &file).join("\n"));
    Ok(Exit::Ok)
}

async fn import_public_key(
    key_file: &Path,
    network: NetworkKind,
    source: &WalletSource,
    output: Output,
) -> Result<Exit, Error> {
    let file = source.file()?;
    let bytes = File::open(key_file).and_then(read_bytes).map_err(Error::io("read", key_file))?;
    let key = parse_public_key(&bytes).map_err(|error| Error::input(format!("{}: {error}", key_file.display())))?;
    // A file of a version up to 0.7.0 does not say that its key is a device's.
    let is_older = |old: &WatchOnly| old.keys == [key] && old.network == network && old.id_key().is_none();
    let is_renewed = matches!(WalletFile::read(&file), Ok(WalletFile::WatchOnly(old)) if is_older(&old));
    if !is_renewed {
        refuse_existing(&file)?;
    }
    let signer = source.signer(output);
    if let Some(signer) = &signer {
        output.detail("the signer signs random bytes, which pay nothing, to show that it holds the key");
        signer.ask(&rand::random(), &[key]).await?;
    }
    let write = if is_renewed { replace_private } else { create_private };
    write(&file, format!("{}\n", WatchOnly::new(network, vec![key], 1, Some(IdKey::PUBLIC))).as_bytes())?;
    let address = address_text(&Owner::from(&key), network);
    output.result(&json!({"keystore": file, "network": network, "addresses": [address]}), || {
        format!("{} {}\naddress: {address}", styled(GOOD, "watch-only wallet:"), file.display())
    });
    if signer.is_none() {
        output.warn("nothing has shown that anybody can sign for this key; pay a small sum in and out first");
    }
    Ok(Exit::Ok)
}

fn show(args: &ShowArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let file = source.file()?;
    let keystore = source.read()?;
    let words = match args.phrase {
        true => Some(source.unlock(&source.read()?.keystore()?)?.0.phrase.words()),
        false => None,
    };
    let count = keystore.count();
    let is_watch_only = matches!(keystore, WalletFile::WatchOnly(_));
    let path = path_text(keystore.network(), 0, 0);
    let mut value = json!({
        "keystore": file, "network": keystore.network(), "addresses": count, "first_path": path, "watch_only": is_watch_only,
    });
    if let (Some(words), Some(fields)) = (&words, value.as_object_mut()) {
        fields.insert("mnemonic".to_owned(), json!(**words));
    }
    let group = keystore.group();
    if let (Some(group), Some(fields)) = (&group, value.as_object_mut()) {
        fields.insert("need".to_owned(), json!(group.threshold().need));
        fields.insert("members".to_owned(), json!(group.members()));
    }
    // A watch-only wallet of one key may be that of a device.
    let is_lone_key = matches!(&keystore, WalletFile::WatchOnly(wallet) if wallet.keys.len() == 1);
    let derivation = if is_lone_key { String::new() } else { format!(", derived by SLIP-0010 from {path} on") };
    output.result(&value, || {
        let mut lines = vec![
            format!("keystore   {}{}", file.display(), if is_watch_only { " (watch-only)" } else { "" }),
            format!("network    {}", json!(keystore.network()).as_str().unwrap_or_default()),
            format!("addresses  {count}{derivation}"),
        ];
        if let Some(group) = &group {
            lines.push(format!("group      {}", group.threshold()));
            lines.extend(group.members().iter().map(|member| format!("member     {member}")));
        }
        lines.extend(words.as_ref().map(|words| format!("phrase     {}", **words)));
        lines.join("\n")
    });
    Ok(Exit::Ok)
}

fn addresses(source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let addresses = source.read()?.addresses();
    output.result(&json!(addresses), || addresses.join("\n"));
    Ok(Exit::Ok)
}

async fn export(args: &ExportArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let own = source.read()?;
    let home = own.home()?;
    let earlier = || match WalletFile::read(&args.file) {
        Ok(WalletFile::WatchOnly(file)) if file.keys.first().map(Owner::from) == Some(home) => Ok(Some(file)),
        _ => refuse_existing(&args.file).map(|()| None),
    };
    earlier()?;
    let (wallet, _) = source.unlock(&own.keystore()?)?;
    let state = source.state(wallet.home(), wallet.network).ok().flatten();
    let noted = counter(state.as_ref(), wallet.home()).notes(&System::without_nodes()).await?.count();
    // The lock keeps an address that is made meanwhile.
    let _lock = lock_directory(directory_of(&link_target(&args.file))).ok();
    let earlier = earlier()?;
    let used =
        wallet.keys().len().max(noted.unwrap_or_default()).max(earlier.as_ref().map_or(0, |file| file.addresses));
    let least = used.max(earlier.as_ref().map_or(0, |file| file.keys.len()));
    let count = args.keys.map_or(used + SPARE_KEYS, usize::from).clamp(least, ADDRESSES_MAX);
    let keys = wallet.phrase.keys(wallet.network, ACCOUNT, 0..count as u32).iter().map(SecretKey::public).collect();
    let write = if earlier.is_some() { replace_private } else { create_private };
    // The members of a group exchange files of one key, and have no business with each other's ids.
    let id_key = wallet.keys().first().map(IdKey::of).filter(|_| args.keys != Some(1));
    write(&args.file, format!("{}\n", WatchOnly::new(wallet.network, keys, used, id_key)).as_bytes())?;
    if earlier.is_none() && exported(state.as_ref()).is_some() {
        output.warn("this file may repeat addresses that an earlier export has handed out; extend that file instead");
    }
    note_export(count, state.as_ref());
    output.result(&json!({"file": args.file, "keys": count, "addresses": used}), || {
        format!(
            "{} {}, with {count} public keys; name it with --keystore",
            styled(GOOD, "watch-only wallet:"),
            args.file.display()
        )
    });
    Ok(Exit::Ok)
}

fn change_passphrase(args: &PassphraseArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let file = source.file()?;
    let (_, old) = source.unlock(&source.read()?.keystore()?)?;
    let new = chosen_passphrase(args.new_passphrase_file.as_deref(), "new passphrase", "--new-passphrase-file")?;
    // The lock keeps an address that is made meanwhile.
    let _lock = lock_directory(directory_of(&link_target(&file))).ok();
    source.read()?.keystore()?.unlock(&old)?.seal(&new)?.replace(&file)?;
    output.result(&json!({"keystore": file}), || {
        format!("{}; copies of {} still open with the old one", styled(GOOD, "passphrase changed"), file.display())
    });
    Ok(Exit::Ok)
}
