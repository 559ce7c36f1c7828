//! A network's description, as a node sends it to newcomers (`SPEC.md` N-44).

use super::addresses::fetched_address;
use super::genesis::GenesisFile;
use crate::bounds::DESCRIPTION_BYTES_MAX;
use libp2p::Multiaddr;
use timecoin_common::request::read_page_url;
use timecoin_common::text::{clean_text, quoted};
use timecoin_protocol::codec::{decode_file, encode};
use timecoin_protocol::genesis::Genesis;

/// Maximum length of a network's name and of a URL, in bytes.
const TEXT_BYTES_MAX: usize = 200;
/// Maximum number of peers in the command for joining. The command is published, and works while one of them does.
const COMMAND_PEERS_MAX: usize = 4;
const BOOTSTRAP: &str = "bootstrap";
const FAUCET: &str = "faucet";
const WALLET: &str = "wallet";

/// The genesis, and further texts by name. Unknown names are skipped, so later versions can add some.
type Encoded = (Genesis, Vec<(String, String)>);

impl GenesisFile {
    /// Returns the bytes for newcomers. They lack the checkpoints, for which a peer's word is not enough (T-2).
    pub(crate) fn encode(&self) -> Vec<u8> {
        let peers = self.bootstrap.iter().map(|address| (BOOTSTRAP.to_owned(), address.to_string()));
        let faucet = self.faucet.iter().map(|url| (FAUCET.to_owned(), url.clone()));
        let wallet = self.wallet.iter().map(|url| (WALLET.to_owned(), url.clone()));
        let encoded: Encoded = (self.genesis.clone(), peers.chain(faucet).chain(wallet).collect());
        encode(&encoded)
    }

    /// Decodes a stranger's description, without the addresses and URLs that are unsafe to show.
    pub fn decode(bytes: &[u8]) -> Result<Self, String> {
        let (genesis, texts): Encoded =
            decode_file(bytes, DESCRIPTION_BYTES_MAX).map_err(|_| "its description is malformed")?;
        // The hash covers the name, so it cannot be cleaned of what steers a terminal, or hides and reorders text.
        let is_invisible = |letter| matches!(letter, '\u{200b}' | '\u{feff}' | '\u{2060}'..='\u{206f}');
        let steers = |letter| timecoin_common::text::is_steering(letter) || is_invisible(letter);
        if genesis.name.len() > TEXT_BYTES_MAX || genesis.name.contains(steers) {
            return Err("the name of its network is too long, or has unusual characters".to_owned());
        }
        genesis.check().map_err(|error| format!("its network is invalid: {error}"))?;
        let named = |wanted| texts.iter().filter(move |(name, _)| name == wanted).map(|(_, text)| text.as_str());
        let bootstrap = named(BOOTSTRAP).filter_map(fetched_address).collect();
        let faucet = named(FAUCET).find_map(|text| faucet_url(text).ok());
        let wallet = named(WALLET).find_map(|text| read_page_url(text).ok());
        Ok(Self { bootstrap, faucet, wallet, ..Self::new(genesis) })
    }

    /// Adds bootstrap peers, except those that are listed already.
    pub fn add_peers(&mut self, addresses: impl IntoIterator<Item = Multiaddr>) {
        for address in addresses {
            if !self.bootstrap.contains(&address) {
                self.bootstrap.push(address);
            }
        }
    }

    /// Returns the command that creates a node of this network.
    pub fn join_command(&self) -> String {
        let peers: Vec<String> = self.bootstrap.iter().take(COMMAND_PEERS_MAX).map(ToString::to_string).collect();
        let peers = if peers.is_empty() { "MULTIADDR".to_owned() } else { quoted(&peers.join(",")) };
        format!("timed init --dir my-node --bootstrap {peers} --genesis-hash {}", self.genesis.hash())
    }
}

/// Parses the URL of a faucet. It goes into commands and pages, so few characters are allowed.
pub fn faucet_url(text: &str) -> Result<String, String> {
    let url = clean_text(text);
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://")).unwrap_or_default();
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:/%".contains(&byte);
    if rest.is_empty() || url.len() > TEXT_BYTES_MAX || !rest.bytes().all(is_plain) {
        return Err(format!(
            "write a URL like https://faucet.example.org, of up to {TEXT_BYTES_MAX} letters, digits and -._:/%"
        ));
    }
    Ok(url.to_owned())
}
