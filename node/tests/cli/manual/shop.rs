//! Follows `node/docs/SHOP.md` and `node/docs/PAYOUTS.md`, with a node of one's own and as a rehearsal.
#![cfg(unix)]

use crate::remedies::site::{LONG, Site};
use timecoin_harness::{Dev, Port, Process, has_programs};
use timecoin_node::config::read_genesis;

const SHOP: &str = include_str!("../../../docs/SHOP.md");
const PAYOUTS: &str = include_str!("../../../docs/PAYOUTS.md");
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
    let mut site = Site::with_wallet(LONG);
    let port = Port::reserve();
    prepare(&mut site);
    let hash = read_genesis(&site.path("genesis.toml")).unwrap().hash();
    let page = SHOP.replace("$MULTIADDR", "MULTIADDR").replace("MULTIADDR", site.address("founder"));
    let _jobs = follow(&mut site, &page.replace("$HASH", &hash.to_string()), &port);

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
}
