//! Runs the commands of a manual page verbatim against real nodes.
//!
//! Each `sh` block is run; one with only `timed --config DIR/config.toml` starts a node in the
//! background. A `text` block is the expected output of the last command, with `…` as a wildcard.
//! Read-only commands are repeated until they match. HTML comments stand for manual steps:
//! `<!-- stop DIR -->` is Ctrl-C, and the test of a page handles all others.
//!
//! Each node directory stands for a machine, with ports of its own. A command runs on the machine
//! whose configuration or cookie it names first, else on that of `TIME_CLI_COOKIE`, else on that
//! of the command before it.
#![cfg(unix)]

use std::collections::BTreeMap;
use std::path::PathBuf;
use timecoin_harness::{Port, Process, Ran, command, installed_path, poll, run, text};

/// Commands that change nothing, and may be repeated.
const SHOWING: [&str; 3] = ["timed validator status", "timed healthcheck", "time-cli balance"];

fn is_showing(script: &str) -> bool {
    SHOWING.iter().any(|showing| script.lines().last().is_some_and(|line| line.starts_with(showing)))
}

/// Returns the text of a page from a heading to the next heading of any level.
pub fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let (_, rest) = page.split_once(&format!("# {heading}\n")).unwrap_or_else(|| panic!("no heading {heading}"));
    rest.split_once("\n##").map_or(rest, |(section, _)| section)
}

/// Returns the scripts in the `sh` blocks of a text, each with its final newline.
pub fn scripts(text: &str) -> Vec<&str> {
    text.split("```sh\n").skip(1).map(|block| block.split_once("```").unwrap().0).collect()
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
    rest.strip_suffix(last).is_some_and(|gap| !gap.contains('\n'))
}

/// Returns the first node directory whose configuration or cookie a script names.
fn directory_in(script: &str) -> Option<&str> {
    let mut words = script.split([' ', '\n', '=']);
    words.find_map(|word| word.strip_suffix("/config.toml").or_else(|| word.strip_suffix("/data/rpc.cookie")))
}

/// A running node, and its address for peers.
struct Terminal {
    process: Process,
    address: String,
}

/// A simulated reader of a page, with a directory, an environment and terminals.
pub struct Reader {
    /// The working directory.
    pub home: PathBuf,
    /// Variables for all commands.
    pub environment: BTreeMap<String, String>,
    /// The result of the last script.
    pub ran: Ran,
    last_script: String,
    terminals: BTreeMap<String, Terminal>,
    /// Ports for peers, RPC, metrics and pages, by node directory.
    machines: BTreeMap<String, [Port; 4]>,
    machine: String,
}

impl Reader {
    /// Puts the programs on the PATH.
    pub fn new(home: PathBuf) -> Self {
        let passphrase = home.join("passphrase");
        std::fs::write(&passphrase, "correct horse\n").unwrap();
        let environment = [
            ("PATH", installed_path()),
            ("HOME", text(&home).to_owned()),
            ("NAME", "Riverside's first".to_owned()),
            ("CONTACT", "ops@example.org".to_owned()),
            ("TIMED_LOG__LEVEL", "error".to_owned()),
            ("TIME_CLI_PASSPHRASE_FILE", text(&passphrase).to_owned()),
        ];
        Self {
            home,
            environment: environment.map(|(name, value)| (name.to_owned(), value)).into(),
            ran: Ran { code: 0, out: String::new(), err: String::new() },
            last_script: String::new(),
            terminals: BTreeMap::new(),
            machines: BTreeMap::new(),
            machine: String::new(),
        }
    }

    /// Follows a page. `manual` performs the steps in HTML comments, other than `stop`.
    pub fn follow(&mut self, page: &str, mut manual: impl FnMut(&mut Self, &str)) {
        let mut lines = page.lines();
        while let Some(line) = lines.next() {
            let mut block = || lines.by_ref().take_while(|line| *line != "```").collect::<Vec<_>>().join("\n");
            if line == "```sh" {
                let script = block();
                match script.strip_prefix("timed --config ").and_then(|rest| rest.strip_suffix("/config.toml")) {
                    Some(directory) => self.start(directory),
                    None => self.run(&script),
                }
            } else if line == "```text" {
                self.expect(&block());
            } else if let Some(step) = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->")) {
                match step.strip_prefix("stop ") {
                    Some(directory) => self.stop(directory),
                    None => manual(self, step),
                }
            } else {
                assert!(!line.trim_start().starts_with("```"), "a block that the test does not understand: {line}");
            }
        }
    }

    /// Returns the command for a script, with the ports of its machine in place of the default ones.
    pub fn shell(&mut self, script: &str) -> std::process::Command {
        let exported = self.environment.get("TIME_CLI_COOKIE").and_then(|cookie| directory_in(cookie));
        if let Some(directory) = directory_in(script).or(exported) {
            directory.clone_into(&mut self.machine);
        }
        let ports = self.machines.entry(self.machine.clone()).or_insert_with(|| [(); 4].map(|()| Port::reserve()));
        let mut shell = command("bash");
        shell.args(["-euc", script]).current_dir(&self.home).envs([
            ("TIMED_NETWORK__LISTEN", ports[0].listen()),
            ("TIMED_RPC__LISTEN", ports[1].address().to_string()),
            ("TIMED_METRICS__LISTEN", ports[2].address().to_string()),
            ("TIMED_WEB__LISTEN", ports[3].address().to_string()),
            ("TIME_CLI_RPC", format!("http://{}", ports[1].address())),
        ]);
        shell.envs(&self.environment);
        shell
    }

    /// Runs a script, and remembers what it exports for the next one.
    pub fn run(&mut self, script: &str) {
        // Only the read-only command may fail, not those before it.
        if let Some((before, last)) = script.rsplit_once('\n').filter(|_| is_showing(script)) {
            self.run(before);
            return self.run(last);
        }
        let exports = script.lines().filter_map(|line| line.strip_prefix("export ")?.split_once('='));
        for (name, value) in exports {
            let is_computed = value.starts_with("$(");
            let value =
                if is_computed { run(&mut self.shell(&format!("printf %s {value}"))).out } else { value.into() };
            self.environment.insert(name.to_owned(), value);
        }
        self.ran = run(&mut self.shell(script));
        // `timed healthcheck` exits with 1 until the node is ready; `expect` waits for the right
        // output.
        assert!(self.ran.code == 0 || is_showing(script), "{script}\n{}{}", self.ran.out, self.ran.err);
        script.clone_into(&mut self.last_script);
    }

    /// Checks the output of the last script. A read-only last command is repeated until it matches.
    pub fn expect(&mut self, pattern: &str) {
        let last = self.last_script.lines().last().unwrap().to_owned();
        poll(|| {
            let Ran { out, err, .. } = &self.ran;
            // The pages leave out the details that follow the verdict of a status.
            let verdict = pattern.strip_suffix("\n…").filter(|_| last.starts_with(SHOWING[0]));
            let begins_with = |verdict| out.match_indices('\n').any(|(end, _)| matches(verdict, &out[..end]));
            if matches(pattern, out.trim_end()) || verdict.is_some_and(begins_with) {
                return Ok(());
            }
            let difference = format!("{last}\nprints: {out}{err}\nand not: {pattern}");
            assert!(is_showing(&last), "{difference}");
            self.ran = run(&mut self.shell(&last));
            Err(difference)
        });
    }

    /// Starts the node in `directory`, with the reader's other nodes as further bootstrap peers.
    pub fn start(&mut self, directory: &str) {
        self.start_with(directory, "");
    }

    /// Starts a node as [`start`](Self::start) does, with `more` at the end of its command line.
    pub fn start_with(&mut self, directory: &str, more: &str) {
        let peers: Vec<&str> = self.terminals.values().map(|terminal| terminal.address.as_str()).collect();
        let peers = peers.join(",");
        let mut shell = self.shell(&format!("exec timed --config {directory}/config.toml {more}"));
        let mut process = Process::start(shell.env("TIMED_NETWORK__BOOTSTRAP", peers));
        let lines = std::iter::repeat_with(|| process.line().expect("timed ended early"));
        let banner: Vec<String> = lines.take_while(|line| line != "timed is ready").collect();
        let address = banner.iter().flat_map(|line| line.split(' ')).find(|word| word.contains("/p2p/"));
        let address = address.unwrap_or_else(|| panic!("no address in {banner:?}")).to_owned();
        self.terminals.insert(directory.to_owned(), Terminal { process, address });
    }

    /// Returns the address for peers of the running node in `directory`.
    pub fn address(&self, directory: &str) -> &str {
        &self.terminals[directory].address
    }

    /// Stops the node in `directory` with Ctrl-C.
    pub fn stop(&mut self, directory: &str) {
        self.terminals.remove(directory).unwrap().process.stop("-INT");
    }

    /// Kills the node in `directory`, as a power cut does.
    pub fn kill(&mut self, directory: &str) {
        self.terminals.remove(directory).unwrap().process.kill();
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
