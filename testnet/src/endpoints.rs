//! Reads the endpoints file of `timed dev` or `testnet up`.

pub use timecoin_client::cli::endpoints::{Account, Endpoints, NodeEndpoints};

use crate::failure::Misuse;
use std::path::Path;

/// Reads the file.
///
/// # Errors
/// The file cannot be read, is malformed, or names no node with WebSocket RPC or no account with a key.
pub fn read(file: &Path) -> Result<Endpoints, Misuse> {
    let malformed = |reason: String| Misuse::Endpoints { file: file.to_owned(), reason };
    let text = std::fs::read_to_string(file).map_err(|error| malformed(error.to_string()))?;
    let endpoints: Endpoints =
        serde_json::from_str(&text).map_err(|error| malformed(timecoin_common::text::json_fault(&error)))?;
    if endpoints.nodes.is_empty() || endpoints.nodes.iter().any(|node| node.ws.is_none()) {
        return Err(malformed("every node needs the field ws".into()));
    }
    if endpoints.accounts.is_empty() || endpoints.accounts.iter().any(|account| account.key().is_none()) {
        return Err(malformed("every account needs a private_key of 64 hexadecimal digits".into()));
    }
    Ok(endpoints)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn endpoints() -> Endpoints {
        let file = serde_json::json!({
            "network": "test", "genesis_hash": "03".repeat(32), "data_dir": "/tmp/x", "mnemonic": "words",
            "accounts": [{"address": "dtime1", "private_key": "07".repeat(32)}],
            "nodes": [{"number": 1, "peer_id": "12D3", "ws": "ws://127.0.0.1:1", "addresses": [], "pid": 7}],
        });
        serde_json::from_value(file).unwrap()
    }

    #[test]
    fn a_written_file_is_read_back() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("endpoints.json");
        endpoints().write(&file).unwrap();
        assert_eq!(read(&file).unwrap(), endpoints());
        assert_eq!(endpoints().accounts[0].key().unwrap().seed(), [7; 32]);
    }

    #[test]
    fn a_file_of_the_node_with_more_fields_and_no_process_is_read_too() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("endpoints.json");
        let mut value = serde_json::to_value(endpoints()).unwrap();
        value["nodes"][0]["ready"] = "http://127.0.0.1:2/readyz".into();
        value["nodes"][0].as_object_mut().unwrap().remove("pid");
        value["accounts"][0]["genesis_amount"] = 5.into();
        std::fs::write(&file, value.to_string()).unwrap();
        assert_eq!(read(&file).unwrap().nodes[0].pid, None);
    }

    #[test]
    fn files_without_sockets_or_keys_are_refused_with_the_reason() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("endpoints.json");
        let mut silent = endpoints();
        silent.nodes[0].ws = None;
        silent.write(&file).unwrap();
        assert!(read(&file).unwrap_err().to_string().contains("ws"));
        let mut poor = endpoints();
        poor.accounts[0].private_key = "zz".into();
        poor.write(&file).unwrap();
        assert!(read(&file).unwrap_err().to_string().contains("private_key"));
        assert!(read(&directory.path().join("none")).is_err());
    }
}
