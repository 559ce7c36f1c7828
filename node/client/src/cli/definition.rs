//! Genesis files, as far as they concern a client.

use crate::Error;
use crate::text::{json_fault, parse_toml, read_text};
use serde::Deserialize;
use std::path::Path;
use timecoin_common::networks::PUBLIC_NETWORKS;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::hash::GenesisHash;

/// The parts of a genesis file that concern a client.
#[derive(Deserialize)]
pub(crate) struct Definition {
    #[serde(flatten)]
    pub(crate) genesis: Genesis,
    #[serde(default)]
    pub(crate) checkpoints: Vec<String>,
}

impl Definition {
    /// Reads a genesis file in TOML or JSON.
    pub(crate) fn read(path: &Path) -> Result<Self, Error> {
        let parsed = read_text(path).map_err(|error| error.to_string()).and_then(|text| Self::parse(&text));
        parsed.map_err(|why| {
            Error::input(format!("{} is neither a genesis hash nor a genesis file: {why}", path.display()))
        })
    }

    /// Returns the public network with this genesis hash.
    pub(crate) fn public(hash: &GenesisHash) -> Option<Self> {
        let mut networks = PUBLIC_NETWORKS.iter().filter_map(|(_, text)| Self::parse(text).ok());
        networks.find(|network| network.genesis.hash() == *hash)
    }

    fn parse(text: &str) -> Result<Self, String> {
        if text.trim_start().starts_with('{') {
            return serde_json::from_str(text).map_err(|error| json_fault(&error));
        }
        parse_toml(text)
    }
}
