//! The interface between the wallet's rules and the world: nodes, storage, time and randomness.
//!
//! No other module of the core does I/O. [`Client::new`](crate::Client::new) uses the operating
//! system as host; a browser or a simulator passes its own to
//! [`Client::with_host`](crate::Client::with_host).
//!
//! The host is a trait object, and the platform a `cfg`. So types stay free of parameters, and no feature can switch a
//! documented item off.

use crate::{Error, RpcFailure};
use std::fmt::Debug;
use std::path::PathBuf;
use std::pin::Pin;
use std::time::Duration;

/// A running operation of a host.
pub type Task<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The services that a wallet needs.
///
/// Storage is a tree of small text files, shared by all processes that use a wallet. **Storage
/// operations, including the release of a [`Claim`], begin when they are called and take effect in
/// that order, even if their task is dropped.** A change is durable once its task has ended.
pub trait Host: Debug + Send + Sync {
    /// Posts a JSON-RPC request to the node at this position in the client's list.
    fn post(&self, node: usize, request: String, timeout: Duration) -> Task<'_, Result<Reply, RpcFailure>>;

    /// Subscribes to the transactions of an address. Without a subscription, a watcher polls.
    fn subscribe(&self, _node: usize, _address: String) -> Task<'_, Option<Box<dyn News>>> {
        Box::pin(async { None })
    }

    /// Returns the content of a file, or `None` if it does not exist.
    fn read(&self, file: PathBuf) -> Task<'static, Result<Option<String>, Error>>;

    /// Returns the end of a file, from a position in bytes on. The text is empty if the file is shorter.
    fn read_from(&self, file: PathBuf, offset: usize) -> Task<'static, Result<Option<String>, Error>> {
        let read = self.read(file);
        Box::pin(async move { Ok(read.await?.map(|text| text.get(offset..).unwrap_or_default().to_owned())) })
    }

    /// Creates or replaces a file atomically, with its directory.
    fn write(&self, file: PathBuf, text: String) -> Task<'static, Result<(), Error>>;

    /// Removes a file if it exists.
    fn remove(&self, file: PathBuf) -> Task<'static, Result<(), Error>>;

    /// Returns the names in a directory. A missing directory is empty.
    fn list(&self, directory: PathBuf) -> Task<'static, Result<Vec<String>, Error>>;

    /// Claims a file. Returns `None` if it is claimed already, or is missing and `create` is false.
    fn claim(&self, file: PathBuf, create: bool) -> Task<'static, Result<Option<Box<dyn Claim>>, Error>>;

    /// Returns the file that a symbolic link leads to, or else the path itself.
    fn resolve(&self, path: PathBuf) -> Task<'static, Result<PathBuf, Error>> {
        Box::pin(async { Ok(path) })
    }

    /// Returns the date, in milliseconds since 1970 UTC.
    fn now_ms(&self) -> u64;

    /// Returns the time since an arbitrary start, on a clock that is never set.
    fn uptime(&self) -> Duration;

    /// Waits.
    fn sleep(&self, duration: Duration) -> Task<'static, ()>;

    /// Returns a random number, for unique names. Keys never depend on it.
    fn random(&self) -> u64;

    /// Shows the reason for a delay to the user.
    fn notify(&self, _text: &str) {}

    /// Shows the warning that a checkpoint was not checked.
    fn warn(&self, text: &str) {
        self.notify(text);
    }
}

/// The exclusive right to append to a file. It ends when it is dropped, or with its process.
pub trait Claim: Debug + Send + Sync {
    /// Appends to the file. A crash may leave only a prefix of the text.
    fn append(&self, text: String) -> Task<'static, Result<(), Error>>;
}

/// A subscription. It only says when to ask the node, so it may lose or invent events.
pub trait News: Send {
    /// Waits for the next event. Returns `false` if the subscription has ended.
    fn next(&mut self) -> Task<'_, bool>;
}

/// An HTTP response.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Reply {
    /// The status code.
    pub status: u16,
    /// The delay in the `Retry-After` header.
    pub retry_after: Option<Duration>,
    /// The body.
    pub body: Vec<u8>,
}

impl Reply {
    /// Returns a response without `Retry-After`.
    #[must_use]
    pub const fn new(status: u16, body: Vec<u8>) -> Self {
        Self { status, retry_after: None, body }
    }
}

/// Interval between tries to claim a file.
pub(crate) const CLAIM_INTERVAL: Duration = Duration::from_millis(3);

/// Waits until a file is claimed. Creates it if necessary.
pub(crate) async fn lock(host: &dyn Host, file: PathBuf) -> Result<Box<dyn Claim>, Error> {
    loop {
        match host.claim(file.clone(), true).await? {
            Some(claim) => return Ok(claim),
            None => host.sleep(CLAIM_INTERVAL).await,
        }
    }
}

/// A point in time on the host's steady clock.
#[derive(Clone, Copy)]
pub(crate) struct Stopwatch<'a> {
    host: &'a dyn Host,
    start: Duration,
}

impl<'a> Stopwatch<'a> {
    pub(crate) fn start(host: &'a dyn Host) -> Self {
        Self { host, start: host.uptime() }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.host.uptime().saturating_sub(self.start)
    }
}
