//! The commands replace only their own earlier results.

use crate::support::TESTNET;
use timecoin_harness::{command, run};

#[test]
fn a_report_or_a_plot_replaces_only_an_earlier_one() {
    let directory = tempfile::tempdir().unwrap();
    let wallet = r#"{"header": {}, "ciphertext": ""}"#;
    std::fs::write(directory.path().join("wallet.json"), wallet).unwrap();
    let testnet = |line: String| run(command(TESTNET).args(line.split(' ')).current_dir(&directory));
    let scale = "sim --validators 4 --rate 1 --seconds 1";
    for (number, line) in
        ["sim --seed 1 --json", &format!("{scale} --json"), &format!("{scale} --svg")].iter().enumerate()
    {
        testnet(format!("{line} wallet.json")).fails_with("is not overwritten");
        (0..2).for_each(|_| drop(testnet(format!("{line} result-{number}")).ok()));
    }
    assert_eq!(std::fs::read_to_string(directory.path().join("wallet.json")).unwrap(), wallet);
}

#[test]
fn faults_spare_an_existing_network() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("genesis.toml"), "").unwrap();
    run(command(TESTNET).args(["chaos", "--dir"]).arg(directory.path())).fails_with("name a new directory");
}
