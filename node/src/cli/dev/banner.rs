//! The banner that `timed dev` prints once the network is up.

use super::endpoints::first_rpc;
use crate::cli::console;
use crate::cli::devnet::{Devnet, dev_phrase, phrase_file};
use crate::cli::failure::Failure;
use crate::cli::output::{BOLD, DIM, GOOD, Output, WARN, styled};
use crate::cli::program::{program, quoted};
use crate::cli::version::speed_advice;
use serde_json::json;
use std::path::Path;
use timecoin_client::cli::endpoints::{Account, Endpoints, FUNDS, NodeEndpoints};
use timecoin_client::cli::qr_code;
use timecoin_common::amount::format_time;

/// Prints accounts, endpoints and example commands.
pub fn print(endpoints: &Endpoints, devnet: &Devnet, file: &Path, output: Output) -> Result<(), Failure> {
    let commands = Commands::new(endpoints, devnet)?;
    let value = json!({
        "event": "ready",
        "endpoints_file": file,
        "endpoints": endpoints,
        "curl": commands.curl,
        "send": commands.send,
    });
    console::event(output, &value, || {
        let mut lines = accounts(endpoints);
        lines.extend(nodes(endpoints));
        lines.extend(phone(endpoints));
        lines.extend(try_it(endpoints, &commands, file));
        lines.extend(speed_advice("cargo run --release -- dev").map(|advice| styled(WARN, &advice)));
        lines.push(styled(GOOD, "timed is ready"));
        lines.join("\n")
    });
    Ok(())
}

/// Example commands that can be pasted unchanged.
struct Commands {
    curl: String,
    send: String,
}

impl Commands {
    fn new(endpoints: &Endpoints, devnet: &Devnet) -> Result<Self, Failure> {
        let rpc = first_rpc(endpoints)?;
        let well_known = devnet.phrase.words() == dev_phrase()?.words();
        let wallet = if well_known {
            "--dev".to_owned()
        } else {
            format!("--mnemonic-file {}", quoted(&phrase_file(&endpoints.data_dir).to_string_lossy()))
        };
        let to = endpoints.accounts.last().map(|account| account.address.as_str()).unwrap_or_default();
        Ok(Self {
            curl: format!(
                "curl -s {rpc} -H 'content-type: application/json' \
                 -d '{{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"getblockchaininfo\",\"params\":[]}}'"
            ),
            send: format!("{} --rpc {rpc} {wallet} send {to} 1.5", program("time-cli")),
        })
    }
}

fn accounts(endpoints: &Endpoints) -> Vec<String> {
    let mut lines = vec![
        styled(WARN, "development keys: anyone can spend"),
        String::new(),
        styled(BOLD, &format!("Accounts ({} TIME each at the start)", format_time(FUNDS))),
    ];
    let row = |(number, account): (usize, &Account)| {
        format!("  {number:>2}  {}  {}", account.address, styled(DIM, &account.private_key))
    };
    lines.extend((1..).zip(&endpoints.accounts).map(row));
    lines.extend([String::new(), styled(BOLD, "Mnemonic"), format!("  {}", endpoints.mnemonic), String::new()]);
    lines
}

fn nodes(endpoints: &Endpoints) -> Vec<String> {
    let shown = |url: &Option<String>| url.clone().unwrap_or_else(|| "off".to_owned());
    let mut lines = vec![styled(BOLD, &format!("Network {} ({})", endpoints.network, endpoints.genesis_hash))];
    let row = |node: &NodeEndpoints| {
        format!(
            "  node {}  pages {}  RPC {}  WebSocket {}  metrics {}",
            node.number,
            shown(&node.web),
            shown(&node.rpc),
            shown(&node.ws),
            shown(&node.metrics)
        )
    };
    lines.extend(endpoints.nodes.iter().map(row));
    lines.push(String::new());
    lines
}

/// Returns the QR code of the wallet's link, if other machines may reach it.
fn phone(endpoints: &Endpoints) -> Vec<String> {
    let is_local = |link: &&str| ["http://127.0.0.1:", "http://[::1]:"].iter().any(|start| link.starts_with(start));
    let code = endpoints.wallet.as_deref().filter(|link| !is_local(link)).and_then(|link| qr_code(link).ok());
    code.map(|code| vec![styled(BOLD, "A wallet for a phone in this network"), code, String::new()]).unwrap_or_default()
}

fn try_it(endpoints: &Endpoints, commands: &Commands, file: &Path) -> Vec<String> {
    let pages = endpoints.nodes.first().and_then(|node| node.web.as_deref()).unwrap_or_default();
    vec![
        styled(BOLD, "Try it"),
        format!("  pay from a funded wallet: open {}", endpoints.wallet.as_deref().unwrap_or_default()),
        format!("  see payments and blocks: open {pages}"),
        format!("  {}", commands.curl),
        format!("  {}", commands.send),
        format!("  all of this as JSON: {}", file.display()),
        String::new(),
    ]
}
