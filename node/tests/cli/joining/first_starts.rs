//! Regression tests of first starts that went wrong.

use crate::remedies::site::{LONG, START, Site, time};
use std::net::TcpListener;
use timecoin_protocol::address::NetworkKind;
use timecoin_protocol::genesis::Genesis;
use timecoin_protocol::keys::PublicKey;
use timecoin_testkit::{bond, devnet};

#[test]
fn init_accepts_other_files_and_overwrites_none() {
    let mut site = Site::of(&["founder"]);
    site.launch(&[], devnet("solo", LONG, [bond(site.key("founder"), time(1_000))]));
    site.run("mkdir -p volume/lost+found restored; cp genesis.toml volume; cp founder/validator.key restored");
    site.run("cd volume; timed init --dir . --genesis genesis.toml");
    let files = ".gitignore config.toml genesis.toml lost+found node.key validator.key validator.key.history";
    assert_eq!(site.output("LC_ALL=C ls -A volume | xargs"), files);
    site.refused("timed init --dir restored", 2, &["would be overwritten: validator.key."]);
    assert_eq!((site.output("ls -A restored").as_str(), site.key("restored")), ("validator.key", site.key("founder")));
}

#[cfg(target_os = "linux")]
#[test]
fn init_in_a_volume_can_be_repeated_after_a_kill_at_any_rename() {
    if !timecoin_harness::has_programs(&["strace"]) {
        return;
    }
    let mut site = Site::of(&[]);
    let mut is_killed = |count: &u32| {
        let init = format!("timed init --dir volume-{count}");
        let kill = format!("strace -f -o /dev/null -e inject=/^rename:signal=KILL:when={count}");
        let code = site.attempt(&format!("mkdir volume-{count}; {kill} {init} || exit 9")).code;
        site.run(&format!("{init}; timed history show --config volume-{count}/config.toml | grep enabled"));
        code != 0
    };
    assert!((5..29).contains(&(1..30).take_while(&mut is_killed).count()));
}

#[test]
fn a_refused_start_writes_nothing() {
    let mut site = Site::of(&["my-node"]);
    let named = |name| devnet(name, LONG, [bond(site.key("my-node"), time(1_000))]);
    let (wrong, right) = (named("wrong"), named("right"));
    let three = [1, 2, 3].map(|byte| bond(PublicKey([byte; 32]), time(1_000))).to_vec();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let files = "ls -A my-node | grep -v genesis; cksum my-node/validator.key.history";
    let before = site.output(files);
    for (genesis, flags, code, reason) in [
        (Genesis { network: NetworkKind::Testnet, ..wrong.clone() }, String::new(), 2, "at least 3"),
        (Genesis { network: NetworkKind::Mainnet, outputs: three, ..wrong.clone() }, String::new(), 2, "hours old"),
        (wrong.clone(), format!("--web-listen 127.0.0.1:{port}"), 3, "cannot listen"),
        (wrong, format!("--listen /ip4/127.0.0.1/tcp/{port}"), 3, "cannot listen"),
    ] {
        site.launch(&["my-node"], genesis);
        site.refused(&format!("{START} {flags}"), code, &[reason]);
        assert_eq!(site.output(files), before, "{reason}");
    }
    site.launch(&["my-node"], right);
    site.works("my-node");
}

#[test]
fn no_money_is_bonded_to_the_network_key_of_another_node() {
    let mut site = Site::with_wallet(LONG);
    site.run("timed init --dir stopped; cp my-node/node.key renamed.key");
    for file in ["stopped/node.key", "renamed.key"] {
        let bond = format!("time-cli --cookie founder/data/rpc.cookie bond 1000 --validator-key {file}");
        site.refused(&bond, 2, &["is the network key"]);
    }
    site.refused("time-cli bond 1000 --validator-key stopped/validator.key.history", 2, &["does not hold a key"]);
    assert_eq!(site.ask("founder", "balance")["bonded"], time(1_000));
}
