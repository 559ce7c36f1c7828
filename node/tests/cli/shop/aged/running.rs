//! Runs real nodes on a written chain, and counts the bytes of proof that wallets load from them.

use super::chain::{Past, Plan, now_ms};
use crate::javascript::output_of;
use crate::shop::net::{BOB, Net, RICH};
use crate::shop::proxy::liar;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use timecoin_common::files::create_key;
use timecoin_core::config::GenesisFile;
use timecoin_core::store::{HistoryAt, vouch};
use timecoin_harness::{Node, Port, Ran, command, run, until};

/// The methods whose answers are proof.
const PROVING: [&str; 5] = ["sendandwait", "getreceipt", "getheaderpath", "getheaders", "getvalidators"];

pub fn copy(from: &Path, to: &Path) {
    run(command("cp").arg("-Rp").args([from, to])).ok();
}

pub struct Aged {
    pub nodes: Vec<Node>,
    pub net: Net,
    pub past: Past,
}

impl Aged {
    /// Writes the chain into `written`, and a directory for each validator. `TIMECOIN_AGED_DIR` names a place for a copy.
    pub fn write(plan: Plan) -> Self {
        let home = tempfile::tempdir().unwrap();
        let past = plan.write(&home.path().join("written"));
        let net = Net {
            node: None,
            genesis: past.genesis.clone(),
            port: Port::reserve(),
            peer: String::new(),
            home,
            rules_max: 0,
        };
        for (number, key) in (1..).zip(&past.validators) {
            let directory = net.path(&format!("net/node-{number}"));
            std::fs::create_dir_all(&directory).unwrap();
            copy(&net.path("written"), &directory.join("data"));
            create_key(&directory.join("validator.key"), key).unwrap();
            // The chain ends with an epoch, so the key has signed nothing that still counts.
            vouch(&HistoryAt { path: directory.join("validator.key.history"), key: key.public() }).unwrap();
        }
        let file = GenesisFile::new(past.genesis.clone());
        std::fs::write(net.path("net/genesis.toml"), file.to_toml().unwrap()).unwrap();
        let place = std::env::var_os("TIMECOIN_AGED_DIR").map(|place| Path::new(&place).join(plan.name));
        // Several tests may write the same plan.
        if let Some(place) = place.filter(|place| std::fs::create_dir(place).is_ok()) {
            copy(&net.path("net/."), &place);
        }
        Self { nodes: Vec::new(), net, past }
    }

    /// Starts all validators anew with these settings, and waits until the chain grows.
    pub fn start(&mut self, settings: &[&str]) {
        self.nodes.drain(..).for_each(|node| node.stop("-TERM"));
        let timed = |number: usize| -> Command {
            let mut timed = self.net.timed(number.try_into().unwrap());
            timed.args(settings.iter().map(|setting| format!("--set={setting}")));
            timed
        };
        let rpc = self.net.port.address().to_string();
        let first = Node::start(timed(1).env("TIMED_RPC__LISTEN", rpc).env("TIMED_RPC__PUBLIC_LISTEN", "127.0.0.1:0"));
        self.nodes = (2..=self.past.validators.len()).map(|number| first.join(timed(number))).collect();
        self.nodes.insert(0, first);
        self.net.await_blocks(3);
        // After a pause, the blocks of the first minute continue from the old dates (B-12).
        until("a current node", || {
            let info = self.net.call("getblockchaininfo", json!([]));
            info["current"] == true && info["time_ms"].as_u64() > Some(now_ms() - 60_000)
        });
    }

    /// Starts a node without a key or data, which dials the first validator.
    pub fn join(&self) -> Node {
        std::fs::create_dir(self.net.path("net/node-0")).unwrap();
        let mut timed = self.net.timed(0);
        timed.env_remove("TIMED_VALIDATOR__KEY_FILE");
        self.nodes[0].join(timed)
    }

    /// Returns the options of a wallet that was last used before the last change of validators.
    pub fn wallet_of_yesterday(&self, key: u16, state: &str) -> String {
        let wallet = format!("{} --state-dir {state}", self.net.by(key));
        self.net.cli(&format!("{wallet} --trust {} balance", self.past.yesterday)).ok();
        wallet
    }

    /// Returns the URL of a proxy, and the bytes of proof that it has passed on, as uncompressed JSON.
    pub fn meter(&self) -> (String, Arc<AtomicUsize>) {
        let bytes = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&bytes);
        let url = liar(&self.net, move |request, honest| {
            let answer: Value = honest();
            if PROVING.iter().any(|method| request["method"] == *method) {
                counter.fetch_add(answer.to_string().len(), Ordering::SeqCst);
            }
            answer
        });
        (url, bytes)
    }

    /// Runs `time-cli`, and also returns the bytes of proof that it has loaded.
    #[track_caller]
    pub fn metered(&self, line: &str) -> (Ran, usize) {
        let (url, bytes) = self.meter();
        (self.net.cli(&format!("--rpc {url} {line}")).ok(), bytes.load(Ordering::SeqCst))
    }

    /// Returns all bytes that a new phone loads for a voucher and its first payment, or `None` without a browser.
    pub fn first_payment_of_a_phone(&self) -> Option<usize> {
        let page = format!("{}/wallet/", self.nodes[0].ready["public_rpc"].as_str().unwrap());
        // The wallet's payments of the written past are in no state directory.
        let line = format!("--json {} voucher create first 5 --again --page {page}", self.net.by(BOB));
        let voucher = self.net.cli(&line).ok().json();
        let variables = [("VOUCHER", voucher["link"].as_str().unwrap()), ("PAYEE", &self.net.address(RICH))];
        let lines = output_of(&["chromium"], "aged", &variables)?;
        Some(lines.iter().find_map(|line| line.strip_prefix("bytes: ")).unwrap().parse().unwrap())
    }
}
