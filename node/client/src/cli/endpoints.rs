//! The endpoints and accounts of a development network, as the JSON file of `timed dev` and `testnet up`.

use crate::keys::{ACCOUNT, Phrase, PrivateFileError, check_json_kind, replace_private};
use crate::networks::FUNDED;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use timecoin_protocol::address::{NetworkKind, Owner, address_text};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::keys::{PublicKey, SecretKey};

/// Initial balance of each funded address.
pub const FUNDS: Amount = Amount(1_000_000 * UNITS_PER_TIME);

/// Everything a client needs to use the network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoints {
    /// Name of the network.
    pub network: String,
    /// Its genesis hash.
    pub genesis_hash: GenesisHash,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// Recovery phrase of the accounts.
    pub mnemonic: String,
    /// A link that opens the wallet page, and funds it from the last account.
    pub wallet: Option<String>,
    /// Funded addresses.
    pub accounts: Vec<Account>,
    /// The nodes, numbered from 1.
    pub nodes: Vec<NodeEndpoints>,
}

/// A funded address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The address.
    pub address: String,
    /// Its secret key: 64 hexadecimal digits.
    pub private_key: String,
    /// Balance at genesis, in units.
    #[serde(default)]
    pub genesis_amount: Amount,
}

/// One node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeEndpoints {
    /// Node number, starting at 1.
    pub number: usize,
    /// Peer id, in base58.
    pub peer_id: String,
    /// The key that votes.
    pub validator_key: Option<PublicKey>,
    /// JSON-RPC over HTTP.
    pub rpc: Option<String>,
    /// The public endpoint.
    pub public_rpc: Option<String>,
    /// JSON-RPC over WebSocket.
    pub ws: Option<String>,
    /// Prometheus metrics.
    pub metrics: Option<String>,
    /// The readiness probe.
    pub ready: Option<String>,
    /// The block explorer.
    pub web: Option<String>,
    /// Listening addresses for peers.
    pub addresses: Vec<String>,
    /// Its process id, if it runs in its own process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pid: Option<u32>,
    /// Its directory, in that case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<PathBuf>,
}

impl Account {
    /// Returns the funded addresses of the network with this recovery phrase.
    #[must_use]
    pub fn funded(phrase: &Phrase) -> Vec<Self> {
        let account =
            |key| Self { address: dev_address(key), private_key: hex::encode(key.seed()), genesis_amount: FUNDS };
        funded_keys(phrase).iter().map(account).collect()
    }

    /// Returns the secret key, or `None` if it is malformed.
    #[must_use]
    pub fn key(&self) -> Option<SecretKey> {
        Some(SecretKey::from_seed(&hex::FromHex::from_hex(&self.private_key).ok()?))
    }
}

impl Endpoints {
    /// Refuses a file that holds anything but earlier endpoints.
    pub fn check_replaceable(file: &Path) -> Result<(), PrivateFileError> {
        check_json_kind(file, &["genesis_hash", "accounts", "nodes"])
    }

    /// Writes the endpoints to a file, which is private because it contains keys.
    pub fn write(&self, file: &Path) -> Result<(), PrivateFileError> {
        let text = serde_json::to_vec_pretty(self).map_err(|error| PrivateFileError::Io {
            action: "write",
            path: file.to_owned(),
            source: error.into(),
        })?;
        // The path may be that of a file of the network, which did not exist at the start.
        Self::check_replaceable(file)?;
        replace_private(file, &text)
    }

    /// Returns the WebSocket addresses of the nodes, in order.
    pub fn sockets(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().filter_map(|node| node.ws.as_deref())
    }
}

/// Returns the keys of the funded addresses.
pub fn funded_keys(phrase: &Phrase) -> Vec<SecretKey> {
    phrase.keys(NetworkKind::Devnet, ACCOUNT, 0..FUNDED)
}

/// Returns the address of a key on a development network.
pub fn dev_address(key: &SecretKey) -> String {
    address_text(&Owner::from(&key.public()), NetworkKind::Devnet)
}
