//! The connection of `timecoin-client`, with constructors that return this crate's [`Failure`].

use crate::cli::Failure;
use std::path::Path;
use std::time::Duration;

/// A connection to a node. New programs use [`timecoin_client::Client`].
#[derive(Clone, Debug)]
pub struct Client(timecoin_client::Client);

impl Client {
    /// See [`timecoin_client::Client::new`].
    pub fn new(url: &str, cookie: Option<&Path>) -> Result<Self, Failure> {
        Self::waiting(url, cookie, Duration::ZERO)
    }

    /// See [`timecoin_client::Client::waiting`].
    pub fn waiting(url: &str, cookie: Option<&Path>, wait: Duration) -> Result<Self, Failure> {
        Ok(Self(timecoin_client::Client::waiting(url, cookie, wait)?))
    }
}

impl std::ops::Deref for Client {
    type Target = timecoin_client::Client;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}
