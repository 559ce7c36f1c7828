//! Sources of wallet keys: a keystore, a watch-only wallet or, for development, a phrase or a key.

use super::node_args::NodeArgs;
use super::output::Output;
use super::signer::ProgramSigner;
use super::state::{State, counter, home, make_writable};
use super::terminal::{read_phrase, unlock};
use super::wallet_file::{WalletFile, recognize_created};
use crate::keys::{ACCOUNT, Keystore, KeystoreError, Phrase, UnlockedWallet, WatchOnly, read_key, state_beside};
use crate::networks::{DEV_ENTROPY, FUNDED, is_disposable, refuse_dev_wallet};
use crate::payments::journal::Journal;
use crate::text::clean_text;
use crate::{Chain, Client, Error, Trust, Wallet};
use clap::Args;
use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::hash::Txid;
use timecoin_protocol::keys::SecretKey;
use zeroize::Zeroizing;

/// Options that select the wallet.
#[derive(Clone, Debug, Args)]
pub struct WalletSource {
    /// The encrypted wallet, or a watch-only one [default: ~/.timecoin/wallet.json].
    #[arg(long, value_name = "FILE", global = true, help_heading = "Wallet")]
    pub keystore: Option<PathBuf>,
    /// File whose first line is the passphrase [default: ask at the terminal].
    #[arg(long, value_name = "FILE", env = "TIME_CLI_PASSPHRASE_FILE", global = true, help_heading = "Wallet")]
    pub passphrase_file: Option<PathBuf>,
    /// Program that signs for a watch-only wallet, as with a key in a device. It reads a digest of 32 bytes, and
    /// writes a signature of 64.
    #[arg(long, value_name = "PROGRAM", global = true, help_heading = "Wallet", conflicts_with_all = ["dev", "mnemonic_file", "from_key"])]
    signer: Option<PathBuf>,
    /// Directory for the remembered network, ids and unfinished payments [default: KEYSTORE.state, or
    /// else ~/.timecoin/state].
    #[arg(long, value_name = "DIR", env = "TIME_CLI_STATE_DIR", global = true, help_heading = "Wallet")]
    pub(super) state_dir: Option<PathBuf>,
    /// Use the accounts of `timed dev` instead of a keystore, on a devnet.
    #[arg(long, global = true, help_heading = "Development", conflicts_with_all = ["keystore", "mnemonic_file", "from_key"])]
    dev: bool,
    /// File with a recovery phrase instead of a keystore; its first ten addresses are used.
    #[arg(long, value_name = "FILE", global = true, help_heading = "Development", conflicts_with_all = ["keystore", "from_key"])]
    mnemonic_file: Option<PathBuf>,
    /// One secret key instead of a keystore: a file with its 64 digits or, only on a devnet, the digits.
    #[arg(long, value_name = "FILE|HEX", global = true, help_heading = "Development", conflicts_with = "keystore")]
    from_key: Option<String>,
}

/// The keys of a wallet that is still locked.
pub enum Keys {
    File(WalletFile),
    /// Keys from the options for development.
    Given(Vec<SecretKey>),
}

/// A wallet that is still locked, and its network.
pub struct Connected {
    pub chain: Chain,
    pub keys: Keys,
    /// The owner of the first address.
    pub home: Owner,
    pub state: Option<State>,
}

impl WalletSource {
    /// Returns the keystore's file.
    pub fn file(&self) -> Result<PathBuf, Error> {
        if !self.is_keystore() {
            return Err(Error::input(
                "--dev, --mnemonic-file and --from-key have no keystore; balance, history and send work with them",
            ));
        }
        let file = self.keystore.clone().or_else(|| Some(home()?.join("wallet.json")));
        file.ok_or_else(|| Error::input("there is no home directory; name the wallet with --keystore FILE"))
    }

    /// Returns the directory for state that belongs to no wallet.
    pub(super) fn shared_state(&self) -> Option<PathBuf> {
        self.state_dir.clone().or_else(|| Some(home()?.join("state")))
    }

    /// Reads the wallet's file without unlocking it.
    pub fn read(&self) -> Result<WalletFile, Error> {
        WalletFile::read(&self.file()?)
    }

    pub const fn is_keystore(&self) -> bool {
        !self.dev && self.mnemonic_file.is_none() && self.from_key.is_none()
    }

    pub(super) fn signer(&self, output: Output) -> Option<ProgramSigner> {
        self.signer.clone().map(|program| ProgramSigner::new(program, output))
    }

    /// Unlocks a keystore, and returns the wallet with its passphrase.
    pub fn unlock(&self, keystore: &Keystore) -> Result<(UnlockedWallet, Zeroizing<String>), Error> {
        unlock(keystore, self.passphrase_file.as_deref())
    }

    pub fn keys_outside_keystore(&self, network: NetworkKind) -> Result<Vec<SecretKey>, Error> {
        let phrase = match (&self.from_key, &self.mnemonic_file) {
            (Some(text), _) => return Ok(vec![given_key(text, network)?]),
            (None, Some(file)) => read_phrase(file)?,
            (None, None) => Phrase::from_entropy(DEV_ENTROPY)?,
        };
        let keys = phrase.keys(network, ACCOUNT, 0..FUNDED);
        keys.first().map_or(Ok(()), |key| refuse_dev_wallet(Owner::from(&key.public()), network))?;
        Ok(keys)
    }

    /// Returns the state of the wallet with this first address, unless no directory is writable.
    pub fn state(&self, home: Owner, kind: NetworkKind) -> Result<Option<State>, Error> {
        let beside = self.file().ok().map(|file| state_beside(&file));
        State::find(self.state_dir.as_deref(), beside, &address_text(&home, kind))
    }

    /// Reads the wallet without unlocking it, and connects to the network that it remembers.
    pub async fn connect(&self, node: &NodeArgs, output: Output) -> Result<Connected, Error> {
        let client = node.client(output)?;
        let given = node.trust()?;
        let file = self.is_keystore().then(|| self.read()).transpose()?;
        let mut likely = None;
        if let Some(file) = &file {
            let state = self.state(file.home()?, file.network())?;
            recognize_created(client.host(), file, state.as_ref()).await?;
            likely = Trust { file: state.map(|state| state.trust_file()), ..Trust::default() }
                .remembered(client.host())
                .await?;
        }
        // The options for development name keys for any kind of network.
        let found = RefCell::new(None);
        let trust_for = async |kind| {
            let (keys, home) = match &file {
                Some(file) if file.network() != kind => {
                    let wallet = file.network();
                    let url = client.url();
                    return Err(Error::input(format!(
                        "the wallet is for {wallet:?}, the node at {url} is for {kind:?}; choose another --keystore or --rpc"
                    )));
                }
                Some(file) => {
                    refuse_dev_wallet(file.home()?, kind)?;
                    (Vec::new(), file.home()?)
                }
                None => {
                    let keys = self.keys_outside_keystore(kind)?;
                    let home = Owner::from(&keys.first().ok_or(KeystoreError::Locked)?.public());
                    (keys, home)
                }
            };
            let state = self.state(home, kind)?;
            let mut trust = given.clone();
            // Development keys serve a new network at each start of `timed dev`.
            if let Some(state) = &state
                && (file.is_some() || kind != NetworkKind::Devnet)
            {
                trust.file = Some(state.trust_file());
                keep_payments(&client, &trust, state, home).await?;
            }
            found.replace(Some((keys, home, state, trust.file.is_some())));
            Ok(trust)
        };
        let chain = Chain::connect_by_kind(client.clone(), likely, &trust_for).await?;
        let (keys, home, state, is_pinned) =
            found.take().ok_or_else(|| Error::internal("the connection has no wallet"))?;
        let now = chain.network().genesis_hash;
        match (chain.before, given.genesis) {
            (None, None) if is_pinned => {
                output.note(&format!("first use: the wallet trusts the network of {} from now on", client.url()));
            }
            (Some(before), None) if before != now => {
                output.note("`timed dev` has founded a new network; the wallet follows it")
            }
            (Some(before), Some(_)) if before != now => output.warn(&format!(
                "the wallet has changed its network to {now}, also for later commands; to go back, run one with \
                 `--genesis {before}` at a node of that network"
            )),
            _ => {}
        }
        if let Some(state) = &state
            && file.is_some()
            && chain.before.is_none()
            && counter(Some(state), home).notes(client.host()).await?.count().is_none()
        {
            output.warn(&format!(
                "{} is a new state directory, without the wallet's receipts and unfinished payments. If the \
                 keystore was renamed or moved, do the same with its .state directory",
                state.path.display()
            ));
        }
        if state.as_ref().is_none_or(|state| state.is_temporary) {
            output.warn(
                "no lasting state directory is writable, so the network may be forgotten and a later retry may pay \
                 twice; name one with --state-dir",
            );
        }
        warn_if_not_current(&chain, output).await;
        Ok(Connected { chain, keys: file.map_or(Keys::Given(keys), Keys::File), home, state })
    }

    /// Connects for a command that needs no wallet. If there is one, it still pins the network.
    pub async fn chain(&self, node: &NodeArgs, output: Output) -> Result<Chain, Error> {
        let client = node.client(output)?;
        let given = node.trust()?;
        let file = self.read().ok();
        let is_pinned = |kind| match file.as_ref().map(WalletFile::network) {
            _ if given.genesis.is_some() => false,
            _ if self.keystore.is_some() && file.is_some() || !self.is_keystore() => true,
            Some(NetworkKind::Mainnet) => true,
            Some(NetworkKind::Testnet) => kind == NetworkKind::Testnet,
            // Development networks come and go.
            Some(NetworkKind::Devnet) | None => false,
        };
        if is_pinned(NetworkKind::Devnet) {
            return Ok(self.connect(node, output).await?.chain);
        }
        let trust_for = async |kind| {
            let mut trust = given.clone();
            // Trust in a mainnet expires, so it is carried on from the wallet or the last command.
            if kind == NetworkKind::Mainnet
                && let Some(genesis) = trust.genesis
            {
                trust.file = file
                    .as_ref()
                    .and_then(|file| Some(self.state(file.home().ok()?, file.network()).ok()??.trust_file()));
                if !trust
                    .remembered(client.host())
                    .await
                    .is_ok_and(|known| known.is_some_and(|known| known.genesis == genesis))
                {
                    let shared = self.shared_state().filter(|place| make_writable(place).is_ok());
                    trust.file = shared.map(|place| place.join(format!("{genesis}.json")));
                }
            }
            Ok(trust)
        };
        let chain = Chain::connect_by_kind(client.clone(), None, &trust_for).await?;
        let kind = chain.network().kind;
        if is_pinned(kind) {
            return Ok(self.connect(node, output).await?.chain);
        }
        if given.genesis.is_none() && kind != NetworkKind::Devnet {
            output.note("the node is believed about which network it is on; pin the network with --genesis");
        }
        warn_if_not_current(&chain, output).await;
        Ok(chain)
    }

    /// Unlocks the wallet for paying.
    pub async fn open(&self, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        self.open_for(None, node, output).await
    }

    /// Unlocks the wallet for a payment that may have an id.
    pub async fn open_for(&self, id: Option<&str>, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        let wallet = self.unlock_for(id, node, output).await;
        // Without an id, the payment may be that of another order, which would mislead a program.
        if wallet.is_err() && (id.is_some() || !output.json) {
            for txid in self.live_attempts(id, node, output).await.unwrap_or_default() {
                output.warn(&format!("the earlier payment {txid} is unfinished, and may still become final"));
            }
        }
        wallet
    }

    /// Returns a keystore's unfinished payments with this id, or those without one. It needs no node and no passphrase.
    async fn live_attempts(&self, id: Option<&str>, node: &NodeArgs, output: Output) -> Option<Vec<Txid>> {
        let client = node.client(output).ok()?;
        let file = self.read().ok()?;
        let home = file.home().ok()?;
        let state = self.state(home, file.network()).ok()??;
        let trust = Trust { file: Some(state.trust_file()), ..Trust::default() };
        let genesis = trust.remembered(client.host()).await.ok()??.genesis;
        let mut journal = Journal::new(client, state.path, genesis, home);
        journal.others = state.others;
        let mut records = journal.peek().await.ok()?.records;
        records.retain(|record| record.facts.id.as_deref() == id && (id.is_some() || !record.facts.reported));
        let live = records.iter().filter(|record| !record.is_foreign && !record.live().is_empty());
        Some(live.filter_map(|record| Some(record.latest()?.txid())).collect())
    }

    async fn unlock_for(&self, id: Option<&str>, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        let Connected { chain, keys, state, .. } = self.connect(node, output).await?;
        let state = state.filter(|state| id.is_none() || !state.is_temporary).ok_or_else(|| {
            Error::input("nothing was sent, since the payment could not be remembered; name a writable --state-dir")
        })?;
        let path = Some(state.path.as_path());
        let mut wallet = match (keys, self.signer(output)) {
            (Keys::File(WalletFile::WatchOnly(file)), signer) => {
                let wallet = watch_only(chain, file, path)?;
                if let Some(signer) = signer { wallet.with_signer(Arc::new(signer)) } else { wallet }
            }
            // The money would come from another key than the one that the user has in mind.
            (_, Some(_)) => {
                return Err(Error::input(
                    "this wallet has its own keys; with --signer, name the signer's watch-only wallet with --keystore",
                ));
            }
            (Keys::File(WalletFile::Keystore(keystore)), None) => {
                Wallet::unlocked(chain, self.unlock(&keystore)?.0, path)?
            }
            (Keys::Given(keys), None) => Wallet::new(chain, keys, path)?,
        };
        wallet.keystore = self.keystore.as_ref().map(|file| file.display().to_string());
        wallet.journal.others = state.others;
        Ok(wallet)
    }

    /// Returns the wallet's journal on the network of `chain`, or `None` if there is no such wallet.
    pub(super) fn journal(&self, chain: &Chain) -> Option<Journal> {
        let kind = chain.network().kind;
        let home = match self.is_keystore() {
            true => self.read().ok().filter(|file| file.network() == kind)?.home().ok()?,
            false => Owner::from(&self.keys_outside_keystore(kind).ok()?.first()?.public()),
        };
        let state = self.state(home, kind).ok()??;
        let mut journal = Journal::new(chain.client().clone(), state.path, chain.network().genesis_hash, home);
        journal.others = state.others;
        Some(journal)
    }

    /// Opens the wallet's journal, without its keys.
    pub async fn open_locked(&self, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        let Connected { chain, keys, state, .. } = self.connect(node, output).await?;
        let state = state.ok_or_else(|| Error::input("no state directory is writable; name one with --state-dir"))?;
        let mut wallet = match keys {
            Keys::File(WalletFile::WatchOnly(file)) => watch_only(chain, file, Some(&state.path)),
            Keys::File(file) => {
                Wallet::locked(chain, file.known_owners(Some(&state))?, file.count(), Some(&state.path))
            }
            Keys::Given(keys) => Wallet::new(chain, keys, Some(&state.path)),
        }?;
        wallet.journal.others = state.others;
        Ok(wallet)
    }
}

fn watch_only(chain: Chain, file: WatchOnly, state: Option<&Path>) -> Result<Wallet, Error> {
    let group = file.group();
    let id_key = file.id_key();
    let wallet = Wallet::watch_only(chain, file.keys, file.addresses, state)?.with_group(group);
    Ok(if let Some(key) = id_key { wallet.with_id_key(key) } else { wallet })
}

/// Returns the key of `--from-key`. No error repeats `text`, which may be a mistyped key.
fn given_key(text: &str, network: NetworkKind) -> Result<SecretKey, Error> {
    if Path::new(text).exists() {
        return Ok(read_key(Path::new(text))?);
    }
    let mut seed = Zeroizing::new([0; 32]);
    hex::decode_to_slice(clean_text(text), seed.as_mut_slice())
        .map_err(|_| Error::input("--from-key takes 64 hexadecimal digits, or a file with them"))?;
    if network != NetworkKind::Devnet {
        return Err(Error::input(
            "a key on the command line works only on a devnet, since other users and the shell's history can show it. \
             Type it into `(umask 077; cat > wallet.key)`, pass `--from-key wallet.key`, and move the money to a new wallet",
        ));
    }
    Ok(SecretKey::from_seed(&seed))
}

/// Warns of a node that was not current at the connection, with the cause that the node gives.
async fn warn_if_not_current(chain: &Chain, output: Output) {
    let network = chain.network();
    if !network.is_behind || output.json {
        return;
    }
    let warnings = chain.client().view().await.map(|view| view.info.warnings).unwrap_or_default();
    let failed = |check: &str| warnings.iter().find_map(|warning| warning.strip_prefix(check));
    let cause = match failed("sync: ") {
        Some(state) if state.starts_with("stuck") || state.starts_with("holding") => {
            format!("this node is {}", crate::text::printable(state))
        }
        None if failed("quorum: ").is_some() => {
            "this node hears too few validators, so the network has halted or the node cannot reach it".to_owned()
        }
        None if failed("tip: ").is_some() => "the network has halted, although its validators are online".to_owned(),
        _ => return network.warn_if_behind(output),
    };
    output.note(&format!("{cause}; its last block is {}, and it may not know later payments", network.blocks));
}

/// Makes a wallet's payments count on the network that `--genesis` is about to move it to.
async fn keep_payments(client: &Client, trust: &Trust, state: &State, home: Owner) -> Result<(), Error> {
    let (Some(genesis), Some(before)) = (trust.genesis, trust.remembered(client.host()).await?) else { return Ok(()) };
    if before.genesis == genesis || before.description().is_some_and(|before| is_disposable(&before)) {
        return Ok(());
    }
    Journal::new(client.clone(), state.path.clone(), genesis, home).take_over().await
}
