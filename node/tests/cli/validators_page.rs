//! Runs the commands in `node/VALIDATORS.md` verbatim against real nodes.
//!
//! Each `sh` block is run; one with only `timed --config FILE` starts a node in the background. A
//! `text` block is the expected output of the last command, with `…` as a wildcard. Read-only
//! commands are repeated until they match. HTML comments stand for manual steps:
//! `<!-- stop DIR -->` is Ctrl-C, and `<!-- fund -->` is an incoming payment.
#![cfg(unix)]

use crate::support::{Port, Process, Ran, command, run, text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use timecoin_node::config::GenesisFile;

const PAGE: &str = include_str!("../../VALIDATORS.md");
/// Time allowed for the expected output to appear: two epochs, or the unbonding time.
const PATIENCE: Duration = Duration::from_secs(120);
/// Commands that change nothing, and may be repeated.
const SHOWING: [&str; 3] = ["timed validator status", "timed healthcheck", "time-cli balance"];

fn is_showing(script: &str) -> bool {
    SHOWING.iter().any(|showing| script.starts_with(showing))
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    Run(String),
    Start(String),
    Expect(String),
    Stop(String),
    Fund,
}

fn steps(page: &str) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let mut block = || lines.by_ref().take_while(|line| *line != "```").collect::<Vec<_>>().join("\n");
        if line == "```sh" {
            let script = block();
            let directory = script.strip_prefix("timed --config ").and_then(|rest| rest.strip_suffix("/config.toml"));
            steps.push(directory.map_or(Step::Run(script.clone()), |directory| Step::Start(directory.to_owned())));
        } else if line == "```text" {
            steps.push(Step::Expect(block()));
        } else if let Some(directive) = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->")) {
            steps.push(match directive.split_once(' ') {
                Some(("stop", directory)) => Step::Stop(directory.to_owned()),
                _ if directive == "fund" => Step::Fund,
                _ => panic!("unknown directive: {directive}"),
            });
        } else {
            assert!(!line.starts_with("```"), "a block that the test does not understand: {line}");
        }
    }
    steps
}

/// Returns whether `text` matches `pattern`, in which `…` is a wildcard within a line.
fn matches(pattern: &str, text: &str) -> bool {
    let mut parts = pattern.split('…');
    let Some(mut rest) = parts.next().and_then(|first| text.strip_prefix(first)) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, middle)) = parts.split_last() else { return rest.is_empty() };
    for part in middle {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    rest.ends_with(last) && !rest.contains('\n')
}

/// A validator of the network that the reader joins.
struct Founder {
    _process: Process,
    rpc: String,
    peer: String,
    cookie: PathBuf,
}

impl Founder {
    fn start(directory: &Path, bootstrap: &[String]) -> Self {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.args(["--json", "run", "--log-level", "error", "--config"]).arg(directory.join("config.toml"));
        timed.args(["--listen", "/ip4/127.0.0.1/tcp/0", "--rpc-listen", "127.0.0.1:0", "--no-metrics", "--no-web"]);
        timed.args(bootstrap.iter().flat_map(|address| ["--bootstrap", address]));
        let mut process = Process::start(&mut timed);
        let ready: serde_json::Value = serde_json::from_str(&process.line().expect("timed ended early")).unwrap();
        let field = |value: &serde_json::Value| value.as_str().unwrap().to_owned();
        let cookie = directory.join("data/rpc.cookie");
        Self { _process: process, rpc: field(&ready["rpc"]), peer: field(&ready["peers"][0]), cookie }
    }
}

/// A simulated reader of the page, with a directory, an environment and terminals.
struct Reader {
    home: PathBuf,
    environment: BTreeMap<String, String>,
    terminals: BTreeMap<String, Process>,
    _ports: [Port; 4],
}

impl Reader {
    /// Puts the programs on the PATH, and replaces their default ports with free ones.
    fn new(home: PathBuf) -> Self {
        let ports = [(); 4].map(|()| Port::reserve());
        let programs = Path::new(env!("CARGO_BIN_EXE_timed")).parent().unwrap();
        let path = format!("{}:{}", text(programs), std::env::var("PATH").unwrap());
        let passphrase = home.join("passphrase");
        std::fs::write(&passphrase, "correct horse\n").unwrap();
        let environment = [
            ("PATH", path),
            ("HOME", text(&home).to_owned()),
            ("TIMED_NETWORK__LISTEN", ports[0].listen()),
            ("TIMED_RPC__LISTEN", ports[1].address().to_string()),
            ("TIMED_METRICS__LISTEN", ports[2].address().to_string()),
            ("TIMED_WEB__LISTEN", ports[3].address().to_string()),
            ("TIMED_LOG__LEVEL", "error".to_owned()),
            ("TIME_CLI_RPC", format!("http://{}", ports[1].address())),
            ("TIME_CLI_PASSPHRASE_FILE", text(&passphrase).to_owned()),
        ];
        let environment = environment.map(|(name, value)| (name.to_owned(), value)).into();
        Self { home, environment, terminals: BTreeMap::new(), _ports: ports }
    }

    fn shell(&self, script: &str) -> std::process::Command {
        let mut shell = command("bash");
        shell.args(["-euc", script]).current_dir(&self.home).envs(&self.environment);
        shell
    }

    /// Runs a script, and remembers what it exports for the next one.
    fn run(&mut self, script: &str) -> Ran {
        let exports = script.lines().filter_map(|line| line.strip_prefix("export ")?.split_once('='));
        self.environment.extend(exports.map(|(name, value)| (name.to_owned(), value.to_owned())));
        let ran = run(&mut self.shell(script));
        // `timed healthcheck` exits with 1 until the node is ready; `expect` waits for the right
        // output.
        assert!(ran.code == 0 || is_showing(script), "{script}\n{}{}", ran.out, ran.err);
        ran
    }

    fn expect(&self, last: &str, ran: &Ran, pattern: &str) {
        let deadline = Instant::now() + PATIENCE;
        let mut out = ran.out.clone();
        while !matches(pattern, out.trim_end()) {
            assert!(is_showing(last) && Instant::now() < deadline, "{last}\nprints: {out}\nand not: {pattern}");
            std::thread::sleep(Duration::from_millis(50));
            out = run(&mut self.shell(last)).out;
        }
    }
}

#[test]
fn every_command_of_the_page_for_validators_does_what_the_page_says() {
    let directory = tempfile::tempdir().unwrap();
    let network = directory.path().join("network");
    let mut init = command(env!("CARGO_BIN_EXE_timed"));
    init.args(["init", "--validators", "3", "--block-time", "200", "--epoch-blocks", "30", "--output", text(&network)]);
    assert_eq!(run(&mut init).code, 0);
    let first = Founder::start(&network.join("node-1"), &[]);
    let entrance = [first.peer.clone()];
    let _others = [2, 3].map(|number| Founder::start(&network.join(format!("node-{number}")), &entrance));

    let home = directory.path().join("reader");
    std::fs::create_dir(&home).unwrap();
    let mut file = GenesisFile::read(&network.join("genesis.toml")).unwrap();
    file.bootstrap.push(first.peer.parse().unwrap());
    std::fs::write(home.join("genesis.toml"), file.to_toml().unwrap()).unwrap();

    let mut reader = Reader::new(home);
    let mut ran = Ran { code: 0, out: String::new(), err: String::new() };
    let mut last = String::new();
    for step in steps(PAGE) {
        match step {
            Step::Run(script) => {
                ran = reader.run(&script);
                last = script.lines().last().unwrap().to_owned();
            }
            Step::Expect(pattern) => reader.expect(&last, &ran, &pattern),
            Step::Start(directory) => {
                let mut node =
                    Process::start(&mut reader.shell(&format!("exec timed --config {directory}/config.toml")));
                while node.line().expect("timed ended early") != "timed is ready" {}
                reader.terminals.insert(directory, node);
            }
            Step::Stop(directory) => {
                let mut node = reader.terminals.remove(&directory).unwrap();
                node.signal("-INT");
                assert_eq!(node.wait().code(), Some(0));
            }
            Step::Fund => {
                let address = ran.out.lines().last().unwrap();
                let mut pay = command(env!("CARGO_BIN_EXE_time-cli"));
                pay.args(["--rpc", &first.rpc, "--cookie", text(&first.cookie), "--mnemonic-file"]);
                let paid = run(pay.arg(network.join("mnemonic.txt")).args(["send", address, "1001"]));
                assert_eq!(paid.code, 0, "{}", paid.err);
            }
        }
    }
}

#[test]
fn a_pattern_says_what_a_line_begins_with_contains_and_ends_with() {
    assert!(matches("votes, with … % of …", "votes, with 2.4 % of all"));
    assert!(matches("ready: ok", "ready: ok") && !matches("ready: ok", "ready: ok\nand more"));
    assert!(
        matches("spendable  …", "spendable  5 TIME") && !matches("spendable  …", "spendable  5 TIME\nunbonding  7")
    );
    assert!(!matches("epoch … on", "epoch 7 off") && !matches("a … b", "b … a"));
}
