//! `time-cli wallet` and `time-cli address`: the keystore, without a node.

use super::source::WalletSource;
use crate::Error;
use crate::cli::output::{BOLD, GOOD, Output, WARN, styled};
use crate::cli::terminal::{new_passphrase, read_phrase, typed_phrase};
use crate::exit::Exit;
use crate::platform::lock_directory;
use crate::wallet::{Keystore, Phrase, UnlockedWallet, directory_of, link_target, path_text};
use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_protocol::address::NetworkKind;

/// Wallet subcommands.
#[derive(Debug, Subcommand)]
pub enum WalletCommand {
    /// Create a wallet and show its recovery phrase once.
    Create(NewArgs),
    /// Make a wallet from a recovery phrase: typed at the terminal, or read from a file.
    Import(ImportArgs),
    /// Show the wallet's details, or its recovery phrase with --phrase.
    Show(ShowArgs),
    /// List all addresses.
    Addresses,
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
}

/// Arguments of `wallet show`.
#[derive(Clone, Debug, Args)]
pub struct ShowArgs {
    /// Show the recovery phrase. Anyone who sees it can take all the money.
    #[arg(long)]
    phrase: bool,
}

/// Arguments of `address`.
#[derive(Clone, Debug, Args)]
pub struct AddressArgs {
    #[command(subcommand)]
    command: Option<AddressCommand>,
}

#[derive(Clone, Debug, Subcommand)]
enum AddressCommand {
    /// Make a new address.
    New,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NetworkName {
    Mainnet,
    Testnet,
    Devnet,
}

impl From<NetworkName> for NetworkKind {
    fn from(name: NetworkName) -> Self {
        match name {
            NetworkName::Mainnet => Self::Mainnet,
            NetworkName::Testnet => Self::Testnet,
            NetworkName::Devnet => Self::Devnet,
        }
    }
}

impl WalletCommand {
    pub fn run(&self, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        match self {
            Self::Create(args) => create(args, source, output),
            Self::Import(args) => import(args, source, output),
            Self::Show(args) => show(args, source, output),
            Self::Addresses => addresses(source, output),
        }
    }
}

fn refuse_existing(file: &Path) -> Result<(), Error> {
    // Fail before prompting for a passphrase. The write checks this again.
    if file.exists() {
        return Err(crate::wallet::PrivateFileError::Exists(file.to_owned()).into());
    }
    Ok(())
}

fn create(args: &NewArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let file = source.file()?;
    refuse_existing(&file)?;
    let passphrase = new_passphrase(source.passphrase_file.as_deref())?;
    let wallet = UnlockedWallet::new(Phrase::generate()?, args.network.into());
    wallet.seal(&passphrase)?.create(&file)?;
    source.look_ahead(&wallet, wallet.keys().len());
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
    wallet.extend_to(args.addresses.into())?;
    wallet.seal(&new_passphrase(source.passphrase_file.as_deref())?)?.create(&file)?;
    source.look_ahead(&wallet, wallet.keys().len());
    let value = json!({"keystore": file, "network": wallet.network, "addresses": wallet.addresses()});
    output.result(&value, || made(&wallet, &file).join("\n"));
    Ok(Exit::Ok)
}

/// Opens an existing keystore without unlocking it.
fn open(source: &WalletSource) -> Result<(PathBuf, Keystore), Error> {
    let file = source.file()?;
    let keystore = Keystore::read(&file)?;
    Ok((file, keystore))
}

fn show(args: &ShowArgs, source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let (file, keystore) = open(source)?;
    let words = match args.phrase {
        true => Some(source.unlock(&keystore)?.0.phrase.words()),
        false => None,
    };
    let count = keystore.addresses().len();
    let path = path_text(keystore.network(), 0, 0);
    let mut value = json!({"keystore": file, "network": keystore.network(), "addresses": count, "first_path": path});
    if let (Some(words), Some(fields)) = (&words, value.as_object_mut()) {
        fields.insert("mnemonic".to_owned(), json!(**words));
    }
    output.result(&value, || {
        let mut lines = vec![
            format!("keystore   {}", file.display()),
            format!("network    {}", json!(keystore.network()).as_str().unwrap_or_default()),
            format!("addresses  {count}, derived by SLIP-0010 from {path} on"),
        ];
        lines.extend(words.as_ref().map(|words| format!("phrase     {}", **words)));
        lines.join("\n")
    });
    Ok(Exit::Ok)
}

fn addresses(source: &WalletSource, output: Output) -> Result<Exit, Error> {
    let (_, keystore) = open(source)?;
    output.result(&json!(keystore.addresses()), || keystore.addresses().join("\n"));
    Ok(Exit::Ok)
}

impl AddressArgs {
    pub fn run(&self, source: &WalletSource, output: Output) -> Result<Exit, Error> {
        let (file, keystore) = open(source)?;
        let newest = match self.command {
            None => keystore.addresses().last().cloned(),
            Some(AddressCommand::New) => {
                // Every child is hardened, so a new address needs the secret.
                let (_, passphrase) = source.unlock(&keystore)?;
                // Without the lock, concurrent commands would derive the same address. Some
                // network file systems cannot lock a directory.
                let _lock = lock_directory(directory_of(&link_target(&file))).ok();
                let keystore = Keystore::read(&file)?;
                let mut wallet = keystore.unlock(&passphrase)?;
                wallet.extend_to(keystore.addresses().len().saturating_add(1))?;
                wallet.seal(&passphrase)?.replace(&file)?;
                source.look_ahead(&wallet, wallet.keys().len());
                wallet.addresses().pop()
            }
        };
        let newest = newest.unwrap_or_default();
        output.result(&json!({"address": newest}), || newest.clone());
        Ok(Exit::Ok)
    }
}
