//! The files of a running validator are moved, replaced and deleted in turn (`FORMATS.md` D-32).
#![cfg(target_os = "linux")]

use std::fs::{File, read_to_string};
use std::path::Path;
use std::time::{Duration, Instant};
use timecoin_harness::{NetworkDirectory, Node, Ran, command, installed_path, poll, run, until};

/// Scripts that act on the path `$F`.
const MOVE: &str = "mv $F away";
/// The node may save its data into a directory before `rm` has removed that.
const DELETE: &str = "rm -r $F || [ -d $F ]";
/// The copy is outdated by the time that it arrives. A running node may delete a file while `cp` lists it.
const REPLACE: &str = "cp -a $F copy || true; sleep 0.5
    if [ -f $F ]; then mv copy $F; else rm -r $F || true; mkdir -p $F; cp -aT copy $F; rm -r copy; fi";
const HISTORY: &str = "node-1/validator.key.history";

/// The operator of `node-1`, without which no block is decided.
struct Operator {
    node: Node,
    others: Vec<Node>,
    network: NetworkDirectory,
}

fn start(network: &NetworkDirectory, peer: Option<&Node>) -> Node {
    let mut timed = Node::command(Path::new("../node-1"));
    timed.arg("--listen=/ip4/127.0.0.1/udp/0/quic-v1");
    timed.args(peer.map(|peer| format!("--bootstrap={}", peer.address())));
    timed.env("TMPDIR", network.path(""));
    std::fs::create_dir_all(network.path("release")).unwrap();
    let node =
        Node::start(timed.current_dir(network.path("release")).stderr(File::create(network.path("log")).unwrap()));
    node.await_ready();
    node
}

impl Operator {
    /// Starts a network, and waits until the node has a segment.
    fn of(validators: u8) -> Self {
        let network = NetworkDirectory::with_epochs(validators, 100_000);
        let mut others: Vec<Node> = Vec::new();
        for number in 2..=validators {
            let mut timed = network.timed(&format!("node-{number}"));
            others.push(Node::start(timed.args(others.first().map(|peer| format!("--bootstrap={}", peer.address())))));
        }
        let node = start(&network, others.first());
        node.await_height(1);
        Self { node, others, network }
    }

    fn shell(&self, script: &str) -> Ran {
        let mut shell = command("bash");
        shell.args(["-euc", script]).current_dir(self.network.path("")).env("PATH", installed_path());
        shell.env("TIMED_RPC__LISTEN", self.node.rpc().trim_start_matches("http://"));
        shell.env("TIMED_METRICS__LISTEN", self.node.ready["metrics"].as_str().unwrap().split('/').nth(2).unwrap());
        run(shell.env("TIME_CLI_RPC", self.node.rpc()).env("TIME_CLI_COOKIE", "node-1/data/rpc.cookie"))
    }

    /// Causes a mishap, and returns the text of the check `files` once the log has it too, and it has all `parts`.
    fn cause(&self, mishap: &str, parts: &[&str]) -> String {
        self.shell(mishap).ok();
        let begin = Instant::now();
        let look = || {
            let health = self.node.get("/healthz?verbose");
            health.lines().find_map(|line| Some(line.split_once("] files: ")?.1.to_owned())).unwrap_or_default()
        };
        let told = poll(|| {
            let told = look();
            let log = read_to_string(self.network.path("log")).unwrap();
            let is_told = parts.iter().all(|part| told.contains(part) && log.contains(part));
            if is_told { Ok(told) } else { Err(format!("{mishap}: {told}\n{log}")) }
        });
        assert!(begin.elapsed() < Duration::from_secs(10), "{mishap}: {:?}", begin.elapsed());
        assert!(self.node.get("/metrics").contains("timecoin_health{check=\"files\"} 0\n"));
        told
    }

    /// Causes a mishap at which the node stops itself, and returns its last words.
    fn cause_stop(&mut self, mishap: &str) -> String {
        self.shell(mishap).ok();
        let begin = Instant::now();
        let log = || read_to_string(self.network.path("log")).unwrap();
        until("a word about the stop", || log().contains("and stops") || log().contains("must stop"));
        assert!(begin.elapsed() < Duration::from_secs(10), "{mishap}: {:?}", begin.elapsed());
        assert_eq!(self.node.process.wait().code(), Some(4), "{mishap}");
        log().lines().rfind(|line| line.contains("cannot run on")).unwrap().to_owned()
    }

    /// Starts a node whose history was rescued, and gives that its usual name.
    fn resume(&mut self) {
        self.node = start(&self.network, self.others.first());
        self.follow(&self.cause("true", &["history.rescued-"]));
        self.await_calm();
    }

    /// Runs the first command of a message, in the directory from which the node was started.
    fn follow(&self, told: &str) {
        self.shell(&format!("cd release; {}", told.split('`').nth(1).unwrap())).ok();
    }

    fn assert_status(&self, parts: &[&str]) {
        let status = self.shell("timed validator status --config node-1/config.toml 2>&1").out.replace('\n', " ");
        assert!(parts.iter().all(|part| status.contains(part)), "{status}");
    }

    /// Waits until no file is missed, and the chain goes on.
    fn await_calm(&self) {
        until("the end of the warning", || !self.node.get("/healthz?verbose").contains("] files: "));
        self.node.await_blocks(2);
        for node in self.others.iter().chain([&self.node]) {
            assert_eq!(
                ["accused", "removed"].map(|it| node.metric(&format!("timecoin_offenders{{state=\"{it}\"}}"))),
                [0, 0]
            );
        }
    }

    /// Restarts the node, which must have kept each block that it has shown. Otherwise it could sign another.
    fn restart_after(&mut self, script: &str) {
        let height = self.node.height();
        self.node.process.stop("-TERM");
        self.shell(script).ok();
        let stored = self.shell("timed --json db stats --config node-1/config.toml").ok().json();
        assert!(stored["last_block"].as_u64().unwrap_or_default() >= height, "{height}: {stored}");
        self.node = start(&self.network, self.others.first());
        self.await_calm();
    }

    fn restart(&mut self) {
        self.restart_after("timed db verify --config node-1/config.toml");
    }
}

fn lose_data(validators: u8) {
    let mut operator = Operator::of(validators);
    for name in ["/ledger.redb", "/blocks.redb", "/blocks/0000000000.blocks", "/blocks", ""] {
        let path = format!("node-1/data{name}");
        let told = operator.cause(&format!("F={path}; {MOVE}"), &[&format!("{path} was moved to")]);
        operator.node.await_blocks(2);
        operator.assert_status(&[&told]);
        operator.shell(&format!("mv away {path}")).ok();
        operator.await_calm();
        for mishap in [REPLACE, DELETE] {
            let told = operator.cause_stop(&format!("F={path}; {mishap}"));
            assert!(told.contains(&path) && told.contains("are lost, unless a peer"), "{told}");
            operator.resume();
            operator.restart();
        }
    }
    operator.cause("mv node-1 away", &["/node-1 was moved to"]);
    operator.node.await_blocks(2);
    operator.shell("mv away node-1").ok();
    operator.await_calm();
    // As `mv` to another disk, and back. The node may save its files before `rm` has ended.
    operator.cause_stop("cp -a node-1 moved || true; rm -r node-1 || true");
    operator.shell("cp -a moved/. node-1/").ok();
    operator.resume();
    operator.restart();
    operator.shell("! ls -d node-1/*.rescued* && ! ls -d node-1/data/*.rescued").ok();
}

/// Regression test: a validator that was started with `--config ../…` halted when its working directory was renamed.
#[test]
fn changes_that_leave_the_files_in_place_are_harmless_d_32() {
    let mut operator = Operator::of(1);
    let changes = [
        "mv release release.old",
        "mkdir attic; mv release.old attic/",
        "rm -r attic",
        "cp -al node-1 links || true; rm -r links",
        "chown -R $(id -u) node-1 || true; touch node-1/*.history node-1/data/*.redb",
        "cd node-1; mkdir ..v2; cp -p validator.key ..v2/; ln -s ..v2/validator.key new; mv new validator.key",
    ];
    for change in changes {
        operator.shell(change).ok();
        operator.node.await_blocks(2);
    }
    // This warning shows that the keys and older segments were looked at since.
    let told = operator.cause("mv node-1/node.key away", &["node.key was moved"]);
    let log = read_to_string(operator.network.path("log")).unwrap();
    assert!(!told.contains("Also") && log.matches("ERROR").count() == 1, "{log}");
    operator.shell("mv away node-1/node.key").ok();
    operator.restart();
}

#[test]
fn a_sole_validator_saves_each_file_of_its_data_d_32() {
    lose_data(1);
}

#[test]
fn one_of_three_validators_saves_each_file_of_its_data_d_32() {
    lose_data(3);
}

/// Regression test: it was ready while it signed into a deleted file, and after a restart the chain halted.
#[test]
fn a_validator_votes_on_whatever_happens_to_its_history_d_32() {
    for validators in [1, 3] {
        let mut operator = Operator::of(validators);
        for mishap in [MOVE, REPLACE, DELETE, "cp $F old; sleep 0.5; cp old $F"] {
            let mishap = format!("rm -f away; F={HISTORY}; {mishap}");
            let told = operator.cause(&mishap, &["history.rescued-"]);
            operator.node.await_blocks(2);
            operator.assert_status(&["This node votes", &told]);
            operator.follow(&told);
            operator.await_calm();

            // The operator reads no warning. A clean stop would write the history anyway.
            operator.cause(&mishap, &["history.rescued-"]);
            operator.node.process.kill();
            operator.resume();
        }

        let refused_start =
            "timed --config node-1/config.toml 2>said && exit 1; eval \"$(grep -o '`mv .*`' said | tr -d '`')\"";
        operator.cause(&format!("mkdir disk; cp -p {HISTORY} disk/votes; rm {HISTORY}"), &["history.rescued-"]);
        let configure = r#"sed -i '/^.validator.$/a history_file = "../disk/votes"' node-1/config.toml"#;
        operator.restart_after(&format!(
            "{configure}; timed history export --config node-1/config.toml out && exit 1; {refused_start}"
        ));

        let unwritable = "mv disk gone; touch disk; rm -r gone";
        operator.cause(unwritable, &["Do not stop the node"]);
        operator.cause_stop("rm disk");
        operator.node = start(&operator.network, operator.others.first());
        operator.node.await_blocks(2);

        operator.cause(unwritable, &["Do not stop the node"]);
        let told = operator.cause_stop(&format!("kill {}", operator.node.process.id()));
        assert!(told.contains("cannot be written again") && told.contains("It is lost"), "{told}");
    }
}

#[test]
fn a_validator_misses_the_files_of_its_next_start_and_writes_no_key_d_32() {
    let mut operator = Operator::of(1);
    operator.shell("mkdir backup; cp -a node-1 backup || true; timed init --output other --validators 1").ok();
    let files = [
        "node-1/validator.key",
        "node-1/node.key",
        "node-1/genesis.toml",
        "node-1/config.toml",
        "node-1/data/rpc.cookie",
    ];
    for (mishap, count) in [("mv $F $F.away", 5), ("cp other/$F $F", 3), (DELETE, 5)] {
        let for_each = |script: &str| format!("for F in {}; do {script}; done", files[..count].join(" "));
        let told = operator.cause(&for_each(mishap), &files[..count]);
        assert!(told.contains("the key is lost when the node stops") && operator.node.is_ready(), "{told}");
        operator.shell(&for_each("cmp -s backup/$F $F && exit 1; cp -p backup/$F $F")).ok();
        operator.await_calm();
    }
    let lesser = ["LOCK", "last.signed", "ledger.reserve", "role.json"];
    operator.shell(&format!("cd node-1/data; rm {}", lesser.join(" "))).ok();
    operator.await_calm();
    operator.restart();
    operator.shell(&format!("cd node-1/data; ls {}", lesser.join(" "))).ok();
}

/// Regression test: a restore over a running node went unnoticed, and a swapped directory signed its blocks again.
#[test]
fn a_backup_that_takes_the_place_of_a_running_validator_is_noticed_d_32() {
    let mut operator = Operator::of(3);
    operator.restart_after("cp -a node-1 backup");
    operator.restart();
    let mishaps = [
        "cp backup/data/blocks/* node-1/data/blocks/",
        "cp backup/data/ledger.redb node-1/data/",
        ": >node-1/data/blocks.redb",
    ];
    for mishap in mishaps {
        let told = operator.cause_stop(mishap);
        assert!(told.contains("was overwritten or emptied"), "{told}");
        operator.follow(&told);
        operator.resume();
    }
    operator.cause_stop("mv node-1 old; cp -a backup node-1");
    operator.resume();
}
