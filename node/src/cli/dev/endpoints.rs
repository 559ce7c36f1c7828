//! The endpoints of a running development network.

use super::network::RunningNetwork;
use crate::cli::devnet::Devnet;
use crate::cli::failure::{Failure, Misuse};
use crate::cli::own_address;
use std::path::Path;
use timecoin_client::cli::endpoints::{Account, Endpoints, NodeEndpoints, funded_keys};
use timecoin_client::wallet::Voucher;
use timecoin_core::node::Node;
use timecoin_protocol::amount::{Amount, UNITS_PER_TIME};

/// The amount that the banner's link gives to each wallet.
const POCKET_MONEY: Amount = Amount(100 * UNITS_PER_TIME);

/// Collects the endpoints of a running network.
pub(super) fn collect(home: &Path, devnet: &Devnet, network: &RunningNetwork) -> Endpoints {
    let keys = funded_keys(&devnet.phrase);
    let page = network.nodes.first().and_then(|node| node.view.invitation.wallet.get());
    let voucher = keys.last().map(|key| Voucher::new(key.clone()).with_share(POCKET_MONEY));
    Endpoints {
        network: devnet.genesis.name.clone(),
        genesis_hash: devnet.genesis.hash(),
        data_dir: home.to_owned(),
        mnemonic: devnet.phrase.words().to_string(),
        wallet: voucher.zip(page).map(|(voucher, page)| voucher.link(page)),
        accounts: Account::funded(&devnet.phrase),
        nodes: network.nodes.iter().zip(1..).map(|(node, number)| endpoints_of(node, number)).collect(),
    }
}

/// Returns the URL of node 1's JSON-RPC.
pub(super) fn first_rpc(endpoints: &Endpoints) -> Result<String, Failure> {
    let first = endpoints.nodes.first().and_then(|node| node.rpc.clone());
    Ok(first.ok_or(Misuse::Other("node 1 serves no JSON-RPC"))?)
}

fn endpoints_of(node: &Node, number: usize) -> NodeEndpoints {
    let [rpc, metrics, web] = [node.rpc, node.metrics, node.web].map(|listen| listen.map(own_address));
    NodeEndpoints {
        number,
        peer_id: node.view.peer_id.to_string(),
        validator_key: node.view.validator,
        rpc: rpc.map(|address| format!("http://{address}")),
        public_rpc: node.public_rpc.map(|listen| format!("http://{}", own_address(listen))),
        ws: rpc.map(|address| format!("ws://{address}")),
        metrics: metrics.map(|address| format!("http://{address}/metrics")),
        ready: metrics.map(|address| format!("http://{address}/readyz")),
        web: web.map(|address| format!("http://{address}/")),
        addresses: node.addresses.iter().map(ToString::to_string).collect(),
        ..NodeEndpoints::default()
    }
}
