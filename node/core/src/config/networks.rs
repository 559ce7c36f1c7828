//! Public networks, whose genesis files are part of this program.

use super::error::ConfigError;
use super::genesis::GenesisFile;
use timecoin_common::networks::PUBLIC_NETWORKS;

/// Returns the genesis file of a public network.
pub fn public_network(name: &str) -> Result<GenesisFile, ConfigError> {
    find(PUBLIC_NETWORKS, name)
}

fn find(networks: &[(&str, &str)], name: &str) -> Result<GenesisFile, ConfigError> {
    let Some((_, text)) = networks.iter().find(|(known, _)| *known == name) else {
        let known = networks.iter().map(|(known, _)| (*known).to_owned()).collect();
        return Err(ConfigError::UnknownNetwork { name: name.to_owned(), known });
    };
    let path = format!("config/networks/{name}.toml").into();
    GenesisFile::from_toml(text).map_err(|message| ConfigError::GenesisMalformed { path, message })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    /// A test network's genesis file, as written by `timed genesis build`.
    const RIVERSIDE: &str = include_str!("../../../tests/data/riverside.toml");

    #[test]
    fn a_network_is_found_by_its_name() {
        let networks = [("other", ""), ("riverside", RIVERSIDE)];
        let file = find(&networks, "riverside").unwrap();
        assert_eq!(file.genesis.name, "riverside");
        assert_eq!(file.bootstrap.len(), 4);
        timecoin_protocol::ledger::genesis_state(&file.genesis).unwrap();
    }

    #[test]
    fn an_unknown_network_is_answered_with_the_known_ones_or_with_what_to_do() {
        let error = find(&[("riverside", RIVERSIDE)], "riversde").unwrap_err().to_string();
        assert!(error.contains("riverside"), "{error}");
        let error = find(&[], "testnet").unwrap_err().to_string();
        for advice in ["no network is public yet", "--genesis", "timed genesis", "timed dev"] {
            assert!(error.contains(advice), "{error}");
        }
    }

    #[test]
    fn every_definition_of_the_repository_is_complete_and_compiled_in() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../config/networks");
        let files = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
        let definitions = files.filter(|path| path.extension().is_some_and(|extension| extension == "toml"));
        assert_eq!(definitions.count(), PUBLIC_NETWORKS.len(), "each file needs its line in PUBLIC_NETWORKS");
        for (name, _) in PUBLIC_NETWORKS {
            let file = public_network(name).unwrap();
            assert_eq!(file.genesis.name, *name);
            assert!(!file.bootstrap.is_empty(), "{name} has no bootstrap nodes");
            timecoin_protocol::ledger::genesis_state(&file.genesis).unwrap();
        }
    }
}
