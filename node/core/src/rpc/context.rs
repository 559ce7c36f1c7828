//! State shared by the calls of one audience.

use super::bounds::{GUEST_DRIVER_CALLS_MAX, GUEST_STORAGE_READS_MAX, RESPONSE_BYTES_MAX, STORAGE_READS_MAX};
use super::calls::Calls;
use super::events::{Router, Waiters};
use super::limits::{Client, Lease};
use crate::query::{Reader, RpcError, code};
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
    /// The caller, if it is one of the public.
    client: Option<Client>,
}

/// The size of a response that grows while its call waits. It counts against the caller's limits, as a batch's does.
pub(super) struct GrowingResponse<'a> {
    client: Option<&'a Client>,
    bytes: usize,
    held: Vec<Lease>,
}

impl GrowingResponse<'_> {
    /// Accounts for a further part. Fails as soon as the response is too large.
    pub(super) fn add(&mut self, bytes: usize) -> Result<(), RpcError> {
        let bytes_max = self.client.map_or(RESPONSE_BYTES_MAX as usize, |client| client.limits.response_bytes);
        self.bytes += bytes;
        if self.bytes > bytes_max {
            return Err(RpcError::over_limit(code::RESPONSE_TOO_LARGE, bytes_max, "bytes in a response"));
        }
        self.held.extend(self.client.and_then(|client| client.hold_response(bytes)));
        Ok(())
    }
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
        tokio::spawn(Arc::clone(&waiters).run(Arc::clone(view), view.follow(), stop.clone()));
        tokio::spawn(Arc::clone(&router).run(Arc::clone(view), view.follow(), stop.clone()));
        let caller_group = Arc::default();
        Self { calls, waiters, unsafe_methods, audience, router, caller_group, driver, reader, client: None }
    }

    /// Returns the context for one client's calls, whose reads queue one at a time.
    pub(super) fn for_client(&self, client: Client, client_read: Arc<Mutex<()>>) -> Self {
        Self { reader: self.reader.for_client(client_read), client: Some(client), ..self.clone() }
    }

    pub(super) const fn begin_response(&self) -> GrowingResponse<'_> {
        GrowingResponse { client: self.client.as_ref(), bytes: 0, held: Vec::new() }
    }

    /// Returns whether the callers are those of the public endpoint.
    pub(super) fn is_public(&self) -> bool {
        self.audience == Audience::Public
    }

    /// Runs a database read on a blocking thread, with one state throughout (P-9).
    ///
    /// # Errors
    /// `read` failed or panicked, or the node is stopping.
    pub(crate) async fn blocking<T: Send + 'static>(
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::bounds::{PUBLIC_BUFFER_BYTES_MAX, PUBLIC_RESPONSE_BYTES_MAX};
    use crate::rpc::limits::Limits;

    /// Regression test: `sendallandwait` gathered 130 MB of receipts for one request of the public.
    #[test]
    fn growing_responses_end_at_their_limit_and_share_the_memory_of_the_endpoint() {
        let limits = Arc::new(Limits::of_public(500));
        let client = Client { limits, address: [192, 0, 2, 1].into(), evicted: CancellationToken::new() };
        let largest = || {
            let mut response = GrowingResponse { client: Some(&client), bytes: 0, held: Vec::new() };
            response.add(PUBLIC_RESPONSE_BYTES_MAX).unwrap();
            assert_eq!(response.add(1).unwrap_err().code, code::RESPONSE_TOO_LARGE);
            response
        };
        let _all = Vec::from_iter((0..PUBLIC_BUFFER_BYTES_MAX / PUBLIC_RESPONSE_BYTES_MAX).map(|_| largest()));
        assert!(!client.evicted.is_cancelled());
        largest();
        assert!(client.evicted.is_cancelled());
    }
}
