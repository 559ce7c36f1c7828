//! Secrets stay out of errors, core dumps and repositories, and an operator's methods away from other machines.
#![cfg(unix)]

use crate::page::Reader;
use std::os::unix::process::ExitStatusExt as _;
use tempfile::TempDir;
use timecoin_harness::{Process, can_mount, has_programs, run};

/// Returns a directory with a network of one validator in `net`.
pub fn site() -> (TempDir, Reader) {
    let directory = tempfile::tempdir().unwrap();
    let mut reader = Reader::new(directory.path().to_owned());
    reader.run("timed init --validators 1 --block-time 200 --output net");
    (directory, reader)
}

/// The commands that read TOML from the file `wrong`.
const READING_TOML: [&str; 5] = [
    "timed init --dir new --genesis wrong",
    "timed config show --config wrong",
    "timed run --config net/node-1/config.toml --genesis wrong",
    "timed genesis build wrong",
    "time-cli --genesis wrong balance",
];

/// Regression test: `init --genesis validator.key` printed the key.
#[test]
fn the_error_about_a_wrong_file_does_not_quote_it() {
    let (_directory, mut reader) = site();
    let contents = [
        ("8314159265ab".repeat(5), "8314159265"),
        ("hunter2 horse battery".to_owned(), "hunter2"),
        ("shop:hunter2".to_owned(), "hunter2"),
        ("\"hunter2\"".to_owned(), "hunter2"),
        ("network = \"hunter2\"".to_owned(), "hunter2"),
        ("{\"network\": \"hunter2\", \"header\": \"hunter2\"}".to_owned(), "hunter2"),
        ("{\"hunter2\": 1}".to_owned(), "hunter2"),
    ];
    let reading_json = ["timed init --dir new --genesis wrong.json", "time-cli --keystore wrong wallet show"];
    for (content, secret) in contents {
        reader.run(&format!("umask 077; echo '{content}' | tee wrong > wrong.json"));
        for line in READING_TOML.iter().chain(&reading_json) {
            let ran = run(&mut reader.shell(line));
            assert!(ran.code == 2 && !format!("{}{}", ran.out, ran.err).contains(secret), "{line}: {}", ran.err);
        }
    }
}

#[test]
fn an_error_in_a_genesis_file_names_its_line_and_what_belongs_there() {
    let (_directory, mut reader) = site();
    reader.run("sed 's/^network = .*/network = \"test\"/' net/genesis.toml > wrong");
    run(&mut reader.shell(READING_TOML[0])).fails_with("line 2: unknown variant, expected one of");
}

/// Regression test: the parser ran out of memory.
#[test]
fn a_flood_of_punctuation_is_refused_with_its_limit() {
    let (_directory, mut reader) = site();
    for (mark, limit) in [("[", "more than 750000 opening brackets"), (",", "more than 5000000 blanks and")] {
        std::fs::write(reader.home.join("wrong"), format!("a = {}", mark.repeat(15_000_000))).unwrap();
        for line in READING_TOML {
            run(&mut reader.shell(line)).fails_with(if line.contains("config show") { "256 KiB" } else { limit });
        }
    }
}

#[test]
fn a_crash_dumps_no_core() {
    let (_directory, mut reader) = site();
    let programs = ["timed --json run --config net/node-1/config.toml", "time-cli --keystore pipe wallet show"];
    reader.run("mkfifo -m 600 pipe");
    for program in programs {
        let mut process = Process::start(&mut reader.shell(&format!("ulimit -Sc $(ulimit -Hc); exec {program}")));
        // Opening the pipe waits until the wallet reads it.
        let _pipe = match program.starts_with("timed") {
            true => process.line().map(|_| None).unwrap(),
            false => Some(std::fs::File::options().write(true).open(reader.home.join("pipe")).unwrap()),
        };
        process.signal("-ABRT");
        let status = process.wait();
        assert!(status.signal().is_some() && !status.core_dumped(), "{program}: {status}");
    }
}

#[test]
fn git_picks_up_no_secret_of_a_node_in_any_directory() {
    if !has_programs(&["git"]) {
        return;
    }
    let (_directory, mut reader) = site();
    reader.run("git init -q . && rm passphrase && printf /mine > .gitignore && touch mine");
    reader.run("timed init --dir 'any name'; timed init --dir .; timed keys --generate --validator-key keys/second");
    reader.start("net/node-1");
    reader.run("git ls-files --others --exclude-standard | grep -v -e /data/ -e '\\.toml$' -e '\\.gitignore$' || true");
    assert_eq!(reader.ran.out, "");
    reader.run("git check-ignore net/node-1/data/rpc.cookie");
}

/// Runs a script in a network of its own, in which this machine also has an address that is not loopback.
fn beyond_loopback(reader: &mut Reader, script: &str) -> String {
    let network = "ip link set lo up; ip address add 192.0.2.7/32 dev lo";
    std::fs::write(reader.home.join("script"), format!("{network}\n{script}")).unwrap();
    reader.run("unshare --net --pid --fork --kill-child bash -eu script");
    reader.ran.out.clone()
}

#[test]
fn a_development_network_offers_other_machines_only_the_public_methods() {
    if !has_programs(&["ip"]) || !can_mount() {
        return;
    }
    let (_directory, mut reader) = site();
    let script = "timed dev --host 0.0.0.0 --validators 1 --data-dir dev > log &
        until grep -q 'final in' log; do sleep 0.1; done
        time-cli --rpc http://127.0.0.1:24101 listbanned
        $(grep 'time-cli .* send ' log | sed s/127.0.0.1/192.0.2.7/)
        for method in listbanned exportsnapshot getpeerinfo; do
            time-cli --rpc http://192.0.2.7:24101 $method 2>&1 | grep -q 'a node of your own' && echo closed
        done";
    assert_eq!(beyond_loopback(&mut reader, script).matches("closed").count(), 3);
}

#[test]
fn a_validators_status_is_shown_if_its_rpc_listens_beyond_loopback() {
    if !has_programs(&["ip"]) || !can_mount() {
        return;
    }
    let (_directory, mut reader) = site();
    let script = "export TIMED_RPC__LISTEN=192.0.2.7:24101
        timed --json run --config net/node-1/config.toml > log &
        until grep -q ready log; do sleep 0.1; done
        timed validator status --config net/node-1/config.toml";
    assert!(beyond_loopback(&mut reader, script).contains("This node"));
}
