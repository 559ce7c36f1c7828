//! Paths and files as shells, editors and container engines leave them.
#![cfg(unix)]

use std::fs;
use timecoin_harness::{NetworkDirectory, Node, command, run, text};

const TIMED: &str = env!("CARGO_BIN_EXE_timed");

#[test]
fn a_data_directory_is_found_however_it_is_written() {
    let network = NetworkDirectory::new(1);
    let (home, expected) = (network.path("home"), network.path("home/my data"));
    let data_dir = |timed: &mut std::process::Command| Node::start(timed.env("HOME", &home)).ready["data_dir"].clone();
    assert_eq!(data_dir(network.timed("a").arg("--data-dir=~/my data")), text(&expected));
    let dot_env = [
        ("\u{feff}TIMED_NODE__DATA_DIR", "\"$HOME/my data\" \r"),
        ("TIMED_NODE__ARCHIVE", "true\r"),
        ("TIMED_VALIDATOR__KEY_FILE", "\r"),
        ("TIMED_LOG__FORMAT", "'json'"),
        ("TIMED_RPC__ALLOWED_HOSTS", "[\"a.example\", \"b.example\"]\r"),
    ];
    assert_eq!(data_dir(network.timed("a").envs(dot_env)), text(&expected));
    fs::write(home.join("config.toml"), "[node]\ndata_dir = '~/my data'").unwrap();
    assert_eq!(data_dir(network.timed("a").arg("--config=~/config.toml")), text(&expected));
    assert!(expected.join("blocks.redb").exists());

    // Version 0.1.0 created such directories, and their data must not be abandoned.
    fs::create_dir_all(home.join("~/my data")).unwrap();
    assert_eq!(data_dir(network.timed("a").arg("--config=~/config.toml")), text(&home.join("~/my data")));

    for (written, said) in [("data # big disk", "comment"), ("x/$USER", "unexpanded"), ("~bob/x", "cannot expand")] {
        let refused = run(command(TIMED).args(["config", "show"]).env("TIMED_NODE__DATA_DIR", written));
        assert!(refused.code == 2 && refused.err.contains(said), "{}", refused.err);
    }
}

#[test]
fn files_from_windows_editors_and_web_pages_are_read() {
    let network = NetworkDirectory::new(1);
    for name in ["config.toml", "genesis.toml", "validator.key"] {
        let path = network.path("node-1").join(name);
        let saved = format!("\u{feff}{}", fs::read_to_string(&path).unwrap().replace('\n', "\r\n\u{a0}"));
        fs::write(path, saved.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>()).unwrap();
    }
    run(command(TIMED).args(["config", "check", "--files"]).arg(network.path("node-1/config.toml"))).ok();
}

#[test]
fn missing_mounts_are_named() {
    let network = NetworkDirectory::new(1);
    std::os::unix::fs::symlink(network.path("disk/data"), network.path("link")).unwrap();
    for (flag, said) in [
        ("--genesis=.", "a directory, not a file"),
        ("--validator-key=.", "a directory, not a file"),
        ("--data-dir=../link/", "is its disk mounted?"),
        ("--history-file=../link/votes", "is its disk mounted?"),
    ] {
        let refused = run(network.timed("node-1").arg(flag));
        assert!(refused.code != 0 && refused.err.contains(said), "{flag}: {}", refused.err);
    }
}

#[test]
fn commands_that_init_prints_can_be_pasted() {
    let directory = tempfile::tempdir().unwrap();
    for (flag, name) in [("--dir", "Bob's node"), ("--output", "my $net")] {
        let said = run(command(TIMED).args(["init", flag]).arg(directory.path().join(name))).out;
        let word = said.lines().find_map(|line| line.split_once(" --config ")).unwrap().1;
        assert_eq!(run(command("sh").args(["-c", &format!("test -f {word}")])).code, 0, "{said}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_file_that_cannot_be_printed_is_an_error_and_not_a_panic() {
    for arguments in ["config default", "init --compose"] {
        let ran = run(command("sh").args(["-c", &format!("\"$0\" {arguments} >/dev/full"), TIMED]));
        assert!(ran.code == 1 && ran.err.contains("cannot write to standard output"), "{}", ran.err);
    }
}
