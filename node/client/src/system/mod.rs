//! The operating system as the wallet's [`Host`], and the constructors that depend on it.

mod endpoint;
mod login;
mod proxy;
mod route;
mod sender;
mod storage;
mod tunnel;

pub(crate) use endpoint::{tls_error, tls_for};
pub(crate) use proxy::{Choice as ProxyChoice, proxy_for};
pub(crate) use sender::Sender;
#[cfg(test)]
pub(crate) use {endpoint::tls_provider, proxy::parse as parse_proxy};

use crate::host::{Claim, Host, News, Reply, Task};
use crate::keys::{PaymentRequest, UnlockedWallet, link_target};
use crate::rpc::{ADDRESS_SUBSCRIPTION, CALL_TIMEOUT};
use crate::{Chain, Client, Error, Invoice, RpcFailure, Wallet};
use endpoint::Endpoint;
use jsonrpsee::core::ClientError;
use jsonrpsee::core::client::{Subscription, SubscriptionClientT};
use jsonrpsee::rpc_params;
use jsonrpsee::ws_client::WsClient;
use serde::de::IgnoredAny;
use std::fmt;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, UNIX_EPOCH};
use storage::Storage;

/// Interval between WebSocket pings. A connection that is silent for two of them is dead.
const PING_INTERVAL: Duration = Duration::from_secs(5);
/// Time allowed for opening a watcher's subscription: with TLS up to four round trips, which may last
/// 1.5 s each. Without a subscription, the watcher polls.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(8);

/// Returns the system's date, in milliseconds since 1970 UTC.
pub(crate) fn now_ms() -> u64 {
    u64::try_from(UNIX_EPOCH.elapsed().unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}

/// The functions that show a host's texts to the user.
pub(crate) struct Notices {
    pub(crate) note: Box<dyn Fn(&str) + Send + Sync>,
    pub(crate) warn: Box<dyn Fn(&str) + Send + Sync>,
}

/// HTTP, files and the clocks of this machine.
pub(crate) struct System {
    nodes: Vec<Arc<Endpoint>>,
    storage: Storage,
    started: Instant,
    notices: OnceLock<Notices>,
}

impl fmt::Debug for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("System").field("nodes", &self.nodes).finish_non_exhaustive()
    }
}

/// A subscription with the socket that carries it.
struct Socket {
    events: Subscription<IgnoredAny>,
    _socket: WsClient,
}

impl News for Socket {
    fn next(&mut self) -> Task<'_, bool> {
        Box::pin(async { self.events.next().await.is_some() })
    }
}

impl System {
    /// Returns a host for storage alone.
    pub(crate) fn without_nodes() -> Self {
        Self { nodes: Vec::new(), storage: Storage::default(), started: Instant::now(), notices: OnceLock::new() }
    }

    fn node(&self, node: usize) -> Result<&Arc<Endpoint>, RpcFailure> {
        self.nodes.get(node).ok_or_else(|| RpcFailure::Url { url: String::new(), why: "it is empty".to_owned() })
    }
}

impl Host for System {
    fn post(&self, node: usize, request: String, timeout: Duration) -> Task<'_, Result<Reply, RpcFailure>> {
        Box::pin(async move {
            let endpoint = self.node(node)?;
            let shared = Arc::clone(endpoint);
            let posted = tokio::task::spawn_blocking(move || shared.post(&request, timeout));
            posted.await.map_err(|error| endpoint.unreachable(error))?
        })
    }

    fn subscribe(&self, node: usize, address: String) -> Task<'_, Option<Box<dyn News>>> {
        Box::pin(async move {
            let socket = self.node(node).ok()?.socket(Some(PING_INTERVAL), SUBSCRIBE_TIMEOUT).await.ok()?;
            let (begin, end) = ADDRESS_SUBSCRIPTION;
            let events = socket.subscribe(begin, rpc_params![address], end).await.ok()?;
            Some(Box::new(Socket { events, _socket: socket }) as _)
        })
    }

    fn read(&self, file: PathBuf) -> Task<'static, Result<Option<String>, Error>> {
        self.storage.read(file)
    }

    fn read_from(&self, file: PathBuf, offset: usize) -> Task<'static, Result<Option<String>, Error>> {
        self.storage.read_from(file, offset)
    }

    fn write(&self, file: PathBuf, text: String) -> Task<'static, Result<(), Error>> {
        self.storage.write(file, text)
    }

    fn remove(&self, file: PathBuf) -> Task<'static, Result<(), Error>> {
        self.storage.remove(file)
    }

    fn list(&self, directory: PathBuf) -> Task<'static, Result<Vec<String>, Error>> {
        self.storage.list(directory)
    }

    fn claim(&self, file: PathBuf, create: bool) -> Task<'static, Result<Option<Box<dyn Claim>>, Error>> {
        self.storage.claim(file, create)
    }

    fn resolve(&self, path: PathBuf) -> Task<'static, Result<PathBuf, Error>> {
        self.storage.run(path, |path| Ok(link_target(path)))
    }

    fn now_ms(&self) -> u64 {
        now_ms()
    }

    fn uptime(&self) -> Duration {
        self.started.elapsed()
    }

    fn sleep(&self, duration: Duration) -> Task<'static, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn random(&self) -> u64 {
        rand::random()
    }

    fn notify(&self, text: &str) {
        if let Some(notices) = self.notices.get() {
            (notices.note)(text);
        }
    }

    fn warn(&self, text: &str) {
        match self.notices.get() {
            Some(notices) => (notices.warn)(text),
            // A program that gave a checkpoint has no other way to learn this.
            None => drop(writeln!(std::io::stderr(), "warning: {text}")),
        }
    }
}

impl Client {
    /// A client for the node at `url`, with the user and password of a cookie file if one is given.
    /// They go only to a loopback address, or to a URL that names the user: `https://shop@node.example.org`.
    ///
    /// # Errors
    /// The URL is malformed, or the cookie file cannot be used.
    pub fn new(url: &str, cookie: Option<&Path>) -> Result<Self, Error> {
        Self::waiting(url, cookie, Duration::ZERO)
    }

    /// Returns a client whose calls may take `wait` longer than the usual 30 seconds.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn waiting(url: &str, cookie: Option<&Path>, wait: Duration) -> Result<Self, Error> {
        let client = Self::with_nodes([(url, cookie)], wait)?;
        client.endpoint()?.login.header(false)?;
        Ok(client)
    }

    /// Returns a client for several nodes, each a URL and a cookie file that need not exist yet.
    /// Its calls may take `wait` longer than the usual 30 seconds.
    ///
    /// # Errors
    /// There is no node, or a URL is malformed.
    pub fn with_nodes<'a>(
        nodes: impl IntoIterator<Item = (&'a str, Option<&'a Path>)>,
        wait: Duration,
    ) -> Result<Self, RpcFailure> {
        let nodes = nodes.into_iter().map(|(url, cookie)| Endpoint::new(url, cookie).map(Arc::new));
        let nodes: Vec<_> = nodes.collect::<Result<_, _>>()?;
        let urls = nodes.iter().map(|node| node.url.clone()).collect();
        let system = Arc::new(System { nodes, ..System::without_nodes() });
        let mut client = Self::with_host(Arc::clone(&system) as _, urls)?;
        client.timeout = CALL_TIMEOUT.saturating_add(wait);
        client.system = Some(system);
        Ok(client)
    }

    /// Sets the functions that show warnings and the reasons for delays.
    pub(crate) fn notifying(self, notices: Notices) -> Self {
        if let Some(system) = self.system() {
            let _ = system.notices.set(notices);
        }
        self
    }

    fn system(&self) -> Option<&System> {
        self.system.as_ref()?.downcast_ref()
    }

    fn endpoint(&self) -> Result<&Arc<Endpoint>, RpcFailure> {
        let system = self.system().ok_or_else(|| self.unreachable(self.turn(), "this host has no WebSocket"))?;
        system.node(self.node())
    }

    /// Opens a WebSocket that closes when the node stops answering pings.
    ///
    /// # Errors
    /// [`RpcFailure`]
    pub async fn subscriptions(&self) -> Result<WsClient, RpcFailure> {
        // A call finds a node that answers, renews the cookie, and explains a refusal.
        self.ping().await?;
        self.socket(Some(PING_INTERVAL)).await
    }

    /// Opens a WebSocket to the present node, for subscriptions and for many calls at once.
    ///
    /// # Errors
    /// [`RpcFailure`]
    pub async fn socket(&self, ping_interval: Option<Duration>) -> Result<WsClient, RpcFailure> {
        self.endpoint()?.socket(ping_interval, self.timeout).await
    }

    /// Converts a transport or node error to a failure.
    #[must_use]
    pub fn failure(&self, error: ClientError) -> RpcFailure {
        endpoint::failure(self.url(), error)
    }
}

impl Wallet {
    /// Returns the wallet of a keystore. It also finds money on addresses that it does not list.
    ///
    /// # Errors
    /// The keystore is for another kind of network, or [`new`](Self::new) fails.
    pub(crate) fn unlocked(chain: Chain, wallet: UnlockedWallet, state: Option<&Path>) -> Result<Self, Error> {
        if wallet.network != chain.network().kind {
            return Err(Error::input(format!("the wallet is for {:?}, and the node is not", wallet.network)));
        }
        Ok(Self::new(chain, wallet.keys().to_vec(), state)?.with_phrase(wallet.phrase))
    }
}

impl Invoice {
    /// Returns a request that expires after `lifetime`, or never.
    #[must_use]
    pub fn new(request: PaymentRequest, lifetime: Option<Duration>) -> Self {
        Self::issued_at(request, now_ms(), lifetime)
    }

    /// Returns whether the deadline has passed by this machine's clock.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        now_ms() > self.deadline_ms()
    }
}
