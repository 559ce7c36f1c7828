//! `timed genesis`: operators launch a network together, and a node joins it with the genesis file
//! alone.
#![cfg(unix)]

use std::path::{Path, PathBuf};
use timecoin_harness::{Node, Port, Ran, command, run, text};

struct Operator {
    directory: PathBuf,
    port: Port,
}

impl Operator {
    fn new(directory: PathBuf) -> Self {
        run(command(env!("CARGO_BIN_EXE_timed")).args(["init", "--dir", text(&directory)])).ok();
        Self { directory, port: Port::reserve() }
    }

    fn config(&self) -> PathBuf {
        self.directory.join("config.toml")
    }

    fn join(&self, payout: &str, output: &Path) -> Ran {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.env("TIMED_NETWORK__LISTEN", self.port.listen()).args(["--json", "genesis", "join", "--config"]);
        timed.arg(self.config()).args(["--network", "riverside", "--payout", payout, "--host", "127.0.0.1"]);
        run(timed.arg("--output").arg(output))
    }

    fn start(&self) -> Node {
        Node::start(Node::command(&self.directory).args(["--listen", &self.port.listen(), "--no-web"]))
    }
}

const PAYOUT: &str = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";

#[test]
fn operators_launch_a_network_from_their_declarations_and_another_node_joins_it() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let operators: Vec<Operator> = (1..=3).map(|number| Operator::new(path(&format!("operator-{number}")))).collect();
    let declarations: Vec<PathBuf> = (1..=3).map(|number| path(&format!("riverside-{number}.toml"))).collect();
    for (operator, declaration) in operators.iter().zip(&declarations) {
        let joined = operator.join(PAYOUT, declaration);
        assert_eq!(joined.code, 0, "{}", joined.err);
        let secret = std::fs::read_to_string(operator.directory.join("validator.key")).unwrap();
        assert!(!std::fs::read_to_string(declaration).unwrap().contains(secret.trim()));
    }

    let genesis = path("genesis.toml");
    let build = |declarations: &[PathBuf], more: &[&str]| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.args(["--json", "genesis", "build", "--block-time", "100", "--output", text(&genesis)]);
        run(timed.args(declarations).args(more))
    };
    let built = build(&declarations, &[]);
    assert_eq!(built.code, 0, "{}", built.err);
    let reversed: Vec<PathBuf> = declarations.iter().rev().cloned().chain([genesis.clone()]).collect();
    let again = build(&reversed, &[]);
    assert_eq!((again.code, again.out), (0, built.out), "the same again, with `*.toml` naming the result too");
    let other = build(&declarations, &["--reward", "2"]);
    assert!(other.code == 2 && other.err.contains("already exists with different content"), "{}", other.err);

    let nodes: Vec<Node> = operators
        .iter()
        .map(|operator| {
            std::fs::copy(&genesis, operator.directory.join("genesis.toml")).unwrap();
            operator.start()
        })
        .collect();
    // No node is a quorum alone, so they must find each other through the genesis file.
    nodes[0].await_height(2);

    let follower = path("follower");
    let made =
        run(command(env!("CARGO_BIN_EXE_timed")).args(["init", "--dir", text(&follower), "--genesis", text(&genesis)]));
    assert_eq!(made.code, 0, "{}", made.err);
    let follower = Operator { directory: follower, port: Port::reserve() }.start();
    assert_eq!(follower.ready["network"], "riverside");
    follower.await_height(2);
}

#[test]
fn a_mistake_in_a_declaration_is_found_where_it_is_made() {
    let directory = tempfile::tempdir().unwrap();
    let operator = Operator::new(directory.path().join("node"));
    let output = directory.path().join("declaration.toml");
    let wrong = operator.join("dtime1oops", &output);
    assert!(wrong.code == 2 && wrong.err.contains("payout: not a valid address"), "{}", wrong.err);
    let local = operator.join("ttime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla", &output);
    assert_eq!(local.code, 2, "{}", local.err);
    assert!(!output.exists());
    let ran = run(command(env!("CARGO_BIN_EXE_timed")).args(["genesis", "build", "/nonexistent.toml"]));
    assert!(ran.code == 2 && ran.err.contains("cannot read /nonexistent.toml"), "{}", ran.err);
}

#[test]
fn a_build_warns_of_a_faucet_that_pays_no_bond_and_refuses_one_with_a_third_of_the_weight() {
    let directory = tempfile::tempdir().unwrap();
    Operator::new(directory.path().join("node")).join(PAYOUT, &directory.path().join("declaration.toml")).ok();
    let build = |funds: &str, options: &str| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.args(["genesis", "build", "declaration.toml", "--faucet=https://faucet.example.org", "--output", funds]);
        run(timed.arg(format!("--fund={PAYOUT}={funds}")).args(options.split_whitespace()).current_dir(&directory))
    };
    assert_eq!(["1000", "4999"].map(|funds| build(funds, "").ok().err.contains("no money")), [true, false]);
    build("5000", "").fails_with("repeat this command with `--bond 10001`");
    assert!(!directory.path().join("5000").exists());
    build("5000", "--bond 10001").ok();
}

#[test]
fn a_build_names_the_wallet_page() {
    let directory = tempfile::tempdir().unwrap();
    Operator::new(directory.path().join("node")).join(PAYOUT, &directory.path().join("declaration.toml")).ok();
    let build = |page: &str| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        run(timed
            .args(["genesis", "build", "declaration.toml", "--output=new", "--wallet", page])
            .current_dir(&directory))
    };
    build("javascript:alert(1)").fails_with("write a URL");
    build("https://wallet.example.org/wallet/index.html").ok();
    let written = std::fs::read_to_string(directory.path().join("new")).unwrap();
    assert!(written.contains("wallet = \"https://wallet.example.org/wallet/\""), "{written}");
}

#[test]
fn a_build_states_the_start_time_and_the_capacity() {
    let directory = tempfile::tempdir().unwrap();
    let operator = Operator::new(directory.path().join("node"));
    assert_eq!(operator.join(PAYOUT, &directory.path().join("declaration.toml")).code, 0);
    let build = |start: &str| {
        let mut timed = command(env!("CARGO_BIN_EXE_timed"));
        timed.args(["genesis", "build", "declaration.toml", "--block-time", "30000", "--start", start]);
        run(timed.current_dir(&directory))
    };
    for (start, cause) in [("2099-01-11 12:00", "the zone is missing"), ("2020-01-11 12:00 UTC", "is in the past")] {
        let refused = build(start);
        assert!(refused.code == 2 && refused.err.contains(cause), "{}", refused.err);
    }
    let built = build("2099-01-11 12:00 UTC");
    assert!(built.out.contains("starts at Sun, 11 Jan 2099 12:00:00 GMT"), "{}{}", built.out, built.err);
    assert!(built.out.contains("at most about 600 payments a second"), "{}", built.out);
    assert!(built.err.contains("one absent validator stops this network"), "{}", built.err);
    assert!(built.err.contains("days from now; check the date"), "{}", built.err);
    let genesis = timecoin_core::config::read_genesis(&directory.path().join("genesis.toml")).unwrap();
    assert_eq!(genesis.time_ms, 4_071_816_000_000);
}
