//! State shared by the calls of one audience.

use super::bounds::{GUEST_DRIVER_CALLS_MAX, GUEST_STORAGE_READS_MAX, STORAGE_READS_MAX};
use super::calls::Calls;
use super::events::{Router, Waiters};
use crate::query::{Reader, RpcError};
use crate::view::{CallerGroup, DriverHandle, View};
use std::ops::Deref;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio_util::sync::CancellationToken;

/// A group of callers with the same rights. Each has a context and limits of its own, so that it
/// cannot delay another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Audience {
    /// Callers with the password, or all callers if the server has none.
    Operator,
    /// Web pages of allowed origins.
    Pages {
        /// Whether they may send signed payments.
        may_send: bool,
    },
    /// Callers of the public endpoint.
    Public,
}

/// State shared by the calls of one audience. It dereferences to their [`Reader`].
#[derive(Clone, Debug)]
pub struct Context {
    /// Counts of finished calls.
    pub calls: Calls,
    /// Clients that wait for finality.
    pub waiters: Arc<Waiters>,
    /// Whether unsafe methods are allowed.
    pub unsafe_methods: bool,
    pub(super) audience: Audience,
    /// Subscriptions to addresses, txids and blocks.
    pub(super) router: Arc<Router>,
    /// The payments that these callers have sent, and that are not verified yet (P-8).
    pub(super) caller_group: Arc<CallerGroup>,
    /// The way in for their payments.
    pub(super) driver: Arc<DriverHandle>,
    reader: Reader,
}

impl Context {
    /// Creates a context, and starts the tasks that deliver its events until `stop`.
    pub(super) fn start(
        audience: Audience,
        view: &Arc<View>,
        calls: Calls,
        stop: &CancellationToken,
        unsafe_methods: bool,
    ) -> Self {
        let (reads_max, driver) = match audience {
            Audience::Operator => (STORAGE_READS_MAX, Arc::clone(&view.driver)),
            _ => (GUEST_STORAGE_READS_MAX, Arc::new(view.driver.limited(GUEST_DRIVER_CALLS_MAX))),
        };
        let reader = Reader::new(Arc::clone(view), stop.clone(), reads_max).asking(&driver);
        let waiters = Arc::<Waiters>::default();
        let router = Arc::<Router>::default();
        tokio::spawn(Arc::clone(&waiters).run(Arc::clone(view), view.subscribe(), stop.clone()));
        tokio::spawn(Arc::clone(&router).run(Arc::clone(view), view.subscribe(), stop.clone()));
        Self { calls, waiters, unsafe_methods, audience, router, caller_group: Arc::default(), driver, reader }
    }

    /// Returns the context for one client's calls, whose reads queue one at a time.
    pub(super) fn for_client(&self, client_read: Arc<Mutex<()>>) -> Self {
        Self { reader: self.reader.for_client(client_read), ..self.clone() }
    }

    /// Returns whether the callers are those of the public endpoint.
    pub(super) fn is_public(&self) -> bool {
        self.audience == Audience::Public
    }

    /// Runs a database read on a blocking thread, with one state throughout (P-9).
    ///
    /// # Errors
    /// `read` failed or panicked, or the node is stopping.
    pub async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&Self) -> Result<T, RpcError> + Send + 'static,
    ) -> Result<T, RpcError> {
        let context = Arc::clone(self);
        self.reader
            .blocking(move |reader| read(&Self { reader: reader.clone(), ..Arc::unwrap_or_clone(context) }))
            .await
    }
}

impl Deref for Context {
    type Target = Reader;

    fn deref(&self) -> &Reader {
        &self.reader
    }
}
