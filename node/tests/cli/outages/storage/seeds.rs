//! Damages a random byte or sector of a stopped follower, and applies the remedy of TROUBLESHOOTING.md.

use super::{Chain, Layout};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use timecoin_core::bounds::CHECKPOINT_LAYERS;
use timecoin_harness::{Node, Process, heavy, poll, run};
use timecoin_testkit::draw;

const NAME: &str = "follower";

/// A chain that has stopped, a peer with all of it, and two followers that lack its last blocks.
struct Stage {
    chain: Chain,
    peer: Node,
    /// Questions about the whole history and all money, with their right answers.
    calls: Vec<(&'static str, Value)>,
    answers: Vec<Value>,
}

impl Stage {
    fn new(layout: Layout) -> Self {
        let mut chain = Chain::new(layout);
        let validator = Node::start(&mut chain.validator());
        let [peer, stopped, mut killed] = ["peer", "stopped", "killed"].map(|name| validator.join(chain.archive(name)));
        chain.pay("node-1", &validator, 30);
        layout.await_at(&validator);
        chain.pay("node-1", &validator, 30);
        // The killed one has a checkpoint, and blocks above it.
        let height = validator.height().next_multiple_of(CHECKPOINT_LAYERS as u64) + 10;
        [&stopped, &killed].into_iter().for_each(|node| node.await_height(height));
        killed.process.kill();
        stopped.stop("-TERM");
        chain.lay_out("stopped");
        chain.lay_out("killed");
        chain.pay("node-1", &validator, 5);
        peer.await_height(validator.height());
        validator.stop("-TERM");
        peer.stop("-TERM");
        let peer = Node::start(&mut chain.archive("peer"));

        let mut calls = vec![("gettxoutsetinfo", json!([]))];
        calls.extend(["getbalance", "listunspent"].map(|method| (method, json!([chain.address()]))));
        calls.push(("getaddresshistory", json!([chain.address(), 1_000])));
        for height in 1..=peer.height() {
            let hash = chain.ask("peer", &peer, "getblockhash", json!([height]))["result"].clone();
            calls.push(("getblock", json!([hash, 2])));
        }
        for txid in chain.paid.iter().map(|payment| payment.txid()) {
            calls.extend([
                ("getrawtransaction", json!([txid])),
                ("gettxout", json!([txid, 0])),
                ("getreceipt", json!([txid, false])),
            ]);
        }
        let mut stage = Self { chain, peer, calls, answers: Vec::new() };
        stage.answers = stage.ask("peer", &stage.peer).unwrap();
        assert!(stage.answers.iter().all(|answer| !answer["result"].is_null()), "{:?}", stage.answers);
        stage
    }

    fn ask(&self, name: &str, node: &Node) -> Option<Vec<Value>> {
        let parts = self.calls.chunks(200).map(|calls| self.chain.ask_all(name, node, calls));
        Some(parts.collect::<Option<Vec<_>>>()?.concat())
    }

    /// Runs the follower until it has the whole chain, and checks every answer. Returns the number
    /// of failed requests, or `None` if the node ended with exit code 4.
    fn live(&self, what: &str) -> Option<usize> {
        let mut timed = self.chain.archive(NAME);
        let mut process = Process::start(timed.args(["--bootstrap", self.peer.address()]));
        let ready = process.line().and_then(|line| serde_json::from_str::<Value>(&line).ok()).unwrap_or_default();
        let mut node = Node { process, ready };
        let failures = self.failures(&node, what);
        if failures.is_some() {
            node.process.signal("-TERM");
        }
        let (code, log) = (node.process.wait().code(), self.chain.network.log(NAME));
        let is_explained = code == Some(4) && log.contains("`timed db repair");
        assert!((code == Some(0) || is_explained) && !log.contains("panicked"), "{what}: {code:?} {log}");
        failures.filter(|_| code == Some(0))
    }

    fn failures(&self, node: &Node, what: &str) -> Option<usize> {
        let is_whole = || {
            let info = self.chain.ask_all(NAME, node, &self.calls[..1])?;
            Some(info[0]["result"] == self.answers[0]["result"] && node.try_metric("timecoin_damaged_blocks")? == 0)
        };
        poll(|| match is_whole() {
            Some(false) => Err(format!("{what}: {}", self.chain.network.log(NAME))),
            whole_or_ended => Ok(whole_or_ended),
        })?;
        let mut failures = 0;
        for ((found, right), call) in self.ask(NAME, node)?.iter().zip(&self.answers).zip(&self.calls) {
            let has_failed = ["storage", "stopping"].iter().any(|reason| found["error"]["data"]["reason"] == *reason);
            assert!(found == right || has_failed, "{what}: {call:?} gives {found}, not {right}");
            failures += usize::from(has_failed);
        }
        Some(failures)
    }

    /// Plays one seed. Returns the name of the damaged file, and the effect.
    fn play(&self, seed: u64) -> (String, &'static str) {
        let image = if seed.is_multiple_of(2) { "stopped" } else { "killed" };
        self.chain.script("", &format!("rm -rf {NAME}; mkdir {NAME}; cp -a {image}/data {NAME}/"), 0);
        let (file, how) = damage(&self.chain.data(NAME), seed);
        let what = format!("seed {seed}, {how} of {} ({image}, {:?})", file.display(), self.chain.layout);
        let effect = match self.live(&what) {
            None => "stopped with exit code 4",
            Some(0) => "no request failed",
            Some(_) => "some requests failed",
        };
        let repair = run(&mut self.chain.shell(NAME, "timed db repair"));
        assert_eq!(repair.code, 0, "{what}: {}{}", repair.out, repair.err);
        assert_eq!(self.live(&what), Some(0), "{what}: {}{}", repair.out, self.chain.network.log(NAME));
        let verify = run(&mut self.chain.shell(NAME, "timed db verify"));
        assert_eq!(verify.code, 0, "{what}: {}{}", verify.out, verify.err);
        let name = file.strip_prefix(self.chain.data(NAME)).unwrap().iter().next().unwrap();
        (name.to_string_lossy().into_owned(), effect)
    }
}

/// Damages one place of one file that is in use. Returns the file, and a description.
fn damage(dir: &Path, seed: u64) -> (PathBuf, String) {
    let mut state = seed;
    let mut below = |bound: usize| (draw(&mut state) % bound as u64) as usize;
    let list = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> =
        ["", "blocks", "snapshots"].iter().flat_map(|folder| list(dir.join(folder))).collect();
    files.retain(|file| file.is_file() && file.metadata().unwrap().len() > 0 && !file.ends_with("ledger.reserve"));
    files.sort();
    // Blocks and ledger get at least four seeds in five.
    let is_main = |file: &PathBuf| file.extension().is_some_and(|suffix| suffix == "redb" || suffix == "blocks");
    if below(5) > 0 {
        files.retain(is_main);
    }
    let file = files.swap_remove(below(files.len()));
    let mut bytes = std::fs::read(&file).unwrap();
    let used: Vec<usize> = (0..bytes.len()).filter(|at| bytes[*at] != 0).collect();
    // One in four hits the start of the file, which leads to everything else.
    let among = if below(4) == 0 { used.len().min(400) } else { used.len() };
    let at = used[below(among)];
    let sector = |size: usize| at / size * size..bytes.len().min((at / size + 1) * size);
    let (how, range) =
        [("a bit", at..at + 1), ("a byte", at..at + 1), ("zeros", sector(512)), ("noise", sector(4_096))][below(4)]
            .clone();
    for byte in &mut bytes[range.clone()] {
        *byte = match how {
            "a bit" => *byte ^ (1 << below(8)),
            "zeros" => 0,
            _ => *byte ^ (1 + below(255) as u8),
        };
    }
    std::fs::write(&file, bytes).unwrap();
    (file, format!("{how} at {range:?}"))
}

/// Plays seeds in two networks at once, one of each layout.
fn play(seeds: Range<u64>) {
    let _permit = heavy();
    let outcomes: Vec<_> = std::thread::scope(|scope| {
        let threads = [Layout::Table, Layout::Segments].into_iter().zip(0..);
        let threads: Vec<_> = threads
            .map(|(layout, number)| {
                let own: Vec<u64> = seeds.clone().filter(|seed| seed / 2 % 2 == number).collect();
                scope.spawn(move || {
                    let stage = Stage::new(layout);
                    own.into_iter().map(|seed| stage.play(seed)).collect::<Vec<_>>()
                })
            })
            .collect();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    let mut counts = BTreeMap::new();
    outcomes.iter().for_each(|outcome| *counts.entry(outcome).or_insert(0) += 1);
    counts.iter().for_each(|((file, effect), count)| println!("{count:5} {file}: {effect}"));
    assert!(outcomes.iter().any(|(_, effect)| *effect != "no request failed"), "the damage hit nothing");
}

#[test]
fn random_damage_gives_no_wrong_answer_and_the_remedy_restores_the_history_d_27() {
    play(0..32);
}

#[test]
#[ignore = "takes many minutes"]
fn a_thousand_random_damages() {
    play(0..1_000);
}
