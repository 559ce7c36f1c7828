//! Sources of wallet keys: the keystore or, for development, a phrase or a single key.

use super::NodeArgs;
use super::output::Output;
use super::terminal::{read_phrase, unlock};
use crate::account::{GAP, network, used_count};
use crate::chain::TRUST_FILE;
use crate::journal::{create_directory, try_lock_directory};
use crate::networks::{DEV_ENTROPY, FUNDED};
use crate::payer::owners_of;
use crate::text::{clean_text, read_text};
use crate::wallet::{
    ADDRESSES_MAX, Keystore, KeystoreError, Phrase, UnlockedWallet, read_address, replace_private, state_beside,
};
use crate::{Chain, Error, Wallet};
use clap::Args;
use serde_json::json;
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner, address_text, parse_address};
use timecoin_protocol::keys::SecretKey;
use zeroize::Zeroizing;

/// File in the state directory with the wallet's present and future addresses.
const AHEAD_FILE: &str = "addresses.json";
/// The BIP-44 account used with a recovery phrase.
const ACCOUNT: u32 = 0;

/// Options that select the wallet.
#[derive(Clone, Debug, Args)]
pub struct WalletSource {
    /// The encrypted wallet [default: ~/.timecoin/wallet.json].
    #[arg(long, value_name = "FILE", global = true, help_heading = "Wallet")]
    pub keystore: Option<PathBuf>,
    /// File whose first line is the passphrase [default: ask at the terminal].
    #[arg(long, value_name = "FILE", env = "TIME_CLI_PASSPHRASE_FILE", global = true, help_heading = "Wallet")]
    pub passphrase_file: Option<PathBuf>,
    /// Directory for the remembered network and unfinished payments [default: KEYSTORE.state, or
    /// else ~/.timecoin/state].
    #[arg(long, value_name = "DIR", env = "TIME_CLI_STATE_DIR", global = true, help_heading = "Wallet")]
    state_dir: Option<PathBuf>,
    /// Use the accounts of `timed dev` instead of a keystore; anyone can spend from them.
    #[arg(long, global = true, help_heading = "Development", conflicts_with_all = ["keystore", "mnemonic_file", "from_key"])]
    dev: bool,
    /// File with a recovery phrase instead of a keystore; its first ten addresses are used.
    #[arg(long, value_name = "FILE", global = true, help_heading = "Development", conflicts_with_all = ["keystore", "from_key"])]
    mnemonic_file: Option<PathBuf>,
    /// One secret key instead of a keystore. Other users of this machine can see it.
    #[arg(long, value_name = "HEX", global = true, help_heading = "Development", conflicts_with = "keystore")]
    from_key: Option<String>,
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

    const fn is_keystore(&self) -> bool {
        !self.dev && self.mnemonic_file.is_none() && self.from_key.is_none()
    }

    /// Unlocks a keystore, and returns the wallet with its passphrase.
    pub fn unlock(&self, keystore: &Keystore) -> Result<(UnlockedWallet, Zeroizing<String>), Error> {
        unlock(keystore, self.passphrase_file.as_deref())
    }

    fn keys_outside_keystore(&self, network: NetworkKind) -> Result<Vec<SecretKey>, Error> {
        let phrase = match (&self.from_key, &self.mnemonic_file) {
            (Some(text), _) => {
                let mut seed = Zeroizing::new([0; 32]);
                hex::decode_to_slice(clean_text(text), seed.as_mut_slice())
                    .map_err(|_| Error::input("--from-key takes 64 hexadecimal digits"))?;
                return Ok(vec![SecretKey::from_seed(&seed)]);
            }
            (None, Some(file)) => read_phrase(file)?,
            (None, None) => Phrase::from_entropy(DEV_ENTROPY)?,
        };
        Ok(phrase.keys(network, ACCOUNT, 0..FUNDED))
    }

    /// Returns the state directory of the wallet with this first address, unless none is writable.
    fn state(&self, address: &str) -> Result<Option<PathBuf>, Error> {
        if let Some(given) = &self.state_dir {
            let state = given.join(address);
            return create_directory(&state).map(|()| Some(state));
        }
        let beside = self.file().ok().map(|file| state_beside(&file));
        let mut places = beside.into_iter().chain(home().map(|home| home.join("state").join(address)));
        Ok(places.find(|place| is_writable(place)))
    }

    /// Reads the wallet without unlocking it, and connects to the network that it remembers.
    async fn connect(&self, node: &NodeArgs, output: Output) -> Result<Connected, Error> {
        let (client, mut trust) = (node.client()?, node.trust()?);
        let kind = network(&client).await?.kind;
        let keystore = self.is_keystore().then(|| Ok::<_, Error>(Keystore::read(&self.file()?)?)).transpose()?;
        let mut keys = Vec::new();
        let owners: Vec<Owner> = match &keystore {
            Some(keystore) if keystore.network() != kind => {
                let (wallet, url) = (keystore.network(), client.url());
                return Err(Error::input(format!(
                    "the wallet is for {wallet:?}, the node at {url} is for {kind:?}; choose another --keystore or --rpc"
                )));
            }
            Some(keystore) => {
                keystore.addresses().iter().map(|text| parse_address(text, kind)).collect::<Result<_, _>>()?
            }
            None => {
                keys = self.keys_outside_keystore(kind)?;
                owners_of(&keys)
            }
        };
        let first = owners.first().ok_or(KeystoreError::Locked)?;
        let state = self.state(&address_text(first, kind))?;
        // Development keys serve a new network at each start of `timed dev`.
        if keystore.is_some() || kind != NetworkKind::Devnet {
            trust.file = state.as_ref().map(|state| state.join(TRUST_FILE));
            if trust.file.is_none() {
                output.warn(
                    "no state directory is writable, so the network is not remembered and a retry may pay twice; \
                     name one with --state-dir",
                );
            } else if trust.genesis.is_none() && !trust.is_remembered() {
                output.note(&format!("first use: the wallet trusts the network of {} from now on", client.url()));
            }
        }
        let replaced = trust.replaced();
        let connected = Chain::connect(client, trust.clone()).await;
        // The file may change even if the connection fails.
        if let (Some(before), Some(now)) = (replaced, trust.genesis)
            && trust.is_remembered()
        {
            output.warn(&format!(
                "the wallet has changed its network to {now}, also for later commands; to go back, run one with \
                 `--genesis {before}` at a node of that network"
            ));
        }
        let chain = connected?;
        if chain.network().kind != kind {
            return Err(chain.unproven("it names two different networks"));
        }
        chain.network().warn_if_behind(output);
        Ok(Connected { chain, keystore, keys, owners, state })
    }

    /// Connects for a command that needs no wallet. If there is one, it still pins the network.
    pub async fn chain(&self, node: &NodeArgs, output: Output) -> Result<Chain, Error> {
        let (client, mut trust) = (node.client()?, node.trust()?);
        let kind = network(&client).await?.kind;
        let keystore = self.file().ok().and_then(|file| Keystore::read(&file).ok());
        let is_pinned = match keystore.as_ref().map(Keystore::network) {
            _ if trust.genesis.is_some() => false,
            _ if self.keystore.is_some() && keystore.is_some() || !self.is_keystore() => true,
            Some(NetworkKind::Mainnet) => true,
            Some(NetworkKind::Testnet) => kind == NetworkKind::Testnet,
            // Development networks come and go.
            Some(NetworkKind::Devnet) | None => false,
        };
        if is_pinned {
            return Ok(self.connect(node, output).await?.chain);
        }
        // Trust in a mainnet expires, so it is carried on from the wallet or the last command.
        if let Some(genesis) = trust.genesis.filter(|_| kind == NetworkKind::Mainnet) {
            let first = keystore.as_ref().and_then(|keystore| keystore.addresses().first());
            trust.file = first.and_then(|first| Some(self.state(first).ok()??.join(TRUST_FILE)));
            if !trust.is_remembered() {
                let shared = self.state_dir.clone().or_else(|| Some(home()?.join("state")));
                trust.file =
                    shared.filter(|place| is_writable(place)).map(|place| place.join(format!("{genesis}.json")));
            }
        } else if trust.genesis.is_none() && kind != NetworkKind::Devnet {
            output.note("the node is believed about which network it is on; pin the network with --genesis");
        }
        let chain = Chain::connect(client, trust).await?;
        chain.network().warn_if_behind(output);
        Ok(chain)
    }

    /// Unlocks the wallet for paying.
    pub async fn open(&self, node: &NodeArgs, output: Output) -> Result<Wallet, Error> {
        let Connected { chain, keystore, keys, state, .. } = self.connect(node, output).await?;
        match keystore {
            Some(keystore) => Wallet::unlocked(chain, self.unlock(&keystore)?.0, state.as_deref()),
            None => Wallet::new(chain, keys, state.as_deref()),
        }
    }

    /// Returns the owner of `address`, or else all owners of the wallet, with any that a copy of
    /// the wallet has used. The keystore is unlocked only if the search needs more addresses.
    pub async fn owners(
        &self,
        address: Option<&str>,
        node: &NodeArgs,
        output: Output,
    ) -> Result<(Chain, Vec<Owner>), Error> {
        if let Some(address) = address.map(read_address).transpose()? {
            let chain = self.chain(node, output).await?;
            return chain.owner(address).map(|owner| (chain, vec![owner]));
        }
        let Connected { chain, keystore, mut owners, state, .. } = self.connect(node, output).await?;
        let Some(keystore) = keystore else { return Ok((chain, owners)) };
        let saved = state.and_then(|state| serde_json::from_str(&read_text(&state.join(AHEAD_FILE)).ok()?).ok());
        let mut known: Vec<Owner> = saved.filter(|saved: &Vec<Owner>| saved.starts_with(&owners)).unwrap_or_default();
        let mut unlocked = None;
        while owners.len() < ADDRESSES_MAX {
            if let Some(further) = known.get(owners.len()..owners.len() + GAP) {
                match used_count(&chain, further).await? {
                    0 => break,
                    used => owners.extend(further.iter().take(used)),
                }
                continue;
            }
            match unlocked.get_or_insert_with(|| self.unlock(&keystore)) {
                Ok((wallet, _)) => known = self.look_ahead(wallet, owners.len()),
                Err(error) => {
                    output.warn(&format!("further addresses of this wallet were not searched: {error}"));
                    break;
                }
            }
        }
        Ok((chain, owners))
    }

    /// Derives the owners well beyond the first `used`, and saves them if possible, so that later
    /// searches need no passphrase.
    pub fn look_ahead(&self, wallet: &UnlockedWallet, used: usize) -> Vec<Owner> {
        let owners = owners_of(&wallet.phrase.keys(wallet.network, ACCOUNT, 0..(2 * used + 5 * GAP) as u32));
        if let Some(Ok(Some(state))) = wallet.addresses().first().map(|first| self.state(first)) {
            let _ = replace_private(&state.join(AHEAD_FILE), json!(owners).to_string().as_bytes());
        }
        owners
    }
}

/// A wallet that is still locked, and its network.
struct Connected {
    chain: Chain,
    keystore: Option<Keystore>,
    /// The keys, if there is no keystore.
    keys: Vec<SecretKey>,
    owners: Vec<Owner>,
    state: Option<PathBuf>,
}

fn home() -> Option<PathBuf> {
    std::env::home_dir().map(|home| home.join(".timecoin"))
}

fn is_writable(directory: &Path) -> bool {
    create_directory(directory).is_ok() && try_lock_directory(directory).is_ok()
}
