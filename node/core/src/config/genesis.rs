//! Genesis files: the protocol's genesis description, peers to join the network through, and
//! checkpoints. TOML, or JSON if the name ends in `.json`.

use super::addresses::bootstrap_list;
use super::description::faucet_url;
use super::error::{ConfigError, Fault};
use super::parse::checkpoint;
use libp2p::Multiaddr;
use serde::{Deserialize, Serialize};
use std::path::Path;
use timecoin_common::request::read_page_url;
use timecoin_common::text::{json_fault, parse_toml, read_text};
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::{Genesis, Params};
use timecoin_protocol::transaction::Output;
use timecoin_protocol::trust::Checkpoint;

/// A genesis file: everything that a node needs to join a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GenesisFile {
    /// Defines the network; its hash is the network's identity.
    pub genesis: Genesis,
    /// Bootstrap peers, each `/dnsaddr/<name>` or ending in `/p2p/<peer id>`. They are not part of the
    /// genesis hash, so they can be updated at any time.
    pub bootstrap: Vec<Multiaddr>,
    /// Blocks known to be on the chain (T-2). Not part of the genesis hash.
    pub checkpoints: Vec<Checkpoint>,
    /// URL of the network's faucet. Not part of the genesis hash.
    pub faucet: Option<String>,
    /// URL of the network's wallet page. Not part of the genesis hash.
    pub wallet: Option<String>,
}

/// The keys of a genesis file, in the order in which they are written.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    name: String,
    network: NetworkKind,
    time_ms: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    bootstrap: Vec<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    checkpoints: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    faucet: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    wallet: Option<String>,
    params: Params,
    outputs: Vec<Output>,
}

impl GenesisFile {
    /// Returns a file that has nothing besides `genesis`.
    #[must_use]
    pub const fn new(genesis: Genesis) -> Self {
        Self { genesis, bootstrap: Vec::new(), checkpoints: Vec::new(), faucet: None, wallet: None }
    }

    /// Reads a genesis file.
    ///
    /// # Errors
    /// The file is missing, cannot be read, or is not a genesis file.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = read_text(path).map_err(|source| match source.kind() {
            std::io::ErrorKind::NotFound => ConfigError::NoGenesis(path.to_owned()),
            _ => ConfigError::GenesisUnreadable { path: path.to_owned(), source },
        })?;
        let parsed = if is_json(path) { Self::from_json(&text) } else { Self::from_toml(&text) };
        parsed.map_err(|message| ConfigError::GenesisMalformed { path: path.to_owned(), message })
    }

    /// Parses a genesis file in TOML.
    pub fn from_toml(text: &str) -> Result<Self, String> {
        Self::from_fields(parse_toml(text)?)
    }

    fn from_json(text: &str) -> Result<Self, String> {
        let fields = serde_json::from_str(text).map_err(|error| json_fault(&error))?;
        Self::from_fields(fields)
    }

    fn from_fields(fields: Fields) -> Result<Self, String> {
        let Fields { name, network, time_ms, bootstrap, checkpoints, faucet, wallet, params, outputs } = fields;
        Ok(Self {
            genesis: Genesis { name, network, time_ms, params, outputs },
            bootstrap: parse_all("bootstrap", &bootstrap, bootstrap_list)?.concat(),
            checkpoints: parse_all("checkpoints", &checkpoints, checkpoint)?,
            faucet: faucet.as_deref().map(faucet_url).transpose().map_err(|why| format!("faucet: {why}"))?,
            wallet: wallet.as_deref().map(read_page_url).transpose().map_err(|why| format!("wallet: {why}"))?,
        })
    }

    /// Returns the TOML text of the file.
    ///
    /// # Errors
    /// An amount or time is too large for TOML (above 2^63 - 1).
    pub fn to_toml(&self) -> Result<String, toml::ser::Error> {
        let Self { genesis, bootstrap, checkpoints, faucet, wallet } = self.clone();
        let Genesis { name, network, time_ms, params, outputs } = genesis;
        let bootstrap = bootstrap.iter().map(ToString::to_string).collect();
        let checkpoints = checkpoints.iter().map(ToString::to_string).collect();
        let fields = Fields { name, network, time_ms, bootstrap, checkpoints, faucet, wallet, params, outputs };
        // Earlier releases call the mark dust, which invites an edit. No other output is empty (G-3).
        let explained =
            "\n# This output names the first rule set. If a node refuses it, upgrade that node.\namount = 0\n";
        Ok(toml::to_string(&fields)?.replace("\n[[outputs]]\namount = 0\n", &format!("\n[[outputs]]{explained}")))
    }
}

/// Returns whether a genesis file of this name is read as JSON.
pub fn is_json(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
}

fn parse_all<T>(key: &str, texts: &[String], parse: fn(&str) -> Result<T, Fault>) -> Result<Vec<T>, String> {
    texts.iter().map(|text| parse(text).map_err(|fault| format!("{key}: {fault}"))).collect()
}

/// Reads the genesis description in a genesis file.
///
/// # Errors
/// As [`GenesisFile::read`].
pub fn read_genesis(path: &Path) -> Result<Genesis, ConfigError> {
    GenesisFile::read(path).map(|file| file.genesis)
}

#[cfg(test)]
mod tests {
    use super::*;
    use timecoin_protocol::keys::PublicKey;
    use timecoin_testkit::{bond, coin, devnet};

    const PEER: &str = "/dns/node.example.org/tcp/24100/p2p/12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";

    fn sample() -> Genesis {
        devnet("sample", 60, [bond(PublicKey([7; 32]), 100_000_000_000), coin(&PublicKey([2; 32]), 5_000)])
    }

    #[test]
    fn a_genesis_survives_toml_and_json_with_the_same_hash() {
        let directory = tempfile::tempdir().unwrap();
        let (as_toml, as_json) = (directory.path().join("g.toml"), directory.path().join("g.json"));
        let file = GenesisFile::new(sample());
        std::fs::write(&as_toml, file.to_toml().unwrap()).unwrap();
        std::fs::write(&as_json, serde_json::to_string(&sample()).unwrap()).unwrap();
        assert_eq!(read_genesis(&as_toml).unwrap().hash(), sample().hash());
        assert_eq!(read_genesis(&as_json).unwrap().hash(), sample().hash());
    }

    #[test]
    fn peers_and_checkpoints_travel_with_a_genesis_file_and_do_not_change_the_hash_t_2() {
        let checkpoints = vec![format!("7:{}:1700000007000", "ab".repeat(32)).parse().unwrap()];
        let file = GenesisFile { bootstrap: vec![PEER.parse().unwrap()], checkpoints, ..GenesisFile::new(sample()) };
        let read = GenesisFile::from_toml(&file.to_toml().unwrap()).unwrap();
        assert_eq!(read, file);
        assert_eq!(read.genesis.hash(), sample().hash());
    }

    #[test]
    fn a_bootstrap_address_without_a_peer_id_is_refused() {
        let file = GenesisFile { bootstrap: vec![PEER.parse().unwrap()], ..GenesisFile::new(sample()) };
        let text = file.to_toml().unwrap().replace(PEER, "/ip4/192.0.2.1/tcp/24100");
        let error = GenesisFile::from_toml(&text).unwrap_err();
        assert!(error.contains("must end with the peer's id"), "{error}");
    }

    #[test]
    fn a_pasted_list_of_bootstrap_addresses_is_read() {
        let peer: Multiaddr = PEER.parse().unwrap();
        let file = GenesisFile { bootstrap: vec![peer.clone()], ..GenesisFile::new(sample()) };
        let text = file.to_toml().unwrap().replace(PEER, &format!(" {PEER}/, {PEER}"));
        assert_eq!(GenesisFile::from_toml(&text).unwrap().bootstrap, [peer.clone(), peer]);
    }

    #[test]
    fn a_missing_genesis_file_is_explained() {
        let error = read_genesis(Path::new("/nonexistent/genesis.toml")).unwrap_err().to_string();
        assert!(
            error.contains("/nonexistent/genesis.toml does not exist") && error.contains("node.genesis"),
            "{error}"
        );
    }
}
