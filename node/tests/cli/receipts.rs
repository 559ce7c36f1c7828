//! Receipts, verified offline and by a client in another language.
#![cfg(unix)]

use std::path::Path;
use timecoin_harness::{Dev, Ran, command, has_programs, run, text};

/// Runs `time-cli`.
fn time_cli(arguments: &[&str]) -> Ran {
    run(command(env!("CARGO_BIN_EXE_time-cli")).args(arguments))
}

#[test]
fn a_receipt_is_checked_without_a_node_and_by_a_client_written_from_the_documents() {
    let mut dev = Dev::start(&["--epoch-blocks", "8"]);
    let endpoints = dev.event("ready")["endpoints"].clone();
    let rpc = endpoints["nodes"][1]["rpc"].as_str().unwrap();
    let genesis = endpoints["genesis_hash"].as_str().unwrap();
    let to = endpoints["accounts"][7]["address"].as_str().unwrap();
    let pay = || {
        let sent = time_cli(&["--json", "--dev", "--rpc", rpc, "send", to, "1.5"]);
        assert_eq!(sent.code, 0, "{}", sent.err);
        sent.json()["txid"].as_str().unwrap().to_owned()
    };
    dev.event("payment"); // the demo payment spends from the same accounts
    let first = pay();
    while time_cli(&["--rpc", rpc, "getblockcount"]).out.trim().parse::<u64>().unwrap() < 20 {
        dev.event("status");
    }
    let last = pay();

    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("paid.txt");
    let written = time_cli(&["--rpc", rpc, "receipt", &first, "--output", text(&file)]);
    assert_eq!(written.code, 0, "{}", written.err);
    let code = time_cli(&["--rpc", rpc, "receipt", &first, "--qr"]);
    assert!(code.out.lines().count() > 20, "{}", code.err);

    if has_programs(&["python3"]) {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../protocol/tests/light_client/light_client.py");
        let followed = run(command("python3").args([text(&script), rpc, genesis, &first, &last])).ok();
        assert!(
            followed.out.contains("4 validators") && followed.out.contains(&format!("{last} is final")),
            "{}",
            followed.out
        );
    }
    dev.stop("-TERM");

    let unknown = time_cli(&["verify", text(&file)]);
    assert_eq!(unknown.code, 2, "{}", unknown.out);
    assert!(unknown.err.contains(&format!("--genesis {genesis}")), "{}", unknown.err);
    let paid = time_cli(&["verify", text(&file), "--genesis", genesis]);
    assert_eq!(paid.code, 0, "{}", paid.err);
    assert!(paid.out.starts_with("paid, final: 1.5 TIME to dtime1"), "{}", paid.out);
    let other = time_cli(&["verify", text(&file), "--genesis", &"ab".repeat(32)]);
    assert!(other.code == 2 && other.err.contains("proves nothing"), "{}", other.err);
    std::fs::write(&file, std::fs::read_to_string(&file).unwrap().replacen('q', "p", 1)).unwrap();
    let damaged = time_cli(&["verify", text(&file), "--genesis", genesis]);
    assert!(damaged.code == 1 && damaged.err.contains("damaged"), "{}", damaged.err);
}
