//! Runs the commands in `node/VALIDATORS.md` verbatim against real nodes.
#![cfg(unix)]

use crate::page::Reader;
use timecoin_harness::{Node, command, run, text, until};
use timecoin_node::config::GenesisFile;

const PAGE: &str = include_str!("../../../VALIDATORS.md");

#[test]
fn every_command_of_the_page_for_validators_does_what_the_page_says() {
    let directory = tempfile::tempdir().unwrap();
    let network = directory.path().join("network");
    let mut init = command(env!("CARGO_BIN_EXE_timed"));
    init.args(["init", "--validators", "3", "--block-time", "200", "--epoch-blocks", "15", "--output", text(&network)]);
    assert_eq!(run(&mut init).code, 0);
    let founder = |number: u8| Node::command(&network.join(format!("node-{number}")));
    let first = Node::start(&mut founder(1));
    let _others = [2, 3].map(|number| first.join(founder(number)));

    let home = directory.path().join("reader");
    std::fs::create_dir(&home).unwrap();
    let mut file = GenesisFile::read(&network.join("genesis.toml")).unwrap();
    file.bootstrap.push(first.address().parse().unwrap());
    std::fs::write(home.join("genesis.toml"), file.to_toml().unwrap()).unwrap();

    Reader::new(home).follow(PAGE, |reader, step| {
        assert_eq!(step, "fund");
        let address = reader.ran.out.lines().last().unwrap();
        let mut pay = command(env!("CARGO_BIN_EXE_time-cli"));
        pay.args(["--rpc", first.rpc(), "--cookie", text(&network.join("node-1/data/rpc.cookie")), "--mnemonic-file"]);
        run(pay.arg(network.join("mnemonic.txt")).args(["send", address, "1001"])).ok();
        // The page describes a network that has rule set 3.
        until("rule set 3", || {
            run(&mut reader.shell("time-cli --json getblockchaininfo")).json()["rules"]["set"].as_u64() >= Some(3)
        });
    });
}
