//! Snapshots that are carried as files (`SPEC.md` D-20).

use super::site::{Site, command_in};
use crate::page::{scripts, section};

/// Starts `new-node` from a snapshot of `my-node` as `node/docs/SYNC.md` says. Returns the site and the
/// command that imports.
fn carried() -> (Site, String) {
    let page = section(include_str!("../../../docs/SYNC.md"), "Snapshots");
    let (export, rest) = scripts(page)[0].trim_end().split_once('\n').unwrap();
    let mut site = Site::solo();
    site.start("my-node");
    site.run(&format!("export TIME_CLI_COOKIE=my-node/data/rpc.cookie\n{export}"));
    let height = site.ran.json()["height"].to_string();
    site.run("cp my-node/data/chain-*.snapshot .");
    let rest = rest.replace("HEIGHT", &height);
    site.run(&rest);
    site.works("new-node");
    (site, rest.lines().last().unwrap().to_owned())
}

#[test]
fn each_refusal_of_an_import_names_a_remedy_that_works() {
    let (mut site, import) = carried();
    site.refused(&import, 2, &["has a chain already", "or delete it"]);
    site.run("rm -r new-node/data; for file in chain-*.snapshot; do echo cut > $file; done");
    site.refused(&import, 2, &["fetch it again"]);
    site.run("cp my-node/data/chain-*.snapshot .");
    site.run(&import);
    site.works("new-node");
}

#[test]
fn a_node_from_a_snapshot_gets_all_blocks_as_the_messages_say() {
    let (mut site, _) = carried();
    site.set("new-node", "node.archive", true);
    site.start_with("new-node", "--log-level warn 2> log");
    site.until("cat log", |log| log.contains("rename its data directory, and start it again"));
    site.stop("new-node");
    site.run("mv new-node/data old-data");
    site.start("new-node");
    site.await_blocks("new-node");
    assert_eq!(site.ask("new-node", "getblockchaininfo")["first_block"], 1);
}

/// Regression test: the recommended command lacked `--delete-blocks`, and was refused.
#[test]
fn the_command_in_the_message_replaces_an_outdated_ledger_from_a_snapshot() {
    let (mut site, _) = carried();
    site.make_outdated("new-node/data/ledger.redb");
    let said = site.refused("timed --config new-node/config.toml", 2, &["ledger.redb has layout version 1,"]);
    site.run(&command_in(&said, "timed db repair"));
    site.works("new-node");
}

#[test]
fn a_ledger_from_a_snapshot_is_repaired_by_fetching_the_chain() {
    let (mut site, _) = carried();
    site.damage("new-node/data/ledger.redb", 4_096);
    let said = site.refused("timed --config new-node/config.toml", 4, &["or says how to fetch both"]);
    let repair = command_in(&said, "timed db repair");
    site.refused(&repair, 2, &["With --delete-blocks"]);
    let said = site.refused("timed db verify --config new-node/config.toml", 4, &[]);
    site.run(&command_in(&said, "timed db repair --delete-blocks"));
    site.works("new-node");
}

/// Regression test: the lines of this paragraph were broken twice.
#[test]
fn the_help_wraps_its_last_paragraph_evenly() {
    let help = Site::of(&[]).output("timed snapshot --help");
    let lines: Vec<&str> = help.rsplit("\n\n").next().unwrap().lines().collect();
    let (_, full) = lines.split_last().unwrap();
    assert!(!full.is_empty() && full.iter().all(|line| line.len() > 80), "{help}");
}
