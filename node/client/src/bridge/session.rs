//! The connection of this instance of the module, and its wallets.
//!
//! | stored name | content |
//! |---|---|
//! | `network.json`, `network-GENESIS.json` | the remembered network, and one that the caller has named |
//! | `wallets/` | the wallets' [journals](crate::payments::journal) |
//! | `dev/` | the same for networks of `timed dev`, whose payments count nowhere else |
//! | `payments/` | the progress of each watcher |
//! | `requests/` | the cutoff of each request whose date alone does not tell its payments |

use super::host::JavaScript;
use super::values::{Arguments, date, network, object, text};
use crate::keys::Phrase;
use crate::networks::is_disposable;
use crate::payments::payer::Regime;
use crate::{Chain, Client, Error, Trust, Wallet};
use serde_json::Value;
use std::cell::{OnceCell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use timecoin_protocol::hash::GenesisHash;

thread_local! {
    static SESSION: OnceCell<Rc<Session>> = const { OnceCell::new() };
}

pub(super) struct Session {
    pub(super) chain: Chain,
    /// The trust for further connections, which names the network.
    pub(super) trust: Trust,
    /// The open wallets, with their first addresses.
    wallets: RefCell<Vec<(String, Arc<Wallet>)>>,
}

impl Session {
    pub(super) async fn connect(mut arguments: Arguments) -> Result<Value, Error> {
        let urls = arguments.texts("rpc")?;
        let genesis: Option<GenesisHash> = arguments.optional("genesis")?;
        let checkpoints = arguments.list("checkpoints")?;
        arguments.finish()?;
        let file = genesis.map_or_else(|| "network.json".to_owned(), |hash| format!("network-{hash}.json"));
        let trust = Trust { genesis, checkpoints, file: Some(file.into()) };
        let client = Client::with_host(Arc::new(JavaScript(urls.clone())), urls)?;
        let mut chain = Chain::connect(client, trust.clone()).await?;
        chain.cutoffs.directory = Some("requests".into());
        let hash = chain.network().genesis_hash;
        let facts = object([
            ("genesis", text(hash)),
            ("network", network(chain.network().kind)),
            ("name", text(&chain.genesis().name)),
            ("now", date(chain.client().network_time_ms())),
        ]);
        let session = Self { chain, trust: Trust { genesis: Some(hash), ..trust }, wallets: RefCell::default() };
        SESSION.with(|cell| cell.set(Rc::new(session))).map_err(|_| Error::input("the module is connected already"))?;
        Ok(facts)
    }

    pub(super) fn current() -> Result<Rc<Self>, Error> {
        SESSION.with(|cell| cell.get().cloned()).ok_or_else(|| Error::input("the module is not connected"))
    }

    /// Opens the wallet of a phrase, or creates one from random bytes. Only programs choose ids; pages make them up.
    pub(super) async fn open_wallet(&self, mut arguments: Arguments, is_program: bool) -> Result<Value, Error> {
        let entropy = arguments.optional_text("entropy")?;
        let phrase = match &entropy {
            Some(entropy) => Phrase::from_entropy(&hex::decode(entropy).unwrap_or_default())?,
            None => Phrase::parse(&arguments.text("phrase")?)?,
        };
        let words = phrase.words();
        let is_dev = is_disposable(self.chain.genesis());
        let state = Path::new(if is_dev { "dev" } else { "wallets" });
        let wallet = Wallet::from_phrase(self.chain.duplicate(), phrase, Some(state))?;
        if !is_program {
            wallet.reach(Regime::Local);
        }
        if entropy.is_some() {
            wallet.counter.note_birth(self.chain.host()).await?;
        }
        if !is_dev {
            // After a relaunch, ids and requests stay paid.
            wallet.take_over().await?;
        }
        let address = self.chain.address(&wallet.home());
        if self.find(&address).is_none() {
            self.wallets.borrow_mut().push((address.clone(), Arc::new(wallet)));
        }
        Ok(object([("address", address.into()), ("phrase", words.as_str().into())]))
    }

    fn find(&self, address: &str) -> Option<Arc<Wallet>> {
        self.wallets.borrow().iter().find(|(first, _)| first == address).map(|(_, wallet)| Arc::clone(wallet))
    }

    /// Returns the wallet that a call names, if it names one.
    pub(super) fn named_wallet(&self, arguments: &mut Arguments) -> Result<Option<Arc<Wallet>>, Error> {
        Ok(arguments.optional_text("wallet")?.and_then(|address| self.find(&address)))
    }

    pub(super) fn wallet(&self, arguments: &mut Arguments) -> Result<Arc<Wallet>, Error> {
        self.named_wallet(arguments)?.ok_or_else(|| Error::input("the wallet is not open"))
    }
}
