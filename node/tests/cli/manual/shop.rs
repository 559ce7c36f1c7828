//! Follows `node/docs/SHOP.md` and `node/docs/PAYOUTS.md`, with a node of one's own, on a mainnet, and as a rehearsal.
#![cfg(unix)]

use crate::page::section;
use crate::remedies::site::{FUNDS, LONG, Site, days_ago_ms, time, toml_block, word_after};
use timecoin_client::wallet::read_address;
use timecoin_core::config::read_genesis;
use timecoin_harness::{Dev, Port, Process, has_programs};
use timecoin_protocol::amount::Amount;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::rules::RuleSet;
use timecoin_protocol::transaction::{Lock, Output};
use timecoin_testkit::{bond, devnet};

const SHOP: &str = include_str!("../../../docs/SHOP.md");
const PAYOUTS: &str = include_str!("../../../docs/PAYOUTS.md");
const KEYS: &str = include_str!("../../../docs/KEYS.md");
const CHECKPOINTS: &str = include_str!("../../../docs/CHECKPOINTS.md");
const PAYEE: &str = "dtime1qz9gjetmex6qv8ef508wwdm9c5etydggsuy9zpx3";
/// The command that shows the webhook's last booking.
const LAST_BOOKING: &str = "tail -n 1 booked.txt";

/// Sets the variables that the guides ask for, and lets wallets keep their state where the guides say.
fn prepare(site: &mut Site) {
    // The harness names a state directory for each command, so the shell has to drop it.
    let profile = site.path("profile");
    std::fs::write(&profile, "unset TIME_CLI_STATE_DIR\n").unwrap();
    site.run(&format!("export BASH_ENV={}\nexport KIND=devnet\nexport PAYEE={PAYEE}", profile.display()));
}

/// Follows a guide, with its webhook on `port`. Returns the jobs that it leaves in the background.
fn follow(site: &mut Site, page: &str, port: &Port) -> Vec<Process> {
    let page = page.replace("8017", &port.address().port().to_string());
    let mut jobs = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.trim_end().split_once('\n').unwrap();
        if language == "toml" {
            for (section, settings) in text.parse::<toml::Table>().unwrap() {
                for (key, value) in settings.as_table().unwrap() {
                    site.set("shop-node", &format!("{section}.{key}"), value.clone());
                }
            }
        } else if text.ends_with(" &") {
            jobs.push(Process::start(&mut site.shell(&format!("{text}\nwait"))));
        } else {
            if text == LAST_BOOKING {
                site.until(LAST_BOOKING, |line| !line.is_empty());
            }
            site.follow(&format!("```{block}```"), |_, step| panic!("{step}"));
        }
    }
    jobs
}

/// Returns the shop's guide, with the network of the running node `founder` in place of the placeholders.
fn shop_guide(site: &Site) -> String {
    let hash = read_genesis(&site.path("genesis.toml")).unwrap().hash();
    let page = SHOP.replace("$MULTIADDR", "MULTIADDR").replace("MULTIADDR", site.address("founder"));
    page.replace("$HASH", &hash.to_string())
}

/// Starts a mainnet whose genesis is too old to be trusted, and in which the default wallet has [`FUNDS`].
fn old_mainnet() -> Site {
    let validators = ["founder", "second", "third"];
    let mut site = Site::of(&validators);
    site.run("time-cli wallet create --network mainnet");
    let (owner, network) = read_address(&site.output("time-cli address")).unwrap();
    let bonds = validators.map(|node| bond(site.key(node), time(1_000)));
    let outputs = bonds.into_iter().chain([Output { amount: Amount(FUNDS), lock: Lock::Address(owner) }]);
    let mut genesis = Genesis { network, time_ms: days_ago_ms(), ..devnet("old", LONG, outputs) };
    genesis.begin_with(RuleSet::IDS);
    site.launch(&validators, genesis);
    for node in validators {
        let said = site.refused(&format!("timed --config {node}/config.toml"), 2, &["hours old"]);
        site.set(node, "network.checkpoints", vec![word_after(&said, "agree on the last block, add ")]);
        site.start(node);
    }
    site.await_present("founder");
    site
}

/// Starts `timed dev`, and points the reader's commands to it.
fn rehearse(site: &mut Site) -> Dev {
    let mut dev = Dev::start(&[]);
    let ready = dev.event("ready");
    site.run(&format!("export TIME_CLI_RPC={}", ready["endpoints"]["nodes"][0]["rpc"].as_str().unwrap()));
    dev
}

#[test]
fn a_shop_with_its_own_node_takes_payments_and_pays_out() {
    if !has_programs(&["python3"]) {
        return;
    }
    let mut site = Site::with_wallet_under(RuleSet::IDS, LONG);
    let port = Port::reserve();
    prepare(&mut site);
    // Off a mainnet, the reader skips that command.
    let page = shop_guide(&site).replace("export TIME_CLI_TRUST=", "# ");
    let _jobs = follow(&mut site, &page, &port);
    // Regression test: the refund had no date yet, and hledger refused the file.
    let accounts = site.output("cat accounts.csv");
    assert!(accounts.lines().skip(1).all(|row| row.starts_with("20")) && accounts.contains("closing"), "{accounts}");

    // The running watcher gets back in after a restart of the node.
    site.stop("shop-node");
    site.start("shop-node");
    site.until("timed healthcheck --config shop-node/config.toml", |answer| answer == "ready: ok");
    site.run("time-cli send $(cat address.txt) 1 --memo order-18");
    site.until(LAST_BOOKING, |line| line == "booked 100000000 order-18");

    follow(&mut site, PAYOUTS, &port);
    for directory in ["shop.progress.state", "shop.json.state", "payouts.json.state"] {
        assert!(site.path(directory).is_dir(), "{directory}");
    }
}

#[test]
fn a_shop_on_an_old_mainnet_takes_payments_and_pays_out() {
    if !has_programs(&["python3"]) {
        return;
    }
    let mut site = old_mainnet();
    let port = Port::reserve();
    prepare(&mut site);
    let customer = site.output("time-cli address");
    site.run(&format!("export KIND=mainnet\nexport PAYEE={customer}"));
    let info = site.ask("founder", "getblockchaininfo");
    let setting = toml_block(CHECKPOINTS).replace("HEIGHT:HASH:TIME_MS", info["checkpoint"].as_str().unwrap());
    let page = shop_guide(&site).replace("[network]\n", &format!("[network]\n{setting}\n"));
    let _jobs = follow(&mut site, &page, &port);
    follow(&mut site, PAYOUTS, &port);

    // Commands remember the validators in the home directory, so only a new one shows that the variable is needed.
    let status = "HOME=$(mktemp -d server-XXXXXX) time-cli status $(cat request.txt)";
    site.refused(&format!("env -u TIME_CLI_TRUST {status}"), 2, &["--trust"]);
    assert!(site.output(status).starts_with("paid: 2 of 2 TIME"));
}

#[test]
fn the_rehearsal_of_a_shop_works_on_the_second_day_too() {
    if !has_programs(&["python3"]) {
        return;
    }
    let mut site = Site::of(&[]);
    prepare(&mut site);
    let (_, page) = SHOP.split_once("## Create the wallet").unwrap();
    let page = page.replace("time-cli pay", "time-cli pay --dev");
    for _day in 1..=2 {
        let dev = rehearse(&mut site);
        let port = Port::reserve();
        drop(follow(&mut site, &page, &port));
        std::fs::remove_file(site.path("booked.txt")).unwrap();
        dev.stop("-TERM");
    }
}

#[test]
fn the_rehearsal_of_a_payout_pays_once() {
    let mut site = Site::of(&[]);
    prepare(&mut site);
    let _dev = rehearse(&mut site);
    follow(&mut site, &PAYOUTS.replace("time-cli send", "time-cli send --dev"), &Port::reserve());

    site.run("time-cli --keystore new-wallet.json wallet create --network devnet");
    site.run("time-cli send --dev $(time-cli --keystore new-wallet.json address) 10");
    // No terminal answers the question here.
    let page = section(KEYS, "Keep the paid ids").replace("wallet publish", "wallet publish --yes");
    follow(&mut site, &page, &Port::reserve());
    let repeated = site.output("time-cli --keystore new-wallet.json send $PAYEE 1.5 --id payout-17");
    assert!(repeated.contains("an earlier try paid this"), "{repeated}");
    site.run("cp new-wallet.json copy.json");
    site.refused("time-cli --keystore copy.json send $PAYEE 1.5 --id payout-17", 7, &["outcome is unknown"]);
}
