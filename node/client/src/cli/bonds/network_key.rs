//! Refuses a bond for a node's network key, whose file is easily mistaken for the validator key.

use crate::keys::read_key;
use crate::{Chain, Error};
use std::path::Path;
use timecoin_protocol::keys::{PublicKey, SecretKey};

/// Bytes before the ed25519 key in a libp2p peer id.
const PEER_ID_PREFIX: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

fn refusal(name: &str, node: &str) -> Error {
    Error::input(format!(
        "{name} is the network key of {node}, which never votes; the money would be locked for nothing. Name its \
         validator key (`timed keys` shows the file)"
    ))
}

/// Reads a validator key. Fails if it is the `node.key` of its directory, and has no vote history.
pub(in crate::cli) fn read_validator_key(path: &Path) -> Result<SecretKey, Error> {
    let key = read_key(path)?;
    let mut history = path.as_os_str().to_owned();
    history.push(".history");
    let is_node_key = read_key(&path.with_file_name("node.key")).is_ok_and(|node| node.public() == key.public());
    if is_node_key && !Path::new(&history).exists() {
        return Err(refusal(&path.display().to_string(), "a node"));
    }
    Ok(key)
}

/// Fails if the node knows `key` as a peer id. `name` stands for the key in the message.
pub(super) async fn check(key: PublicKey, name: &str, chain: &Chain) -> Result<(), Error> {
    let client = chain.client();
    let peer_id = bs58::encode([&PEER_ID_PREFIX[..], &key.0].concat()).into_string();
    let info = client.network_info().await?;
    if info.peer_id == peer_id {
        return Err(refusal(name, &format!("the node at {}", client.url())));
    }
    // The public endpoint names no peers.
    let peers = client.peers().await.unwrap_or_default();
    let listed = client.validators().await.unwrap_or_default();
    let is_mistake = match listed.iter().find(|entry| entry.peer_id.as_ref() == Some(&peer_id)) {
        Some(entry) => entry.validator.key != key,
        None => peers.iter().any(|peer| peer.peer_id == peer_id),
    };
    if is_mistake { Err(refusal(name, &format!("the node {peer_id}"))) } else { Ok(()) }
}
