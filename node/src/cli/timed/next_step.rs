//! The next step from a new node to a vote: wallet, faucet, bond, backup of the key.
//!
//! The node knows no wallet, so `timed validator status` works the step out on this machine.

use super::init::shell_word;
use super::join::kind_name;
use crate::cli::own_address;
use crate::cli::program::quoted;
use crate::cli::remedy::installation;
use serde_json::Value;
use std::path::{Path, PathBuf};
use timecoin_client::wallet::{Keystore, read_address};
use timecoin_client::{Chain, Client, Trust};
use timecoin_common::amount::format_time;
use timecoin_common::files::state_beside;
use timecoin_common::text::read_text;
use timecoin_core::config::{GenesisFile, NodeConfig, RpcConfig};
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};
use timecoin_protocol::bounds::BOND_UNITS_MIN;

/// The node that `time-cli` asks by default.
const DEFAULT_RPC: &str = "http://127.0.0.1:24101";

/// Returns the URL of the node's RPC. Beyond loopback it names the cookie's user, without which no client sends the
/// password.
pub(super) fn own_url(rpc: &RpcConfig) -> String {
    let address = own_address(rpc.listen);
    let cookie = rpc.cookie.as_deref().and_then(|file| read_text(file).ok());
    match cookie.as_deref().and_then(|text| text.trim().split_once(':')) {
        Some((user, _)) if !address.ip().is_loopback() => format!("http://{user}@{address}"),
        _ => format!("http://{address}"),
    }
}

/// Returns the step after the bond.
pub(super) fn backup(config: &NodeConfig) -> Option<String> {
    let key = config.validator_key_file.as_ref()?.display();
    Some(format!("Next: copy {key} to a safe place on another machine, if you have not yet; never copy its history."))
}

/// Returns the next step for a key without a bond, unless the node cannot tell the wallet's money.
pub(super) async fn to_bond(config: &NodeConfig, client: Client) -> Option<String> {
    let key = config.validator_key_file.as_ref()?;
    let chain = Chain::connect(client, Trust::default()).await.ok()?;
    if chain.network().is_behind {
        return Some(
            "Next: run `timed healthcheck`, since this node does not see the network running. If the node had a vote \
             before, check that validator.key_file names the right key."
                .to_owned(),
        );
    }
    let (file, mut command) = wallet_file(&chain, key)?;
    if !file.exists() {
        let kind = kind_name(chain.network().kind);
        let other = if command == installation().time_cli() {
            ""
        } else {
            " If this network has replaced that of your default wallet, move that instead (\"Wallets\" in RELAUNCH.md)."
        };
        return Some(format!(
            "Next: create a wallet for this network with `{command} wallet create --network {kind}`.{other}"
        ));
    }
    let keystore = Keystore::read(&file).ok()?;
    let owners: Vec<_> = keystore.addresses().iter().filter_map(|text| Some(read_address(text).ok()?.0)).collect();
    let balance = chain.balance(&owners).await.ok()?;
    if balance.spendable <= BOND_UNITS_MIN {
        return Some(funding(config, &chain.address(owners.last()?), balance.spendable));
    }
    let url = own_url(config.rpc.as_ref()?);
    if url != DEFAULT_RPC || std::env::var_os("TIME_CLI_RPC").is_some() {
        command.push_str(&format!(" --rpc {}", quoted(&url)));
    }
    if let Some(cookie) = config.rpc.as_ref().and_then(|rpc| rpc.cookie.as_ref()) {
        command.push_str(&format!(" --cookie {}", shell_word(cookie)));
    }
    let amount = format_time(Amount(BOND_UNITS_MIN));
    Some(format!("Next: bond with `{command} bond {amount} --validator-key {}`.", shell_word(key)))
}

fn funding(config: &NodeConfig, address: &str, spendable: u64) -> String {
    let missing = format_time(Amount(BOND_UNITS_MIN + UNITS_PER_TIME - spendable));
    match GenesisFile::read(&config.genesis).ok().and_then(|network| network.faucet) {
        Some(url) => format!(
            "Next: get money from the faucet with `curl -d address={address} {url}`; a bond takes {missing} TIME more."
        ),
        None => format!("Next: have {missing} TIME sent to your wallet's address {address}."),
    }
}

/// Returns the wallet to use or create, and the start of a command for it. It is the default one,
/// unless that serves another network.
fn wallet_file(chain: &Chain, key: &Path) -> Option<(PathBuf, String)> {
    let own = key.with_file_name(format!("wallet-{:.8}.json", chain.network().genesis_hash.to_string()));
    let default = std::env::home_dir()?.join(".timecoin").join("wallet.json");
    if !own.exists() && (!default.exists() || serves(&default, chain)) {
        return Some((default, installation().time_cli()));
    }
    let command = format!("{} --keystore {}", installation().time_cli(), shell_word(&own));
    Some((own, command))
}

/// Returns whether a wallet is for this kind of network, and remembers no other network.
fn serves(file: &Path, chain: &Chain) -> bool {
    let trust = std::fs::read(state_beside(file).join("trust.json")).unwrap_or_default();
    let trust: Value = serde_json::from_slice(&trust).unwrap_or_default();
    Keystore::read(file).is_ok_and(|keystore| keystore.network() == chain.network().kind)
        && trust.get("genesis").is_none_or(|hash| *hash == chain.network().genesis_hash.to_string())
}
