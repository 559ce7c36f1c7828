//! The commands that `timed validator status` prints lead from a new node to a vote.

use crate::remedies::site::{LONG, SHORT, Site, command_in, time, word_after};
use timecoin_harness::{Port, Process, block_on, has_programs, http};
use timecoin_testkit::{bond, devnet};

const STATUS: &str = "timed validator status --config my-node/config.toml";

/// Waits for a step, and runs its command.
fn take(site: &mut Site, step: &str) {
    site.until(STATUS, |status| status.contains(step));
    let status = site.output(STATUS);
    assert!(status.matches('`').count() == 2, "one command: {status}");
    site.run(&command_in(&status, ""));
}

#[test]
fn the_status_leads_to_a_vote_although_the_default_wallet_is_for_another_network() {
    // The status prints a command that asks the faucet.
    if !has_programs(&["curl"]) {
        return;
    }
    let (mut site, port) = (Site::of(&[]), Port::reserve());
    site.run(&format!("timed init --output net --validators 1 --block-time 200 --epoch-blocks {SHORT}"));
    site.run(&format!(
        "sed 's|^bootstrap.*|faucet = \"http://{}\"|' net/genesis.toml > net/node-1/genesis.toml",
        port.address()
    ));
    site.start("net/node-1");
    let faucet =
        "exec timed faucet --mnemonic-file net/mnemonic.txt --rpc $TIME_CLI_RPC --cookie net/node-1/data/rpc.cookie";
    let mut faucet = Process::start(&mut site.shell(&format!("{faucet} --listen {}", port.address())));
    faucet.line().unwrap();
    let init = format!("timed init --dir my-node --bootstrap {}", site.address("net/node-1"));
    site.run(&init);
    site.start("my-node");
    site.until(STATUS, |status| status.ends_with("`time-cli wallet create --network devnet`."));
    site.run("time-cli wallet create --network mainnet");

    site.until(STATUS, |status| status.contains("move that instead"));
    take(&mut site, "Next: create a wallet");
    take(&mut site, "Next: get money from the faucet");
    site.await_presence("my-node");
    take(&mut site, "Next: bond");
    site.until(STATUS, |status| status.contains("Next: copy my-node/validator.key to a safe place"));
    site.await_votes("my-node");
}

/// Regression test: the answer was that of a final payment.
#[test]
fn the_faucet_says_that_a_payment_is_not_final() {
    let (mut site, port) = (Site::with_wallet(LONG), Port::reserve());
    site.run("umask 077; time-cli wallet show --phrase | sed -n 's/^phrase *//p' > faucet.txt");
    let faucet = "exec timed faucet --mnemonic-file faucet.txt --rpc $TIME_CLI_RPC --cookie my-node/data/rpc.cookie";
    let mut faucet = Process::start(&mut site.shell(&format!("{faucet} --amount 1 --listen {}", port.address())));
    faucet.line().unwrap();
    site.stop("founder");
    let payee = "dtime1qr8fs9lhha2wensjh2fs6shayhssfm70kc9c8vla";
    let form = ["Content-Type: application/x-www-form-urlencoded"];
    let answer = block_on(http::post_with(port.address(), &form, &format!("address={payee}"))).body;
    assert!(answer.contains("but not final yet"), "{answer}");
    site.start("founder");
    let txid = answer.trim_end().rsplit(' ').next().unwrap();
    site.until(&format!("time-cli --cookie my-node/data/rpc.cookie receipt {txid}"), |it| it.contains("timereceipt1"));
}

/// Regression test: an empty faucet counted as healthy.
#[test]
fn a_faucet_is_healthy_only_while_it_can_pay() {
    let (mut site, port) = (Site::with_wallet(LONG), Port::reserve());
    site.run("umask 077; time-cli --keystore faucet.json wallet create --network devnet");
    site.run("umask 077; time-cli --keystore faucet.json wallet show --phrase | sed -n 's/^phrase *//p' > faucet.txt");
    let faucet = "exec timed faucet --mnemonic-file faucet.txt --rpc $TIME_CLI_RPC --cookie my-node/data/rpc.cookie";
    let mut faucet = Process::start(&mut site.shell(&format!("{faucet} --amount 1 --listen {}", port.address())));
    faucet.line().unwrap();
    let check = format!("timed healthcheck --url http://{}", port.address());
    site.until(&check, |said| said.contains("the faucet is empty"));
    let said = site.refused(&check, 1, &["the faucet is empty"]);
    site.refused(&format!("{check}/"), 1, &["The faucet is empty"]);

    site.run(&format!("time-cli --cookie my-node/data/rpc.cookie send {} 5", word_after(&said, "refill it at ")));
    site.until(&check, |said| said == "ready: ok");
    site.run(&format!("{check}/"));
    site.stop("my-node");
    site.until(&check, |said| said == "not ready: the faucet's node does not tell the balance");
}

/// Regression test: the command lacked `--config`, and so asked another node, or none.
#[test]
fn the_health_check_that_the_status_recommends_finds_the_node() {
    let mut site = Site::of(&["absent", "my-node"]);
    let bonds = ["absent", "my-node"].map(|node| bond(site.key(node), time(1_000)));
    site.launch(&["my-node"], devnet("Bob's \"shop\"", LONG, bonds));
    site.start("my-node");
    let status = site.output("timed validator status --config my-node/config.toml");
    let healthcheck = command_in(&status, "timed healthcheck");
    assert!(healthcheck.ends_with(" --config my-node/config.toml"), "{status}");
    site.refused(&healthcheck, 1, &["peers: none"]);
}

/// Regression test: it recommended `--cookie`, which it does not have.
#[test]
fn the_status_names_a_missing_cookie_and_a_restart_brings_it_back() {
    let mut site = Site::solo();
    site.start("my-node");
    site.run("rm my-node/data/rpc.cookie");
    assert!(!site.refused(STATUS, 2, &["rpc.cookie_file is missing"]).contains("--cookie"));
    site.stop("my-node");
    site.start("my-node");
    site.await_votes("my-node");
}
