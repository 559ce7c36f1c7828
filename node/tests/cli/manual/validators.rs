//! Launches a testnet by `node/docs/LAUNCH.md`, which strangers join, and on which one of them becomes a validator,
//! moves and leaves.
#![cfg(target_os = "linux")]

use crate::page::{Reader, scripts, section};
use crate::remedies::site::{Site, command_in, word_after};
use serde_json::Value;
use timecoin_core::config::read_genesis;
use timecoin_harness::{Port, Process, compile_library, has_programs, run, until};

const LAUNCH: &str = include_str!("../../../docs/LAUNCH.md");
const JOIN: &str = include_str!("../../../docs/JOIN.md");
const VALIDATORS: &str = include_str!("../../../docs/VALIDATORS.md");
const MOVING: &str = include_str!("../../../docs/MOVING.md");
const STAKE: &str = include_str!("../../../docs/STAKE.md");

fn no_step(_: &mut Reader, step: &str) {
    panic!("{step}");
}

/// Returns a machine whose date is a year ahead, since testnets take a rule set only from its date on (U-1).
fn machine() -> Site {
    let mut site = Site::of(&[]);
    compile_library(include_str!("../../../../testnet/src/chaos/shift_date.c"), &site.path("shift.so"));
    std::fs::write(site.path("shift"), (365 * 86_400_i64).to_ne_bytes()).unwrap();
    let shift = site.path("shift").display().to_string();
    site.run(&format!("export SHIFT_DATE_FILE={shift}\nexport LD_PRELOAD={shift}.so"));
    site
}

/// Returns three founders with running nodes. The first has built the genesis file.
fn launch(faucet_url: &str) -> [Site; 3] {
    let mut founders = [(); 3].map(|()| machine());
    let builder = founders[0].home.display().to_string();
    for founder in &mut founders {
        founder.run(&format!("export HOST=founder.invalid\nexport FAUCET_URL={faucet_url}"));
        founder.follow(section(LAUNCH, "Declare"), no_step);
    }
    founders[1..].iter_mut().for_each(|founder| founder.run(&format!("cp riverside-*.toml {builder}")));
    let quick = "genesis build --block-time 200 --epoch-blocks 15 --unbonding-blocks 45";
    founders[0].follow(&section(LAUNCH, "Build").replace("genesis build", quick), no_step);
    let hash = read_genesis(&founders[0].path("genesis.toml")).unwrap().hash();
    let built = &founders[0].ran;
    assert_eq!(word_after(&built.out, "--genesis-hash "), hash.to_string());
    assert!(!built.err.contains("faucet"), "{}", built.err);
    // A testnet refuses to declare a loopback address.
    founders[0].run("sed 's|/dns/founder.invalid|/ip4/127.0.0.1|g' genesis.toml > published.toml");
    for founder in &mut founders {
        founder.run(&format!("cp {builder}/published.toml genesis.toml"));
        founder.follow(section(LAUNCH, "Start"), no_step);
    }
    founders[0].await_blocks("my-node");
    founders
}

fn start_faucet(founder: &mut Site, port: &Port) -> Process {
    let script = scripts(section(LAUNCH, "Start the faucet"))[0];
    let faucet = format!("exec timed faucet --rpc $TIME_CLI_RPC --listen {}", port.address());
    let mut faucet = Process::start(&mut founder.shell(&script.replace("timed faucet", &faucet)));
    assert_eq!(faucet.line().unwrap(), format!("faucet http://{}", port.address()));
    faucet
}

fn wait_as_a_reader(reader: &mut Reader, step: &str) {
    let mut shows = |script: &str| run(&mut reader.shell(script));
    if step == "connected" {
        let list = "time-cli --json --cookie new-node/data/rpc.cookie masternodelist";
        let are_connected = |list: Value| list.as_array().unwrap().iter().all(|entry| entry["connected"] == true);
        return until("all validators", || are_connected(shows(list).json()));
    }
    assert_eq!(step, "funded");
    until("the money", || shows("timed validator status --config my-node/config.toml").out.contains("Next: bond"));
    // The page describes a network that has rule set 3.
    let info = "time-cli --json --cookie my-node/data/rpc.cookie getblockchaininfo";
    until("rule set 3", || shows(info).json()["rules"]["set"].as_u64() >= Some(3));
}

#[test]
fn every_command_of_the_pages_for_founders_and_validators_does_what_they_say() {
    if !has_programs(&["curl"]) {
        return;
    }
    let port = Port::reserve();
    let url = format!("http://{}", port.address());
    let [founder, ..] = &mut launch(&url);
    let [init, start] = scripts(section(LAUNCH, "Start an archive"))[..] else { panic!("two scripts") };
    let public = Port::reserve();
    founder.run(init);
    let flags = start.trim_end().strip_prefix("timed --config archive/config.toml").unwrap();
    founder.start_with("archive", &flags.replace("0.0.0.0:24104", &public.address().to_string()));
    founder.await_blocks("archive");
    founder.run(&format!("time-cli --rpc http://{} getblock 1", public.address()));
    founder.stop("archive");
    let faucet = start_faucet(founder, &port);
    founder.follow(section(LAUNCH, "Check that it worked"), no_step);
    let payee = founder.output("time-cli address");
    founder.run(&command_in(LAUNCH.rsplit("```").next().unwrap(), "time-cli").replace("ADDRESS", &payee));
    // The faucet pays each IP address once a day, and all readers here have the same.
    drop(faucet);
    founder.run("rm faucet.txt.claims");
    let _faucet = start_faucet(founder, &port);

    let page = founder.output("curl -s http://$TIMED_WEB__LISTEN/network");
    assert!(page.contains(&format!("href=\"{url}\"")), "{page}");
    let newcomer = || {
        let mut site = machine();
        for (variable, before) in [("MULTIADDR", "--bootstrap "), ("HASH", "--genesis-hash ")] {
            site.run(&format!("export {variable}={}", word_after(&page, before)));
        }
        site.run(&format!("export FAUCET_URL={url}"));
        site
    };
    let mut follower = newcomer();
    // A reader may repeat a step.
    follower.follow(section(JOIN, "Create the node"), no_step);
    follower.run(scripts(JOIN)[0]);
    follower.follow(JOIN.split_once("## Start it").unwrap().1, no_step);
    let settings = follower.output("timed config show --config my-node/config.toml");
    assert!(settings.lines().any(|line| line.starts_with("node.prune") && line.contains("5GB")), "{settings}");
    drop(follower);

    let mut stranger = newcomer();
    stranger.follow(VALIDATORS, wait_as_a_reader);
    stranger.follow(section(MOVING, "To another machine"), no_step);
    // An upgrade is a restart.
    stranger.stop("new-node");
    stranger.start("new-node");
    stranger.until("timed healthcheck --config new-node/config.toml", |said| said == "ready: ok");
    stranger.follow(&section(STAKE, "Leaving").replace("my-node", "new-node"), wait_as_a_reader);
}
