//! Limits on what the clients of an audience may hold and spend.
//!
//! A [`Quota`] bounds connections, active requests and memory. A `Rate` bounds the cost of the
//! public's calls over time.

mod quota;
mod rate;

pub(super) use quota::{Lease, Quota};

use super::bounds::{
    BATCH_REQUESTS_MAX, CONNECTIONS_MAX, DISCARDED_BYTES_MAX, GUEST_CONNECTIONS_MAX, GUEST_PLACES_MAX,
    GUEST_REQUEST_BYTES, PAGE_BUFFER_BYTES_MAX, PUBLIC_BATCH_REQUESTS_MAX, PUBLIC_BUFFER_BYTES_MAX,
    PUBLIC_CLIENT_PLACES_MAX, PUBLIC_DELAY_MS_MAX, PUBLIC_REQUEST_BYTES_MAX, PUBLIC_RESPONSE_BYTES_MAX,
    REQUEST_BYTES_MAX, RESPONSE_BYTES_MAX, RESPONSE_BYTES_PER_POINT,
};
use crate::platform::open_files_max;
use crate::query::{RpcError, code};
use rate::Rate;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// The limits of one audience.
#[derive(Debug)]
pub(super) struct Limits {
    /// Largest request that is answered, in bytes.
    pub(super) request_bytes: usize,
    /// Largest WebSocket message that does not end its connection, in bytes.
    pub(super) message_bytes: usize,
    /// Largest response, in bytes.
    pub(super) response_bytes: usize,
    /// Maximum number of requests in a batch.
    pub(super) batch_requests: usize,
    /// Active requests and WebSocket connections.
    places: Arc<Quota>,
    /// Bytes of running requests and unsent responses.
    memory: Option<Arc<Quota>>,
    rate: Option<Rate>,
}

impl Limits {
    pub(super) fn of_operator() -> Self {
        Self {
            request_bytes: REQUEST_BYTES_MAX as usize,
            message_bytes: DISCARDED_BYTES_MAX,
            response_bytes: RESPONSE_BYTES_MAX as usize,
            batch_requests: BATCH_REQUESTS_MAX as usize,
            places: Quota::new(CONNECTIONS_MAX as usize, CONNECTIONS_MAX as usize),
            memory: None,
            rate: None,
        }
    }

    pub(super) fn of_pages() -> Self {
        Self {
            message_bytes: 2 * REQUEST_BYTES_MAX as usize,
            places: Quota::new(guest_places(), guest_places()),
            memory: Some(Quota::new(PAGE_BUFFER_BYTES_MAX, usize::MAX)),
            ..Self::of_operator()
        }
    }

    pub(super) fn of_public(points_per_second: u32) -> Self {
        Self {
            request_bytes: PUBLIC_REQUEST_BYTES_MAX,
            message_bytes: PUBLIC_REQUEST_BYTES_MAX,
            response_bytes: PUBLIC_RESPONSE_BYTES_MAX,
            batch_requests: PUBLIC_BATCH_REQUESTS_MAX,
            places: Quota::new(guest_places(), PUBLIC_CLIENT_PLACES_MAX),
            memory: Some(Quota::new(PUBLIC_BUFFER_BYTES_MAX, usize::MAX)),
            rate: Some(Rate::new(points_per_second)),
        }
    }
}

/// Returns the maximum number of a listener's connections without a password. With
/// [`guest_places`], the guests of both listeners leave the operator some file descriptors.
pub(super) fn guest_connections() -> usize {
    GUEST_CONNECTIONS_MAX.min(open_files_max() / 5)
}

fn guest_places() -> usize {
    GUEST_PLACES_MAX.min(open_files_max() / 10)
}

/// Returns the address that stands for a client. One subscriber has a whole /64 of IPv6.
pub(super) fn client_address(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
        address => address,
    }
}

/// One connection's access to the limits of its client.
#[derive(Clone, Debug)]
pub(super) struct Client {
    pub(super) limits: Arc<Limits>,
    /// The result of [`client_address`].
    pub(super) address: IpAddr,
    /// Cancelled when the connection is evicted.
    pub(super) evicted: CancellationToken,
}

impl Client {
    /// Takes the place of a request or a WebSocket connection, unless the client has too many.
    pub(super) fn place(&self) -> Option<Lease> {
        self.limits.places.take(self.address, 1, &self.evicted)
    }

    /// Accounts for the memory of a request or subscription with `bytes` of text.
    pub(super) fn hold_request(&self, bytes: usize) -> Option<Lease> {
        self.limits.memory.as_ref()?.take(self.address, GUEST_REQUEST_BYTES + 4 * bytes, &self.evicted)
    }

    /// Accounts for the memory of a response or notification.
    pub(super) fn hold_response(&self, bytes: usize) -> Option<Lease> {
        self.limits.memory.as_ref()?.take(self.address, bytes, &self.evicted)
    }

    /// Charges for the size of a response. The client's next calls wait for these points.
    pub(super) fn charge_response(&self, bytes: usize) {
        if let Some(rate) = &self.limits.rate {
            rate.charge(self.address, bytes / RESPONSE_BYTES_PER_POINT, Instant::now());
        }
    }

    /// Charges for a call. Delays a client that is slightly over its rate, and refuses one that is far over it.
    pub(super) async fn pay(&self, points: usize) -> Result<(), RpcError> {
        let Some(rate) = &self.limits.rate else { return Ok(()) };
        let delay = rate.delay(self.address, Instant::now());
        if delay > Duration::from_millis(PUBLIC_DELAY_MS_MAX) {
            let seconds = delay.as_secs() + 1;
            let message = "this client has called the public endpoint too often";
            let hint = format!("try again in {seconds} s, or use a node of your own");
            return Err(RpcError::new(code::RATE_LIMITED, message, "rate-limited", &hint).with("retry_after", seconds));
        }
        self.pay_when_able(points).await;
        Ok(())
    }

    /// Charges for a subscription's work, and waits for as long as the client is over its rate.
    pub(super) async fn pay_when_able(&self, points: usize) {
        let Some(rate) = &self.limits.rate else { return };
        let delay = rate.charge(self.address, points, Instant::now());
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_network_is_one_client_and_mapped_ipv4_addresses_stay_apart() {
        let client = |text: &str| client_address(text.parse().unwrap()).to_string();
        assert_eq!(client("2001:db8:1:2:3:4:5:6"), "2001:db8:1:2::");
        assert_eq!(client("::ffff:192.0.2.7"), "192.0.2.7");
    }
}
