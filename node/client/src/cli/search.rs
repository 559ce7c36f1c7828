//! Finds a wallet's addresses, if possible without its passphrase.

use super::node_args::NodeArgs;
use super::output::Output;
use super::source::{Connected, Keys, WalletSource};
use super::state::{State, counter};
use super::wallet_file::{AHEAD_FILE, WalletFile, look_ahead, owners_of};
use crate::chain::balance_cache::Recheck;
use crate::chain::used_addresses::Counter;
use crate::chain::watch::Addresses;
use crate::host::Task;
use crate::keys::{ADDRESSES_MAX, UnlockedWallet, read_address};
use crate::locks::locked;
use crate::rpc::Survey;
use crate::{Chain, Client, Error};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;
use timecoin_protocol::address::Owner;

/// The reason why a command that only reads asks for the passphrase.
pub(super) const NEEDS_PASSPHRASE: &str = "the passphrase is needed once, to derive the wallet's further addresses";

/// Addresses and their money.
pub struct Found {
    pub chain: Chain,
    pub owners: Vec<Owner>,
    pub survey: Survey,
    /// The date at which the wallet's phrase was made, if that is known.
    pub born_ms: Option<u64>,
}

impl WalletSource {
    /// Returns the money of `address`, or else of the wallet with the addresses that its copies have
    /// used. With [`Recheck::All`], the search covers all addresses of the wallet.
    pub async fn find(
        &self,
        address: Option<&str>,
        recheck: Recheck,
        node: &NodeArgs,
        output: Output,
    ) -> Result<Found, Error> {
        if let Some(address) = address.map(read_address).transpose()? {
            let chain = self.chain(node, output).await?;
            let owners = vec![chain.owner(address)?];
            return Ok(Found { survey: chain.survey(&owners).await?, chain, owners, born_ms: None });
        }
        self.search(self.connect(node, output).await?, None, recheck, output).await
    }

    /// Searches for a wallet's addresses. Its keystore is unlocked only if more of them are needed, and the search
    /// fails if it cannot be.
    pub async fn search(
        &self,
        Connected { chain, keys, home, state }: Connected,
        unlocked: Option<&UnlockedWallet>,
        recheck: Recheck,
        output: Output,
    ) -> Result<Found, Error> {
        let file = match keys {
            Keys::File(file) => file,
            Keys::Given(keys) => {
                let owners = owners_of(&keys);
                return Ok(Found { survey: chain.survey(&owners).await?, chain, owners, born_ms: None });
            }
        };
        let counter = counter(state.as_ref(), home);
        let mut known = file.known_owners(state.as_ref())?;
        let mut opened = None;
        let derive = |count: usize| {
            if let (WalletFile::Keystore(keystore), true) = (&file, known.len() < count) {
                let wallet = match unlocked.or(opened.as_ref()) {
                    Some(wallet) => wallet,
                    None => {
                        output.detail(NEEDS_PASSPHRASE);
                        opened.insert(self.unlock(keystore)?.0)
                    }
                };
                known = look_ahead(wallet, count, state.as_ref());
            }
            Ok(known.iter().take(count).copied().collect())
        };
        let is_thorough = recheck == Recheck::All;
        if is_thorough {
            counter.doubt(chain.host()).await;
        }
        // The keystore may have handed out any address of a watch-only wallet.
        let extent = match is_thorough || matches!(file, WalletFile::WatchOnly(_)) {
            true => ADDRESSES_MAX,
            false => counter.notes(chain.host()).await?.extent(file.count(), ADDRESSES_MAX),
        };
        let (owners, survey) = chain.search(&counter, file.count(), extent, recheck, derive).await?;
        Ok(Found { born_ms: counter.notes(chain.host()).await?.born_ms(), chain, owners, survey })
    }
}

/// Size and date of files, to notice a change.
type Stamps = Vec<Option<(u64, SystemTime)>>;

/// The addresses of a wallet file, which other processes extend.
#[derive(Clone, Debug)]
pub struct LiveAddresses {
    client: Client,
    file: PathBuf,
    state: Option<State>,
    counter: Counter,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Debug, Default)]
struct Cache {
    stamps: Stamps,
    known: Vec<Owner>,
    listed: usize,
}

impl LiveAddresses {
    pub fn new(client: Client, file: PathBuf, state: Option<State>, home: Owner) -> Self {
        Self { client, file, counter: counter(state.as_ref(), home), state, cache: Arc::default() }
    }

    /// Returns the known owners, and the number that have been handed out.
    fn read(&self) -> Result<(Vec<Owner>, usize), Error> {
        let files =
            std::iter::once(self.file.clone()).chain(self.state.iter().map(|state| state.path.join(AHEAD_FILE)));
        let stamps: Stamps =
            files.map(|file| file.metadata().and_then(|data| Ok((data.len(), data.modified()?))).ok()).collect();
        let mut cache = locked(&self.cache);
        if cache.stamps != stamps {
            let read = WalletFile::read(&self.file).and_then(|file| {
                let known = file.known_owners(self.state.as_ref())?;
                // The keystore may have handed out any address of a watch-only wallet.
                let listed = if matches!(file, WalletFile::WatchOnly(_)) { known.len() } else { file.count() };
                Ok((known, listed))
            });
            match read {
                Ok((known, _)) if cache.known.first().is_some_and(|home| known.first() != Some(home)) => {
                    return Err(Error::input(format!("{} now holds another wallet", self.file.display())));
                }
                Ok((known, listed)) if known.len() >= cache.known.len() => *cache = Cache { stamps, known, listed },
                Ok((_, listed)) => cache.listed = listed,
                Err(error) if cache.known.is_empty() => return Err(error),
                // It may be in the middle of being copied.
                Err(_) => {}
            }
        }
        Ok((cache.known.clone(), cache.listed))
    }

    /// Notes that an address was paid, so that those after it are watched too.
    pub async fn note_used(&self, address: &str) {
        let Ok((owner, _)) = read_address(address) else { return };
        let position = locked(&self.cache).known.iter().position(|own| *own == owner);
        let host = self.client.host();
        let count = position.map_or(0, |at| at + 1);
        if self.counter.notes(host).await.is_ok_and(|notes| notes.count() < Some(count)) {
            let _ = self.counter.raise(host, count, 0).await;
        }
    }
}

impl Addresses for LiveAddresses {
    fn owners(&self) -> Task<'_, Result<Vec<Owner>, Error>> {
        Box::pin(async {
            let shared = self.clone();
            let read = tokio::task::spawn_blocking(move || shared.read()).await;
            let (mut known, listed) = read.map_err(|error| Error::input(error.to_string()))??;
            known.truncate(self.counter.notes(self.client.host()).await?.extent(listed, ADDRESSES_MAX));
            Ok(known)
        })
    }
}
