//! The priorities of lines in systemd's journal.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use timecoin_harness::{NetworkDirectory, Process, command};

/// Runs `timed` until it fails, and returns the lines of its standard error. `JOURNAL_STREAM` names the file `journal`.
fn errors(network: &NetworkDirectory, journal: &str, arguments: &str) -> Vec<String> {
    let stream = File::create(network.path("errors")).unwrap();
    let journal = network.path(journal).metadata().unwrap();
    let mut timed = command(env!("CARGO_BIN_EXE_timed"));
    timed.args(arguments.split(' ')).current_dir(network.path("")).stderr(stream);
    timed.env("JOURNAL_STREAM", format!("{}:{}", journal.dev(), journal.ino()));
    assert!(!Process::start(&mut timed).wait().success());
    std::fs::read_to_string(network.path("errors")).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn each_line_of_a_fatal_error_is_an_error_in_the_journal_and_unmarked_elsewhere() {
    let network = NetworkDirectory::new(1);
    let mistakes = "--set rpc.lisen=1 --set web.lisen=1";
    for run in ["run", "run --log-format json", "--json run", "db verify"] {
        let lines = errors(&network, "errors", &format!("{run} {mistakes}"));
        assert!(lines.concat().contains("web.lisen") && lines.iter().all(|line| line.starts_with("<3>")), "{lines:?}");
        let unmarked = errors(&network, "genesis.toml", &format!("{run} {mistakes}"));
        assert!(unmarked.len() == lines.len() && !unmarked.concat().contains("<3>"), "{unmarked:?}");
    }
}

#[test]
fn warnings_have_their_priority_in_the_journal() {
    let network = NetworkDirectory::new(1);
    std::fs::write(network.path("node-1/node.key"), "").unwrap();
    let lines = errors(&network, "errors", "run --config node-1/config.toml --validator-key=");
    assert!(lines.iter().any(|line| line.starts_with("<4>") && line.contains("only follows")), "{lines:?}");
}
