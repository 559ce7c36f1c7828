//! A site over a chain of real blocks, and a visitor who reads its pages.

use crate::support::{COIN_UNITS, FEE_UNITS, Node, certificate};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use timecoin_core::config::WebConfig;
use timecoin_core::view::{Call, Question};
use timecoin_core::web::serve;
use timecoin_harness::html::{links, resolve};
use timecoin_harness::http::{Response, request, send};
use timecoin_protocol::engine::Support;
use timecoin_protocol::hash::GenesisHash;
use timecoin_protocol::transaction::Transaction;
use tokio::sync::mpsc;

/// Largest page, in bytes.
pub const PAGE_BYTES_MAX: usize = 50_000;

pub struct Site {
    pub node: Node,
    pub address: SocketAddr,
}

impl Site {
    /// Creates a site whose node reports `support` for every payment.
    pub async fn new(support: Support) -> Self {
        Self::with(Node::new(), support).await
    }

    pub async fn with(mut node: Node, support: Support) -> Self {
        let calls = std::mem::replace(&mut node.calls, mpsc::channel(1).1);
        tokio::spawn(answer(calls, support, node.view.genesis_hash));
        let options =
            WebConfig { listen: "127.0.0.1:0".parse().unwrap(), allowed_hosts: vec!["pay.example".to_owned()] };
        let address = serve(options, node.view.clone(), node.stop.clone()).await.unwrap();
        Self { node, address }
    }

    /// Returns a payment of 400,000 units from key 2 to key 3.
    pub fn payment(&self, coin: u32) -> Transaction {
        let change = COIN_UNITS - 400_000 - FEE_UNITS;
        self.node.payment(2, &[self.node.coin(coin)], &[(3, 400_000), (2, change)])
    }

    pub async fn get(&self, path: &str) -> Response {
        get(self.address, path).await
    }
}

async fn answer(mut calls: mpsc::Receiver<Call>, support: Support, genesis: GenesisHash) {
    while let Some(call) = calls.recv().await {
        match call {
            Call::Ask(Question::Support(_, reply)) => drop(reply.send(support.clone())),
            Call::Ask(Question::Certificate(txid, reply)) => drop(reply.send(Some(certificate(txid, &genesis)))),
            _ => {}
        }
    }
}

pub async fn get(address: SocketAddr, path: &str) -> Response {
    get_with(address, path, &[]).await
}

pub async fn get_with(address: SocketAddr, path: &str, headers: &[&str]) -> Response {
    send(address, &request("GET", path, &address.to_string(), headers, "")).await
}

/// Crawls and checks every page reachable from the overview. Returns the pages by path.
pub async fn visit_all(address: SocketAddr) -> BTreeMap<String, Response> {
    let mut open = BTreeSet::from(["/".to_owned()]);
    let mut seen = BTreeMap::new();
    while let Some(path) = open.pop_first() {
        let response = get(address, &path).await;
        assert!([200, 303].contains(&response.status), "{path}: {response:?}");
        check(&path, &response);
        let target = response.header("location").map(str::to_owned);
        let found = links(&response.body).into_iter().chain(target);
        let paths: Vec<String> = found.map(|link| resolve(&path, &link)).collect();
        seen.insert(path, response);
        // Forms need input, and the module is not text.
        let is_page = |path: &String| path != "/search" && !path.contains(".wasm?");
        open.extend(paths.into_iter().filter(|path| is_page(path) && !seen.contains_key(path)));
    }
    seen
}

/// Checks the properties common to all responses and pages.
pub fn check(path: &str, response: &Response) {
    let header = |name: &str| response.header(name).unwrap_or_else(|| panic!("{path} lacks {name}"));
    let policy = header("content-security-policy");
    let expected = if path.split('?').next() == Some("/receipt") { " 'wasm-unsafe-eval'" } else { "" };
    assert!(
        policy.starts_with("default-src 'none'") && policy.contains(&format!("script-src 'self'{expected};")),
        "{policy}"
    );
    assert_eq!((header("x-content-type-options"), header("referrer-policy")), ("nosniff", "no-referrer"), "{path}");
    assert_eq!(response.header("set-cookie"), None);
    assert!(response.body.len() < PAGE_BYTES_MAX, "{path}: {} bytes", response.body.len());
    if response.header("content-type").is_some_and(|kind| kind.starts_with("text/html")) {
        let html = &response.body;
        assert!(html.starts_with("<!doctype html>\n<html lang=\"en\">"), "{path}: {html}");
        for part in ["<main ", "<h1", "<title>", "name=\"viewport\"", "role=\"search\""] {
            assert!(html.contains(part), "{path} lacks {part}");
        }
        if path.starts_with('/') {
            for link in links(html) {
                resolve(path, &link);
            }
        }
        // The content security policy would block these.
        for part in [" style=", "<style", " onclick=", "<script>", "javascript:"] {
            assert!(!html.contains(part), "{path} has {part}");
        }
    }
}
